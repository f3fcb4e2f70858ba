//! Tests of the scheduler against a simple model that scans lists of waiting and running jobs.

use std::{cell::Cell, collections::VecDeque, rc::Rc, time::Duration};

use proptest::prelude::*;
use uuid::Uuid;

use super::*;
use crate::worker::backlog::blocks::Block;

const LIMITS: [usize; 2] = [1, 2];

#[derive(Debug, Clone)]
struct Job {
    arrival: Arrival,
    /// True for an awaited copy, which goes to the front of its queue.
    first: bool,
    number: usize,
    lost: Rc<Cell<bool>>,
}

/// Input to the model. An `index` selects a job, modulo the number of candidates.
#[derive(Debug, Clone)]
enum Event {
    Arrives {
        queue: usize,
        limit_index: Option<usize>,
        priority: u8,
        poison_risk: PoisonRisk,
        needs_republish: bool,
    },
    /// A running job ends, or its copy is published if it needs one.
    Ends { index: usize },
    /// Republishing fails, so the original redelivery runs.
    CannotCopy { index: usize },
    /// A published copy arrives.
    Returns { index: usize },
    /// A waiting delivery is lost.
    Lost { index: usize },
    /// The clock advances.
    Passes { seconds: u64 },
}

fn event() -> impl Strategy<Value = Event> {
    use PoisonRisk::{None, Redelivered, Suspect};
    let poison_risk = prop_oneof![4 => Just(None), 2 => Just(Redelivered), 2 => Just(Suspect)];
    let arrives = (0..3_usize, prop::option::of(0..2_usize), 0..3_u8, poison_risk, any::<bool>()).prop_map(
        |(queue, limit_index, priority, poison_risk, needs_republish)| {
            let needs_republish = needs_republish && poison_risk != None;
            Event::Arrives { queue, limit_index, priority, poison_risk, needs_republish }
        },
    );
    prop_oneof![
        6 => arrives,
        4 => any::<usize>().prop_map(|index| Event::Ends { index }),
        1 => any::<usize>().prop_map(|index| Event::CannotCopy { index }),
        3 => any::<usize>().prop_map(|index| Event::Returns { index }),
        1 => any::<usize>().prop_map(|index| Event::Lost { index }),
        1 => (0..90_u64).prop_map(|seconds| Event::Passes { seconds }),
    ]
}

/// Reference model that drives a scheduler and checks its decisions.
struct Model {
    scheduler: Scheduler<Job>,
    concurrency: usize,
    now: Instant,
    start: Instant,
    waiting: Vec<Job>,
    running: Vec<(Slot, Job)>,
    /// Copies that were published and have yet to arrive.
    published: Vec<Job>,
    /// Job whose copy has a reserved slot.
    reserved: Option<Uuid>,
    /// Job whose isolation reached its time limit.
    isolation_expired: Option<Uuid>,
    arrived: usize,
    started: usize,
    dropped: usize,
    returned: usize,
}

impl Model {
    fn new(concurrency: usize, prefetch: usize) -> Self {
        let properties =
            |copies_come_first| QueueProperties { slots: QueueSlots::ALL, prefetch, copies_come_first };
        let now = Instant::now();
        Model {
            scheduler: Scheduler::new(
                concurrency,
                &LIMITS,
                vec![properties(true), properties(true), properties(false)],
            ),
            concurrency,
            now,
            start: now,
            waiting: Vec::new(),
            running: Vec::new(),
            published: Vec::new(),
            reserved: None,
            isolation_expired: None,
            arrived: 0,
            started: 0,
            dropped: 0,
            returned: 0,
        }
    }

    fn apply(&mut self, event: &Event) {
        match *event {
            Event::Arrives { queue, limit_index, priority, poison_risk, needs_republish } => {
                let overdue_at = self.now + Duration::from_secs(900);
                let job_id = Uuid::now_v7();
                self.arrive(
                    Arrival {
                        job_id,
                        queue,
                        limit_index,
                        priority,
                        poison_risk,
                        needs_republish,
                        goes_first: false,
                        batching: None,
                        overdue_at,
                    },
                    false,
                );
            }
            Event::Ends { index } => self.end(index),
            Event::CannotCopy { index } => self.cannot_copy(index),
            Event::Returns { index } => self.deliver_copy(index),
            Event::Lost { index } => {
                if let Some(job) = pick(&self.waiting, index) {
                    job.lost.set(true);
                }
            }
            Event::Passes { seconds } => self.advance(Duration::from_secs(seconds)),
        }
        self.start_all();
    }

