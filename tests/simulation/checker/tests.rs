//! Forged histories, which show that each rule can fail. Those of statuses and groups are in `statuses/tests.rs`.

use super::{Rule, check};
use crate::{
    history::{BEHIND, Counts, Ending, Event, History, JobId, JobPlan, SqlEvent, Turn},
    scenario::{Behavior, OutboxPlan, QueuePlan, Release, Scenario, Shape, Tracking},
};

const FIRST: Turn = Turn { replays: 0, attempt: 1, deferrals: 0 };

/// A scenario with one worker, and its history.
struct Forged(Scenario, History);

impl Forged {
    /// Returns a history in which jobs of one key are confirmed at 100 ms.
    fn new(shapes: &[Shape], change: impl FnOnce(&mut Scenario)) -> Self {
        let release = Release { prefetch: 16, ..Release::default() };
        let queue = QueuePlan { attempts: 2, retry_ms: 1_000, redelivery_limit: 20, ..QueuePlan::default() };
        let mut scenario =
            Scenario { seed: 0, queue, release, workers: vec![0], steps: Vec::new(), outbox: None };
        change(&mut scenario);
        let plan = |&shape| JobPlan {
            key: 0,
            behavior: Behavior::Succeed,
            shape,
            tracking: Tracking::Off,
            after: None,
        };
        let history = History { jobs: shapes.iter().map(plan).collect(), ..History::default() };
        let joined = Event::Joined { worker: 0, release: scenario.release, round_trip: 0 };
        let forged = Forged(scenario, history).at(0, joined);
        (0..shapes.len()).fold(forged, |forged, job| forged.at(100, Event::Enqueued { job, called_at: 100 }))
    }

    fn plain(jobs: usize) -> Self {
        Self::new(&vec![Shape::Plain; jobs], |_| {})
    }

    /// Returns a history whose one job has passed through an outbox, and has run at 200 ms.
    fn stored(shape: Shape) -> Self {
        let outbox =
            OutboxPlan { database: "sqlite", relays: 1, batch_size: 1, poll_ms: 1, shares_faults: false };
        Self::new(&[shape], |scenario| scenario.outbox = Some(outbox))
            .run(0, 200)
            .sql(300, SqlEvent::Effect { job: 0 })
    }

    /// Adds a run of 10 ms that succeeds.
    fn run(self, job: JobId, at: u64) -> Self {
        self.run_as(job, at, (FIRST, 0, Ending::Succeeded))
    }

    fn run_as(self, job: JobId, at: u64, (turn, redeliveries, ending): (Turn, u32, Ending)) -> Self {
        let (worker, outcome) = (0, if ending == Ending::Succeeded { "succeeded" } else { "retried" });
        self.at(at, Event::Started { job, worker, turn, redeliveries })
            .at(at + 10, Event::Ended { job, worker, turn, redeliveries, ending })
            .at(at + 10, Event::Settled { job, worker, outcome })
    }

    fn sql(self, at: u64, event: SqlEvent) -> Self {
        self.at(at, Event::Sql(event))
    }

    fn at(mut self, at: u64, event: Event) -> Self {
        self.1.events.push((at, event));
        self
    }

    /// Ends the history soon after its last event, and returns the broken rules.
    fn broken(mut self) -> Vec<Rule> {
        self.1.events.sort_by_key(|(at, _)| *at);
        let end = self.1.events.last().unwrap().0 + 1;
        let Forged(scenario, history) = self.at(end, Event::Finished { left: 0 });
        check(&scenario, &history).iter().map(|found| found.rule).collect()
    }
}

#[test]
fn correct_histories_break_no_rule() {
    assert_eq!(Forged::plain(2).run(0, 200).run(1, 200).broken(), []);
    assert_eq!(Forged::stored(Shape::Plain).broken(), []);
}

#[test]
fn a_lost_job_and_an_end_without_a_cause_are_found() {
    assert_eq!(Forged::plain(1).broken(), [Rule::Ending]);
    for outcome in ["discarded", "cancelled", "expired"] {
        let history = Forged::plain(1).run(0, 200).at(300, Event::Settled { job: 0, worker: 0, outcome });
        assert_eq!(history.broken(), [Rule::Ending], "{outcome}");
    }
}

#[test]
fn an_early_start_and_an_early_retry_are_found() {
    assert_eq!(Forged::new(&[Shape::Delayed { ms: 500 }], |_| {}).run(0, 599).broken(), [Rule::Early]);
    let second = (Turn { attempt: 2, ..FIRST }, 0, Ending::Succeeded);
    let retry =
        |at| Forged::plain(1).run_as(0, 200, (FIRST, 0, Ending::Failed)).run_as(0, at, second).broken();
    assert_eq!([retry(1_209), retry(1_210)], [vec![Rule::Early], vec![]]);
}

#[test]
fn a_start_after_the_cancellation_or_the_expiry_is_found() {
    assert_eq!(
        Forged::plain(1).at(150, Event::Cancelled { jobs: vec![0] }).run(0, 200).broken(),
        [Rule::Cancelled]
    );
    let expiring = Forged::new(&[Shape::Plain], |scenario| scenario.queue.expires_ms = Some(500));
    assert_eq!(expiring.run(0, 2_000).broken(), [Rule::Expiry]);
}

