//! Starts the jobs that the scheduler chooses, and processes their progress.
//!
//! Only the executor calls the scheduler, so scheduling needs no lock. Runners report their [`Progress`]
//! through a [`Mailbox`], and the executor releases their slots and prefetch permits.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use slab::Slab;
use tokio::{sync::oneshot, task::JoinSet, time::Instant};
use tracing::{Span, error, warn};
use uuid::Uuid;

use crate::{
    backend::Delivery,
    dead_letter::Malformed,
    error::{Error, Result, format_error_chain},
    job_span::job_span,
    observe::{JobOutcome, Subject},
    propagator::Starting,
    rate::RateLimiter,
    worker::{
        backlog::{
            queues::Arrival,
            redelivery::{Admission, OwnRequeues, PoisonRisk, RedeliveryDecision, redelivery_count},
            scheduler::{QueueProperties, Scheduler, Slot, StartMode},
        },
        delivery::{Execution, Pending},
        log::log,
        prefetch::PrefetchPermit,
        receive::Received,
        report::RunReport,
        run::{
            claims::Claims,
            mailbox::Mailbox,
            pipeline::{Disposition, IsolationGate, Progress},
            requeue::RequeueTasks,
            runner::{AssignedJob, CallShare, Runner},
            timer::Timer,
        },
        settings::Settings,
        settle::{context::DeliveryContext, operations::report_malformed},
        shared::WorkerShared,
        start::decide::{Facts, StartDecision, decide},
    },
};

/// Owner of a worker's backlog and of the tasks that run its jobs.
pub(crate) struct Executor {
    pub(super) shared: Arc<WorkerShared>,
    pub(super) scheduler: Scheduler<Pending>,
    /// Limiter of job starts by queue index. `None` for a queue without a `rate` for each worker.
    pub(super) rate_limiters: Vec<Option<RateLimiter>>,
    pub(super) claims: Claims,
    own_requeues: OwnRequeues,
    /// Reports of the runners, each with its key in `runners`.
    pub(super) progress: Arc<Mailbox<(usize, Progress)>>,
    /// Buffer of `process_progress`, kept to reuse its allocation.
    progress_buffer: Vec<(usize, Progress)>,
    timer: Timer,
    pub(super) runners: Slab<Runner>,
    /// Stack of the indexes of idle runners. The most recent one is reused first, because its memory is still
    /// cached.
    pub(super) idle_runners: Vec<usize>,
    /// Tasks without a slot: reports of malformed messages, requeues of aborted jobs, and batch calls.
    pub(super) side_tasks: JoinSet<()>,
    pub(super) requeue_tasks: RequeueTasks,
    /// Queue of an isolated job that has yet to run, and the sender whose drop lets the job run.
    pub(super) isolation_gate: Option<(usize, oneshot::Sender<()>)>,
    /// Gate that opens when the latest call of a batch handler is settled, by handler index.
    pub(super) last_calls: BTreeMap<usize, IsolationGate>,
    /// Report of the shutdown, filled in during the drain.
    pub(super) report: RunReport,
}

impl Executor {
    pub(crate) fn new(shared: Arc<WorkerShared>) -> Self {
        let Settings { queues, registry, concurrency, .. } = &*shared.settings;
        let properties = queues.iter().map(|queue| QueueProperties {
            prefetch: queue.config.total_prefetch().into(),
            copies_come_first: queue.config.max_priority.is_some() || queue.config.shards.is_some(),
        });
        let limiter = |rate| RateLimiter::with_burst(rate, Instant::now());
        Executor {
            rate_limiters: queues
                .iter()
                .map(|queue| queue.config.rate.filter(|_| queue.config.shared_rate().is_none()).map(limiter))
                .collect(),
            scheduler: Scheduler::new(*concurrency, registry.limits(), properties.collect()),
            claims: Claims::default(),
            own_requeues: OwnRequeues::default(),
            progress: Arc::new(Mailbox::new()),
            progress_buffer: Vec::new(),
            timer: Timer::default(),
            runners: Slab::new(),
            idle_runners: Vec::new(),
            side_tasks: JoinSet::new(),
            requeue_tasks: RequeueTasks::new(shared.clone()),
            isolation_gate: None,
            last_calls: BTreeMap::new(),
            report: RunReport::default(),
            shared,
        }
    }

