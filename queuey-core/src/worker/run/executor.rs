//! The jobs that are under way: started as the scheduler says, joined when they end, taken back when time is up.

use std::{sync::Arc, time::Duration};

use slab::Slab;
use tokio::{task::JoinSet, time::Instant};
use tracing::{Instrument, Span, error, info_span, warn};
use uuid::Uuid;

use crate::{
    backend::{Delivery, DeliveryStream},
    clock,
    dead_letter::Malformed,
    error::{Error, Result, with_sources},
    observe::{JobOutcome, Subject},
    propagator::Starting,
    rate::Pace,
    worker::{
        backlog::{
            queues::Arrival,
            redelivery::{Admission, OwnRequeues, PoisonRisk, RedeliveryDecision, redeliveries},
            scheduler::{QueueShape, Scheduler, Start},
        },
        delivery::InFlight,
        log::log,
        pause::reconciler::Pausable,
        receive::{PrefetchPermit, Received},
        report::RunReport,
        run::{pipeline::Work, requeue::RequeueTasks, runner::Runner, timer::Timer, waiting::Waiting},
        settle::{
            context::DeliveryContext,
            operations::{report_malformed, requeue},
        },
        shared::WorkerShared,
        slot_guard::{Completion, CompletionQueue, SlotGuard},
    },
};

/// Everything a worker has under way, waiting deliveries included.
pub(crate) struct Executor {
    shared: Arc<WorkerShared>,
    scheduler: Scheduler<Waiting>,
    /// How fast jobs of each queue may start, where that is bounded.
    rate_limiters: Vec<Option<Pace>>,
    own_requeues: OwnRequeues,
    completions: Arc<CompletionQueue>,
    /// What came back and the scheduler is being told of; kept for its allocation.
    back: Vec<Completion>,
    timer: Timer,
    runners: Slab<Runner>,
    /// Those that have no job, the last one first: what it used is still warm.
    idle: Vec<usize>,
    /// What is under way without a slot: reports of messages that are no jobs, and what was cut off and goes back.
    side_tasks: JoinSet<()>,
    requeue_tasks: RequeueTasks,
    /// What has become of the deliveries that were in hand when the stop came.
    report: RunReport,
}

impl Executor {
    pub(crate) fn new(shared: Arc<WorkerShared>) -> Self {
        let shapes = shared.settings.queues.iter().map(|queue| QueueShape {
            prefetch: queue.config.prefetch.into(),
            copies_come_first: queue.config.max_priority.is_some(),
        });
        let limiter = |rate| Pace::in_batches(rate, Instant::now());
        Executor {
            rate_limiters: shared
                .settings
                .queues
                .iter()
                .map(|queue| queue.config.rate.map(limiter))
                .collect(),
            scheduler: Scheduler::new(
                shared.settings.concurrency,
                shared.settings.registry.limits(),
                shapes.collect(),
            ),
            own_requeues: OwnRequeues::default(),
            completions: Arc::default(),
            back: Vec::new(),
            timer: Timer::default(),
            runners: Slab::new(),
            idle: Vec::new(),
            side_tasks: JoinSet::new(),
            requeue_tasks: RequeueTasks::default(),
            report: RunReport::default(),
            shared,
        }
    }

    /// Accepts all messages of a batch, also those after a consumer's failure. Returns the first such failure.
    pub(crate) fn accept_all(&mut self, batch: &mut Vec<Received>) -> Result<()> {
        let mut result = Ok(());
        for received in batch.drain(..) {
            result = result.and(self.accept_one(received));
        }
        result
    }

    fn accept_one(&mut self, Received { queue, permit, item }: Received) -> Result<()> {
        let name = self.shared.settings.queues[queue].name;
        match item {
            Some(Ok(delivery)) => self.enter(queue, permit, delivery),
            Some(Err(Error::Malformed { queue: name, reason, body })) => {
                self.report(queue, permit, Malformed::new(name, reason, body.0));
            }
            Some(Err(error)) => {
                error!(queue = name, error = with_sources(&error), "consumer failed");
                return Err(error);
            }
            None => return Err(Error::ConsumerStopped(name.to_owned())),
        }
        Ok(())
    }

