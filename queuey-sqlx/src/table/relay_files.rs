//! Excludes a second relay from a file of SQLite, by the locks of empty files beside it.
//!
//! A lock ends with its process, so it needs no renewal and outlasts no crash. The database's own file can't have this
//! lock, because closing a further handle of that file would release the locks of SQLite.

use std::{
    collections::BTreeSet,
    fs::{File, TryLockError},
};

use uuid::Uuid;

use crate::{Result, database::Transaction};

/// A file whose lock ends on drop, even if a child process that is starting has inherited the handle.
pub(crate) struct LockFile(File);

/// Returns the path of the database. It is empty for a database in memory.
pub(crate) async fn database_path(tx: &mut Transaction<'_>) -> Result<String> {
    tx.query_one("select file from pragma_database_list where name = 'main'", &[]).await
}

/// Locks the rows of a scope for one relay, until the files are dropped. `sets` has one queue of each of the relay's queue
/// sets, and is empty if the relay takes all rows. Fails with `WouldBlock` if another relay takes some of them.
pub(crate) fn lock(
    database: &str,
    scope: &str,
    sets: &BTreeSet<&str>,
) -> Result<Vec<LockFile>, TryLockError> {
    let of_scope = open(database, scope, "")?;
    if sets.is_empty() {
        of_scope.0.try_lock()?;
    } else {
        of_scope.0.try_lock_shared()?;
    }
    let mut files = vec![of_scope];
    for queue in sets {
        let of_set = open(database, scope, queue)?;
        of_set.0.try_lock()?;
        files.push(of_set);
    }
    Ok(files)
}

/// Opens a file for reading if it exists, because another user may own it.
fn open(database: &str, scope: &str, queue: &str) -> Result<LockFile, TryLockError> {
    let hash = Uuid::new_v5(&Uuid::nil(), format!("{scope}\0{queue}").as_bytes()).as_fields().0;
    let path = format!("{database}-relay-{hash:08x}");
    File::open(&path).or_else(|_| File::create(&path)).map(LockFile).map_err(TryLockError::Error)
}

impl Drop for LockFile {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}