    fn arrive(&mut self, arrival: Arrival, first: bool) {
        let job = Job { arrival, first, number: self.arrived, lost: Rc::default() };
        self.arrived += 1;
        self.waiting.push(job.clone());
        self.scheduler.push(arrival, job);
    }

    fn cannot_copy(&mut self, index: usize) {
        let count = self.running.len().max(1);
        let Some((slot, job)) = self.running.get_mut(index % count) else { return };
        if std::mem::take(&mut job.arrival.needs_republish) {
            self.scheduler.on_not_republished(slot.job_id);
        }
    }

    fn end(&mut self, index: usize) {
        if self.running.is_empty() {
            return;
        }
        let (slot, job) = self.running.remove(index % self.running.len());
        if !job.arrival.needs_republish {
            return self.scheduler.on_released(slot);
        }
        if self.is_isolated(&slot) && job.arrival.queue < 2 {
            self.reserved = Some(job.arrival.job_id);
        }
        self.scheduler.on_republished(slot.job_id, self.now);
        self.scheduler.on_released(slot);
        self.published.push(job);
    }

    fn deliver_copy(&mut self, index: usize) {
        if self.published.is_empty() {
            return;
        }
        let job = self.published.remove(index % self.published.len());
        let overdue_at = self.now + Duration::from_secs(900);
        let first = job.arrival.queue < 2 && self.scheduler.expected.contains_key(&job.arrival.job_id);
        self.arrive(Arrival { needs_republish: false, overdue_at, ..job.arrival }, first);
    }

    fn advance(&mut self, time: Duration) {
        self.now += time;
        if let Some(job_id) = self.scheduler.on_timer(self.now, |job| job.lost.get()) {
            let runs = self.running.iter().any(|(slot, _)| slot.is_isolated() && slot.job_id == job_id);
            assert!(runs || self.reserved.take() == Some(job_id));
            self.isolation_expired = Some(job_id);
        }
        let groups = self.scheduler.backlog.take_overdue(self.now);
        for group in &groups {
            assert!(group.windows(2).all(|pair| pair[0].number < pair[1].number), "out of order: {group:?}");
            assert!(group.iter().any(|job| job.arrival.overdue_at <= self.now));
            let queue = group[0].arrival.queue;
            self.returned += group.len();
            self.waiting.retain(|job| !group.iter().any(|other| other.number == job.number));
            let left = self.waiting.iter().filter(|job| job.arrival.queue == queue);
            assert!(left.clone().all(|job| job.lost.get()), "not all of the queue went back");
        }
        if self.reserved.is_some_and(|job_id| !self.scheduler.expected.contains_key(&job_id)) {
            self.reserved = None;
        }
    }

    fn start_all(&mut self) {
        while let Some((Entry { item, .. }, slot)) = self.scheduler.next(self.now, |job| job.lost.get()) {
            self.check(&item, &slot);
            self.waiting.retain(|job| job.number != item.number);
            self.running.push((slot, item));
            self.started += 1;
        }
        self.check_that_nothing_else_may_start();
    }

    fn is_isolated(&self, slot: &Slot) -> bool {
        slot.is_isolated() && self.isolation_expired != Some(slot.job_id)
    }

    fn allows(&self, limit_index: Option<usize>) -> bool {
        let running = self.running.iter().filter(|(_, job)| job.arrival.limit_index == limit_index).count();
        limit_index.is_none_or(|limit_index| running < LIMITS[limit_index])
    }

