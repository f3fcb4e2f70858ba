//! Starts and ends [plain](crate::table::jobs::plain) jobs without reading their statuses.

use std::{collections::HashSet, time::Duration};

use queuey_core::store::sql_millis as millis;

use crate::{
    Error, Result,
    database::{Transaction, batcher::Written},
    feature::status::{
        change::Change,
        request::StatusRequest,
        rules::OPEN_RETENTION_MS,
        verdict::{StartVerdict, Verdict},
    },
    table::{
        clock::DatabaseClock,
        cursors::RunId,
        jobs::plain,
        jobs::plain::{PlainChanges, Retention},
    },
};

/// Requests whose script may have committed. They count as recorded if this is dropped without a reply.
struct InDoubt<'a>(&'a [StatusRequest]);

/// Commits the requests, except those whose rows need the rules.
pub(super) async fn apply_plain(
    tx: &mut Transaction<'_>,
    requests: &[StatusRequest],
    retention: Duration,
    clock: &DatabaseClock,
) -> Result<Vec<Written<StatusRequest>>> {
    // Of two copies of a job, only the first is in the script, and gets its row.
    let mut ids = HashSet::with_capacity(requests.len());
    let mut changes = PlainChanges::new();
    for request in requests {
        if let Some(change) = request.as_plain()
            && ids.insert(request.id)
        {
            changes.entry(change).or_default().push(request.id);
        }
    }

    let mut in_doubt = InDoubt(requests);
    let retention = Retention { open: OPEN_RETENTION_MS, ended: millis(retention) };
    let runs = plain::commit(tx, &changes, retention, clock.deadline()).await;
    let has_reply = matches!(runs, Ok(_) | Err(Error::Database(sqlx::Error::Database(_))));
    if has_reply && !tx.has_repeated() {
        in_doubt.0 = &[];
    }

    let mut runs = runs?;
    clock.set(runs.values().next().map(|row| row.now));
    let reply_to = |request: &StatusRequest| {
        let Some(row) = runs.remove(&request.id) else { return Written::NeedsFullWrite };
        let run = RunId { row: request.id, number: row.run };
        mark_recorded(request);
        match request.change {
            Change::Start(_) => Written::Done(Some(Verdict::Start(StartVerdict::Run(run)))),
            // A success has no verdict.
            _ => Written::Done(None),
        }
    };
    Ok(requests.iter().map(reply_to).collect())
}

impl Drop for InDoubt<'_> {
    fn drop(&mut self) {
        self.0.iter().for_each(mark_recorded);
    }
}

fn mark_recorded(request: &StatusRequest) {
    if let Some(job) = request.job() {
        let _ = job.recorded.set(());
    }
}
