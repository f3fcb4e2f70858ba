//! The scheduler beside a plain model: lists of what waits and what runs, looked through from end to end.

use std::{cell::Cell, collections::VecDeque, rc::Rc, time::Duration};

use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::worker::backlog::isolation;

const LIMITS: [usize; 2] = [1, 2];

#[derive(Debug, Clone)]
struct Job {
    arrival: Arrival,
    first: bool,
    number: usize,
    lost: Rc<Cell<bool>>,
}

/// What happens in a worker.
#[derive(Debug, Clone)]
enum Event {
    Arrives {
        queue: usize,
        limit: Option<usize>,
        priority: u8,
        poison_risk: PoisonRisk,
        needs_republish: bool,
    },
    /// A run ends; one that is replaced by a copy was published.
    Ends {
        which: usize,
    },
    /// A redelivery runs without a copy.
    CannotCopy {
        which: usize,
    },
    /// A copy comes back.
    Returns {
        which: usize,
    },
    Lost {
        which: usize,
    },
    Passes {
        seconds: u64,
    },
}

fn event() -> impl Strategy<Value = Event> {
    use PoisonRisk::{Counted, None, Suspect};
    let poison_risk = prop_oneof![4 => Just(None), 2 => Just(Counted), 2 => Just(Suspect)];
    let arrives = (0..3_usize, prop::option::of(0..2_usize), 0..3_u8, poison_risk, any::<bool>()).prop_map(
        |(queue, limit, priority, poison_risk, needs_republish)| {
            let needs_republish = needs_republish && poison_risk != None;
            Event::Arrives { queue, limit, priority, poison_risk, needs_republish }
        },
    );
    prop_oneof![
        6 => arrives,
        4 => any::<usize>().prop_map(|which| Event::Ends { which }),
        1 => any::<usize>().prop_map(|which| Event::CannotCopy { which }),
        3 => any::<usize>().prop_map(|which| Event::Returns { which }),
        1 => any::<usize>().prop_map(|which| Event::Lost { which }),
        1 => (0..90_u64).prop_map(|seconds| Event::Passes { seconds }),
    ]
}

/// The plain model, around the scheduler it watches.
struct Model {
    scheduler: Scheduler<Job>,
    concurrency: usize,
    now: Instant,
    start: Instant,
    waiting: Vec<Job>,
    running: Vec<(Slot, Job)>,
    /// Copies that were published, and the slot they may be kept in.
    published: Vec<Job>,
    kept: Option<Uuid>,
    /// What ran alone for so long that others may start beside it.
    not_alone: Option<Uuid>,
    arrived: usize,
    started: usize,
    dropped: usize,
    returned: usize,
}

impl Model {
    fn new(concurrency: usize, prefetch: usize) -> Self {
        let shape = |copies_come_first| QueueShape { prefetch, copies_come_first };
        let now = Instant::now();
        Model {
            scheduler: Scheduler::new(concurrency, &LIMITS, vec![shape(true), shape(true), shape(false)]),
            concurrency,
            now,
            start: now,
            waiting: Vec::new(),
            running: Vec::new(),
            published: Vec::new(),
            kept: None,
            not_alone: None,
            arrived: 0,
            started: 0,
            dropped: 0,
            returned: 0,
        }
    }

    fn happen(&mut self, event: &Event) {
        match *event {
            Event::Arrives { queue, limit, priority, poison_risk, needs_republish } => {
                let overdue = self.now + Duration::from_secs(900);
                let job_id = Uuid::now_v7();
                self.arrive(
                    Arrival { job_id, queue, limit, priority, poison_risk, needs_republish, overdue },
                    false,
                );
            }
            Event::Ends { which } => self.end(which),
            Event::CannotCopy { which } => self.cannot_copy(which),
            Event::Returns { which } => self.come_back(which),
            Event::Lost { which } => {
                if let Some(job) = pick(&self.waiting, which) {
                    job.lost.set(true);
                }
            }
            Event::Passes { seconds } => self.pass(Duration::from_secs(seconds)),
        }
        self.start_all();
    }

    fn arrive(&mut self, arrival: Arrival, first: bool) {
        let job = Job { arrival, first, number: self.arrived, lost: Rc::default() };
        self.arrived += 1;
        self.waiting.push(job.clone());
        self.scheduler.arrived(arrival, job);
    }

    fn cannot_copy(&mut self, which: usize) {
        let count = self.running.len().max(1);
        let Some((slot, job)) = self.running.get_mut(which % count) else { return };
        if std::mem::take(&mut job.arrival.needs_republish) {
            self.scheduler.not_republished(slot.job_id);
        }
    }