    /// Asserts that the job was allowed to start, and was next in order.
    fn check(&mut self, job: &Job, slot: &Slot) {
        assert!(!job.lost.get());
        assert!(self.waiting.iter().any(|waiting| waiting.number == job.number), "started twice: {job:?}");
        if self.reserved == Some(job.arrival.job_id) {
            assert!(self.running.is_empty() && slot.is_isolated());
            self.reserved = None;
            return;
        }
        assert!(self.reserved.is_none(), "started in the slot of another: {job:?}");
        assert!(self.running.len() < self.concurrency);
        assert!(!self.running.iter().any(|(slot, _)| self.is_isolated(slot)), "beside one that runs alone");
        assert!(self.allows(job.arrival.limit_index), "past its handler's limit");
        let is_suspect = job.arrival.poison_risk == PoisonRisk::Suspect;
        assert_eq!(slot.is_isolated(), is_suspect && self.running.is_empty());
        assert!(
            !is_suspect || slot.is_isolated() || self.now - self.start >= ISOLATION_WAIT_TIMEOUT,
            "not alone"
        );
        let key = |job: &Job| {
            let rank = (!job.first, std::cmp::Reverse(job.arrival.priority));
            // Of the suspects, what is a copy already goes first.
            (if is_suspect { Err(job.arrival.needs_republish) } else { Ok(rank) }, job.number)
        };
        let before = self.waiting.iter().find(|other| {
            other.arrival.queue == job.arrival.queue
                && other.arrival.poison_risk == job.arrival.poison_risk
                && !other.lost.get()
                && self.allows(other.arrival.limit_index)
                && key(other) < key(job)
        });
        assert!(before.is_none(), "{before:?} before {job:?}");
    }

    fn check_that_nothing_else_may_start(&self) {
        let suspects_wait = self.waiting.iter().any(|job| job.arrival.poison_risk == PoisonRisk::Suspect);
        let alone = self.running.iter().any(|(slot, _)| self.is_isolated(slot));
        if suspects_wait || alone || self.reserved.is_some() || self.running.len() >= self.concurrency {
            return;
        }
        let missed = self.waiting.iter().find(|job| !job.lost.get() && self.allows(job.arrival.limit_index));
        assert!(missed.is_none(), "{missed:?} may start, and does not");
    }

    /// Delivers copies, ends jobs and advances the clock until all jobs are done. Panics if a job starves.
    fn finish(&mut self) {
        for _ in 0..100 * (self.arrived + 10) {
            if self.waiting.iter().all(|job| job.lost.get())
                && self.running.is_empty()
                && self.published.is_empty()
            {
                return;
            }
            if !self.published.is_empty() {
                self.apply(&Event::Returns { index: 0 });
            } else if !self.running.is_empty() {
                self.apply(&Event::Ends { index: 0 });
            } else {
                let deadline =
                    self.scheduler.deadline().expect("what waits while nothing runs waits for a time");
                self.advance(deadline.saturating_duration_since(self.now));
                self.start_all();
            }
        }
        panic!("these wait for ever: {:?}", self.waiting);
    }

    fn count_dropped(&mut self) {
        let left: usize = self.scheduler.backlog.clear().iter().map(Vec::len).sum();
        let lost_and_seen = self.waiting.len() - left;
        self.dropped += lost_and_seen;
    }
}

impl Slot {
    fn is_isolated(&self) -> bool {
        self.mode == StartMode::Isolated
    }
}

fn pick<T>(from: &[T], index: usize) -> Option<&T> {
    (!from.is_empty()).then(|| &from[index % from.len()])
}