    /// Accepts all messages of a batch, also those after a consumer's failure. Returns the first such
    /// failure.
    pub(crate) fn accept_all(&mut self, batch: &mut Vec<Received>) -> Result<()> {
        let (now, mut result) = (Instant::now(), Ok(()));
        for Received { queue, message, permit } in batch.drain(..) {
            let name = self.shared.settings.queues[queue].name;
            match message {
                Some(Ok(delivery)) => self.accept(queue, delivery, permit, now),
                Some(Err(error)) => result = result.and(self.on_receive_error(queue, *error, permit)),
                None => result = result.and(Err(Error::ConsumerStopped(name.to_owned()))),
            }
        }
        result
    }

    /// Adds a delivery to the backlog, with its handler and the decision to run, republish or dead-letter it.
    fn accept(&mut self, queue: usize, delivery: Box<dyn Delivery>, permit: PrefetchPermit, now: Instant) {
        let Settings { queues, registry, .. } = &*self.shared.settings;
        let (consumed, envelope) = (&queues[queue], delivery.envelope());
        let is_own_requeue = self.own_requeues.take(&*delivery);
        let RedeliveryDecision { admission, poison_risk } =
            RedeliveryDecision::new(&*delivery, consumed.config.redelivery_limit, is_own_requeue);
        consumed.notify_delivered(&*delivery);
        let handler = registry.index_of(&envelope.job_type);
        let mut arrival = Arrival {
            job_id: envelope.job_id,
            queue,
            limit_index: handler.and_then(|handler| registry.get(handler).limit_index),
            priority: consumed.effective_priority(envelope.priority),
            // A job without a handler never runs, so it can't crash this worker.
            poison_risk: handler.map_or(PoisonRisk::None, |_| poison_risk),
            needs_republish: handler.is_some() && admission == Admission::Republish,
            goes_first: false,
            batching: None,
            overdue_at: now + consumed.max_pending_time(),
        };
        if let Some(handler) = handler {
            arrival.set_batching(registry.get(handler), &*delivery, now);
        }
        self.scheduler.push(arrival, (Execution { delivery, queue, handler, admission }, permit));
    }

    /// Reports a malformed message. Returns any other error, which means that the consumer has failed.
    fn on_receive_error(&mut self, queue: usize, error: Error, mut permit: PrefetchPermit) -> Result<()> {
        let shared = self.shared.clone();
        let Error::Malformed { queue: name, reason, body } = error else {
            let queue = shared.settings.queues[queue].name;
            error!(queue, error = format_error_chain(&error), "consumer failed");
            return Err(error);
        };
        permit.begin_settling();
        // The report has its own task, because the hook may be slow.
        self.side_tasks.spawn(async move {
            report_malformed(&shared, queue, Malformed::new(name, reason, body.0)).await;
            drop(permit);
        });
        Ok(())
    }

    /// Records a heartbeat, processes progress, and starts every job that the scheduler allows.
    pub(crate) fn start_ready(&mut self) {
        let now = Instant::now();
        self.shared.health.liveness.record_heartbeat(now);
        self.process_progress(now);
        while let Some((entry, slot)) =
            self.scheduler.next(now, |pending| notify_if_lost(&self.shared, pending))
        {
            let decision = decide(Facts::of(&entry.item.0, &self.shared));
            if !matches!(decision, StartDecision::Skip(_)) {
                if self.needs_permit(&entry.item.0) {
                    self.claim(entry, slot, decision);
                    continue;
                }
                self.apply_rate_limit(entry.arrival.queue, now);
            }
            let (execution, permit) = entry.item;
            match slot.batch_role {
                None => self.start(execution, permit, slot),
                Some(_) => self.start_call((execution, permit), slot, now),
            }
        }
        self.claims.request(now);
        self.record_waiting();
    }

