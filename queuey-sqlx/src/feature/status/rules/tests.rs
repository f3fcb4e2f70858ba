use queuey_core::status::{Fraction, GroupState};

use super::*;
use crate::{
    database::records::Json,
    table::groups::{FollowUp, GroupRow},
};

const LEASE: i64 = 30;
const RETENTION: i64 = 1_000;

impl JobRow {
    fn apply_at(&mut self, change: &Change, now: i64) -> Option<Verdict> {
        let read_at = std::mem::replace(&mut self.now, now);
        let verdict = self.apply(change, RETENTION);
        self.now = read_at;
        verdict
    }

    fn state_at(&self, now: i64, overdue_after: i64) -> JobState {
        JobRow { now, ..self.clone() }.visible_state(overdue_after)
    }
}

impl GroupRow {
    fn advance_at(&mut self, now: i64) -> Vec<FollowUp> {
        self.now = now;
        self.advance(RETENTION)
    }
}

fn waiting() -> JobRow {
    JobRow::waiting(Uuid::nil(), None, Some(0), 1)
}

fn start(replays: i64, is_redelivery: bool) -> Change {
    Change::Start(Start {
        enqueued_at: 1,
        imported_at: None,
        wish: crate::feature::status::change::Wish::Run,
        attempt: 1,
        replays,
        is_redelivery,
        lease: LEASE,
        exclusion: None,
    })
}

/// Returns a run whose progress is its number.
fn run(run: i64) -> Reporter {
    Reporter { run, progress: Some(Fraction { done: run.unsigned_abs(), total: 9 }) }
}

fn end(by: Option<Reporter>, state: JobState) -> Change {
    let text = format!("{:?}", by.map(|by| by.run));
    match state {
        JobState::Succeeded => {
            Change::Succeed { by, success: Success { answer: Some(Json(text)), ..Success::default() } }
        }
        _ => Change::End(Ending {
            enqueued_at: 1,
            imported_at: None,
            by,
            is_redelivery: true,
            is_provisional: false,
            state,
            attempt: 1,
            replays: 0,
            reason: text,
        }),
    }
}

fn cancelled(by: Option<Reporter>, is_provisional: bool) -> Change {
    Change::End(Ending {
        enqueued_at: 1,
        imported_at: None,
        by,
        is_redelivery: false,
        is_provisional,
        state: JobState::Cancelled,
        attempt: 1,
        replays: 0,
        reason: String::new(),
    })
}

/// Returns the changes that deliveries, chains and groups cause.
fn changes() -> Vec<Change> {
    let mut all = vec![start(0, false), start(0, true), start(1, false)];
    for by in [None, Some(run(1)), Some(run(2))] {
        all.extend([JobState::Succeeded, JobState::Dead, JobState::Discarded].map(|state| end(by, state)));
        all.push(Change::Wait { by, delay: 5, error: Some((1, "busy".to_owned())), reason: None });
        all.extend(by.map(|by| Change::Renew { by, lease: LEASE }));
    }
    all.extend([
        Change::Cancel(Cause::Group, 0),
        Change::Waive,
        Change::Remove,
        Change::Hasten { ago: 0 },
        Change::ExpireChain,
        Change::Lapse { state: JobState::Cancelled, reason: "late".into() },
    ]);
    all
}

/// Returns those changes, and the changes of limits, copies, debounces and cancellations.
fn all_changes() -> Vec<Change> {
    let mut all = changes();
    let newest = NewestCopy { enqueued_at: 2, due_at: 7 };
    for by in [None, Some(run(1))] {
        all.push(cancelled(by, true));
        all.push(cancelled(by, false));
        all.push(Change::Leave { by, has_run: by.is_some(), newest });
    }
    all.extend([
        Change::Renew { by: run(1), lease: 0 },
        Change::Yield { replays: 0, trip_ms: None },
        Change::Postpone { due_at: 9 },
        Change::Block { is_blocked: true },
        Change::Block { is_blocked: false },
        Change::Cancel(Cause::Id, 0),
        Change::Cancel(Cause::Id, 9),
        Change::Cancel(Cause::Tag { enqueued_at_ms: 0 }, 9),
    ]);
    all
}

/// Calls `check` with each change of each row that up to three changes lead to, and with the changed row.
fn for_each_step(mut check: impl FnMut(&JobRow, &Change, &JobRow)) {
    let later_in_chain = JobRow::waiting(Uuid::nil(), None, None, 1);
    let member = JobRow::waiting(Uuid::nil(), Some(Uuid::max()), Some(0), 1);
    let mut rows = vec![waiting(), later_in_chain, member];
    let mut seen = std::collections::HashSet::new();
    for _ in 0..4 {
        for row in std::mem::take(&mut rows) {
            for change in all_changes() {
                // A key lets a job yield only in place of a start.
                if matches!(change, Change::Yield { .. }) && !would_run(&row) {
                    continue;
                }
                let mut next = row.clone();
                next.apply_at(&change, 2);
                check(&row, &change, &next);
                if next != row && seen.insert(format!("{next:?}")) {
                    rows.push(next);
                }
            }
        }
    }
}

