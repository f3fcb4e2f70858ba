//! Applies `prefetch = "auto"`: samples each such queue, and carries out the actions of its controller.
//!
//! This file is outside `prefetch/`, because it needs the executor, which needs that folder.

use std::{collections::BTreeMap, pin::Pin, sync::Arc, sync::atomic::Ordering::Relaxed, time::Duration};

use tokio::{
    task::JoinSet,
    time::{Instant, Sleep, sleep, timeout},
};
use tracing::debug;

use crate::{
    Backend,
    worker::{
        backlog::{
            queues::Entry,
            redelivery::{Admission, PoisonRisk},
        },
        delivery::Pending,
        prefetch::{
            unused_priorities::UnusedPriorities,
            window::{Action, Controller, Sample, may_leave},
        },
        receive::{Consumers, Received},
        run::executor::Executor,
        shared::WorkerShared,
    },
};

const STEP_INTERVAL: Duration = Duration::from_millis(100);

/// Interval between two measurements of the round trip, while jobs start.
const PING_INTERVAL: Duration = Duration::from_secs(2);

/// Number of measurements whose median counts.
const PINGS: usize = 5;

/// Time limit of a request to the broker.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The controllers of a worker, and their requests to the broker.
pub(crate) struct Tuner {
    shared: Arc<WorkerShared>,
    backend: Arc<dyn Backend>,
    /// The queues with an automatic prefetch, by index.
    queues: BTreeMap<usize, TunedQueue>,
    stepped_at: Instant,
    timer: Pin<Box<Sleep>>,
    /// True if the next step can wait for a delivery. Under a test's paused clock, the steps of an idle day would take minutes.
    is_resting: bool,
    /// The latest round trips, the oldest first.
    round_trips: Vec<Duration>,
    next_ping: Instant,
    probes: JoinSet<Event>,
}

struct TunedQueue {
    controller: Controller,
    /// Number of started or dropped jobs up to the previous step.
    started: u64,
    is_probing: bool,
    unused_priorities: UnusedPriorities,
}

/// Reason to call [`Tuner::apply`].
pub(crate) enum Event {
    Step,
    /// A measurement has ended. `None` if it has failed.
    RoundTrip(Option<Duration>),
    /// The broker has answered for the queue with this index. The action is `None` if it would be useless.
    Probed(usize, Option<Action>),
}

impl Tuner {
    /// Returns `None` if no queue has an automatic prefetch.
    pub(crate) fn new(shared: &Arc<WorkerShared>, backend: &Arc<dyn Backend>) -> Option<Self> {
        let queues = shared.settings.queues.iter().enumerate().filter_map(|(index, queue)| {
            let controller = Controller::new(queue.auto?, queue.config.prefetch);
            let mut unused_priorities =
                UnusedPriorities::up_to(backend.highest_strict_priority(&queue.config));
            for handler in shared.settings.registry.iter().filter(|handler| handler.queue == queue.name) {
                unused_priorities.remove((handler.priorities)(queue.name).of_job);
            }
            Some((index, TunedQueue { controller, started: 0, is_probing: false, unused_priorities }))
        });
        let queues = BTreeMap::from_iter(queues);
        if queues.is_empty() {
            return None;
        }
        let now = Instant::now();
        Some(Tuner {
            shared: shared.clone(),
            backend: backend.clone(),
            queues,
            stepped_at: now,
            timer: Box::pin(sleep(STEP_INTERVAL)),
            is_resting: false,
            round_trips: Vec::new(),
            next_ping: now,
            probes: JoinSet::new(),
        })
    }

    /// Waits for the next step or the next answer of the broker. Cancel safe.
    pub(crate) async fn next_event(&mut self) -> Event {
        tokio::select! {
            biased;
            () = &mut self.timer, if !self.is_resting => Event::Step,
            Some(Ok(event)) = self.probes.join_next() => event,
            else => std::future::pending().await,
        }
    }