    /// Counts a start against the queue's `rate`, and throttles the queue if the rate is used up.
    pub(super) fn apply_rate_limit(&mut self, queue: usize, now: Instant) {
        let Some(limiter) = &mut self.rate_limiters[queue] else { return };
        limiter.record(1, now);
        if limiter.next_allowed() > now {
            self.scheduler.backlog.throttle(queue, limiter.next_allowed());
        }
    }

    /// Applies all reports that the runners have sent.
    pub(super) fn process_progress(&mut self, now: Instant) {
        let mut reports = self.progress.take(std::mem::take(&mut self.progress_buffer));
        reports.drain(..).for_each(|(runner, progress)| self.on_progress(runner, progress, now));
        self.progress_buffer = reports;
    }

    fn on_progress(&mut self, runner: usize, progress: Progress, now: Instant) {
        let frees_slot = matches!(progress, Progress::Settling | Progress::Done(_) | Progress::Died);
        if frees_slot {
            self.leave_call(runner);
        }
        let Some(job) = &mut self.runners[runner].job else { return };
        let (job_id, queue) = (job.job_id, job.queue);
        if frees_slot && let Some(slot) = job.slot.take() {
            self.scheduler.on_released(slot);
        }
        match progress {
            Progress::Republished => self.scheduler.on_republished(job_id, now),
            Progress::NotRepublished => {
                self.scheduler.on_not_republished(job_id);
                self.apply_rate_limit(queue, now);
            }
            Progress::Settling => job.permit.begin_settling(),
            Progress::Done(disposition) => {
                self.runners[runner].job = None;
                self.idle_runners.push(runner);
                self.report.finished += u64::from(disposition == Some(Disposition::Finished));
                self.report.returned += u64::from(disposition == Some(Disposition::Returned));
            }
            Progress::Died => {
                drop(self.runners.remove(runner));
                // Runners are aborted only in a shutdown, so at any other time the task has panicked.
                if !self.shared.shutdown.is_cancelled() {
                    self.shared.health.liveness.record_panic();
                }
            }
        }
    }

    /// Passes a job with its own slot to a runner.
    pub(super) fn start(&mut self, execution: Execution, permit: PrefetchPermit, slot: Slot) {
        let envelope = execution.delivery.envelope();
        let queue_name = self.shared.settings.queues[execution.queue].name;
        if slot.mode == StartMode::WaitTimedOut {
            let (job_id, job_type, attempt) = (envelope.job_id, envelope.job_type.as_str(), envelope.attempt);
            warn!(
                %job_id, job_type, queue = queue_name, attempt,
                "other jobs still run after a minute; starting suspected poison jobs without isolation"
            );
        }
        let gate = (slot.mode == StartMode::Isolated).then(|| {
            let (sender, gate) = oneshot::channel();
            self.isolation_gate = Some((execution.queue, sender));
            gate
        });
        let (runner, span) = self.assign(&execution, permit, Some(slot), None);
        runner.mailbox.send((execution, gate, span));
    }

    /// Opens the span of a job, and reserves an idle or a new runner for the job.
    pub(super) fn assign(
        &mut self,
        execution: &Execution,
        permit: PrefetchPermit,
        slot: Option<Slot>,
        call: Option<CallShare>,
    ) -> (&Runner, Span) {
        let envelope = execution.delivery.envelope();
        let queue_name = self.shared.settings.queues[execution.queue].name;
        let traced = self.shared.settings.propagation.process(|| self.describe_for_propagator(execution));
        let trace_span = traced.clone().unwrap_or_else(Span::none);
        let span = traced.unwrap_or_else(|| job_span(envelope, queue_name));
        let runner = self.idle_runners.pop().unwrap_or_else(|| {
            let key = self.runners.vacant_key();
            self.runners.insert(Runner::spawn(self.shared.clone(), key, self.progress.clone()))
        });
        let (job_id, queue) = (envelope.job_id, execution.queue);
        self.runners[runner].job = Some(AssignedJob { job_id, queue, slot, call, permit, trace_span });
        (&self.runners[runner], span)
    }

