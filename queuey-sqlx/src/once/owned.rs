//! The first and the spare row of a key, by the rule of [`owner`](super::owner). Two queue sets may
//! use the same key for job types of the same name.

use std::time::Duration;

use queuey_core::outbox::KeyMode;
use uuid::Uuid;

use crate::{
    Database, Error, Result,
    db::{Table, lock_sqlite, migration::is_migrated, storable},
    once::{
        keys::{Details, Due, Key},
        names::{Purpose, Subject, sorted_names},
        owner::Owner,
    },
};

/// Length to which the text of a key is cut in its row.
pub(crate) const MAX_KEY_CHARACTERS: usize = 255;

/// One job's request for a key of its queue set.
#[derive(Clone, Copy)]
pub(crate) struct OwnedKey<'a> {
    pub(crate) purpose: Purpose,
    pub(crate) subject: Subject<'a>,
    pub(crate) owner: Owner<'a>,
    pub(crate) job_id: Uuid,
    pub(crate) lifetime: Duration,
    /// `None` unless the key is a unique key.
    pub(crate) mode: Option<KeyMode>,
    pub(crate) due: Option<Due>,
}

impl OwnedKey<'_> {
    /// Takes and locks the key inside a transaction. Returns the name of its row, and the id of the other job if one
    /// holds the key.
    pub(crate) async fn acquire<DB: Database>(
        self,
        connection: &mut DB::Connection,
    ) -> Result<(String, Option<Uuid>)> {
        lock_sqlite::<DB>(connection).await?;
        let is_migrated = is_migrated::<DB>(connection, Table::Once).await?;
        if self.due.is_some() && !is_migrated {
            return Err(Error::NotMigrated { feature: "a debounce" });
        }
        let first = self.key(self.subject.name(self.purpose), is_migrated);
        let spare = match first.acquire::<DB>(connection).await? {
            Some(holder) if self.owner.owns(&holder.queues) => return Ok((first.name, Some(holder.job_id))),
            Some(_) => self.key(self.spare_name(), is_migrated),
            None if !is_migrated => return Ok((first.name, None)),
            None => {
                // The spare row may have outlasted the other set's key. A read in place of this write would make
                // unrelated keys conflict under `serializable`, and lock a gap on MySQL.
                let probe = Key::new(self.spare_name(), self.job_id, Duration::ZERO);
                let Some(holder) = probe.acquire::<DB>(connection).await? else {
                    return Ok((first.name, None));
                };
                first.release::<DB>(connection).await?;
                return Ok((probe.name, Some(holder.job_id)));
            }
        };
        let holder = spare.acquire::<DB>(connection).await?;
        Ok((spare.name, holder.map(|holder| holder.job_id)))
    }

    /// Takes a key that only its expiry frees, with one statement unless another set holds it. Returns `false` if a job
    /// holds the key.
    pub(crate) async fn acquire_mark<DB: Database>(
        self,
        connection: &mut DB::Connection,
        is_migrated: bool,
    ) -> Result<bool> {
        let first = self.key(self.subject.name(self.purpose), is_migrated);
        let Some(holder) = first.acquire::<DB>(connection).await? else { return Ok(true) };
        if self.owner.owns(&holder.queues)
            || self.key(self.spare_name(), true).acquire::<DB>(connection).await?.is_some()
        {
            return Ok(false);
        }
        // The spare row is found only while the first row lasts.
        first.outlast::<DB>(connection).await.map(|()| true)
    }

    /// Takes the key like [`acquire`](Self::acquire), unless a job holds it under a former name of its type.
    pub(crate) async fn acquire_after<DB: Database>(
        self,
        aliases: &[&str],
        connection: &mut DB::Connection,
    ) -> Result<(String, Option<Uuid>)> {
        // The own name is locked in its turn too, because another release may have it as an alias.
        for job_type in
            sorted_names(self.subject.job_type, aliases).into_iter().filter(|_| !aliases.is_empty())
        {
            let subject = Subject { job_type, ..self.subject };
            let probe = OwnedKey { subject, lifetime: Duration::ZERO, due: None, ..self };
            if let held @ (_, Some(_)) = probe.acquire::<DB>(connection).await? {
                return Ok(held);
            }
        }
        self.acquire::<DB>(connection).await
    }

    fn spare_name(self) -> String {
        self.subject.spare_name(self.purpose, self.owner)
    }

    fn key(self, name: String, is_migrated: bool) -> Key {
        let mut key = Key::new(name, self.job_id, self.lifetime);
        key.details = is_migrated.then(|| Details {
            scope: self.subject.scope.to_owned(),
            job_type: storable(self.subject.job_type, MAX_KEY_CHARACTERS),
            queues: self.owner.queues(),
            unique: self.mode.map(|mode| (mode, storable(self.subject.key, MAX_KEY_CHARACTERS))),
            due: self.due,
        });
        key
    }
}