    /// Takes a delivery in; it waits for its turn.
    pub(crate) fn enter(&mut self, queue: usize, permit: PrefetchPermit, delivery: Box<dyn Delivery>) {
        let shared = &self.shared.settings.queues[queue];
        let is_own_requeue = self.own_requeues.take(&*delivery);
        let RedeliveryDecision { admission, poison_risk } =
            RedeliveryDecision::of(&*delivery, shared.config.redelivery_limit, is_own_requeue);
        let envelope = delivery.envelope();
        shared.notify_delivered(&*delivery);
        // What has no handler here does not run at all.
        let registry = &self.shared.settings.registry;
        let handler = registry.index_of(&envelope.job_type);
        let registered = handler.map(|handler| registry.at(handler));
        let arrival = Arrival {
            job_id: envelope.job_id,
            queue,
            limit: registered.and_then(|registered| registered.limit),
            priority: shared.rank(envelope.priority),
            poison_risk: registered.map_or(PoisonRisk::None, |_| poison_risk),
            needs_republish: registered.is_some() && admission == Admission::Republish,
            overdue: clock::after(shared.max_pending_time()),
        };
        self.scheduler.arrived(arrival, Waiting { queue, handler, delivery, permit, admission });
    }

    /// Reports a message that is no job, in a task of its own: the hook may take its time.
    pub(crate) fn report(&mut self, queue: usize, mut permit: PrefetchPermit, malformed: Malformed) {
        let shared = self.shared.clone();
        permit.begin_settling();
        self.side_tasks.spawn(async move {
            let _permit = permit;
            report_malformed(&shared, &shared.settings.queues[queue], malformed).await;
        });
    }

    /// Starts all that may start.
    pub(crate) fn start(&mut self) {
        let now = Instant::now();
        self.shared.health.liveness.record_heartbeat(now);
        self.process_completions(now);
        while let Some(start) = self.scheduler.next(now, |waiting| waiting.is_lost(&self.shared)) {
            if start.item.admission == Admission::Run {
                self.apply_rate_limit(start.item.queue, now);
            }
            self.begin(start);
        }
    }

    /// Has a queue rest whose jobs start as fast as they may.
    fn apply_rate_limit(&mut self, queue: usize, now: Instant) {
        let Some(limiter) = &mut self.rate_limiters[queue] else { return };
        limiter.went(1, now);
        if limiter.next() > now {
            self.scheduler.rest(queue, limiter.next());
        }
    }

    fn republish_group(&mut self, queue: usize, group: Vec<Waiting>) {
        let apart = |waiting: Waiting| ((waiting.delivery, waiting.admission), waiting.permit);
        let (deliveries, permits) = group.into_iter().map(apart).unzip();
        self.requeue_tasks.republish_all(&self.shared, queue, deliveries, permits);
    }

    /// Takes back what jobs have given back.
    fn process_completions(&mut self, now: Instant) {
        let mut back = std::mem::take(&mut self.back);
        self.completions.take(&mut back);
        for back in back.drain(..) {
            match back {
                Completion::RunnerDone(runner, Some(ended)) => {
                    self.runners[runner].mark_idle();
                    self.idle.push(runner);
                    ended.add_to(&mut self.report);
                }
                Completion::RunnerDone(runner, None) => {
                    drop(self.runners.remove(runner));
                    // One that was cut off was so in a shutdown.
                    if !self.shared.shutdown.is_cancelled() {
                        self.shared.health.liveness.record_panic();
                    }
                }
                Completion::NotRepublished(job_id, queue) => {
                    self.scheduler.not_republished(job_id);
                    self.apply_rate_limit(queue, now);
                }
                Completion::Released(slot) => self.scheduler.released(slot, now),
                Completion::Republished(slot) => self.scheduler.republished(slot, now),
            }
        }
        self.back = back;
    }

    fn begin(&mut self, Start { item, slot, wait_timed_out }: Start<Waiting>) {
        let Waiting { queue, handler, delivery, permit, admission } = item;
        let (envelope, queue_name) = (delivery.envelope(), self.shared.settings.queues[queue].name);
        let (job_id, job_type, attempt) = (envelope.job_id, envelope.job_type.as_str(), envelope.attempt);
        if wait_timed_out {
            warn!(
                %job_id, job_type, queue = queue_name, attempt,
                "others still run after a minute: jobs that were redelivered often are run beside them"
            );
        }
        let traced = self.shared.settings.propagation.process(|| self.starting(queue, handler, &*delivery));
        let trace_span = traced.clone().unwrap_or_else(Span::none);
        let span =
            traced.unwrap_or_else(|| info_span!("job", %job_id, job_type, queue = queue_name, attempt));
        let in_flight = Arc::new(InFlight::new(job_id, queue, self.shared.shutdown.clone()));
        let slot = SlotGuard::new(slot, &self.completions);
        let work = Work { delivery, handler, in_flight, slot, permit, admission };
        let runner = self.idle.pop().unwrap_or_else(|| self.runners.insert(Runner::new(self.shared.clone())));
        self.runners[runner].trace_span = trace_span;
        self.runners[runner].run(runner, work, span, &self.completions);
    }

