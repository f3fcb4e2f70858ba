//! Passes the jobs that the starter releases to runners, and processes their progress.
//!
//! Only the executor calls the starter, so scheduling needs no lock. Runners report their [`Progress`]
//! through a [`Mailbox`], and the executor releases their slots and prefetch permits.

use std::sync::Arc;

use slab::Slab;
use tokio::{sync::mpsc, task::JoinSet, time::Instant};
use tracing::{Span, error, warn};
use uuid::Uuid;

use crate::{
    Backend, Error, Malformed, Result, RunReport,
    error::format_error_chain,
    monitoring::job_span::job_span,
    observe::Subject,
    propagator::Starting,
    worker::{
        backlog::{
            redelivery::{Admission, redelivery_count},
            scheduler::StartMode,
        },
        delivery::{Execution, Pending},
        inquiry::Inquiry,
        log::log,
        prefetch::PrefetchPermit,
        receive::{Received, handlerless},
        run::{
            batch_call::run_calls,
            mailbox::Mailbox,
            pipeline::{Disposition, Progress},
            requeue::RequeueTasks,
            runner::{AssignedJob, Assignment, Runner, Step},
        },
        settle::{hooks::report_malformed, operations::notify_if_lost, started::needs_copy},
        shared::WorkerShared,
        start::starter::{HeldSlot, Start, Starter, Wakeup},
    },
};

/// Owner of the starter and of the tasks that run a worker's jobs.
pub(crate) struct Executor {
    pub(crate) shared: Arc<WorkerShared>,
    pub(crate) starter: Starter,
    /// Reports of the runners, each with its key in `runners`.
    pub(super) progress: Arc<Mailbox<(usize, Progress)>>,
    /// Buffer of `process_progress`, kept to reuse its allocation.
    progress_buffer: Vec<(usize, Progress)>,
    pub(super) runners: Slab<Runner>,
    /// Stack of the indexes of idle runners. The most recent one is reused first, because its memory is still
    /// cached.
    pub(super) idle_runners: Vec<usize>,
    /// Tasks without a slot: reports of malformed messages, requeues of aborted jobs, and batch calls.
    pub(super) side_tasks: JoinSet<()>,
    pub(crate) requeue_tasks: RequeueTasks,
    pub(super) inquiries: mpsc::Receiver<Inquiry>,
    /// Report of the shutdown, filled in during the drain.
    pub(super) report: RunReport,
}

impl Executor {
    pub(crate) fn new(shared: Arc<WorkerShared>, backend: &Arc<dyn Backend>) -> Self {
        Executor {
            starter: Starter::new(shared.clone(), backend),
            progress: Arc::new(Mailbox::new()),
            progress_buffer: Vec::new(),
            runners: Slab::new(),
            idle_runners: Vec::new(),
            side_tasks: JoinSet::new(),
            requeue_tasks: RequeueTasks::new(shared.clone()),
            inquiries: shared.inquiries.subscribe(),
            report: RunReport::default(),
            shared,
        }
    }

