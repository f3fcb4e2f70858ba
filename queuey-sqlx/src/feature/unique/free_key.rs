//! The rows of a unique key that looks free. One [series](crate::database::series) can insert them with their job.

use std::time::Duration;

use crate::{
    Result,
    database::{Transaction, series::Insert},
    feature::unique::request::UniqueEnqueue,
    table::once::{
        glance,
        glance::Reach,
        keys::Key,
        names::{Purpose, RowName},
    },
};

pub(crate) struct FreeKey {
    pub(crate) now: i64,
    /// The row that the job releases.
    pub(crate) name: RowName,
    /// The rows in the order of their locks. The job may have the key if all are written.
    pub(crate) names: Vec<RowName>,
    pub(crate) inserts: Vec<Insert>,
}

impl UniqueEnqueue<'_> {
    /// Returns `None` if the key has a holder or a history, or if the database has no series.
    pub(crate) async fn find_free_key(&mut self, tx: &mut Transaction<'_>) -> Result<Option<FreeKey>> {
        if !glance::has_series(tx) {
            return Ok(None);
        }
        let asked_text = self.asked_text();
        let request = self.request();
        let rows = if self.is_plain() { vec![request.new_sibling()] } else { self.rows_if_free(&asked_text) };
        let names = Vec::from_iter(rows.iter().map(|row| row.name));
        let name = if self.is_plain() { names[0] } else { self.key_name() };
        let knock = self.key_name().with_purpose(Purpose::Knock);
        let mut spans =
            if self.unique.ends_at_start { request.spans(self.aliases) } else { vec![knock..=knock] };
        let others =
            Vec::from_iter(names.iter().filter(|name| !spans.iter().any(|span| span.contains(name))));
        spans.extend(others.into_iter().map(|name| *name..=*name));

        let glance = glance::read(tx, &spans, Reach::UnlessStrict).await?;
        if let Some(now) = glance.now
            && glance.rows.keys().all(|name| *name == knock)
        {
            return Ok(Some(FreeKey {
                now,
                name,
                names,
                inserts: rows.iter().map(Key::to_insert).collect(),
            }));
        }
        self.seen = Some(glance);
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
