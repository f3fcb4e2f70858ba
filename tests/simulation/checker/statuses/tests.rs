//! Forged histories, which show that each rule can fail.

use uuid::Uuid;

use crate::{
    checker::{Rule, timeline::Timeline},
    history::{
        Ending, Event, FollowUp, History, JobId, JobPlan, SqlEvent, StatusEvent, StoredGroup, StoredJob, Turn,
    },
    scenario::{Behavior, OutboxPlan, Scenario, Shape, Tracking},
};

const GROUP: Uuid = Uuid::from_u128(100);
const SUCCEEDED: &str = "succeeded";

/// A history of one group with the members 0 and 1. Each event takes a millisecond.
struct Forged(History);

impl Forged {
    fn uncommitted(deadline_ms: Option<u64>) -> Self {
        let tracking = Tracking::Groups { deadline_ms, cancel_ms: None };
        let plan =
            JobPlan { key: 0, behavior: Behavior::Succeed, shape: Shape::Plain, tracking, after: None };
        Forged(History { jobs: vec![plan; 2], ..History::default() })
            .with([0, 1].map(|job| Event::Sql(SqlEvent::Writing { job, transaction: 0 })))
            .status(StatusEvent::Grouped { group: 0, id: GROUP })
    }

    /// Returns a committed group whose member 0 has succeeded.
    fn half_done(deadline_ms: Option<u64>) -> Self {
        let commit = [0, 1].map(|job| Event::Enqueued { job, called_at: 0 });
        Self::uncommitted(deadline_ms).with(commit).run(0, Ending::Succeeded, SUCCEEDED).job(0, SUCCEEDED)
    }

    /// Returns a correct history in which both members succeed. A later stored value replaces an earlier one.
    fn succeeded() -> Self {
        Self::half_done(None).succeed().follow(FollowUp::Then).follow(FollowUp::Finally)
    }

    /// Returns a correct history in which member 1 fails. The dead letter is yet to be found.
    fn failed() -> Self {
        let history = Self::half_done(None).run(1, Ending::GaveUp, "dead").job(1, "dead");
        history.follow(FollowUp::OnFailure).follow(FollowUp::Finally).group("failed", [0, 0, 0, 1, 1, 0, 0])
    }

    fn succeed(self) -> Self {
        self.run(1, Ending::Succeeded, SUCCEEDED).job(1, SUCCEEDED).group(SUCCEEDED, [0, 0, 0, 2, 0, 0, 0])
    }

    fn run(self, job: JobId, ending: Ending, outcome: &'static str) -> Self {
        let (worker, redeliveries, turn) = (0, 0, Turn { replays: 0, attempt: 1, deferrals: 0 });
        self.with([
            Event::Started { job, worker, turn, redeliveries },
            Event::Ended { job, worker, turn, redeliveries, ending },
            Event::Status(StatusEvent::Settling { job, outcome }),
            Event::Settled { job, worker, outcome },
        ])
    }

    fn follow(self, kind: FollowUp) -> Self {
        self.follow_as(kind, kind as u128, Some(GROUP))
    }

    fn follow_as(self, kind: FollowUp, id: u128, of: Option<Uuid>) -> Self {
        self.status(StatusEvent::FollowedUp { group: 0, kind, id: Uuid::from_u128(id), of })
    }

    fn job(self, job: JobId, state: &'static str) -> Self {
        self.status(StatusEvent::Stored { job, status: status(job, state) })
    }

    fn group(self, state: &'static str, counts: [u64; 7]) -> Self {
        let status = StoredGroup { state, total: counts.iter().sum(), counts };
        self.status(StatusEvent::StoredGroup { group: 0, status })
    }

    fn dead_letter(self, reason: &str) -> Self {
        self.with([Event::Dead { job: 1, reason: reason.to_owned() }])
    }

    fn status(self, event: StatusEvent) -> Self {
        self.with([Event::Status(event)])
    }

    fn with(mut self, events: impl IntoIterator<Item = Event>) -> Self {
        let times = self.0.events.len() as u64..;
        self.0.events.extend(times.zip(events));
        self
    }

    /// Drains the scenario, and returns the broken rules.
    fn broken(self) -> Vec<Rule> {
        let outbox = Some(OutboxPlan {
            database: "sqlite",
            relays: 1,
            batch_size: 1,
            poll_ms: 1,
            shares_faults: false,
        });
        let scenario = Scenario { outbox, ..Scenario::generate(0) };
        let (history, mut rules) = (self.with([Event::Finished { left: 0 }]).0, Vec::new());
        super::check(&Timeline::new(&scenario, &history), &mut |rule, _, _, _| rules.push(rule));
        rules.dedup();
        rules
    }
}

fn status(job: JobId, state: &'static str) -> StoredJob {
    StoredJob { state, runs: 9, answer: (state == SUCCEEDED).then_some(job), group: Some(GROUP) }
}

#[test]
fn correct_histories_break_no_rule() {
    assert_eq!(Forged::uncommitted(None).broken(), []);
    assert_eq!(Forged::succeeded().broken(), []);
    assert_eq!(Forged::failed().dead_letter("fatal").broken(), []);
}

