//! Starts the jobs that the scheduler chooses, and processes their completions.
//!
//! Only the executor calls the scheduler, so scheduling needs no lock. Jobs return their slots through a
//! [`CompletionQueue`].

use std::{sync::Arc, time::Duration};

use slab::Slab;
use tokio::{task::JoinSet, time::Instant};
use tracing::{Span, error, warn};
use uuid::Uuid;

use crate::{
    backend::DeliveryStream,
    clock,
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
            scheduler::{QueueProperties, Scheduler, SlotGrant},
        },
        delivery::Execution,
        log::log,
        pause::reconciler::Pausable,
        receive::{ReceiveError, ReceiveResult},
        report::RunReport,
        run::{pipeline::Runner, requeue::RequeueTasks, timer::Timer},
        settings::Settings,
        settle::{context::DeliveryContext, operations::report_malformed},
        shared::WorkerShared,
        slot_guard::{Completion, CompletionQueue, SlotGuard},
    },
};

/// Owner of a worker's backlog and of the tasks that run its jobs.
pub(crate) struct Executor {
    pub(super) shared: Arc<WorkerShared>,
    pub(super) scheduler: Scheduler<Execution>,
    /// Limiter of job starts by queue index. `None` for a queue without a `rate`.
    rate_limiters: Vec<Option<RateLimiter>>,
    own_requeues: OwnRequeues,
    pub(super) completions: Arc<CompletionQueue>,
    /// Buffer of `process_completions`, kept to reuse its allocation.
    completion_buffer: Vec<Completion>,
    timer: Timer,
    pub(super) runners: Slab<Runner>,
    /// Stack of the indexes of idle runners. The most recent one is reused first, because its memory is still
    /// cached.
    pub(super) idle_runners: Vec<usize>,
    /// Tasks without a slot: reports of malformed messages, and requeues of aborted jobs.
    pub(super) side_tasks: JoinSet<()>,
    pub(super) requeue_tasks: RequeueTasks,
    /// Report of the shutdown, filled in during the drain.
    pub(super) report: RunReport,
}