    fn end(&mut self, which: usize) {
        if self.running.is_empty() {
            return;
        }
        let (slot, job) = self.running.remove(which % self.running.len());
        if !job.arrival.needs_republish {
            return self.scheduler.released(slot, self.now);
        }
        if self.is_isolated(&slot) && job.arrival.queue < 2 {
            self.kept = Some(job.arrival.job_id);
        }
        self.scheduler.republished(slot, self.now);
        self.published.push(job);
    }

    fn come_back(&mut self, which: usize) {
        if self.published.is_empty() {
            return;
        }
        let job = self.published.remove(which % self.published.len());
        let overdue = self.now + Duration::from_secs(900);
        let first = self.scheduler.copies.is_expected(job.arrival.job_id);
        self.arrive(Arrival { needs_republish: false, overdue, ..job.arrival }, first);
    }

    fn pass(&mut self, time: Duration) {
        self.now += time;
        if let Some(job_id) = self.scheduler.end_long_isolation(self.now) {
            assert!(self.running.iter().any(|(slot, _)| slot.is_isolated() && slot.job_id == job_id));
            self.not_alone = Some(job_id);
        }
        let groups = self.scheduler.tick(self.now, |job| job.lost.get());
        for group in &groups {
            assert!(group.windows(2).all(|pair| pair[0].number < pair[1].number), "out of order: {group:?}");
            assert!(group.iter().any(|job| job.arrival.overdue <= self.now));
            let queue = group[0].arrival.queue;
            self.returned += group.len();
            self.waiting.retain(|job| !group.iter().any(|other| other.number == job.number));
            let left = self.waiting.iter().filter(|job| job.arrival.queue == queue);
            assert!(left.clone().all(|job| job.lost.get()), "not all of the queue went back");
        }
        if self.scheduler.kept.is_none() {
            self.kept = None;
        }
    }

    fn start_all(&mut self) {
        while let Some((item, SlotGrant { slot, .. })) = self.scheduler.next(self.now, |job| job.lost.get()) {
            self.check(&item, &slot);
            self.waiting.retain(|job| job.number != item.number);
            self.running.push((slot, item));
            self.started += 1;
        }
        self.check_that_nothing_else_may_start();
        if self.scheduler.kept.is_none() {
            self.kept = None;
        }
    }

    fn is_isolated(&self, slot: &Slot) -> bool {
        slot.is_isolated() && self.not_alone != Some(slot.job_id)
    }

    fn allows(&self, limit: Option<usize>) -> bool {
        let at_it = self.running.iter().filter(|(_, job)| job.arrival.limit == limit).count();
        limit.is_none_or(|limit| at_it < LIMITS[limit])
    }

    fn check(&mut self, job: &Job, slot: &Slot) {
        assert!(!job.lost.get());
        assert!(self.waiting.iter().any(|waiting| waiting.number == job.number), "started twice: {job:?}");
        if self.kept == Some(job.arrival.job_id) {
            assert!(self.running.is_empty() && slot.is_isolated());
            self.kept = None;
            return;
        }
        assert!(self.kept.is_none(), "started in the slot of another: {job:?}");
        assert!(self.running.len() < self.concurrency);
        assert!(!self.running.iter().any(|(slot, _)| self.is_isolated(slot)), "beside one that runs alone");
        assert!(self.allows(job.arrival.limit), "past its handler's limit");
        let is_suspect = job.arrival.poison_risk == PoisonRisk::Suspect;
        assert_eq!(slot.is_isolated(), is_suspect && self.running.is_empty());
        assert!(!is_suspect || slot.is_isolated() || self.now - self.start >= isolation::WAIT, "not alone");
        let key = |job: &Job| {
            let rank = (!job.first, std::cmp::Reverse(job.arrival.priority));
            // Of the suspects, what is a copy already goes first.
            (if is_suspect { Err(job.arrival.needs_republish) } else { Ok(rank) }, job.number)
        };
        let before = self.waiting.iter().find(|other| {
            other.arrival.queue == job.arrival.queue
                && other.arrival.poison_risk == job.arrival.poison_risk
                && !other.lost.get()
                && self.allows(other.arrival.limit)
                && key(other) < key(job)
        });
        assert!(before.is_none(), "{before:?} before {job:?}");
    }

    fn check_that_nothing_else_may_start(&self) {
        let suspects_wait = self.waiting.iter().any(|job| job.arrival.poison_risk == PoisonRisk::Suspect);
        let alone = self.running.iter().any(|(slot, _)| self.is_isolated(slot));
        if suspects_wait || alone || self.kept.is_some() || self.running.len() >= self.concurrency {
            return;
        }
        let missed = self.waiting.iter().find(|job| !job.lost.get() && self.allows(job.arrival.limit));
        assert!(missed.is_none(), "{missed:?} may start, and does not");
    }