#[test]
fn a_state_without_a_cause_is_found() {
    for state in [SUCCEEDED, "dead", "discarded", "cancelled"] {
        let history = Forged::half_done(None).job(1, state).dead_letter("expired");
        assert_eq!(history.broken()[0], Rule::Status, "{state}");
    }
    assert_eq!(Forged::failed().broken(), [Rule::Status], "a dead job lacks its dead letter");
}

#[test]
fn a_success_that_is_undone_is_found() {
    let history = Forged::failed().run(1, Ending::Succeeded, SUCCEEDED).dead_letter("fatal");
    assert_eq!(history.broken(), [Rule::Status]);
}

#[test]
fn a_wrong_answer_or_number_of_runs_is_found() {
    let right = status(1, SUCCEEDED);
    for status in [StoredJob { answer: Some(0), ..right }, StoredJob { runs: 0, ..right }] {
        assert_eq!(
            Forged::succeeded().status(StatusEvent::Stored { job: 1, status }).broken(),
            [Rule::Status]
        );
    }
}

#[test]
fn a_missing_or_uncommitted_status_is_found() {
    assert_eq!(Forged::half_done(None).broken(), [Rule::Status, Rule::GroupStatus]);
    assert_eq!(Forged::uncommitted(None).job(1, "waiting").dead_letter("expired").broken(), [Rule::Status]);
}

#[test]
fn a_start_after_a_stored_success_is_found() {
    assert_eq!(Forged::succeeded().run(1, Ending::Succeeded, SUCCEEDED).broken(), [Rule::Done]);
}

#[test]
fn an_open_status_is_found_unless_the_broker_has_expired_its_job() {
    let open = || Forged::half_done(None).job(1, "interrupted").group("running", [0, 1, 0, 1, 0, 0, 0]);
    assert_eq!(open().broken(), [Rule::OpenStatus]);
    assert_eq!(open().dead_letter("fatal").broken(), [Rule::OpenStatus]);
    assert_eq!(open().dead_letter("expired").broken(), []);
}

#[test]
fn wrong_counts_and_a_wrong_state_of_a_group_are_found() {
    for (state, counts) in [
        (SUCCEEDED, [1, 0, 0, 1, 0, 0, 0]),
        (SUCCEEDED, [0, 0, 0, 3, 0, 0, 0]),
        ("running", [0, 0, 0, 2, 0, 0, 0]),
    ] {
        assert_eq!(
            Forged::succeeded().group(state, counts).broken(),
            [Rule::GroupStatus],
            "{state} {counts:?}"
        );
    }
    let history = Forged::failed().dead_letter("fatal").group("running", [0, 0, 0, 1, 1, 0, 0]);
    assert_eq!(history.broken(), [Rule::GroupStatus]);
}

#[test]
fn a_follow_up_with_a_second_id_a_shared_id_or_no_group_is_found() {
    assert_eq!(Forged::succeeded().follow(FollowUp::Then).broken(), [], "a duplicate keeps its id");
    assert_eq!(Forged::succeeded().follow_as(FollowUp::Then, 7, Some(GROUP)).broken(), [Rule::FollowUp]);
    let without_finally = || Forged::half_done(None).succeed().follow(FollowUp::Then);
    for (id, of) in [(FollowUp::Then as u128, Some(GROUP)), (7, None)] {
        assert_eq!(without_finally().follow_as(FollowUp::Finally, id, of).broken(), [Rule::FollowUp]);
    }
}

#[test]
fn a_missing_follow_up_is_found_unless_it_is_a_dead_letter() {
    let without_then = || Forged::half_done(None).succeed().follow(FollowUp::Finally);
    assert_eq!(without_then().broken(), [Rule::FollowUp]);
    assert_eq!(
        without_then().status(StatusEvent::FollowUpDead { group: 0, kind: FollowUp::Then }).broken(),
        []
    );
}

#[test]
fn a_then_before_the_last_success_or_in_a_cancelled_group_is_found() {
    let early = Forged::half_done(None).follow(FollowUp::Then).succeed().follow(FollowUp::Finally);
    assert_eq!(early.broken(), [Rule::Then]);
    assert_eq!(Forged::failed().dead_letter("fatal").follow(FollowUp::Then).broken(), [Rule::Then]);
    let cancelled = Forged::succeeded().status(StatusEvent::GroupCancelled { group: 0 });
    assert_eq!(cancelled.broken(), [Rule::GroupStatus, Rule::Then]);
}

#[test]
fn an_on_failure_before_a_failure_or_the_deadline_is_found() {
    for (deadline_ms, broken) in
        [(None, &[Rule::OnFailure][..]), (Some(500), &[Rule::OnFailure]), (Some(5), &[])]
    {
        let history = Forged::half_done(deadline_ms).follow(FollowUp::OnFailure).succeed();
        assert_eq!(history.follow(FollowUp::Then).follow(FollowUp::Finally).broken(), broken);
    }
}

#[test]
fn a_finally_before_the_last_end_is_found() {
    let early = Forged::half_done(None).follow(FollowUp::Finally).succeed().follow(FollowUp::Then);
    assert_eq!(early.broken(), [Rule::Finally]);
}