impl Executor {
    pub(crate) fn new(shared: Arc<WorkerShared>) -> Self {
        let properties = shared.settings.queues.iter().map(|queue| QueueProperties {
            prefetch: queue.config.prefetch.into(),
            copies_come_first: queue.config.max_priority.is_some(),
        });
        let limiter = |rate| RateLimiter::with_burst(rate, Instant::now());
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
                properties.collect(),
            ),
            own_requeues: OwnRequeues::default(),
            completions: Arc::default(),
            completion_buffer: Vec::new(),
            timer: Timer::default(),
            runners: Slab::new(),
            idle_runners: Vec::new(),
            side_tasks: JoinSet::new(),
            requeue_tasks: RequeueTasks::default(),
            report: RunReport::default(),
            shared,
        }
    }

    /// Accepts all messages of a batch, also those after a consumer's failure. Returns the first such
    /// failure.
    pub(crate) fn accept_all(&mut self, batch: &mut Vec<ReceiveResult>) -> Result<()> {
        let mut result = Ok(());
        for received in batch.drain(..) {
            match received {
                Ok(execution) => self.accept(execution),
                Err(error) => result = result.and(self.on_receive_error(error)),
            }
        }
        result
    }

    /// Adds a delivery to the backlog, with its handler and the decision to run, republish or dead-letter it.
    fn accept(&mut self, mut execution: Execution) {
        let Settings { queues, registry, .. } = &*self.shared.settings;
        let (queue, delivery) = (&queues[execution.queue], &*execution.delivery);
        let is_own_requeue = self.own_requeues.take(delivery);
        let RedeliveryDecision { admission, poison_risk } =
            RedeliveryDecision::new(delivery, queue.config.redelivery_limit, is_own_requeue);
        let envelope = delivery.envelope();
        queue.notify_delivered(delivery);
        execution.admission = admission;
        execution.handler = registry.index_of(&envelope.job_type);
        let registered = execution.handler.map(|handler| registry.get(handler));
        let arrival = Arrival {
            job_id: envelope.job_id,
            queue: execution.queue,
            limit_index: registered.and_then(|registered| registered.limit_index),
            priority: queue.effective_priority(envelope.priority),
            // A job without a handler never runs, so it can't crash this worker.
            poison_risk: registered.map_or(PoisonRisk::None, |_| poison_risk),
            needs_republish: registered.is_some() && admission == Admission::Republish,
            overdue_at: clock::deadline_after(queue.max_pending_time()),
        };
        self.scheduler.push(arrival, execution);
    }

    /// Reports a malformed message. Returns an error if the consumer has failed or ended.
    fn on_receive_error(&mut self, ReceiveError { queue, mut permit, error }: ReceiveError) -> Result<()> {
        let name = self.shared.settings.queues[queue].name;
        match error {
            Some(Error::Malformed { queue: name, reason, body }) => {
                let (malformed, shared) = (Malformed::new(name, reason, body.0), self.shared.clone());
                permit.begin_settling();
                // The report has its own task, because the hook may be slow.
                self.side_tasks.spawn(async move {
                    let _permit = permit;
                    report_malformed(&shared, &shared.settings.queues[queue], malformed).await;
                });
                Ok(())
            }
            Some(error) => {
                error!(queue = name, error = format_error_chain(&error), "consumer failed");
                Err(error)
            }
            None => Err(Error::ConsumerStopped(name.to_owned())),
        }
    }

    /// Records a heartbeat, processes completions, and starts every job that the scheduler allows.
    pub(crate) fn start_ready(&mut self) {
        let now = Instant::now();
        self.shared.health.liveness.record_heartbeat(now);
        self.process_completions(now);
        while let Some((execution, grant)) =
            self.scheduler.next(now, |pending| notify_if_lost(&self.shared, pending))
        {
            if execution.admission == Admission::Run {
                self.apply_rate_limit(execution.queue, now);
            }
            self.start(execution, grant);
        }
    }

    /// Counts a start against the queue's `rate`, and throttles the queue if the rate is used up.
    fn apply_rate_limit(&mut self, queue: usize, now: Instant) {
        let Some(limiter) = &mut self.rate_limiters[queue] else { return };
        limiter.record(1, now);
        if limiter.next_allowed() > now {
            self.scheduler.throttle(queue, limiter.next_allowed());
        }
    }

    /// Passes returned slots to the scheduler, marks finished runners as idle, and removes dead runners.
    pub(super) fn process_completions(&mut self, now: Instant) {
        let mut buffer = std::mem::take(&mut self.completion_buffer);
        self.completions.take(&mut buffer);
        for completion in buffer.drain(..) {
            match completion {
                Completion::RunnerDone(runner, Some(result)) => {
                    self.runners[runner].mark_idle();
                    self.idle_runners.push(runner);
                    result.add_to(&mut self.report);
                }
                Completion::RunnerDone(runner, None) => {
                    drop(self.runners.remove(runner));
                    // Runners are aborted only in a shutdown, so at any other time the task has panicked.
                    if !self.shared.shutdown.is_cancelled() {
                        self.shared.health.liveness.record_panic();
                    }
                }
                Completion::NotRepublished(job_id, queue) => {
                    self.scheduler.on_not_republished(job_id);
                    self.apply_rate_limit(queue, now);
                }
                Completion::Released(slot) => self.scheduler.on_released(slot, now),
                Completion::Republished(slot) => self.scheduler.on_republished(slot, now),
            }
        }
        self.completion_buffer = buffer;
    }

    /// Opens the span of a job, and passes the job to an idle or a new runner.
    fn start(&mut self, execution: Execution, SlotGrant { slot, wait_timed_out }: SlotGrant) {
        let envelope = execution.delivery.envelope();
        let queue_name = self.shared.settings.queues[execution.queue].name;
        if wait_timed_out {
            let (job_id, job_type, attempt) = (envelope.job_id, envelope.job_type.as_str(), envelope.attempt);
            warn!(
                %job_id, job_type, queue = queue_name, attempt,
                "other jobs still run after a minute; starting suspected poison jobs without isolation"
            );
        }
        let traced = self.shared.settings.propagation.process(|| self.describe_for_propagator(&execution));
        let trace_span = traced.clone().unwrap_or_else(Span::none);
        let span = traced.unwrap_or_else(|| job_span(envelope, queue_name));
        let slot = SlotGuard::new(slot, &self.completions);
        let execution = execution.start(slot, self.shared.shutdown.clone());
        let runner =
            self.idle_runners.pop().unwrap_or_else(|| self.runners.insert(Runner::new(self.shared.clone())));
        self.runners[runner].trace_span = trace_span;
        self.runners[runner].run(runner, execution, span, &self.completions);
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

    /// Waits for a completion, a finished background task or the scheduler's deadline, and handles the
    /// deadline.
    pub(crate) async fn wait_for_progress(&mut self) {
        tokio::select! {
            biased;
            () = self.completions.notified() => {}
            Some(_) = self.side_tasks.join_next() => {}
            () = self.requeue_tasks.join_next() => {}
            () = self.timer.sleep_until(self.scheduler.deadline()) => self.on_timer(),
        }
    }

    /// Ends an isolation that lasted too long, and requeues overdue deliveries. Those of a paused queue are
    /// republished.
    fn on_timer(&mut self) {
        let now = Instant::now();
        if let Some(job_id) = self.scheduler.end_long_isolation(now) {
            self.warn_of_long_isolation(job_id);
        }
        for group in self.scheduler.on_timer(now, |pending| notify_if_lost(&self.shared, pending)) {
            if self.scheduler.is_paused(group[0].queue) {
                self.requeue_tasks.republish_all(&self.shared, group[0].queue, group);
                continue;
            }
            let queue = self.shared.settings.queues[group[0].queue].name;
            warn!(
                queue,
                deliveries = group.len(),
                "deliveries waited too long for a slot and are requeued; lower the prefetch or raise the concurrency"
            );
            for pending in group.iter().filter(|pending| pending.admission == Admission::Run) {
                self.own_requeues.remember(pending.delivery.envelope().job_id);
            }
            self.requeue_tasks.requeue_all(&self.shared, group[0].queue, group);
        }
    }

    fn warn_of_long_isolation(&self, job_id: Uuid) {
        let mut all = self.runners.iter().filter_map(|(_, runner)| runner.in_flight.as_ref());
        let Some(in_flight) = all.find(|in_flight| in_flight.job_id == job_id) else { return };
        in_flight.inspect(|delivery| {
            let envelope = delivery.envelope();
            let job = Subject::new(envelope, &envelope.job_type, self.shared.settings.queues[in_flight.queue].name);
            log!(
                warn,
                job,
                "a suspected poison job has run in isolation for five minutes, so other jobs start again; give it a timeout if it hangs"
            );
        });
    }
}

