use std::collections::BTreeMap;

use fastrand::Rng;

use super::*;
use crate::{
    Error,
    fleet::recurring::{
        missed::{CatchUp, Missed},
        recurrence::Recurrence,
    },
};

fn rule(name: &str, every: u64, missed: Missed) -> ScheduleRule {
    let recurrence = Recurrence::Every(every);
    ScheduleRule {
        name: name.into(),
        text: recurrence.text(),
        recurrence,
        catch_up: CatchUp { missed, within: None },
    }
}

fn refused() -> Told {
    Told::Refused(Error::Refused { job_id: uuid::Uuid::nil(), queue: "q".into() })
}

/// A publish that awaits its confirm.
enum Sent {
    Fired(Firing),
    Told(Notice),
    Repeated(UnconfirmedJob),
}

struct Worker {
    leader: Leader,
    sent: VecDeque<Sent>,
    answers: VecDeque<(Sent, Told)>,
    /// Rejected firings for which either queue may be the cause.
    refused: Vec<Firing>,
}

impl Worker {
    fn hears(&mut self, now: u64) -> bool {
        let Some((what, told)) = self.answers.pop_front() else { return false };
        match what {
            Sent::Fired(firing) => {
                self.leader.on_publish_result(&firing, &told, now);
                self.refused.extend(matches!(told, Told::Refused(_)).then_some(firing));
            }
            Sent::Told(Notice::Fired(firing)) => self.leader.on_publish_result(&firing, &told, now),
            Sent::Repeated(unconfirmed) => self.leader.on_republish_result(unconfirmed, &told, now),
            Sent::Told(_) => {}
        }
        true
    }
}

/// Simulation of a job queue, its schedule queue and their workers. Events happen in random order.
struct World {
    rng: Rng,
    now: u64,
    rules: Arc<[ScheduleRule]>,
    workers: Vec<Worker>,
    ready: VecDeque<Notice>,
    /// Unacked notices of the first worker, which is the active consumer.
    held: BTreeMap<u64, Notice>,
    next_number: u64,
    /// Number of enqueued jobs by schedule and due time.
    fired: BTreeMap<(String, u64), u32>,
    is_full: bool,
    /// Runs that may be missing: they were rejected, and their leader was lost before the rollback.
    forgiven: Vec<(String, u64)>,
    refused: Vec<(String, u64)>,
    cuts: u32,
}

impl World {
    fn new(seed: u64, rules: Vec<ScheduleRule>) -> Self {
        World {
            rng: Rng::with_seed(seed),
            now: 1_000_000_000,
            rules: rules.into(),
            workers: vec![],
            ready: VecDeque::new(),
            held: BTreeMap::new(),
            next_number: 1,
            fired: BTreeMap::new(),
            is_full: false,
            forgiven: vec![],
            refused: vec![],
            cuts: 0,
        }
    }

    fn joins(&mut self, tells: Vec<Notice>) {
        let name = format!("worker {}", self.rng.u16(..));
        let leader = Leader::new(self.rules.clone(), &name, 300_000, self.now);
        let sent = tells.into_iter().map(Sent::Told).collect();
        self.workers.push(Worker { leader, sent, answers: VecDeque::new(), refused: vec![] });
    }

    /// Lets the broker process the worker's oldest publish.
    fn take(&mut self, worker: usize) {
        let Some(sent) = self.workers[worker].sent.pop_front() else { return };
        let told = self.apply(&sent, true, true);
        self.workers[worker].answers.push_back((sent, told));
    }

    fn apply(&mut self, sent: &Sent, to_queue: bool, to_schedules: bool) -> Told {
        match sent {
            Sent::Fired(firing) => {
                let tick = (firing.schedule.clone(), firing.tick);
                if to_schedules {
                    self.ready.push_back(Notice::Fired(firing.clone()));
                }
                if self.is_full {
                    self.refused.push(tick);
                    return refused();
                }
                *self.fired.entry(tick).or_default() += u32::from(to_queue);
            }
            Sent::Told(notice) => {
                if let Notice::Fired(firing) = notice {
                    self.refused.retain(|(schedule, _)| *schedule != firing.schedule);
                }
                if to_schedules {
                    self.ready.push_back(notice.clone());
                }
            }
            Sent::Repeated(_) if self.is_full => return refused(),
            Sent::Repeated(UnconfirmedJob { firing, .. }) => {
                *self.fired.entry((firing.schedule.clone(), firing.tick)).or_default() += u32::from(to_queue);
            }
        }
        Told::Kept
    }