    /// What a propagator is told of a delivery.
    fn starting<'a>(&self, queue: usize, handler: Option<usize>, delivery: &'a dyn Delivery) -> Starting<'a> {
        let (queue, envelope) = (&self.shared.settings.queues[queue], delivery.envelope());
        let policy =
            handler.map_or(&queue.config.retry, |handler| &self.shared.settings.registry.at(handler).policy);
        Starting {
            job: Subject::new(envelope, &envelope.job_type, queue.name),
            envelope,
            max_attempts: policy.max_attempts.max(1),
            redeliveries: redeliveries(delivery),
        }
    }

    /// Resolves when something ended or time is up, so that more may start.
    pub(crate) async fn progress(&mut self) {
        tokio::select! {
            biased;
            () = self.completions.notified() => {}
            Some(_) = self.side_tasks.join_next() => {}
            () = self.requeue_tasks.join_next() => {}
            () = self.timer.at(self.scheduler.deadline()) => self.on_timer(),
        }
    }

    fn on_timer(&mut self) {
        let now = Instant::now();
        if let Some(job_id) = self.scheduler.end_long_isolation(now) {
            self.warn_of_long_run(job_id);
        }
        for group in self.scheduler.tick(now, |waiting| waiting.is_lost(&self.shared)) {
            if self.scheduler.is_closed(group[0].queue) {
                self.republish_group(group[0].queue, group);
                continue;
            }
            let queue = self.shared.settings.queues[group[0].queue].name;
            warn!(
                queue,
                deliveries = group.len(),
                "deliveries waited too long for their turn: handed back; lower the prefetch or raise the concurrency"
            );
            for waiting in group.iter().filter(|waiting| waiting.admission == Admission::Run) {
                self.own_requeues.remember(waiting.delivery.envelope().job_id);
            }
            self.requeue_group(group);
        }
    }

    fn warn_of_long_run(&self, job_id: Uuid) {
        let mut all = self.runners.iter().filter_map(|(_, runner)| runner.in_flight.as_ref());
        let Some(in_flight) = all.find(|in_flight| in_flight.job_id == job_id) else { return };
        in_flight.inspect(|delivery| {
            let envelope = delivery.envelope();
            let job = Subject::new(envelope, &envelope.job_type, self.shared.settings.queues[in_flight.queue].name);
            log!(
                warn,
                job,
                "a job that was redelivered often has had its worker to itself for five minutes: others start beside it; give it a timeout if it hangs"
            );
        });
    }

    /// Hands back all that waits.
    pub(crate) fn requeue_pending(&mut self) {
        for group in self.scheduler.clear() {
            self.requeue_group(group);
        }
    }

    fn requeue_group(&mut self, group: Vec<Waiting>) {
        let queue = group[0].queue;
        let (deliveries, permits) =
            group.into_iter().map(|waiting| (waiting.delivery, waiting.permit)).unzip();
        self.requeue_tasks.requeue_all(&self.shared, queue, deliveries, permits);
    }

    /// Resolves when nothing is under way any more.
    pub(crate) async fn wait_until_idle(&mut self) {
        self.process_completions(Instant::now());
        while self.idle.len() < self.runners.len() || !self.side_tasks.is_empty() {
            tokio::select! {
                () = self.completions.notified() => self.process_completions(Instant::now()),
                Some(_) = self.side_tasks.join_next() => {}
            }
        }
        while let Some(idle) = self.idle.pop() {
            self.runners.remove(idle).abort_and_join().await;
        }
        self.requeue_tasks.wait_until_idle().await;
    }

    /// Cuts off what runs, and waits at most `patience` for it to be gone: a handler that blocks its thread stays. What has run
    /// to its end is being settled, and has as long for that.
    pub(crate) async fn abort(&mut self, timeout: Duration) {
        // What has ended by itself is not cut off.
        self.process_completions(Instant::now());
        let aborted = self.abort_running();
        self.report.aborted = aborted.iter().map(|(job_id, _)| *job_id).collect();
        let _ = tokio::time::timeout(timeout, self.wait_until_idle()).await;
        self.process_completions(Instant::now());
        // What can't be settled even now goes back when its task is dropped.
        self.side_tasks.abort_all();
        for (_, runner) in &self.runners {
            runner.abort();
            let Some(in_flight) = &runner.in_flight else { continue };
            if !self.report.aborted.contains(&in_flight.job_id) {
                self.report.aborted.push(in_flight.job_id);
            }
        }
        for (_, returned) in aborted {
            self.side_tasks.spawn(returned);
        }
        let _ = tokio::time::timeout(timeout, self.wait_until_idle()).await;
    }

    /// Takes the deliveries of all jobs that run, and aborts those. Whoever has the delivery decides: a run that comes to its
    /// end at this very moment comes to nothing, and one that came to it before goes on to be settled.
    fn abort_running(&self) -> Vec<(Uuid, impl Future<Output = ()> + use<>)> {
        let taken = self.runners.iter().filter_map(|(_, runner)| {
            let in_flight = runner.in_flight.as_ref()?;
            let delivery = in_flight.take()?;
            runner.abort();
            let back = requeue_aborted(self.shared.clone(), in_flight.clone(), delivery);
            let back = back.instrument(runner.trace_span.clone());
            Some((in_flight.job_id, back))
        });
        taken.collect()
    }

    /// What has become of all that was in hand when the stop came.
    pub(crate) fn into_report(mut self) -> RunReport {
        self.report.returned += self.requeue_tasks.returned();
        std::mem::take(&mut self.report)
    }
}