    /// Lets everything come to its end: each run ends, each copy comes, and where nothing happens, time passes.
    fn finish(&mut self) {
        for _ in 0..100 * (self.arrived + 10) {
            if self.waiting.iter().all(|job| job.lost.get())
                && self.running.is_empty()
                && self.published.is_empty()
            {
                return;
            }
            if !self.published.is_empty() {
                self.happen(&Event::Returns { which: 0 });
            } else if !self.running.is_empty() {
                self.happen(&Event::Ends { which: 0 });
            } else {
                let deadline =
                    self.scheduler.deadline().expect("what waits while nothing runs waits for a time");
                self.pass(deadline.saturating_duration_since(self.now));
                self.start_all();
            }
        }
        panic!("these wait for ever: {:?}", self.waiting);
    }

    fn count_what_is_left(&mut self) {
        let left: usize = self.scheduler.clear().iter().map(Vec::len).sum();
        let lost_and_seen = self.waiting.len() - left;
        self.dropped += lost_and_seen;
    }
}

fn pick<T>(from: &[T], which: usize) -> Option<&T> {
    (!from.is_empty()).then(|| &from[which % from.len()])
}

proptest! {
    #[test]
    fn it_does_what_a_plain_model_allows_and_nobody_waits_for_ever(
        concurrency in 1..5_usize,
        prefetch in 1..6_usize,
        events in prop::collection::vec(event(), 0..120),
    ) {
        let mut model = Model::new(concurrency, prefetch);
        events.iter().for_each(|event| model.happen(event));
        model.finish();
        let left = model.waiting.len();
        model.count_what_is_left();
        prop_assert_eq!(model.started + model.returned + left, model.arrived, "lost or doubled");
        prop_assert!(model.scheduler.slots.nothing_runs());
        prop_assert_eq!(model.scheduler.deadline(), None);
    }

    #[test]
    fn suspects_and_the_others_take_turns(
        concurrency in 1..5_usize,
        suspects in 1..20_usize,
        others in 1..40_usize,
        queues in prop::collection::vec(0..3_usize, 60),
        seed in any::<u64>(),
    ) {
        // W03: each start is followed through; nobody waits for more than the runs of a turn of the other side.
        let mut model = Model::new(concurrency, 100);
        let mut random = fastrand::Rng::with_seed(seed);
        let mut kinds: Vec<_> = std::iter::repeat_n(PoisonRisk::Suspect, suspects)
            .chain(std::iter::repeat_n(PoisonRisk::None, others))
            .collect();
        random.shuffle(&mut kinds);
        for (poison_risk, queue) in kinds.into_iter().zip(&queues) {
            let (job_id, overdue) = (Uuid::now_v7(), model.now + Duration::from_secs(900));
            let arrival = Arrival { job_id, queue: *queue, limit: None, priority: 0, poison_risk, needs_republish: false, overdue };
            model.arrive(arrival, false);
        }
        let mut order = VecDeque::new();
        while !model.waiting.is_empty() {
            let before = model.running.len();
            model.start_all();
            let new = model.running.iter().skip(before);
            order.extend(new.map(|(_, job)| job.arrival.poison_risk == PoisonRisk::Suspect));
            model.happen_without_starting();
        }
        let order = Vec::from(order);
        for (at, suspect) in order.iter().enumerate() {
            let same = order[..at].iter().filter(|other| *other == suspect).count();
            let of_the_other_side = at - same;
            let bound = if *suspect { (same + 1) * concurrency } else { same / concurrency + 1 };
            prop_assert!(of_the_other_side <= bound, "at {}: {:?}", at, order);
        }
    }

    #[test]
    fn no_queue_waits_more_than_one_round(arrivals in prop::collection::vec((0..3_usize, prop::option::of(0..2_usize)), 0..60)) {
        let mut model = Model::new(1, 100);
        for (queue, limit) in &arrivals {
            let (job_id, overdue) = (Uuid::now_v7(), model.now + Duration::from_secs(900));
            let poison_risk = PoisonRisk::None;
            model.arrive(Arrival { job_id, queue: *queue, limit: *limit, priority: 0, poison_risk, needs_republish: false, overdue }, false);
        }
        let mut order = Vec::new();
        while let Some((item, SlotGrant { slot, .. })) = model.scheduler.next(model.now, |_| false) {
            order.push(item.arrival.queue);
            model.scheduler.released(slot, model.now);
        }
        prop_assert_eq!(order.len(), arrivals.len());
        for queue in 0..3 {
            let at: Vec<_> = (0..order.len()).filter(|at| order[*at] == queue).collect();
            prop_assert!(at.windows(2).all(|pair| pair[1] - pair[0] <= 3));
        }
    }
}

impl Model {
    /// The run that began first ends.
    fn happen_without_starting(&mut self) {
        self.end(0);
    }
}