    /// Ends a worker's subscription. Some of its publishes arrive, and its notices are requeued in random
    /// order.
    fn lose(&mut self, worker: usize) -> Worker {
        for _ in 0..self.rng.usize(0..3) {
            self.take(worker);
        }
        let lost = self.workers.remove(worker);
        if worker == 0 {
            self.forgiven.append(&mut self.refused);
            self.count_doubts();
            let mut back: Vec<Notice> = std::mem::take(&mut self.held).into_values().collect();
            self.rng.shuffle(&mut back);
            let at = self.rng.usize(0..=self.ready.len().min(2));
            for notice in back {
                self.ready.insert(at, notice);
            }
        }
        lost
    }

    /// Resubscribes a worker, which publishes its last firings and its unconfirmed jobs.
    fn comes_back(&mut self, lost: Worker) {
        let unanswered = lost.answers.into_iter().map(|(sent, _)| sent).chain(lost.sent);
        let mut unsure: Vec<Firing> = unanswered
            .filter_map(|sent| match sent {
                Sent::Fired(firing) => Some(firing),
                _ => None,
            })
            .collect();
        self.cuts += u32::try_from(unsure.len()).unwrap();
        unsure.extend(lost.refused);
        let job = || Box::new(Envelope::raw("job", "q", Default::default()));
        let doubts = unsure.into_iter().map(|firing| Notice::Doubt { firing, job: job() });
        let known = lost.leader.into_last_firings().into_iter().map(Notice::Fired);
        self.joins(known.chain(doubts).collect());
    }

    /// Deletes the schedule queue. Publishes in flight may be rejected although the job queue stores them.
    fn loses_its_schedules(&mut self) {
        self.ready.clear();
        self.held.clear();
        self.forgiven.append(&mut self.refused);
        for mut lost in std::mem::take(&mut self.workers) {
            for sent in std::mem::take(&mut lost.sent) {
                let told = match &sent {
                    Sent::Told(Notice::Doubt { .. }) => panic!("nothing is in doubt"),
                    _ => self.apply(&sent, true, false),
                };
                let is_kept = matches!(told, Told::Kept) && self.rng.bool();
                lost.answers.push_back((sent, if is_kept { told } else { refused() }));
            }
            while !lost.answers.is_empty() {
                lost.hears(self.now);
            }
            self.comes_back(lost);
        }
    }

    /// Allows one more duplicate for each held `Doubt`, because its job may have been republished already.
    fn count_doubts(&mut self) {
        self.cuts +=
            self.held.values().map(|notice| u32::from(matches!(notice, Notice::Doubt { .. }))).sum::<u32>();
    }

    /// Crashes the broker. A publish in flight reaches either queue, both or neither.
    fn broker_crashes(&mut self) {
        let workers: Vec<Worker> = std::mem::take(&mut self.workers);
        for mut lost in workers {
            if let Some(sent) = lost.sent.pop_front() {
                let (one, other) = (self.rng.bool(), self.rng.bool());
                self.apply(&sent, one, other);
                lost.sent.push_front(sent);
            }
            self.forgiven.append(&mut self.refused);
            self.count_doubts();
            self.ready.extend(std::mem::take(&mut self.held).into_values());
            self.comes_back(lost);
        }
    }

    fn deliver(&mut self) {
        if let Some(leader) = self.workers.first_mut()
            && let Some(notice) = self.ready.pop_front()
        {
            self.held.insert(self.next_number, notice.clone());
            leader.leader.on_notice((self.next_number, notice), self.now);
            self.next_number += 1;
        }
    }

