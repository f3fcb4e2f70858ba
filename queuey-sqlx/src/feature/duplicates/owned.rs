//! The first and the spare row of a key, by the rule of [`owner`](crate::table::owner). Two queue sets may
//! use the same key for job types of the same name.

use std::time::Duration;

use uuid::Uuid;

use crate::{
    Result,
    database::Transaction,
    table::{
        once::{
            glance::Span,
            keys::{Details, Holder, Key},
            names::{Purpose, RowName, Subject, sorted_names},
        },
        owner::Owner,
    },
};

/// One job's request for a key of its queue set.
#[derive(Clone, Copy)]
pub(crate) struct OwnedKey<'a> {
    pub(crate) purpose: Purpose,
    pub(crate) job_id: Uuid,
    pub(crate) lifetime: Duration,
    pub(crate) details: Details<'a>,
}

/// A row that the transaction has locked.
pub(crate) struct LockedKey {
    pub(crate) name: RowName,
    /// The job that held the key before, and still does. `None` if the request has taken the key.
    pub(crate) holder: Option<Holder>,
}

impl<'a> OwnedKey<'a> {
    pub(crate) fn new(
        purpose: Purpose,
        subject: Subject<'a>,
        owner: Owner<'a>,
        job_id: Uuid,
        lifetime: Duration,
    ) -> Self {
        let details = Details {
            subject,
            owner,
            mode: None,
            level: 0,
            is_shareable: false,
            due_after: None,
            latest_after: None,
        };
        OwnedKey { purpose, job_id, lifetime, details }
    }

    /// Returns the request that locks the same key without keeping it.
    pub(crate) fn only_locking(self) -> Self {
        let details = Details { due_after: None, latest_after: None, is_shareable: false, ..self.details };
        OwnedKey { lifetime: Duration::ZERO, details, ..self }
    }

    /// Locks the key, and takes it unless a job holds it.
    pub(crate) async fn acquire(self, tx: &mut Transaction<'_>) -> Result<LockedKey> {
        let first = self.first_row();
        match first.acquire(tx).await? {
            Some(holder) if self.details.owner.owns_key(&holder.owner) => {
                Ok(LockedKey::of(&first, Some(&holder)))
            }
            Some(_) => self.acquire_spare(tx).await,
            None => {
                // The spare row may have outlasted the other set's key. A read in place of this write would make
                // unrelated keys conflict under `serializable`, and lock a gap on MySQL.
                let probe = self.spare_probe();
                let Some(holder) = probe.acquire(tx).await? else { return Ok(LockedKey::of(&first, None)) };
                first.release(tx).await?;
                Ok(LockedKey::of(&probe, Some(&holder)))
            }
        }
    }

    /// Locks only the spare row, and takes it unless a job holds it.
    async fn acquire_spare(self, tx: &mut Transaction<'_>) -> Result<LockedKey> {
        let spare = self.spare_row();
        Ok(LockedKey::of(&spare, spare.acquire(tx).await?.as_ref()))
    }

    /// Takes a key that only its expiry frees, with one statement unless another set holds it. Returns `false` if a job
    /// holds the key. A spare row is found for the `retention`, and later only by [`acquire`](Self::acquire).
    pub(crate) async fn acquire_mark(self, tx: &mut Transaction<'_>, retention: Duration) -> Result<bool> {
        let first = self.first_row();
        let Some(holder) = first.acquire(tx).await? else { return Ok(true) };
        if self.details.owner.owns_key(&holder.owner) || self.spare_row().acquire(tx).await?.is_some() {
            return Ok(false);
        }
        // The spare row is found only while the first row lasts.
        OwnedKey { lifetime: retention, ..self }.first_row().outlast(tx).await?;
        Ok(true)
    }

    /// Takes the key like [`acquire`](Self::acquire), unless a job holds it under a former name of its type.
    pub(crate) async fn acquire_after(
        self,
        tx: &mut Transaction<'_>,
        aliases: &[&'a str],
    ) -> Result<LockedKey> {
        if !aliases.is_empty() {
            // The own name is locked in its turn too, because another release may have it as an alias.
            for job_type in sorted_names(self.details.subject.job_type, aliases) {
                let mut probe = self.only_locking();
                probe.details.subject.job_type = job_type;
                let key = probe.acquire(tx).await?;
                if key.holder.is_some() {
                    return Ok(key);
                }
            }
        }
        self.acquire(tx).await
    }

    /// Returns the rows that [`acquire_after`](Self::acquire_after) writes for a free key, in their order.
    pub(crate) fn rows_if_free(self, aliases: &[&'a str]) -> Vec<Key<'a>> {
        self.pairs_if_free(aliases).into_iter().flat_map(<[_; 2]>::from).collect()
    }

    /// Returns the same rows for each name of the type: the first row, and the probe of the spare row.
    pub(crate) fn pairs_if_free(self, aliases: &[&'a str]) -> Vec<(Key<'a>, Key<'a>)> {
        let own = self.details.subject.job_type;
        let mut job_types = sorted_names(own, aliases);
        job_types.dedup();
        let mut rows = Vec::new();
        for job_type in job_types {
            let mut key = if job_type == own { self } else { self.only_locking() };
            key.details.subject.job_type = job_type;
            rows.push((key.first_row(), key.spare_probe()));
        }
        rows
    }

    /// Returns the spans that have all rows of the key, under each name of its type.
    pub(crate) fn spans(self, aliases: &[&'a str]) -> Vec<Span> {
        self.main_names(aliases).flat_map(|[first, spare]| [first.siblings(), spare..=spare]).collect()
    }

    /// Returns `true` if a row in those spans belongs to one job.
    pub(crate) fn is_sibling(self, name: RowName, aliases: &[&'a str]) -> bool {
        self.main_names(aliases).all(|main| !main.contains(&name))
    }

    /// Returns a row of the key whose name no other transaction uses.
    pub(crate) fn new_sibling(self) -> Key<'a> {
        self.row(self.details.subject.name(self.purpose).sibling(Uuid::now_v7()))
    }

    /// Returns the first and the spare row for each name of the type.
    fn main_names(self, aliases: &[&'a str]) -> impl Iterator<Item = [RowName; 2]> {
        let Details { subject, owner, .. } = self.details;
        let subjects = sorted_names(subject.job_type, aliases).into_iter();
        let subjects = subjects.map(move |job_type| Subject { job_type, ..subject });
        subjects.map(move |it| [it.name(self.purpose), it.spare_name(self.purpose, owner)])
    }

    fn spare_probe(self) -> Key<'a> {
        Key::new(self.spare_row().name, self.job_id, Duration::ZERO)
    }

    pub(crate) fn first_name(self) -> RowName {
        self.details.subject.name(self.purpose)
    }

    pub(crate) fn first_row(self) -> Key<'a> {
        self.row(self.first_name())
    }

    fn spare_row(self) -> Key<'a> {
        self.row(self.details.subject.spare_name(self.purpose, self.details.owner))
    }

    fn row(self, name: RowName) -> Key<'a> {
        Key::new(name, self.job_id, self.lifetime).with_details(self.details)
    }
}

impl LockedKey {
    fn of(key: &Key<'_>, holder: Option<&Holder>) -> Self {
        LockedKey { name: key.name, holder: holder.cloned() }
    }
}