async fn requeue_aborted(shared: Arc<WorkerShared>, in_flight: Arc<InFlight>, delivery: Box<dyn Delivery>) {
    let job_type = delivery.envelope().job_type.clone();
    let context = DeliveryContext::for_job_type(
        &shared,
        &shared.settings.queues[in_flight.queue],
        &job_type,
        &*delivery,
    );
    requeue(context.after_run(in_flight.run_time(), None), delivery, JobOutcome::Aborted).await;
}

impl Drop for Executor {
    /// A run that is dropped gives its deliveries up, those of handlers that can't be aborted too, and tells what
    /// handlers have spawned.
    fn drop(&mut self) {
        self.shared.shutdown.cancel();
        for (_, runner) in &self.runners {
            runner.abort();
            let Some(in_flight) = &runner.in_flight else { continue };
            if let Some(delivery) = in_flight.take() {
                let _span = runner.trace_span.enter();
                let queue = &self.shared.settings.queues[in_flight.queue];
                DeliveryContext::for_job_type(&self.shared, queue, &delivery.envelope().job_type, &*delivery)
                    .after_run(in_flight.run_time(), None)
                    .notify_dropped(&*delivery, JobOutcome::Aborted);
            }
        }
        for Waiting { queue, delivery, .. } in self.scheduler.clear().into_iter().flatten() {
            let job_type = &delivery.envelope().job_type;
            DeliveryContext::for_job_type(
                &self.shared,
                &self.shared.settings.queues[queue],
                job_type,
                &*delivery,
            )
            .notify_dropped(&*delivery, JobOutcome::Requeued);
        }
    }
}

impl Pausable for Executor {
    fn pause(&mut self, queue: usize) {
        self.scheduler.close(queue, true);
    }

    fn resume(&mut self, queue: usize) {
        self.scheduler.close(queue, false);
    }

    fn accept_buffered(&mut self, batch: &mut Vec<Received>) -> Result<()> {
        self.accept_all(batch)
    }

    fn republish_pending(&mut self, queue: usize) {
        let waiting = self.scheduler.take(queue);
        if !waiting.is_empty() {
            self.republish_group(queue, waiting);
        }
    }

    fn republish_remaining(&mut self, queue: usize, rest: DeliveryStream) {
        self.requeue_tasks.republish_remaining(&self.shared, queue, rest);
    }

    fn longest_run_time(&self) -> Option<Duration> {
        self.runners.iter().filter_map(|(_, runner)| runner.in_flight.as_ref()?.active_run_time()).max()
    }
}
