//! The claims and marks of many jobs as one script for PostgreSQL. It has only hashes, ids, numbers and declared names.

use queuey_core::store::sql_millis as millis;

use crate::{
    Result,
    database::{
        Transaction,
        bulk::{for_keys, join},
        constant,
    },
    table::{
        clock::DatabaseClock,
        once::{
            claims,
            claims::{Holders, OwnRow},
            effects::{EndedEffect, shorten_script},
            keys::Holder,
            names::RowName,
        },
    },
};

#[derive(Default)]
pub(crate) struct ClaimScript<'a> {
    /// The claims that are inserted unless they exist, or the script is late.
    pub(crate) taken: Vec<OwnRow<'a>>,
    /// The marks that are written unless they are live.
    pub(crate) marks: Vec<OwnRow<'a>>,
    pub(crate) ended: Vec<&'a EndedEffect>,
    pub(crate) released: Vec<OwnRow<'a>>,
    pub(crate) reads: Vec<RowName>,
}

impl ClaimScript<'_> {
    /// Commits the changes, and returns the claims that were inserted and the rows that were read.
    pub(crate) async fn commit(mut self, tx: &mut Transaction<'_>, clock: &DatabaseClock) -> Result<Holders> {
        let mut script = shorten_script(&self.ended);
        if !self.taken.is_empty() {
            // In this order, two batches can't wait for each other.
            self.taken.sort_by_key(|row| row.name);
            script += &insert_claims(&self.taken, clock.deadline());
        }
        self.marks.sort_by_key(|row| (row.mark, row.name));
        self.marks.dedup_by_key(|row| (row.mark, row.name));
        script.extend(self.marks.chunk_by(|one, other| one.mark == other.mark).map(insert_marks));
        // A statement of its own, because it needs a snapshot from after the insert of the claims.
        script += &for_keys(
            tx.dialect,
            "select NOW_MS, name, COLUMNS from queuey_once where name IN_KEYS",
            &self.reads,
        );
        script += &claims::release_script(tx.dialect, &self.released);
        let rows: Vec<(i64, (RowName, Holder))> = tx.commit_with(&script).await?;
        if !self.taken.is_empty() {
            clock.set(rows.first().map(|(now, _)| *now));
        }
        Ok(rows.into_iter().map(|(_, row)| row).collect())
    }
}

/// Returns the insert of claims. Its rows read as live holders.
fn insert_claims(rows: &[OwnRow<'_>], deadline: i64) -> String {
    format!(
        "insert into queuey_once (name, token, job_id, expires_at) select {} where NOW_MS <= {deadline} \
         on conflict do nothing returning NOW_MS, name, job_id, token, expires_at, queues, queue_set, due_at;",
        own_values(rows)
    )
}

/// Returns the insert of marks that have the same details.
fn insert_marks(rows: &[OwnRow<'_>]) -> String {
    let details = rows[0].mark.unwrap_or_default();
    format!(
        "insert into queuey_once (name, token, job_id, expires_at, scope, job_type, queues, queue_set) values ({}, {}) \
         on conflict (name) do update set (token, job_id, expires_at, scope, job_type, queues, queue_set) = \
         (excluded.token, excluded.job_id, excluded.expires_at, excluded.scope, excluded.job_type, excluded.queues, excluded.queue_set) \
         where queuey_once.expires_at <= NOW_MS;",
        own_values(rows),
        join([details.scope, details.job_type, details.queues, details.queue_set].map(constant)),
    )
}

fn own_values(rows: &[OwnRow<'_>]) -> String {
    format!(
        "unnest('{{{}}}'::text[]), unnest('{{{}}}'::text[]), unnest('{{{}}}'::text[]), NOW_MS + unnest('{{{}}}'::bigint[])",
        join(rows.iter().map(|row| row.name)),
        join(rows.iter().map(|row| row.token)),
        join(rows.iter().map(|row| row.job_id)),
        join(rows.iter().map(|row| millis(row.lifetime))),
    )
}