#[test]
fn a_shared_call_after_two_redeliveries_is_found() {
    let call = |redeliveries, size| {
        Forged::plain(1).at(200, Event::Batched { job: 0, redeliveries, size }).run(0, 200).broken()
    };
    assert_eq!([call(1, 5), call(2, 1), call(2, 5)], [vec![], vec![], vec![Rule::Batch]]);
}

#[test]
fn starts_above_a_rate_are_found() {
    let limits: [fn(&mut Scenario); 3] = [
        |scenario| scenario.release.rate = Some(1),
        |scenario| (scenario.release.rate, scenario.queue.shares_rate) = (Some(2), true),
        |scenario| scenario.queue.key_rate = Some(2),
    ];
    for limit in limits {
        let history = |last| Forged::new(&[Shape::Plain; 3], limit).run(0, 200).run(1, 700).run(2, last);
        assert_eq!([history(1_199).broken(), history(1_200).broken()], [vec![Rule::Rate], vec![]]);
    }
}

#[test]
fn a_job_that_overtakes_its_key_is_found_unless_the_earlier_job_may_be_overtaken() {
    let ordered = |overtakes| {
        Forged::new(&[Shape::Plain; 2], |it| (it.release.shards, it.queue.overtakes) = (Some(1), overtakes))
    };
    let retried = |history: Forged| {
        let history = history.run_as(0, 200, (FIRST, 0, Ending::Failed)).run(1, 300);
        history.run_as(0, 1_300, (Turn { attempt: 2, ..FIRST }, 0, Ending::Succeeded)).broken()
    };
    assert_eq!([retried(ordered(false)), retried(ordered(true))], [vec![Rule::Order], vec![]]);
    assert_eq!(ordered(true).run(1, 200).run(0, 300).broken(), [Rule::Order]);
}

#[test]
fn a_duplicate_and_a_redelivery_without_a_fault_are_found() {
    assert_eq!(Forged::plain(1).run(0, 200).run(0, 300).broken(), [Rule::Duplicate]);
    assert_eq!(Forged::plain(1).run_as(0, 200, (FIRST, 1, Ending::Succeeded)).broken(), [Rule::Redeliveries]);
}

#[test]
fn a_stall_is_found_unless_health_names_it_and_recovers() {
    let health = |details: &[&str]| Event::Health {
        worker: 0,
        details: details.iter().map(|&it| it.into()).collect(),
    };
    assert_eq!(Forged::plain(1).run(0, 12_000).broken(), [Rule::SilentStall]);
    let named = || Forged::plain(1).at(1_000, health(&["no leader"])).run(0, 12_000);
    assert_eq!([named().broken(), named().at(12_000, health(&[])).broken()], [vec![Rule::Recovery], vec![]]);
}

#[test]
fn wrong_totals_and_wrong_answers_are_found() {
    let history = |at, event| Forged::plain(1).run(0, 200).at(at, event).broken();
    assert_eq!(history(300, Event::Left { worker: 0, counts: Counts::default() }), [Rule::Totals]);
    assert_eq!(history(205, Event::Searched { called_at: 201, jobs: Vec::new() }), [Rule::Answers]);
    assert_eq!(history(200, Event::Retrying { job: 0, attempt: 2, last_error: None }), [Rule::Answers]);
}

#[test]
fn a_start_without_a_commit_or_after_a_mark_and_a_second_effect_are_found() {
    let mut uncommitted = Forged::stored(Shape::Plain).sql(50, SqlEvent::Writing { job: 0, transaction: 0 });
    uncommitted.1.events.retain(|(_, event)| !matches!(event, Event::Enqueued { .. }));
    assert!(uncommitted.broken().contains(&Rule::Uncommitted));
    let mark = SqlEvent::Marked { job: 0, worker: 0, replays: 0, is_cancelled: false };
    assert_eq!(Forged::stored(Shape::Plain).sql(150, mark).broken(), [Rule::Done]);
    assert_eq!(Forged::stored(Shape::Plain).sql(300, SqlEvent::Effect { job: 0 }).broken(), [Rule::Effect]);
}

#[test]
fn a_holder_that_starts_before_the_commit_or_its_quiet_time_is_found() {
    let exists = SqlEvent::Exists { job: 1, holder: 0, called_at: 250, committing_at: 250 };
    assert_eq!(Forged::stored(Shape::Unique { debounce_ms: None }).sql(250, exists).broken(), [Rule::Exists]);
    assert_eq!(Forged::stored(Shape::Unique { debounce_ms: Some((400, 1_200)) }).broken(), [Rule::Debounce]);
}

#[test]
fn a_queue_is_behind_exactly_after_a_late_start() {
    for (start, detail, is_broken) in
        [(5_000, BEHIND, false), (5_000, "all ", true), (500, BEHIND, true), (500, "all ", false)]
    {
        let forged = Forged::new(&[Shape::Plain], |it| it.queue.start_within_ms = Some(2_000))
            .run(0, start)
            .at(start + 100, Event::Health { worker: 0, details: vec![detail.to_owned()] })
            .at(start + 3_000, Event::Health { worker: 0, details: Vec::new() });
        assert_eq!(forged.broken(), Vec::from_iter(is_broken.then_some(Rule::Behind)), "{start} {detail}");
    }
}