fn would_run(row: &JobRow) -> bool {
    matches!(row.clone().apply_at(&start(0, true), 2), Some(Verdict::Start(StartVerdict::Run(_))))
}

#[test]
fn each_change_keeps_its_promise_in_every_state() {
    for_each_step(|row, change, next| {
        let is_running = row.state_at(2, NEVER) == JobState::Running;
        let has_ended = next.state.is_final() && !row.state.is_final();
        let is_kept = match change {
            _ if row.state == JobState::Succeeded => next == row,
            Change::Yield { .. } | Change::Leave { by: None, .. } if is_running => next == row,
            Change::Yield { .. } => matches!(next.state, JobState::Waiting | JobState::Retrying),
            Change::Leave { .. } => next.state.is_final() == row.state.is_final(),
            Change::Postpone { .. } if row.run > 0 => next == row,
            Change::Postpone { .. } => next.state == row.state && next.timing.time() >= row.timing.time(),
            Change::Block { .. } if row.timing.time().is_some() || row.state != JobState::Waiting => {
                next == row
            }
            Change::Block { is_blocked } => (next.state_at(2, NEVER) == JobState::Blocked) == *is_blocked,
            Change::Cancel(..) if is_running => next.state == JobState::Running,
            Change::Cancel(Cause::Group, _) if !row.state.is_final() => has_ended && !would_run(next),
            Change::Cancel(Cause::Id, 0) if has_ended => !would_run(next),
            Change::Cancel(Cause::Id, 9) => next.state.is_final(),
            Change::End(Ending { state: JobState::Cancelled, is_provisional: false, .. }) if has_ended => {
                !would_run(next)
            }
            Change::End(Ending { is_provisional: true, .. })
            | Change::Cancel(Cause::Tag { .. }, _)
            | Change::Lapse { .. }
                if has_ended =>
            {
                would_run(next) != next.is_cancelling
            }
            Change::Start(_) => !row.is_waived() || next.run == row.run,
            _ => next.state.is_final() || !row.state.is_final(),
        };
        assert!(is_kept, "{change:?} turns {row:?} into {next:?}");
    });
}

/// Checks every sequence of `depth` more changes on the only member of `group`.
fn explore(row: &JobRow, group: &GroupRow, fired: &[FollowUp], depth: usize) {
    if depth == 0 {
        return;
    }
    for change in &changes() {
        let mut next = row.clone();
        let mut group = group.clone();
        let admission = next.apply_at(change, 2);
        if row.state == JobState::Succeeded {
            assert_eq!(&next, row, "{change:?}");
        }
        let next_run = RunId { row: Uuid::nil(), number: row.run + 1 };
        let has_started = admission == Some(Verdict::Start(StartVerdict::Run(next_run)));
        assert_eq!(next.run, row.run + i64::from(has_started));
        assert!(!row.is_cancelling || next.run == row.run, "{change:?}");
        assert!(next.progress == row.progress || next.progress == run(next.run).progress, "{change:?}");
        if row.state.is_final() && !next.state.is_final() {
            assert!(
                matches!(change, Change::Start(start) if Replays::Count(start.replays) > row.replays),
                "{change:?}"
            );
        }
        group.count(row.state, next.state);
        let due = group.advance_at(2);
        let counts = &group.status;
        assert_eq!(counts.ended() + counts.waiting + counts.running + counts.retrying, 1);
        assert_eq!(counts.has_ended(), next.state.is_final());
        assert_eq!(group.expires_at == NEVER, !next.state.is_final());
        assert!(due.iter().all(|follow_up| !fired.contains(follow_up)));
        let is_complete = matches!(next.state, JobState::Succeeded | JobState::Discarded);
        let fired = [fired, &due].concat();
        assert!(is_complete || !due.contains(&FollowUp::Success));
        assert!(!is_complete || fired.contains(&FollowUp::Success));
        explore(&next, &group, &fired, depth - 1);
    }
}

fn group_of(members: u64) -> GroupRow {
    let mut group = GroupRow::default();
    group.status.deadline_ms = 100;
    group.add(members);
    group
}

#[test]
fn no_order_of_changes_undoes_a_success_or_miscounts_a_member() {
    explore(&JobRow { group: Some(Uuid::max()), ..waiting() }, &group_of(1), &[], 4);
}

