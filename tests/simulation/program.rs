//! The application that the simulation runs: its queue, its jobs and their handlers.

use std::{
    cell::Cell,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::{FutureExt, future::join_all};
use queuey::{
    Chain, FnBatchHandler, JobBatch, Question,
    job_handling::DeadLetterCause,
    observe::{JobOutcome, Observation, Observer},
    prelude::*,
    queue_settings::{OnRetry, Rate, RateOver},
    recurring::{Schedule, Tick},
};
use queuey_tests::simple_queue;
use tokio::time::{advance, sleep};
use uuid::Uuid;

use crate::{
    Watched,
    history::{Counts, Ending, Event, JobId, JobPlan, Recorder, Turn, WorkerId},
    scenario::{Behavior, QueuePlan, Release, Shape, Sides},
};

/// Time after which a job without a handler becomes a dead letter.
pub(crate) const HANDLER_WAIT: Duration = Duration::from_secs(8);

pub(crate) const TAG: &str = "tagged";

thread_local! {
    /// Settings of the worker that is being built, or of the job that is being enqueued.
    pub(crate) static SETTINGS: Cell<(QueuePlan, Release)> = Cell::default();

    /// Name of the queue. Scenarios that share a broker have different prefixes.
    pub(crate) static NAME: Cell<&'static str> = const { Cell::new("simulation.work") };

    /// Names of the side queues, with the prefix of [`NAME`].
    pub(crate) static SIDE_NAMES: Cell<[&'static str; 2]> = const { Cell::new([""; 2]) };
}

pub(crate) fn control_log() -> String {
    NAME.get().replace(".work", ".control")
}

pub(crate) use Queue::Work;

/// The queues, with the [`SETTINGS`] of this thread. The jobs of a scenario's steps run on [`Work`], and the side jobs
/// of its features on the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Queue {
    Work,
    Left,
    Right,
}

impl QueueSet for Queue {
    fn all() -> &'static [Self] {
        if SETTINGS.get().0.sides.is_some() { &[Work, Queue::Left, Queue::Right] } else { &[Work] }
    }

    fn name(&self) -> &'static str {
        match self {
            Work => NAME.get(),
            Queue::Left => SIDE_NAMES.get()[0],
            Queue::Right => SIDE_NAMES.get()[1],
        }
    }

    fn config(&self) -> QueueConfig {
        match (self, SETTINGS.get().0.sides) {
            (Work, _) | (_, None) => self.work_config(),
            (_, Some(sides)) => side_config(self.name(), sides, *self == Queue::Right),
        }
    }

    fn from_name(name: &str) -> Option<Self> {
        Queue::all().iter().copied().find(|queue| queue.name() == name)
    }
}

/// Returns the configuration of a side queue. Its jobs are never isolated.
pub(crate) fn side_config(name: &str, sides: Sides, is_right: bool) -> QueueConfig {
    let queue = if sides.has_defaults { QueueConfig::new(name) } else { simple_queue(name) };
    let queue = queue.retry(RetryPolicy::fixed(3, Duration::from_secs(1))).redelivery_limit(1_000);
    if is_right && sides.is_right_ordered { queue.kind(QueueKind::Quorum).shards(2) } else { queue }
}

impl Queue {
    fn work_config(self) -> QueueConfig {
        let (plan, release) = SETTINGS.get();
        let defaults = if plan.has_defaults { QueueConfig::new } else { simple_queue };
        let mut queue = defaults(self.name())
            .kind(if plan.is_quorum { QueueKind::Quorum } else { QueueKind::Classic })
            .prefetch(release.prefetch)
            .redelivery_limit(plan.redelivery_limit)
            .retry(RetryPolicy::fixed(plan.attempts, Duration::from_millis(plan.retry_ms)));
        if let Some(rate) = release.rate {
            let rate_over = if plan.shares_rate { RateOver::AllWorkers } else { RateOver::EachWorker };
            queue = queue.rate(per_second(rate)).rate_over(rate_over);
        }
        if let Some(ttl_ms) = plan.ttl_ms {
            queue = queue.message_ttl(Duration::from_millis(ttl_ms)).dead_letter_expired(true);
        }
        queue.auto_prefetch = release.is_auto;
        queue.start_within = plan.start_within_ms.map(Duration::from_millis);
        queue.ack_timeout = plan.ack_timeout_ms.map(Duration::from_millis);
        (queue.shards, queue.drains_shards) = (release.shards, release.drains_shards);
        if plan.overtakes && release.shards.is_some() { queue.on_retry(OnRetry::Overtake) } else { queue }
    }
}