    /// Describes a starting job, so that the propagator can open its span.
    fn describe_for_propagator<'a>(&self, execution: &'a Execution) -> Starting<'a> {
        let (settings, delivery) = (&self.shared.settings, &*execution.delivery);
        let (queue, envelope) = (&settings.queues[execution.queue], delivery.envelope());
        let policy =
            execution.handler.map_or(&queue.config.retry, |handler| &settings.registry.get(handler).policy);
        Starting {
            job: Subject::new(envelope, &envelope.job_type, queue.name),
            envelope,
            max_attempts: policy.max_attempts.max(1),
            redeliveries: redelivery_count(delivery),
        }
    }

    /// Waits for permits, a runner's report, a finished background task or the scheduler's deadline. Handles
    /// the permits and the deadline.
    pub(crate) async fn wait_for_progress(&mut self) {
        tokio::select! {
            biased;
            (queue, reply) = self.claims.next_reply() => self.on_reply(queue, reply),
            () = self.progress.readable() => {}
            Some(_) = self.side_tasks.join_next() => {}
            Some(()) = self.requeue_tasks.join_next() => {}
            () = self.timer.sleep_until(self.scheduler.deadline()) => self.on_timer(),
        }
    }

    /// Ends an isolation that lasted too long, and requeues overdue deliveries. Those of a paused queue are
    /// republished.
    fn on_timer(&mut self) {
        let now = Instant::now();
        if let Some(job_id) = self.scheduler.on_timer(now, |pending| notify_if_lost(&self.shared, pending)) {
            self.warn_of_long_isolation(job_id);
        }
        for group in self.scheduler.backlog.take_overdue(now) {
            let queue = group[0].0.queue;
            if self.scheduler.backlog.is_paused(queue) {
                self.requeue_tasks.republish_all(group);
                continue;
            }
            let queue = self.shared.settings.queues[queue].name;
            warn!(
                queue,
                deliveries = group.len(),
                "deliveries waited too long for a slot and are requeued; lower the prefetch or raise the concurrency"
            );
            for (pending, _) in group.iter().filter(|(pending, _)| pending.admission == Admission::Run) {
                self.own_requeues.remember(pending.delivery.envelope().job_id);
            }
            self.requeue_tasks.requeue_all(group);
        }
    }

    fn warn_of_long_isolation(&self, job_id: Uuid) {
        let Some((runner, job)) = self.assigned().find(|(_, job)| job.job_id == job_id) else { return };
        let Some(attempt) = &*runner.in_flight.attempt() else { return };
        let envelope = attempt.delivery.envelope();
        log!(
            warn,
            Subject::new(envelope, &envelope.job_type, self.shared.settings.queues[job.queue].name),
            "a suspected poison job has run in isolation for five minutes, so other jobs start again; give it a timeout if it hangs"
        );
    }

    /// Returns the run time of the oldest running job. Returns `None` if no job runs, or if runs are untimed.
    pub(super) fn longest_run_time(&self) -> Option<Duration> {
        let starts =
            self.assigned().filter_map(|(runner, _)| runner.in_flight.attempt().as_ref()?.started_at);
        starts.min().map(|started_at| started_at.elapsed())
    }

    /// Returns the busy runners with their jobs.
    pub(super) fn assigned(&self) -> impl Iterator<Item = (&Runner, &AssignedJob)> {
        self.runners.iter().filter_map(|(_, runner)| Some((runner, runner.job.as_ref()?)))
    }
}

/// Returns true if a waiting delivery is lost, for example with its channel. The scheduler then drops the
/// delivery, so the observers are notified here.
pub(super) fn notify_if_lost(shared: &WorkerShared, (execution, _): &Pending) -> bool {
    let delivery = &*execution.delivery;
    let is_lost = delivery.is_lost();
    if is_lost {
        DeliveryContext::for_job_type(shared, execution.queue, &delivery.envelope().job_type, delivery)
            .notify_dropped(delivery, JobOutcome::Lost);
    }
    is_lost
}
