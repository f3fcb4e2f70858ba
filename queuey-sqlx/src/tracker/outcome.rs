//! The changes of statuses that the outcome of a delivery causes. No I/O.

use std::time::Duration;

use queuey_core::{
    Envelope, Settlement, Settling,
    observe::JobOutcome,
    status::JobState,
    store::{Tracking, sql_millis as millis},
};

use crate::{
    Result,
    database::records::Json,
    feature::{
        job_key::JobKey,
        status::{
            adding::for_each_tracked,
            change::{CHAIN_ENDED, Change, Ending, imported_at},
            identity::Identity,
            request::StatusRequest,
        },
    },
    table::{jobs::job_row::Success, time::signed},
    tracker::{progress::Progress, run::Run},
};

/// Returns the change of the settled job, or `None` if its row stays as it is.
pub(super) fn own_change(settling: &Settling<'_>, tracking: &Tracking, run: Option<&Run>) -> Option<Change> {
    let by = run.map(Run::reporter);
    let Settling { job, reason, .. } = settling;
    // A replacement and the cancellation of a tag spare a later job with the same id.
    let may_spare = || job.tags().next().is_some() || JobKey::of(job).is_some_and(|key| key.ends_at_start);
    let is_provisional = settling.outcome == JobOutcome::Cancelled && may_spare();
    let attempt = job.attempt.into();
    let replays = job.replays.into();
    let is_redelivery = tracking.is_redelivery();
    let end = |state| {
        Change::End(Ending {
            by,
            is_redelivery,
            is_provisional,
            state,
            attempt,
            replays,
            enqueued_at: signed(job.enqueued_at_ms),
            imported_at: imported_at(job),
            reason: (*reason).to_owned(),
        })
    };
    let wait = |delay: &Duration, error, reason| Change::Wait { by, delay: millis(*delay), error, reason };
    Some(match (settling.outcome, settling.settlement) {
        (JobOutcome::Succeeded, _) => {
            let answer = tracking.answer().and_then(Result::ok).map(|answer| answer.get().to_owned());
            let answer = answer.filter(|it| it.len() <= Progress::MAX_BYTES).map(Json);
            let successor = run.map(|run| run.state.lock().successor.clone()).unwrap_or_default();
            Change::Succeed { by, success: Success { answer, successor } }
        }
        (JobOutcome::Dead(_), _) => end(JobState::Dead),
        (JobOutcome::Discarded, _) => end(JobState::Discarded),
        (JobOutcome::Cancelled, _) => end(JobState::Cancelled),
        (JobOutcome::Expired, _) => {
            Change::Lapse { state: JobState::Cancelled, reason: "the job expired before it started".into() }
        }
        // The transaction for which a postponed job waits may have locked the status too.
        (JobOutcome::Requeued, _) if by.is_none() => return None,
        (_, Settlement::Retry { delay, .. }) => wait(delay, Some((attempt, (*reason).to_owned())), None),
        // The job is held, and starts as soon as its key is resumed.
        (_, Settlement::Defer { next, .. }) if tracking.is_stored() => {
            wait(&Duration::ZERO, None, next.deferral_reason())
        }
        (_, Settlement::Defer { delay, next }) => wait(delay, None, next.deferral_reason()),
        _ if by.is_some() => wait(&Duration::ZERO, None, None),
        _ => return None,
    })
}

/// Returns `false` for a deferred job that will never run, or whose key has jobs with other rates.
pub(super) fn keeps_reservation(settling: &Settling<'_>) -> bool {
    let Settlement::Defer { delay, .. } = settling.settlement else { return true };
    let limit = settling.tracking.and_then(|it| it.key_limit(settling.job));
    limit.is_none_or(|it| !it.spans_rate_keys && !it.lapses_within(settling.job, *delay))
}

/// Returns the changes of the later tracked jobs of a chain: the next is due, or all share the end of the settled job.
pub(super) fn later_changes(settling: &Settling<'_>) -> Vec<StatusRequest> {
    let request = |job: &Envelope, change| {
        StatusRequest::of_job(Identity::in_worker(job, settling.application, None), change)
    };
    let lapse = |state| Change::Lapse { state, reason: CHAIN_ENDED.into() };
    let mut requests = Vec::new();
    let mut last_changed = settling.job;
    let change = match (settling.outcome, settling.settlement) {
        (_, Settlement::Continue(chain)) => {
            let wait = Change::Wait { by: None, delay: millis(chain.delay), error: None, reason: None };
            requests.extend(chain.next.is_tracked().then(|| request(&chain.next, wait)));
            if settling.job.replays > 0 {
                // The jobs that share a tag with a replay count as enqueued with it, so they are no longer cancelled.
                for_each_tracked(&chain.next, |job, delay| {
                    let is_renewed = Some(job.enqueued_at_ms) == settling.job.due_at_ms;
                    requests.extend(is_renewed.then(|| request(job, Change::Enqueue { delay })));
                });
            }
            last_changed = &chain.next;
            (settling.job.replays > 0).then_some(Change::Block { is_blocked: false })
        }
        (JobOutcome::Dead(_), _) => Some(Change::Block { is_blocked: true }),
        (JobOutcome::Discarded, _) => Some(lapse(JobState::Discarded)),
        (JobOutcome::Cancelled, _) => Some(lapse(JobState::Cancelled)),
        (JobOutcome::Expired, _) => Some(Change::ExpireChain),
        _ => None,
    };
    if let Some(change) = change {
        let rest = last_changed.rest_of_chain().unwrap_or_default();
        requests.extend(rest.iter().filter(|job| job.is_tracked()).map(|job| request(job, change.clone())));
    }
    requests
}