/// A job. The type with `IS_NEW` lacks a handler in some releases. Only the producer uses `IS_TRACKED`, so one
/// handler runs both tracked and untracked jobs.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Task<const IS_NEW: bool = false, const IS_TRACKED: bool = false> {
    pub(crate) job: JobId,
    pub(crate) key: usize,
    pub(crate) run_ms: u64,
    pub(crate) behavior: Behavior,
}

impl Task {
    /// Adds a job to the history.
    pub(crate) fn add(recorder: &Recorder, plan: JobPlan, run_ms: u64) -> Self {
        let jobs = &mut recorder.history().jobs;
        jobs.push(plan);
        Task { job: jobs.len() - 1, key: plan.key, run_ms, behavior: plan.behavior }
    }

    /// Returns a chain of this job, which must be the latest, and of a new job that succeeds.
    pub(crate) fn chain<const IS_TRACKED: bool>(self, recorder: &Recorder) -> Chain<Queue> {
        let plan = JobPlan {
            behavior: Behavior::Succeed,
            after: Some(self.job),
            ..recorder.history().jobs[self.job]
        };
        let next = Task::add(recorder, plan, self.run_ms);
        Chain::of_with(&self.cast::<false, IS_TRACKED>(), self.options(Shape::Chain))
            .then_with(&next.cast::<false, IS_TRACKED>(), next.options(Shape::Chain))
    }

    pub(crate) fn options(self, shape: Shape) -> EnqueueOptions {
        let options = match shape {
            // A queue with shards refuses a priority.
            Shape::Urgent if SETTINGS.get().1.shards.is_some() => EnqueueOptions::now(),
            Shape::Urgent => EnqueueOptions::now().priority(9),
            Shape::Tagged => EnqueueOptions::now().tag(TAG),
            Shape::Delayed { ms } => EnqueueOptions::after(Duration::from_millis(ms)),
            _ => EnqueueOptions::now(),
        };
        options.job_id(job_id(self.job))
    }

    pub(crate) fn cast<const IS_NEW: bool, const IS_TRACKED: bool>(self) -> Task<IS_NEW, IS_TRACKED> {
        let Task { job, key, run_ms, behavior } = self;
        Task { job, key, run_ms, behavior }
    }
}

impl<const IS_NEW: bool, const IS_TRACKED: bool> Job for Task<IS_NEW, IS_TRACKED> {
    type Queue = Queue;
    const NAME: &'static str = if IS_NEW { "simulation.new" } else { "simulation.task" };
    const QUEUE: Queue = Work;
    const IS_TRACKED: bool = IS_TRACKED;

    fn expires_after() -> Option<Duration> {
        SETTINGS.get().0.expires_ms.map(Duration::from_millis)
    }

    fn job_rate() -> Option<Rate> {
        SETTINGS.get().0.key_rate.filter(|_| !IS_NEW).map(per_second)
    }

    fn job_rate_key(job: &Self) -> Option<String> {
        Some(job.key.to_string())
    }

    fn order_key(job: &Self) -> Option<String> {
        SETTINGS.get().1.shards.map(|_| job.key.to_string())
    }
}

impl Question for Task {
    type Answer = JobId;
}

/// The job of the schedule, with its number of periods since the Unix epoch.
#[derive(Serialize, Deserialize)]
struct Scheduled(u64);

impl Job for Scheduled {
    type Queue = Queue;
    const NAME: &'static str = "simulation.scheduled";
    const QUEUE: Queue = Work;

    /// Without a key, the shard would follow from the job's id, and so from the real time.
    fn order_key(_: &Self) -> Option<String> {
        SETTINGS.get().1.shards.map(|_| "schedule".to_owned())
    }
}

/// Returns the id of a job. It has no time in it, so it is the same in each run.
pub(crate) fn job_id(job: JobId) -> Uuid {
    Uuid::from_u128(job as u128)
}