proptest! {
    #[test]
    fn the_scheduler_matches_the_model_and_no_job_starves(
        concurrency in 1..5_usize,
        prefetch in 1..6_usize,
        events in prop::collection::vec(event(), 0..120),
    ) {
        let mut model = Model::new(concurrency, prefetch);
        events.iter().for_each(|event| model.apply(event));
        model.finish();
        let left = model.waiting.len();
        model.count_dropped();
        prop_assert_eq!(model.started + model.returned + left, model.arrived, "lost or doubled");
        prop_assert!(model.scheduler.is_idle());
        prop_assert_eq!(model.scheduler.deadline(), None);
    }

    #[test]
    fn suspects_and_ordinary_jobs_take_turns(
        concurrency in 1..5_usize,
        suspects in 1..20_usize,
        others in 1..40_usize,
        queues in prop::collection::vec(0..3_usize, 60),
        seed in any::<u64>(),
    ) {
        // Suspects and ordinary jobs each wait for at most one turn of the other kind.
        let mut model = Model::new(concurrency, 100);
        let mut random = fastrand::Rng::with_seed(seed);
        let mut kinds: Vec<_> = std::iter::repeat_n(PoisonRisk::Suspect, suspects)
            .chain(std::iter::repeat_n(PoisonRisk::None, others))
            .collect();
        random.shuffle(&mut kinds);
        for (poison_risk, queue) in kinds.into_iter().zip(&queues) {
            let (job_id, overdue_at) = (Uuid::now_v7(), model.now + Duration::from_secs(900));
            let arrival = Arrival { job_id, queue: *queue, limit_index: None, priority: 0, poison_risk, needs_republish: false, goes_first: false, batching: None, overdue_at };
            model.arrive(arrival, false);
        }
        let mut order = VecDeque::new();
        while !model.waiting.is_empty() {
            let before = model.running.len();
            model.start_all();
            let new = model.running.iter().skip(before);
            order.extend(new.map(|(_, job)| job.arrival.poison_risk == PoisonRisk::Suspect));
            model.end_oldest_run();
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
        for (queue, limit_index) in &arrivals {
            let (job_id, overdue_at) = (Uuid::now_v7(), model.now + Duration::from_secs(900));
            let poison_risk = PoisonRisk::None;
            model.arrive(Arrival { job_id, queue: *queue, limit_index: *limit_index, priority: 0, poison_risk, needs_republish: false, goes_first: false, batching: None, overdue_at }, false);
        }
        let mut order = Vec::new();
        while let Some((Entry { item, .. }, slot)) = model.scheduler.next(model.now, |_| false) {
            order.push(item.arrival.queue);
            model.scheduler.on_released(slot);
        }
        prop_assert_eq!(order.len(), arrivals.len());
        for queue in 0..3 {
            let at: Vec<_> = (0..order.len()).filter(|at| order[*at] == queue).collect();
            prop_assert!(at.windows(2).all(|pair| pair[1] - pair[0] <= 3));
        }
    }
}

impl Model {
    fn end_oldest_run(&mut self) {
        self.end(0);
    }
}

fn arrival(queue: usize, poison_risk: PoisonRisk, needs_republish: bool) -> Arrival {
    let overdue_at = Instant::now() + Duration::from_secs(900);
    Arrival {
        job_id: Uuid::now_v7(),
        queue,
        limit_index: None,
        priority: 0,
        poison_risk,
        needs_republish,
        goes_first: false,
        batching: None,
        overdue_at,
    }
}

#[test]
fn a_slot_is_reserved_for_a_copy_only_on_a_queue_with_priorities() {
    for (queue, reserved) in [(0, true), (2, false)] {
        let mut model = Model::new(4, 10);
        model.arrive(arrival(queue, PoisonRisk::Suspect, true), false);
        model.start_all();
        model.arrive(arrival(1, PoisonRisk::None, false), false);
        model.apply(&Event::Ends { index: 0 });
        assert_eq!(model.running.len(), usize::from(!reserved), "queue {queue}");
        model.apply(&Event::Returns { index: 0 });
        let runs_alone = model.running.iter().any(|(slot, _)| slot.is_isolated());
        assert_eq!(runs_alone, reserved, "queue {queue}");
        model.finish();
    }
}

#[test]
fn a_copy_that_arrives_before_its_confirm_gets_the_reserved_slot() {
    let mut model = Model::new(4, 10);
    let suspect = arrival(0, PoisonRisk::Suspect, true);
    model.arrive(suspect, false);
    model.start_all();
    model.arrive(Arrival { needs_republish: false, ..suspect }, true);
    model.arrive(arrival(0, PoisonRisk::None, false), false);
    model.start_all();
    assert_eq!(model.running.len(), 1, "the slot is taken until the redelivery is settled");
    let (slot, job) = model.running.remove(0);
    model.reserved = Some(job.arrival.job_id);
    model.scheduler.on_republished(slot.job_id, model.now);
    model.scheduler.on_released(slot);
    model.start_all();
    assert!(model.running.len() == 1 && model.running[0].0.is_isolated());
}

#[test]
fn no_suspect_starts_while_a_copy_of_another_job_is_expected() {
    let mut model = Model::new(4, 10);
    model.arrive(arrival(0, PoisonRisk::Redelivered, true), false);
    model.start_all();
    model.arrive(arrival(1, PoisonRisk::Suspect, true), false);
    model.apply(&Event::Ends { index: 0 });
    assert!(model.running.is_empty(), "the copy would wait while the suspect runs, and be counted with it");
    model.apply(&Event::Returns { index: 0 });
    assert_eq!(model.running[0].1.arrival.poison_risk, PoisonRisk::Redelivered);
    model.finish();
}

#[test]
fn the_suspects_of_a_queue_without_priorities_wait_for_the_copy_of_one_unless_they_fill_the_prefetch() {
    for (prefetch, waiting, running) in [(4, 2, 0), (2, 2, 1)] {
        let mut model = Model::new(4, prefetch);
        (0..=waiting).for_each(|_| model.arrive(arrival(2, PoisonRisk::Suspect, true), false));
        model.start_all();
        model.apply(&Event::Ends { index: 0 });
        assert_eq!(model.running.len(), running, "prefetch {prefetch}");
        model.finish();
    }
}

#[test]
fn ordinary_jobs_start_again_when_a_waiting_suspect_is_lost() {
    let mut model = Model::new(4, 10);
    model.arrive(arrival(0, PoisonRisk::None, false), false);
    model.start_all();
    model.arrive(arrival(0, PoisonRisk::Suspect, true), false);
    model.start_all();
    model.arrive(arrival(1, PoisonRisk::None, false), false);
    model.start_all();
    assert_eq!(model.running.len(), 1, "the suspect waits for what runs");
    model.waiting[0].lost.set(true);
    let next_poll = model.scheduler.deadline().expect("suspects that wait are looked at");
    model.advance(next_poll - model.now);
    model.start_all();
    assert_eq!(model.running.len(), 2);
}

#[test]
fn a_suspect_gets_its_turn_on_a_throttled_queue() {
    let (start, pause) = (Instant::now(), Duration::from_millis(100));
    let mut scheduler = Scheduler::new(
        4,
        &[],
        vec![QueueProperties { slots: QueueSlots::ALL, prefetch: 100, copies_come_first: false }],
    );
    for poison_risk in std::iter::once(PoisonRisk::Suspect).chain([PoisonRisk::None; 50]) {
        let (job_id, overdue_at) = (Uuid::now_v7(), start + Duration::from_secs(900));
        let arrival = Arrival {
            job_id,
            queue: 0,
            limit_index: None,
            priority: 0,
            poison_risk,
            needs_republish: false,
            goes_first: false,
            batching: None,
            overdue_at,
        };
        scheduler.push(arrival, poison_risk);
    }
    let starts = (0..50).map(|round| {
        let now = start + pause * round;
        let (Entry { item, .. }, slot) = scheduler.next(now, |_| false).expect("nothing runs");
        scheduler.backlog.blocks.set(0, Block::Rate(now + pause));
        assert!(scheduler.next(now, |_| false).is_none());
        scheduler.on_released(slot);
        item
    });
    assert!(starts.take(20).any(|poison_risk| poison_risk == PoisonRisk::Suspect));
}

#[test]
fn a_copy_starts_only_after_its_original_is_settled() {
    for queue in [0, 2] {
        let mut model = Model::new(4, 10);
        let original = arrival(queue, PoisonRisk::Redelivered, true);
        model.arrive(original, false);
        model.start_all();
        model.arrive(Arrival { needs_republish: false, ..original }, queue == 0);
        assert!(model.scheduler.next(model.now, |_| false).is_none());
        model.apply(&Event::Ends { index: 0 });
        assert_eq!(model.started, 2);
    }
}

#[test]
fn after_a_timed_out_wait_suspects_skip_the_wait_for_five_minutes() {
    let mut model = Model::new(8, 10);
    model.arrive(arrival(0, PoisonRisk::None, false), false);
    model.start_all();
    for (arrives, seconds, started) in
        [(true, 59, 1), (false, 1, 2), (true, 299, 3), (true, 1, 4), (true, 59, 4)]
    {
        if arrives {
            model.arrive(arrival(0, PoisonRisk::Suspect, false), false);
            model.start_all();
        }
        model.apply(&Event::Passes { seconds });
        assert_eq!(model.started, started);
    }
}

#[test]
fn ordinary_jobs_get_as_much_time_as_a_suspect_took() {
    let mut model = Model::new(1, 10);
    (0..2).for_each(|_| model.arrive(arrival(0, PoisonRisk::Suspect, false), false));
    model.start_all();
    (0..9).for_each(|_| model.arrive(arrival(0, PoisonRisk::None, false), false));
    let isolated = [3, 1, 1, 1].map(|seconds| {
        model.apply(&Event::Passes { seconds });
        model.apply(&Event::Ends { index: 0 });
        model.running[0].0.is_isolated()
    });
    assert_eq!(isolated, [false, false, false, true]);
}