fn arrival(queue: usize, poison_risk: PoisonRisk, needs_republish: bool) -> Arrival {
    let overdue = Instant::now() + Duration::from_secs(900);
    Arrival { job_id: Uuid::now_v7(), queue, limit: None, priority: 0, poison_risk, needs_republish, overdue }
}

#[test]
fn a_suspect_keeps_its_slot_for_its_copy_only_where_that_comes_first() {
    // W03
    for (queue, kept) in [(0, true), (2, false)] {
        let mut model = Model::new(4, 10);
        model.arrive(arrival(queue, PoisonRisk::Suspect, true), false);
        model.start_all();
        model.arrive(arrival(1, PoisonRisk::None, false), false);
        model.happen(&Event::Ends { which: 0 });
        assert_eq!(model.running.len(), usize::from(!kept), "queue {queue}");
        model.happen(&Event::Returns { which: 0 });
        let runs_alone = model.running.iter().any(|(slot, _)| slot.is_isolated());
        assert_eq!(runs_alone, kept, "queue {queue}");
        model.finish();
    }
}

#[test]
fn a_copy_that_comes_before_it_is_told_finds_its_slot() {
    let mut model = Model::new(4, 10);
    let suspect = arrival(0, PoisonRisk::Suspect, true);
    model.arrive(suspect, false);
    model.start_all();
    model.arrive(Arrival { needs_republish: false, ..suspect }, true);
    model.arrive(arrival(0, PoisonRisk::None, false), false);
    model.start_all();
    assert_eq!(model.running.len(), 1, "the slot is taken until the redelivery is settled");
    let (slot, job) = model.running.remove(0);
    model.kept = Some(job.arrival.job_id);
    model.scheduler.republished(slot, model.now);
    model.start_all();
    assert!(model.running.len() == 1 && model.running[0].0.is_isolated());
}

#[test]
fn no_suspect_starts_while_the_copy_of_another_is_about_to_come() {
    let mut model = Model::new(4, 10);
    model.arrive(arrival(0, PoisonRisk::Counted, true), false);
    model.start_all();
    model.arrive(arrival(1, PoisonRisk::Suspect, true), false);
    model.happen(&Event::Ends { which: 0 });
    assert!(model.running.is_empty(), "the copy would wait while the suspect runs, and be counted with it");
    model.happen(&Event::Returns { which: 0 });
    assert_eq!(model.running[0].1.arrival.poison_risk, PoisonRisk::Counted);
    model.finish();
}

#[test]
fn the_suspects_of_a_queue_without_priorities_wait_for_the_copy_of_one_unless_they_fill_the_prefetch() {
    for (prefetch, waiting, running) in [(4, 2, 0), (2, 2, 1)] {
        let mut model = Model::new(4, prefetch);
        (0..=waiting).for_each(|_| model.arrive(arrival(2, PoisonRisk::Suspect, true), false));
        model.start_all();
        model.happen(&Event::Ends { which: 0 });
        assert_eq!(model.running.len(), running, "prefetch {prefetch}");
        model.finish();
    }
}

#[test]
fn a_suspect_that_waits_is_lost_and_the_others_go_on() {
    // W15
    let mut model = Model::new(4, 10);
    model.arrive(arrival(0, PoisonRisk::None, false), false);
    model.start_all();
    model.arrive(arrival(0, PoisonRisk::Suspect, true), false);
    model.start_all();
    model.arrive(arrival(1, PoisonRisk::None, false), false);
    model.start_all();
    assert_eq!(model.running.len(), 1, "the suspect waits for what runs");
    model.waiting[0].lost.set(true);
    let look = model.scheduler.deadline().expect("suspects that wait are looked at");
    model.pass(look - model.now);
    model.start_all();
    assert_eq!(model.running.len(), 2);
}

#[test]
fn a_suspect_has_its_turn_though_its_queue_rests_after_each_start() {
    let (start, pause) = (Instant::now(), Duration::from_millis(100));
    let mut scheduler = Scheduler::new(4, &[], vec![QueueShape { prefetch: 100, copies_come_first: false }]);
    for poison_risk in std::iter::once(PoisonRisk::Suspect).chain([PoisonRisk::None; 50]) {
        let (job_id, overdue) = (Uuid::now_v7(), start + Duration::from_secs(900));
        let arrival = Arrival {
            job_id,
            queue: 0,
            limit: None,
            priority: 0,
            poison_risk,
            needs_republish: false,
            overdue,
        };
        scheduler.arrived(arrival, poison_risk);
    }
    let starts = (0..50).map(|round| {
        let now = start + pause * round;
        let (item, SlotGrant { slot, .. }) = scheduler.next(now, |_| false).expect("nothing runs");
        scheduler.rest(0, now + pause);
        assert!(scheduler.next(now, |_| false).is_none());
        scheduler.released(slot, now);
        item
    });
    assert!(starts.take(20).any(|poison_risk| poison_risk == PoisonRisk::Suspect));
}