fn per_second(count: u32) -> Rate {
    Rate::per_second(count.try_into().unwrap())
}

/// The handlers and the observer of one worker.
#[derive(Clone)]
pub(crate) struct Program {
    pub(crate) worker: WorkerId,
    /// True while no handler returns.
    pub(crate) is_frozen: Watched<bool>,
    pub(crate) recorder: Recorder,
    pub(crate) counts: Arc<Mutex<Counts>>,
    /// Unix time at which the run began.
    pub(crate) epoch_ms: u64,
}

/// Guard that records the end of a run.
struct Run<'a>(&'a Program, JobId, Turn, u32, Ending);

impl Drop for Run<'_> {
    fn drop(&mut self) {
        let Run(program, job, turn, redeliveries, ending) = *self;
        program.recorder.record(Event::Ended { job, worker: program.worker, turn, redeliveries, ending });
    }
}

impl Program {
    /// Returns the builder of a worker with the [`SETTINGS`] of this thread.
    pub(crate) fn builder(&self, backend: Arc<dyn Backend>) -> WorkerBuilder<Queue> {
        let (plan, release) = SETTINGS.get();
        let builder = Worker::<Queue>::builder(backend).observer(self.clone());
        let mut builder = builder.wait_for_handler(HANDLER_WAIT);
        // The other workers follow the logs by default.
        if plan.has_control && self.worker.is_multiple_of(2) {
            builder = builder.control(true);
        }
        builder = match plan.batch {
            Some(size) => builder.batch_handler(FnBatchHandler::with(size, self.clone(), Self::run_batch)),
            None => builder.handler(FnHandler::<Task, _>::with(self.clone(), Self::run_one)),
        };
        if !release.lacks_handler {
            builder = builder.handler(FnHandler::<Task<true>, _>::with(self.clone(), Self::run_one));
        }
        if !plan.has_defaults {
            builder = builder.job_timeout(Duration::from_secs(24 * 3_600));
        }
        if let Some(slots) = release.concurrency {
            builder = builder.concurrency(slots);
        }
        if let Some(ms) = plan.late_call_ms {
            builder = builder.observer(LateCalls(Duration::from_millis(ms)));
        }
        let Some(period_ms) = plan.schedule_ms else { return builder };
        let epoch_ms = self.epoch_ms;
        let make = move |tick: Tick| Scheduled((tick.at_ms() - epoch_ms) / period_ms);
        let handler = FnHandler::with(self.clone(), async |program: Program, Scheduled(period), _| {
            program.recorder.record(Event::Scheduled { period, worker: program.worker });
            Ok(())
        });
        builder.handler(handler).schedule(Schedule::every(Duration::from_millis(period_ms)).job(make))
    }

    async fn run_one<const IS_NEW: bool>(self, task: Task<IS_NEW>, ctx: JobContext) -> JobResult {
        self.run(task, &ctx, true).await
    }

    async fn run_batch(self, jobs: JobBatch<Task>) -> JobResult {
        let counts =
            jobs.iter().enumerate().map(|(index, task)| (jobs.context(index).redeliveries, task.job));
        let (redeliveries, job) = counts.max().unwrap();
        self.recorder.record(Event::Batched { job, redeliveries, size: jobs.len() });
        let runs = jobs.iter().enumerate().map(|(index, task)| self.run(*task, jobs.context(index), false));
        for (index, result) in join_all(runs).await.into_iter().enumerate() {
            result.unwrap_or_else(|error| jobs.fail(index, error));
        }
        Ok(())
    }