#[test]
fn a_copy_waits_for_the_lease_and_a_redelivery_takes_over() {
    let mut row = waiting();
    assert_eq!(
        row.apply_at(&start(0, false), 1),
        Some(Verdict::Start(StartVerdict::Run(RunId { row: Uuid::nil(), number: 1 })))
    );
    assert_eq!(row.apply_at(&start(0, false), LEASE), Some(Verdict::Start(StartVerdict::Busy)));
    assert_eq!(
        row.apply_at(&start(0, true), LEASE),
        Some(Verdict::Start(StartVerdict::Run(RunId { row: Uuid::nil(), number: 2 })))
    );
    assert_eq!(row.state_at(2 * LEASE, 0), JobState::Interrupted);
    assert_eq!(
        row.apply_at(&start(0, false), 2 * LEASE),
        Some(Verdict::Start(StartVerdict::Run(RunId { row: Uuid::nil(), number: 3 })))
    );
    row.apply_at(&end(Some(run(2)), JobState::Dead), 2 * LEASE);
    assert_eq!(row.state, JobState::Running);
}

#[test]
fn an_end_that_may_concern_only_a_duplicate_stops_no_other_copy() {
    let lapse = Change::Lapse { state: JobState::Cancelled, reason: "late".into() };
    for change in [end(None, JobState::Discarded), lapse, Change::Cancel(Cause::Tag { enqueued_at_ms: 0 }, 0)]
    {
        let mut row = waiting();
        row.apply_at(&change, 1);
        assert_eq!((row.state.is_final(), row.expires_at), (true, 1 + RETENTION));
        assert_eq!(
            row.apply_at(&start(0, false), 2),
            Some(Verdict::Start(StartVerdict::Run(RunId { row: Uuid::nil(), number: 1 })))
        );
        assert!(row.expires_at > OPEN_RETENTION_MS);
    }
}

#[test]
fn an_old_cancellation_of_its_id_spares_a_replayed_job() {
    let mut row = waiting();
    row.apply_at(&start(1, false), 1);
    row.apply_at(&Change::Wait { by: Some(run(1)), delay: 5, error: None, reason: None }, 1);
    row.apply_at(&Change::Cancel(Cause::Id, 0), 2);
    assert_eq!((row.state_at(9, 3), row.state_at(10, 3)), (JobState::Waiting, JobState::Overdue));
}

#[test]
fn a_cancelled_group_never_succeeds_and_a_late_group_still_can() {
    for is_cancelled in [true, false] {
        let mut group = group_of(1);
        assert_eq!(group.advance_at(99), []);
        if is_cancelled {
            group.cancel();
        }
        assert_eq!(group.advance_at(100), [FollowUp::Failure]);
        group.count(JobState::Waiting, JobState::Succeeded);
        let due = group.advance_at(101);
        assert_eq!(due.contains(&FollowUp::Success), !is_cancelled);
        assert_eq!(
            (group.status.state == GroupState::Cancelled, due.last()),
            (is_cancelled, Some(&FollowUp::End))
        );
    }
}

#[test]
fn an_excluded_redelivery_takes_over_only_from_a_silent_run() {
    let redelivery = Change::Start(Start {
        enqueued_at: 1,
        imported_at: None,
        wish: crate::feature::status::change::Wish::Run,
        attempt: 1,
        replays: 0,
        is_redelivery: true,
        exclusion: Some(5),
        lease: LEASE,
    });
    let mut row = waiting();
    row.apply_at(&start(0, false), 1);
    row.apply_at(&Change::Renew { by: run(1), lease: LEASE }, 4);
    assert_eq!(row.apply_at(&redelivery, 8), Some(Verdict::Start(StartVerdict::Busy)));
    assert!(matches!(row.apply_at(&redelivery, 9), Some(Verdict::Start(StartVerdict::Run(_)))));
}

#[test]
fn a_run_that_starts_after_the_cancellation_of_its_message_counts_as_cancelled() {
    let by_tag = Change::Cancel(Cause::Tag { enqueued_at_ms: 1 }, 5);
    let (by_id, by_worker) = (Change::Cancel(Cause::Id, 5), cancelled(None, true));
    // The worker has yet to read the cancellation. A later enqueue and a replay are not cancelled.
    for (cancellation, was_running, enqueued_at, replays, is_cancelled) in [
        (&by_tag, false, 1, 0, true),
        (&by_tag, true, 1, 0, true),
        (&by_id, true, 1, 0, true),
        (&by_worker, false, 1, 0, true),
        (&by_tag, false, 2, 0, false),
        (&by_tag, true, 2, 0, false),
        (&by_id, false, 1, 1, false),
        (&by_worker, false, 2, 0, false),
    ] {
        let mut row = JobRow { takes_signals: true, ..waiting() };
        if was_running {
            row.apply(&start(0, false), RETENTION);
        }
        row.apply(cancellation, RETENTION);
        let Change::Start(late) = start(replays, true) else { unreachable!() };
        row.apply(&Change::Start(Start { enqueued_at, ..late }), RETENTION);
        let found = (row.state, row.cancelled_run == Some(row.run));
        assert_eq!(found, (JobState::Running, is_cancelled), "{cancellation:?} {enqueued_at} {replays}");
    }
}