    /// Lets a worker handle a publish result or perform its next action.
    fn works(&mut self, worker: usize) {
        let now = self.now;
        if self.workers[worker].hears(now) {
            return;
        }
        let Worker { leader, sent, refused, .. } = &mut self.workers[worker];
        match leader.poll(now) {
            LeaderPoll::Action(LeaderAction::Fire(firing)) => sent.push_back(Sent::Fired(firing)),
            LeaderPoll::Action(LeaderAction::PublishNotice(notice)) => sent.push_back(Sent::Told(notice)),
            LeaderPoll::Action(LeaderAction::Republish(unconfirmed)) => {
                sent.push_back(Sent::Repeated(unconfirmed));
            }
            LeaderPoll::Action(LeaderAction::Ack(number)) => {
                assert!(worker > 0 || self.held.remove(&number).is_some(), "acked {number} twice");
            }
            LeaderPoll::Action(LeaderAction::ForgetRejected(firing)) => {
                refused.retain(|refused| *refused != firing);
            }
            LeaderPoll::Action(
                LeaderAction::NotifyLeadership
                | LeaderAction::ReplyWithListing(..)
                | LeaderAction::WarnZoneMismatch { .. },
            ) => {}
            LeaderPoll::Action(LeaderAction::Resubscribe) => panic!("resubscribed without need"),
            LeaderPoll::WaitUntil(until) => assert!(until > now),
        }
    }

    fn lives(&mut self, steps: u32) {
        for _ in 0..steps {
            if self.workers.is_empty() {
                self.joins(vec![]);
            }
            // Prefer the leader, because followers have little to do.
            let worker = if self.rng.u8(0..8) > 0 { 0 } else { self.rng.usize(0..self.workers.len()) };
            match self.rng.u8(0..10) {
                0..=2 => self.deliver(),
                3..=4 => self.take(worker),
                5 => self.now += self.rng.u64(0..20),
                _ => self.works(worker),
            }
        }
    }

    /// Runs without failures for long enough that pending work completes.
    fn settles(&mut self) {
        self.is_full = false;
        for _ in 0..3_000 {
            self.lives(10);
            self.now += 5;
        }
    }

    fn ticks_of(&self, schedule: &str) -> Vec<(u64, u32)> {
        let of = self.fired.iter().filter(|((name, _), _)| name == schedule);
        of.map(|((_, tick), count)| (*tick, *count)).collect()
    }
}

#[test]
fn crashes_lose_no_run_and_duplicate_only_unconfirmed_runs() {
    for seed in 0..80 {
        let every = 100;
        let mut world =
            World::new(seed, vec![rule("a", every, Missed::All), rule("b", every * 7, Missed::All)]);
        let (with_cuts, with_refusals, with_deletions) = (seed % 4 == 1, seed % 4 == 2, seed % 4 == 3);
        world.joins(vec![]);
        world.settles();
        for _ in 0..12 {
            let steps = world.rng.u32(1..600);
            world.lives(steps);
            match world.rng.u8(0..6) {
                0 | 1 => drop(world.lose(0)),
                2 => world.joins(vec![]),
                3 if with_cuts => {
                    let lost = world.lose(0);
                    world.comes_back(lost);
                }
                4 if with_cuts => world.broker_crashes(),
                3 | 4 if with_refusals => world.is_full = !world.is_full,
                3 | 4 if with_deletions => {
                    // The worker with the last firings must survive until it has republished them.
                    world.settles();
                    while world.workers.first().is_none_or(|leader| leader.sent.is_empty()) {
                        world.lives(1);
                    }
                    world.loses_its_schedules();
                    world.settles();
                }
                _ => {}
            }
        }
        world.settles();
        let mut doubles = 0;
        for (schedule, every) in [("a", every), ("b", every * 7)] {
            let ticks = world.ticks_of(schedule);
            let mut last = ticks[0].0;
            for (tick, count) in &ticks {
                while last + every < *tick {
                    last += every;
                    let is_forgiven = world.forgiven.contains(&(schedule.to_owned(), last));
                    assert!(is_forgiven, "seed {seed}: {schedule} missed {last}");
                }
                (last, doubles) = (*tick, doubles + count - 1);
            }
            assert!(last + 2 * every > world.now - 1_000, "seed {seed}: {schedule} has stopped");
        }
        assert!(doubles <= world.cuts, "seed {seed}: {doubles} doubles with {} in doubt", world.cuts);
    }
}