    pub(crate) fn apply(&mut self, event: &Event, consumers: &mut Consumers, executor: &mut Executor) {
        match *event {
            Event::Step => self.step(consumers, executor),
            Event::RoundTrip(time) => {
                if let Some(time) = time {
                    self.round_trips.push(time);
                }
                self.round_trips.drain(..self.round_trips.len().saturating_sub(PINGS));
            }
            Event::Probed(queue, action) => {
                let Some(tuned) = self.queues.get_mut(&queue) else { return };
                tuned.is_probing = false;
                if let Some(action) = action
                    && !is_held_back(&self.shared, executor, queue)
                {
                    return_jobs(executor, queue, action, &tuned.unused_priorities);
                }
            }
        }
    }

    /// Shrinks the prefetch of each queue whose jobs have become too large for it. Large jobs that start at once
    /// would otherwise pile up in the buffers of the connection.
    pub(crate) fn on_arrivals(&mut self, batch: &[Received], consumers: &mut Consumers, executor: &Executor) {
        if self.is_resting {
            // This step covers the rest, so that the next one measures the new jobs.
            self.step(consumers, executor);
            self.is_resting = false;
        }
        for Received { queue, message, .. } in batch {
            let (Some(tuned), Some(Ok(delivery))) = (self.queues.get_mut(queue), message) else { continue };
            tuned.unused_priorities.remove(delivery.envelope().priority);
            if tuned.controller.on_arrival(delivery.envelope().estimated_size())
                && !consumers.is_resizing(*queue)
                && !is_held_back(&self.shared, executor, *queue)
            {
                let prefetch = tuned.controller.shrink();
                debug!(
                    queue = self.shared.settings.queues[*queue].name,
                    prefetch, "lowering the prefetch for large jobs"
                );
                consumers.unsubscribe(*queue);
                consumers.resize(&self.backend, &self.shared, *queue, prefetch);
            }
        }
    }

    fn step(&mut self, consumers: &mut Consumers, executor: &Executor) {
        let now = Instant::now();
        self.timer.as_mut().reset(now + STEP_INTERVAL);
        self.is_resting = true;
        for (queue, sample) in self.samples(consumers, executor, now) {
            if sample.started > 0 && now >= self.next_ping {
                self.ping(now);
            }
            let Some(tuned) = self.queues.get_mut(&queue) else { continue };
            self.is_resting &= tuned.controller.is_at_rest(sample);
            match tuned.controller.step(sample) {
                None => {}
                Some(Action::Resize(window)) => {
                    debug!(
                        queue = self.shared.settings.queues[queue].name,
                        prefetch = window,
                        "changing the prefetch"
                    );
                    consumers.resize(&self.backend, &self.shared, queue, window);
                }
                // Another worker would wait for the same rate or lease.
                Some(Action::Offer { .. })
                    if executor.starter.scheduler.backlog.blocks.get(queue).is_some() => {}
                Some(action) => {
                    tuned.is_probing = true;
                    self.probes.spawn(probe(
                        self.backend.clone(),
                        self.shared.settings.queues[queue].name,
                        queue,
                        action,
                    ));
                }
            }
        }
    }

    fn samples(
        &mut self,
        consumers: &Consumers,
        executor: &Executor,
        now: Instant,
    ) -> BTreeMap<usize, Sample> {
        let scheduler = &executor.starter.scheduler;
        let mut round_trips = self.round_trips.clone();
        round_trips.sort_unstable();
        let common = Sample {
            elapsed: now - self.stepped_at,
            round_trip: round_trips.get(round_trips.len().saturating_sub(1) / 2).copied().unwrap_or_default(),
            ..Sample::default()
        };
        self.stepped_at = now;
        let mut samples = BTreeMap::new();
        for (&queue, tuned) in &mut self.queues {
            let counts = self.shared.states[queue].counters.read();
            let is_busy = tuned.is_probing
                || consumers.is_resizing(queue)
                || is_held_back(&self.shared, executor, queue);
            // A dropped job needs its round trip too.
            let taken = counts.started + counts.expired + counts.cancelled;
            let started = taken - tuned.started;
            tuned.started = taken;
            let running = counts.in_flight as usize;
            let free_slots = scheduler.slots.free(queue);
            samples.insert(queue, Sample { started, running, free_slots, is_busy, ..common });
        }
        for (entry, waited) in returnable(executor, now) {
            let Some(sample) = samples.get_mut(&entry.arrival.queue) else { continue };
            let job = entry.item.job.delivery.envelope();
            sample.waiting += 1;
            sample.waiting_bytes += job.estimated_size();
            let keeps_place =
                self.queues[&entry.arrival.queue].unused_priorities.has_next_after(job.priority);
            sample.free_to_leave += usize::from(may_leave(keeps_place, waited));
            sample.longest_wait = sample.longest_wait.max(waited);
        }
        samples
    }

