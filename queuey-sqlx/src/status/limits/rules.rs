//! The effect of a job's change on its key. Pure.

use super::{Keys, key_row::Arrival};
use crate::{
    outbox::held::{HeldJob, NewRow},
    status::{
        identity::Identity,
        job_row::{Admission, Change, JobRow},
    },
};

/// Time after which the copy of a running job applies for a place again.
const COPY_DELAY_MS: i64 = 5_000;

impl Keys {
    /// Records a job that a worker holds in its key, and returns its row.
    pub(crate) fn hold<'a>(&mut self, job: &'a Identity, held: &'a HeldJob) -> Option<NewRow<'a>> {
        let limited = job.limit.as_ref()?;
        let key = self.rows.get_mut(&limited.id)?;
        let due_at = held
            .rank
            .map_or(key.now + COPY_DELAY_MS, |rank| limited.id.due_time(key.hold(limited.line), rank));
        Some((due_at, &limited.scope, &held.envelope))
    }

    /// Applies a change to a row like [`JobRow::apply`], and to its key. `job` is `None` if the request names only the row.
    pub(crate) fn apply(
        &mut self,
        (row, job): (&mut JobRow, Option<&Identity>),
        change: &Change,
        now: i64,
        retention: i64,
    ) -> Option<Admission> {
        let (job_id, former) = (job.map_or(row.id, |job| job.job_id), row.limit);
        let limited = job.and_then(|job| job.limit.as_deref());
        let before = limited.map(|_| row.clone());
        let was_final = row.state.is_final();
        let mut reply = row.apply(change, now, retention);
        if let (&Change::Start { replays, is_redelivery, lease, .. }, Some(Admission::Run(run))) =
            (change, &reply)
        {
            if let Some((limited, before)) = limited.zip(before) {
                let arrival = match (is_redelivery, limited.limit.is_admitted) {
                    (true, _) => Arrival::Redelivery,
                    (_, true) => Arrival::Return(limited.line),
                    _ if job.is_some_and(|job| job.has_rate) => Arrival::Permitted(limited.line),
                    _ => Arrival::First(limited.line),
                };
                let key = self.rows.get_mut(&limited.id)?;
                key.job_limit = limited.limit.limit;
                let trip_ms = key.trip_ms(job_id);
                if !key.start(job_id, *run, lease, arrival) {
                    *row = before;
                    reply = row.apply(&Change::Yield { replays, trip_ms }, now, retention);
                }
            }
            row.limit = limited.map(|limited| limited.id);
        }
        // A release may have changed the key of the job since its reservation.
        let (enqueued, own) = (job.and_then(|job| job.enqueued_key), limited.map(|limited| limited.id));
        for id in [former, enqueued, own].into_iter().flatten() {
            let Some(key) = self.rows.get_mut(&id) else { continue };
            match change {
                Change::Renew { by, lease } => {
                    key.renew((row.id, by.run), *lease, row.is_run_by(by));
                }
                Change::Wait { by: None, delay, error: None }
                    if !row.state.is_final() && job.is_none_or(|job| job.keeps_reservation) =>
                {
                    key.postpone(job_id, *delay);
                }
                // The reservation may be that of the newest copy, and the earlier one has yet to arrive.
                Change::Leave { .. } if job.is_none() => {}
                Change::Wait { by, .. }
                | Change::Succeed { by, .. }
                | Change::End { by, .. }
                | Change::Leave { by, .. } => {
                    by.inspect(|by| key.renew((row.id, by.run), 0, false));
                    key.unreserve(job_id);
                }
                Change::Start { .. } | Change::Lapse { .. } => key.unreserve(job_id),
                Change::Hold(_) if own == Some(id) => reply = Some(Admission::Full { trip_ms: None }),
                // A repeated cancellation says nothing about a job that is leaving.
                Change::Cancel(..) if was_final => {}
                _ if row.state.is_final() => key.unreserve(job_id),
                _ => {}
            }
        }
        reply
    }
}