#[test]
fn a_clock_that_is_set_back_stops_no_schedule() {
    for seed in 0..20 {
        let mut world = World::new(seed, vec![rule("a", 100, Missed::All)]);
        world.joins(vec![]);
        world.settles();
        // The clock was two hours ahead when the worker started.
        world.now -= 7_200_000;
        world.fired.clear();
        world.settles();
        // A run from before the clock change may have been in flight.
        let ticks = world.ticks_of("a").into_iter().map(|(tick, _)| tick);
        let last = ticks.filter(|tick| *tick <= world.now).max();
        assert!(last.is_some_and(|last| last + 1_000 > world.now), "{last:?}");
    }
}

const HOUR: u64 = 3_600_000;

/// Time of a daily report in the time zone data of the leader.
const DUE: u64 = 100 * 24 * HOUR + 2 * HOUR + HOUR / 2;

/// Makes a worker the leader at `now`, with the last firing at `tick`. Returns the warnings and the fired
/// runs up to 30 hours after `DUE`.
fn daily_report(missed: Missed, tick: u64, mut now: u64) -> (Vec<(u64, u64)>, Vec<u64>) {
    let recurrence = Recurrence::cron("30 2 * * *", "UTC").unwrap();
    let text = recurrence.text();
    let catch_up = CatchUp { missed, within: None };
    let rules = Arc::from([ScheduleRule { name: "report".into(), recurrence, text: text.clone(), catch_up }]);
    let mut leader = Leader::new(rules, "b", u64::MAX, now);
    let fired = Firing {
        schedule: "report".into(),
        tick,
        generation: 7,
        rule: text,
        by: "a".into(),
        unknown_since: None,
    };
    leader.on_notice((1, Notice::Fired(fired)), now);
    let (mut warnings, mut ticks) = (Vec::new(), Vec::new());
    while now < DUE + 30 * HOUR {
        match leader.poll(now) {
            LeaderPoll::Action(LeaderAction::PublishNotice(Notice::Barrier(id))) => {
                leader.on_notice((2, Notice::Barrier(id)), now);
            }
            LeaderPoll::Action(LeaderAction::WarnZoneMismatch { fired, own, .. }) => {
                warnings.push((fired, own));
            }
            LeaderPoll::Action(LeaderAction::Fire(firing)) => {
                ticks.push(firing.tick);
                leader.on_publish_result(&firing, &Told::Kept, now);
                leader.on_notice((3, Notice::Fired(firing)), now);
            }
            LeaderPoll::Action(_) => {}
            LeaderPoll::WaitUntil(until) => now = until,
        }
    }
    (warnings, ticks)
}

/// The country abolished summer time, and the previous leader had outdated time zone data.
#[test]
fn a_daily_schedule_is_fired_once_by_leaders_with_different_time_zone_data() {
    let (warnings, ticks) = daily_report(Missed::Latest, DUE - HOUR, DUE - HOUR / 2);
    assert_eq!(warnings, [(DUE - HOUR, DUE)]);
    assert_eq!(ticks, [DUE + 24 * HOUR]);
}

#[test]
fn a_run_that_the_previous_leader_would_have_fired_later_is_not_skipped() {
    let (day, hour) = (24 * HOUR, HOUR);
    // The previous leader would fire an hour later, and the leader changes between the two times.
    let late = daily_report(Missed::Skip, DUE - day + hour, DUE + hour / 2);
    assert_eq!(late.1, [DUE, DUE + day]);
    // With equal time zone data, the run counts as missed.
    let missed = daily_report(Missed::Skip, DUE - day, DUE + hour / 2);
    assert_eq!(missed.1, [DUE + day]);
}