impl Pausable for Executor {
    fn pause(&mut self, queue: usize) {
        self.scheduler.set_paused(queue, true);
    }

    fn resume(&mut self, queue: usize) {
        self.scheduler.set_paused(queue, false);
    }

    fn accept_buffered(&mut self, batch: &mut Vec<ReceiveResult>) -> Result<()> {
        self.accept_all(batch)
    }

    fn republish_pending(&mut self, queue: usize) {
        let pending = self.scheduler.take(queue);
        if !pending.is_empty() {
            self.requeue_tasks.republish_all(&self.shared, queue, pending);
        }
    }

    fn republish_remaining(&mut self, queue: usize, rest: DeliveryStream) {
        self.requeue_tasks.republish_remaining(&self.shared, queue, rest);
    }

    fn longest_run_time(&self) -> Option<Duration> {
        self.runners.iter().filter_map(|(_, runner)| runner.in_flight.as_ref()?.active_run_time()).max()
    }
}

/// Returns true if a waiting delivery is lost, for example with its channel. The scheduler then drops the
/// delivery, so the observers are notified here.
fn notify_if_lost(shared: &WorkerShared, execution: &Execution) -> bool {
    let delivery = &*execution.delivery;
    let is_lost = delivery.is_lost();
    if is_lost {
        let queue = &shared.settings.queues[execution.queue];
        DeliveryContext::for_job_type(shared, queue, &delivery.envelope().job_type, delivery)
            .notify_dropped(delivery, JobOutcome::Lost);
    }
    is_lost
}
