//! Excludes a second relay from a file of SQLite, by the locks of empty files beside it.
//!
//! A lock ends with its process, so it needs no renewal and outlasts no crash. The database's own file can't have this
//! lock, because closing a further handle of that file would release the locks of SQLite.

use std::fs::{File, TryLockError};

use uuid::Uuid;

use crate::{Result, database::Transaction};

/// A file whose lock ends on drop, even if a child process that is starting has inherited the handle.
pub(crate) struct LockFile(File);

/// Returns the path of the database. It is empty for a database in memory.
pub(crate) async fn database_path(tx: &mut Transaction<'_>) -> Result<String> {
    tx.query_one("select file from pragma_database_list where name = 'main'", &[]).await
}

/// Locks a scope for a relay that takes all its rows, or shares it among the relays that lock their labels. Fails with
/// `WouldBlock` if another relay is in the way.
pub(crate) fn lock_scope(database: &str, scope: &str, is_shared: bool) -> Result<LockFile, TryLockError> {
    let file = open(database, scope, "")?;
    if is_shared { file.0.try_lock_shared() } else { file.0.try_lock() }?;
    Ok(file)
}

/// Locks the rows with a label for one relay. Fails with `WouldBlock` if another relay takes them.
pub(crate) fn lock_label(database: &str, scope: &str, label: &str) -> Result<LockFile, TryLockError> {
    let file = open(database, scope, label)?;
    file.0.try_lock()?;
    Ok(file)
}

/// Opens a file for reading if it exists, because another user may own it.
fn open(database: &str, scope: &str, label: &str) -> Result<LockFile, TryLockError> {
    let hash = Uuid::new_v5(&Uuid::nil(), format!("{scope}\0{label}").as_bytes()).as_fields().0;
    let path = format!("{database}-relay-{hash:08x}");
    File::open(&path).or_else(|_| File::create(&path)).map(LockFile).map_err(TryLockError::Error)
}

impl Drop for LockFile {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}