    /// Records a run. A job of a batch returns an error in place of a panic, which would fail the other jobs.
    async fn run<const IS_NEW: bool>(
        &self,
        task: Task<IS_NEW>,
        ctx: &JobContext,
        may_panic: bool,
    ) -> JobResult {
        let (job, worker, redeliveries) = (task.job, self.worker, ctx.redeliveries);
        let turn = Turn::of(ctx);
        self.recorder.record(Event::Started { job, worker, turn, redeliveries });
        if ctx.attempt > 1 {
            let last_error = ctx.attempt_errors().last().map(|error| error.attempt);
            self.recorder.record(Event::Retrying { job, attempt: ctx.attempt, last_error });
        }
        let mut run = Run(self, job, turn, redeliveries, Ending::Aborted);
        // A job that always exceeds the ack timeout would never end.
        let is_end =
            |(_, event): &(u64, Event)| matches!(event, Event::Ended { job: ended, .. } if *ended == job);
        let run_ms = match task.behavior {
            Behavior::RunLong { ms } if !self.recorder.history().events.iter().any(is_end) => ms,
            _ => task.run_ms,
        };
        sleep(Duration::from_millis(run_ms)).await;
        self.is_frozen.wait_for(|is_frozen| !is_frozen).await;
        let (ending, error) = result_of(task.behavior, ctx);
        run.4 = ending;
        if may_panic && (task.behavior, ending) == (Behavior::PanicOnce, Ending::Failed) {
            // Unlike `panic!`, this prints nothing.
            std::panic::resume_unwind(Box::new("panicked"));
        }
        error.map_or_else(|| if IS_NEW { Ok(()) } else { ctx.set_answer::<Task>(&job) }, Err)
    }
}

impl Turn {
    fn of(ctx: &JobContext) -> Self {
        Turn { replays: ctx.replays, attempt: ctx.attempt, deferrals: ctx.deferrals }
    }
}

/// Returns the result of a run, and the handler's error unless the run succeeds.
pub(crate) fn result_of(behavior: Behavior, ctx: &JobContext) -> (Ending, Option<JobError>) {
    let (failed, time) = (JobError::retryable_msg("failed"), Duration::from_millis);
    match (behavior, Turn::of(ctx)) {
        (Behavior::FailAlways, _) if ctx.attempt >= ctx.max_attempts => (Ending::GaveUp, Some(failed)),
        (Behavior::FailAlways, _) | (Behavior::FailOnce | Behavior::PanicOnce, Turn { attempt: 1, .. }) => {
            (Ending::Failed, Some(failed))
        }
        (Behavior::Fatal, Turn { replays: 0, .. }) => (Ending::GaveUp, Some(JobError::fatal_msg("fatal"))),
        (Behavior::Discard, _) => (Ending::Discarded, Some(JobError::discard_msg("discarded"))),
        (Behavior::Defer { ms }, Turn { deferrals: 0, .. }) => {
            (Ending::Deferred { ms }, Some(JobError::deferred(time(ms))))
        }
        (Behavior::KeyLimited { ms }, Turn { deferrals: 0, .. }) => {
            (Ending::Deferred { ms }, Some(JobError::key_limited(Duration::from_millis(ms), "limited")))
        }
        (Behavior::RateLimited { ms }, Turn { deferrals: 0, .. }) => {
            (Ending::Deferred { ms }, Some(JobError::rate_limited(time(ms), "limited")))
        }
        _ => (Ending::Succeeded, None),
    }
}

/// Observer that suspends the host for this time before a quarter of the handler calls.
struct LateCalls(Duration);

impl Observer for LateCalls {
    fn observe(&self, observation: &Observation<'_>) {
        if matches!(observation, Observation::Started { .. }) && fastrand::u8(..4) == 0 {
            // The first poll moves the clock, and no other task runs meanwhile.
            advance(self.0).now_or_never();
        }
    }
}

impl Observer for Program {
    fn observe(&self, observation: &Observation<'_>) {
        let mut counts = self.counts.lock().unwrap();
        match *observation {
            Observation::Delivered { .. } => counts.observed_deliveries += 1,
            Observation::Started { .. } => counts.observed_starts += 1,
            Observation::Settled { job, outcome, .. } => {
                counts.observed_settlements += 1;
                counts.observed_successes += u64::from(outcome == JobOutcome::Succeeded);
                let outcome = if outcome == JobOutcome::Dead(DeadLetterCause::NoHandler) {
                    "no-handler"
                } else {
                    outcome.as_str()
                };
                // Scheduled jobs, follow-ups and questions have ids of their own.
                if let Ok(job) = JobId::try_from(job.job_id.as_u128()) {
                    self.recorder.record(Event::Settled { job, worker: self.worker, outcome });
                } else if outcome == "discarded" && job.queue == Work.name() {
                    self.recorder.record(Event::Dropped);
                }
            }
            _ => {}
        }
    }
}