    /// Accepts all messages of a batch, also those after a consumer's failure. Returns the first such
    /// failure.
    pub(crate) fn accept_all(&mut self, batch: &mut Vec<Received>) -> Result<()> {
        let now = Instant::now();
        let mut result = Ok(());
        for Received { queue, message, permit } in batch.drain(..) {
            let name = self.shared.settings.queues[queue].name;
            match message {
                Some(Ok(delivery)) => {
                    if self.shared.settings.must_leave(queue, delivery.envelope()) {
                        handlerless::leave(&self.shared, queue, delivery.envelope());
                        self.starter.scheduler.backlog.set_paused(queue, true);
                    }
                    self.starter.accept(queue, delivery, permit, now);
                }
                Some(Err(error)) => result = result.and(self.on_receive_error(queue, *error, permit)),
                None => result = result.and(Err(Error::ConsumerStopped(name.to_owned()))),
            }
        }
        result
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

    /// Records a heartbeat, processes progress, and starts every job that may start.
    pub(crate) fn start_ready(&mut self) {
        let now = Instant::now();
        self.shared.health.liveness.record_heartbeat(now);
        self.process_progress(now);
        while let Some(start) = self.starter.next(now) {
            self.start(start);
        }
    }

    /// Applies all reports that the runners have sent.
    pub(super) fn process_progress(&mut self, now: Instant) {
        let mut reports = self.progress.take(std::mem::take(&mut self.progress_buffer));
        for (runner, progress) in reports.drain(..) {
            self.on_progress(runner, progress, now);
        }
        self.progress_buffer = reports;
    }

    fn on_progress(&mut self, runner: usize, progress: Progress, now: Instant) {
        let Runner { job: Some(job), in_flight, .. } = &mut self.runners[runner] else { return };
        if matches!(progress, Progress::Settling | Progress::Pausing | Progress::Done(_) | Progress::Died) {
            if let Some(HeldSlot::Shared(_)) = job.slot {
                // The permit is unused if the job ended before its layers, for example with an undecodable payload.
                *in_flight.batch_permit() = None;
            }
            job.step = if matches!(progress, Progress::Pausing) { Step::Pausing } else { Step::Settling };
            self.starter.release(job.queue, &mut job.slot);
            if let Some(question) = job.question.take() {
                self.starter.answer_times.record(*question, now);
            }
        }
        match progress {
            Progress::Republished => self.starter.scheduler.on_republished(job.job_id, now),
            Progress::NotRepublished => {
                self.starter.scheduler.on_not_republished(job.job_id);
                self.starter.record_start(job.queue, now);
            }
            Progress::Settling => job.permit.begin_settling(),
            Progress::Pausing => {
                job.permit.begin_settling();
                // A share of a batch call would keep the barrier of the next call closed.
                job.slot = None;
            }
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

    /// Opens the span of a job, and passes the job to an idle or a new runner.
    fn start(&mut self, Start { job, skip, mut slot }: Start) {
        let Pending { job: mut execution, permit } = job;
        let question = execution.question.take();
        let envelope = execution.delivery.envelope();
        let queue = execution.queue;
        let traced = self.shared.settings.propagation.process(|| self.describe_for_propagator(&execution));
        let trace_span = traced.clone().unwrap_or_else(Span::none);
        let span = traced.unwrap_or_else(|| job_span(envelope, self.shared.settings.queues[queue].name));
        let runner = self.idle_runners.pop().unwrap_or_else(|| {
            let key = self.runners.vacant_key();
            self.runners.insert(Runner::spawn(self.shared.clone(), key, self.progress.clone()))
        });
        let barrier = match &mut slot {
            HeldSlot::Own(slot) => {
                self.warn_unless_isolated(&execution, slot.mode);
                None
            }
            HeldSlot::Shared(share) => {
                *self.runners[runner].in_flight.batch_permit() = share.permit.take();
                if let Some((handler, joining)) = execution.handler.zip(share.joining.take()) {
                    self.side_tasks.spawn(run_calls(self.shared.clone(), handler, joining));
                }
                share.barrier.take()
            }
        };
        let runner = &mut self.runners[runner];
        runner.job = Some(AssignedJob {
            job_id: envelope.job_id,
            attempt: envelope.attempt,
            redeliveries: redelivery_count(&*execution.delivery),
            queue,
            handler: execution.handler,
            step: Step::Starting,
            slot: Some(slot),
            permit,
            question: if skip.is_none() { question } else { None },
            trace_span,
        });
        runner.mailbox.send(Assignment { execution, skip, barrier, span });
    }

    /// Warns if a suspect runs without isolation.
    fn warn_unless_isolated(&self, execution: &Execution, mode: StartMode) {
        if mode == StartMode::WaitTimedOut {
            let envelope = execution.delivery.envelope();
            let queue = &self.shared.settings.queues[execution.queue];
            log!(
                warn,
                Subject::new(envelope, &envelope.job_type, queue.name),
                "other jobs still run after a minute; starting suspected poison jobs without isolation"
            );
        }
    }

    /// Describes a starting job, so that the propagator can open its span.
    fn describe_for_propagator<'a>(&self, execution: &'a Execution) -> Starting<'a> {
        let settings = &self.shared.settings;
        let delivery = &*execution.delivery;
        let queue = &settings.queues[execution.queue];
        let envelope = delivery.envelope();
        let policy =
            execution.handler.map_or(&queue.config.retry, |handler| &settings.registry.get(handler).policy);
        Starting {
            job: Subject::new(envelope, &envelope.job_type, queue.name),
            envelope,
            max_attempts: policy.max_attempts.max(1),
            redeliveries: redelivery_count(delivery),
        }
    }

    /// Waits for a change in the starter, a runner's report or a finished background task.
    pub(crate) async fn wait_for_progress(&mut self) {
        tokio::select! {
            biased;
            wakeup = self.starter.wait_for_change() => match wakeup {
                Wakeup::Deadline => self.on_timer(),
                // Jobs with a permit start at once, before a pause or a shutdown can come in between.
                Wakeup::Change => while let Some(start) = self.starter.next_ready() {
                    self.start(start);
                },
            },
            () = self.progress.readable() => {}
            Some(_) = self.side_tasks.join_next() => {}
            Some(()) = self.requeue_tasks.join_next() => {}
        }
    }

    /// Ends an isolation that lasted too long, and requeues overdue deliveries. Those of a paused queue are
    /// republished.
    fn on_timer(&mut self) {
        let now = Instant::now();
        let is_lost = |pending: &Pending| notify_if_lost(&self.shared, &pending.job);
        if let Some(job_id) = self.starter.scheduler.on_timer(now, is_lost) {
            self.warn_of_long_isolation(job_id);
        }
        for group in self.starter.scheduler.backlog.take_overdue(now) {
            let queue = group[0].job.queue;
            if self.starter.scheduler.backlog.is_paused(queue) {
                self.requeue_tasks.republish_all(group);
                continue;
            }
            let queue = self.shared.settings.queues[queue].name;
            warn!(
                queue,
                deliveries = group.len(),
                "deliveries waited too long for a slot and are requeued; lower the prefetch or raise the concurrency"
            );
            for Pending { job, .. } in &group {
                if !needs_copy(&self.shared, job) && job.admission == Admission::Run {
                    self.starter.own_requeues.remember(job.delivery.envelope().job_id);
                }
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

    /// Returns the busy runners with their jobs.
    pub(super) fn assigned(&self) -> impl Iterator<Item = (&Runner, &AssignedJob)> {
        self.runners.iter().filter_map(|(_, runner)| Some((runner, runner.job.as_ref()?)))
    }
}
