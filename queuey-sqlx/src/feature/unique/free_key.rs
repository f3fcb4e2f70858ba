//! The rows of a unique key that looks free. One [series](crate::database::series) can insert them with their job.

use std::time::Duration;

use crate::{
    Result,
    database::{
        Transaction,
        series::{Condition, Insert},
    },
    feature::unique::request::UniqueEnqueue,
    table::once::{
        buckets,
        keys::{Holder, Key},
        names::{Purpose, RowName},
        shared_keys,
    },
};

pub(crate) struct FreeKey {
    pub(crate) now: i64,
    /// The rows in the order of their locks. The job may have the key if all are written.
    pub(crate) names: Vec<RowName>,
    pub(crate) inserts: Vec<Insert>,
    /// The try to lock the key's bucket, for an enqueue that may share its key.
    pub(crate) condition: Option<Condition>,
}

impl UniqueEnqueue<'_> {
    /// Returns `None` if the key has a holder or a history, or if the database has no series.
    pub(crate) async fn find_free_key(&mut self, tx: &mut Transaction<'_>) -> Result<Option<FreeKey>> {
        if !shared_keys::has_series(tx) {
            return Ok(None);
        }
        let asked_text = self.asked_text();
        let rows = self.rows_if_free(&asked_text);
        let names = Vec::from_iter(rows.iter().map(|row| row.name));
        let [knock, gate] =
            [Purpose::Knock, Purpose::Gate].map(|purpose| self.key_name().with_purpose(purpose));
        let glance = shared_keys::glance(tx, &[&names[..], &[knock, gate]].concat()).await?;

        let is_used = |name| glance.rows.get(name).is_some_and(Holder::is_in_use);
        let is_gated = self.may_share() && glance.rows.contains_key(&gate);
        if let Some(now) = glance.now
            && !is_gated
            && !names.iter().any(is_used)
        {
            let inserts = rows.iter().map(Key::to_insert).collect();
            let condition =
                self.may_share().then(|| buckets::condition(self.key_name(), self.needs_bucket()));
            return Ok(Some(FreeKey { now, names, inserts, condition }));
        }
        self.seen = Some(glance.rows);
        Ok(None)
    }

    /// Returns the rows that [`acquire`](Self::acquire) would find free.
    fn rows_if_free<'k>(&'k self, asked_text: &'k str) -> Vec<Key<'k>> {
        let name = self.key_name();
        let mut rows = Vec::new();
        if self.may_repeat && self.unique.replaces {
            rows.extend(self.asked_record(asked_text).rows_if_free(&[]));
        }
        rows.extend(self.request().rows_if_free(self.aliases));
        if self.unique.replaces_retries {
            rows.push(Key::new(name.with_purpose(Purpose::Newest), self.job_id, self.record_lifetime()));
        }
        if self.may_repeat && self.unique.ends_at_start {
            rows.push(Key::new(name.replacement_of(self.job_id), self.job_id, Duration::ZERO));
        }
        rows
    }
}