    /// Measures a round trip.
    fn ping(&mut self, now: Instant) {
        self.next_ping = now + PING_INTERVAL;
        let backend = self.backend.clone();
        self.probes.spawn(async move {
            let began = Instant::now();
            let answer = timeout(PROBE_TIMEOUT, backend.ping()).await;
            Event::RoundTrip(matches!(answer, Ok(Ok(()))).then(|| began.elapsed()))
        });
    }
}

/// Returns `true` if a pause or an isolation decides on the queue's subscription and its jobs.
fn is_held_back(shared: &WorkerShared, executor: &Executor, queue: usize) -> bool {
    let scheduler = &executor.starter.scheduler;
    scheduler.backlog.is_paused(queue)
        || scheduler.is_isolating()
        || shared.states[queue].is_suspended.load(Relaxed)
}

/// Asks the broker if returning jobs can help. During an alarm, their copies would only wait in the worker.
async fn probe(backend: Arc<dyn Backend>, name: &str, queue: usize, action: Action) -> Event {
    let helps = async {
        let health = backend.health().await;
        let needs_taker = matches!(action, Action::Offer { .. });
        health.connected
            && health.blocked.is_none()
            && (!needs_taker || backend.may_have_idle_consumer(name).await.unwrap_or(false))
    };
    let is_helpful = timeout(PROBE_TIMEOUT, helps).await.unwrap_or(false);
    Event::Probed(queue, is_helpful.then_some(action))
}

/// Returns the waiting jobs that another worker could run instead, each with its wait. Suspected poison jobs
/// have rules of their own, and so have the jobs of a shard or of an old queue.
fn returnable(executor: &Executor, now: Instant) -> impl Iterator<Item = (&Entry<Pending>, Duration)> {
    executor.starter.scheduler.backlog.entries().filter_map(move |entry| {
        let job = &entry.item.job;
        let queue = &executor.shared.settings.queues[entry.arrival.queue];
        let is_plain = !matches!(job.admission, Admission::GiveUp { .. })
            && entry.arrival.poison_risk < PoisonRisk::Suspect;
        let is_own = job.shard_lease.is_none() && job.delivery.envelope().queue == queue.name;
        (queue.auto.is_some() && is_plain && is_own)
            .then(|| (entry, queue.waited(entry.arrival.overdue_at, now)))
    })
}

/// Republishes the jobs that `action` selects, so that the broker counts no redelivery.
fn return_jobs(executor: &mut Executor, queue: usize, action: Action, unused: &UnusedPriorities) {
    let is_eligible = |entry: &Entry<Pending>, waited: Duration| match action {
        Action::ReturnSurplus { .. } => {
            may_leave(unused.has_next_after(entry.item.job.delivery.envelope().priority), waited)
        }
        Action::Offer { waited: patience } => waited >= patience,
        Action::Resize(_) => false,
    };
    let eligible = returnable(executor, Instant::now())
        .filter(|(entry, waited)| entry.arrival.queue == queue && is_eligible(entry, *waited));
    let mut sequences = Vec::from_iter(eligible.map(|(entry, _)| entry.sequence));
    sequences.sort_unstable();
    if let Action::ReturnSurplus { keep } = action {
        sequences.truncate(sequences.len().saturating_sub(keep));
    }
    let is_selected = |entry: &Entry<Pending>| sequences.binary_search(&entry.sequence).is_ok();
    let taken = executor.starter.scheduler.backlog.take_from(queue, is_selected);
    executor.requeue_tasks.return_surplus(taken, |job| unused.has_next_after(job.priority));
}
