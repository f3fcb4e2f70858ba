//! The worker: receives deliveries, runs their jobs, and settles the deliveries.
//!
//! A delivery passes through `receive`, `backlog`, `run` and `settle`. To *settle* is to ack or requeue a
//! delivery; a retry, a deferral or a dead letter is published before the ack. A delivery is *lost* if it can
//! no longer be settled, for example because its channel closed. The broker then redelivers it.

use std::{fmt, future::Future, marker::PhantomData, sync::Arc};

use futures_util::future::OptionFuture;
use tokio::time::Instant;
use tracing::info;

use crate::{
    Backend, BoxFuture, Error, Job, QueueSet, Result, RetryPolicy, SameSet,
    observe::Observation,
    stop_signals::{StopSignals, has_early_signal},
    worker::{
        health::{
            heartbeat::{RunGuard, next_heartbeat},
            liveness::RunStage,
        },
        logs::{follow_logs, note_stop},
        prefetch_tuner::Tuner,
        receive::{Consumers, handlerless::watch_handlerless},
        run::{executor::Executor, reconciler::PauseReconciler},
        schedules::task::spawn_schedule_tasks,
        shared::WorkerShared,
        shutdown::{close_backend, drain, next_stop_request, run_until_stopped},
        sources::spawn_movers,
    },
};

mod log;
mod panic;
mod state;
mod cancel;
mod inquiry;
mod lease;
mod subscription;
mod log_search;
mod watchdog;
mod threads;
mod slots;
mod prefetch;
mod handlers;
mod former;
mod settings;
mod backlog;
mod answer_times;
mod delivery;
mod moving;
mod sources;
mod order;
mod receive;
mod pause;
mod schedules;
mod control;
mod health;
mod shared;
mod settle;
mod start;
mod run;
mod prefetch_tuner;
mod logs;
mod handle;
mod shutdown;
mod builder;

pub use crate::worker::state::report::RunReport;
pub use crate::worker::state::stats::{Counts, Stats};
pub use builder::WorkerBuilder;
pub use control::state::hostname;
pub use handle::WorkerHandle;
pub use handlers::discovery::{DiscoveredHandler, HandlerBuilder, HandlerRegistration};
pub use run::attempt::run_with_timeout;

/// Consumer of a queue set that runs its jobs. Built with [`Worker::builder`] and stopped with a
/// [`WorkerHandle`].
///
/// ```
/// # use queuey::{Job, QueueConfig, QueueSet};
/// # #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
/// # enum AppQueues { Emails }
/// # impl QueueSet for AppQueues {
/// #     fn all() -> &'static [Self] { &[Self::Emails] }
/// #     fn name(&self) -> &'static str { "emails" }
/// #     fn config(&self) -> QueueConfig { QueueConfig::new("emails") }
/// #     fn from_name(name: &str) -> Option<Self> { (name == "emails").then_some(Self::Emails) }
/// # }
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct SendEmail { to: String }
/// # impl Job for SendEmail {
/// #     type Queue = AppQueues;
/// #     const NAME: &'static str = "emails.send";
/// #     const QUEUE: AppQueues = AppQueues::Emails;
/// # }
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> queuey::Result<()> {
/// use std::sync::Arc;
/// use queuey::{MemoryBackend, Producer, Worker, job_handling::FnHandler};
///
/// let backend = Arc::new(MemoryBackend::new());
/// let worker = Worker::<AppQueues>::builder(backend.clone())
///     .handler(FnHandler::<SendEmail, _>::new(async |job, _ctx| {
///         println!("to {}", job.to);
///         Ok(())
///     }))
///     .build()
///     .await?;
/// let (handle, running) = (worker.handle(), tokio::spawn(worker.run()));
///
/// Producer::<AppQueues>::new(backend.clone()).await?.enqueue(&SendEmail { to: "ada".into() }).await?;
/// while handle.stats().succeeded == 0 {
///     tokio::task::yield_now().await;
/// }
/// handle.shutdown();
/// running.await.expect("the worker does not panic")?;
/// # Ok(())
/// # }
/// ```
#[must_use = "a worker does nothing until it is run"]
pub struct Worker<Q> {
    backend: Arc<dyn Backend>,
    shared: Arc<WorkerShared>,
    set: PhantomData<fn() -> Q>,
}

impl<Q: QueueSet> Worker<Q> {
    /// Returns a handle to stop, pause and inspect the worker. It works before, during and after
    /// [`run`](Self::run).
    pub fn handle(&self) -> WorkerHandle {
        WorkerHandle(self.shared.clone())
    }

    /// Returns the retry policy of `J` after all overrides, or `None` if this worker has no handler for `J`.
    /// The handler may still choose [another policy](crate::JobHandler::retry_policy) for an individual job.
    pub fn retry_policy_for<J>(&self) -> Option<&RetryPolicy>
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        self.shared.settings.registry.find(J::NAME).map(|registered| &registered.policy)
    }

    /// Runs jobs until [`WorkerHandle::shutdown`] is called, then drains within the `shutdown_timeout`.
    ///
    /// The drain requeues deliveries that have not started. Running jobs see
    /// [`cancelled()`](crate::JobContext::cancelled) and may finish. Jobs that still run at the deadline are
    /// aborted and requeued.
    ///
    /// # Errors
    ///
    /// - The backend's error if the worker can't subscribe to a queue.
    /// - The consumer's error if a consumer fails, or [`Error::ConsumerStopped`] if it ends. The worker
    ///   drains first.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future aborts running jobs and requeues all unacknowledged deliveries. Tasks that handlers
    /// have spawned see [`cancelled()`](crate::JobContext::cancelled).
    pub async fn run(self) -> Result<RunReport> {
        run(self.backend, self.shared).await
    }

    /// Runs the worker like [`run`](Self::run), and begins the shutdown when `stop` resolves.
    ///
    /// # Errors
    ///
    /// See [`run`](Self::run).
    pub async fn run_until(self, stop: impl Future<Output = ()>) -> Result<RunReport> {
        let handle = self.handle();
        run_until_stopped(self.run(), stop, handle).await
    }

    /// Runs the worker until SIGINT or SIGTERM (Ctrl-C on Windows) begins its shutdown. Another signal, at
    /// least a second later, stops the worker at once: running jobs are aborted and requeued.
    ///
    /// With a database, call `store.run_until_signal(worker)` instead, which also stops the store.
    ///
    /// If the program is process 1, as in a container, a signal counts from its first connect to RabbitMQ or to a
    /// store's database server. The worker then returns without starting a job. Any other process ends at a signal before this call.
    ///
    /// From this call on, those signals no longer end the process, even after the worker has ended. So don't leave the
    /// call to a spawned task, and end the rest of the program with the worker:
    ///
    /// ```
    /// # use queuey::{QueueSet, Worker};
    /// # async fn serve_until(_: impl Future<Output = ()>) {}
    /// # async fn run<Q: QueueSet>(worker: Worker<Q>) -> queuey::Result<()> {
    /// let server = serve_until(worker.handle().ended());
    /// let (ran, ()) = tokio::join!(worker.run_until_signal(), server);
    /// ran?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    ///
    /// The errors of [`run`](Self::run), and [`Error::Backend`] if the signal handlers can't be installed.
    pub async fn run_until_signal(self) -> Result<RunReport> {
        run_until_signal(self.backend, self.shared).await
    }
}

/// Makes a worker await `cleanup` after its drain, and before it closes its backend.
pub fn after_drain(worker: &WorkerHandle, cleanup: BoxFuture<'static, ()>) {
    *worker.0.after_drain.lock() = Some(cleanup);
}

// The futures are boxed, so that the runtime is compiled here and not again for each queue set of a program.

/// Runs a worker until it ends, and returns its report.
fn run(backend: Arc<dyn Backend>, shared: Arc<WorkerShared>) -> BoxFuture<'static, Result<RunReport>> {
    Box::pin(async move {
        let mut run_guard = RunGuard::begin(&shared.health);
        let (ended, report) = run_jobs(&backend, &shared).await;
        let _ = shared.report.set(report.clone());
        run_guard.mark_finished();
        let after_drain = shared.after_drain.lock().take();
        if let Some(cleanup) = after_drain {
            cleanup.await;
        }
        close_backend(&*backend, &shared).await;
        let RunReport { finished, returned, aborted } = &report;
        info!(finished, returned, aborted = aborted.len(), "worker stopped");
        ended.map(|()| report)
    })
}

fn run_until_signal(
    backend: Arc<dyn Backend>,
    shared: Arc<WorkerShared>,
) -> BoxFuture<'static, Result<RunReport>> {
    Box::pin(async move {
        let mut signals = StopSignals::listen()
            .map_err(|error| Error::backend(format!("the process can't listen to signals: {error}")))?;
        // This check follows the listener, so that no signal falls between the two.
        let is_stopped = has_early_signal();
        if is_stopped {
            info!("a signal has arrived during the start: worker starts no job");
            shared.shutdown.cancel();
        }
        let signalled = async {
            if !is_stopped {
                signals.next().await;
                info!(
                    "signal received: worker shuts down; another signal, a second later or more, stops it at once"
                );
                shared.shutdown.cancel();
            }
            next_stop_request(&mut signals, Instant::now()).await;
            info!("second signal received: worker stops at once");
            shared.stop_now.cancel();
            std::future::pending().await
        };
        tokio::select! {
            ended = run(backend, shared.clone()) => ended,
            never = signalled => never,
        }
    })
}

/// Guard that reports `Running` to the observers when it is created, and `Stopped` on drop.
struct RunObserver<'a>(&'a WorkerShared);

impl<'a> RunObserver<'a> {
    fn begin(shared: &'a WorkerShared) -> Self {
        shared.settings.observers.tell(&Observation::Running { slots: shared.settings.concurrency });
        RunObserver(shared)
    }
}

impl Drop for RunObserver<'_> {
    fn drop(&mut self) {
        self.0.settings.observers.tell(&Observation::Stopped { slots: self.0.settings.concurrency });
    }
}

/// Subscribes to the queues, runs jobs until a shutdown or a consumer failure, and drains.
async fn run_jobs(backend: &Arc<dyn Backend>, shared: &Arc<WorkerShared>) -> (Result<()>, RunReport) {
    let mut executor = Executor::new(shared.clone(), backend);
    let _observer = RunObserver::begin(shared);
    let _followers = follow_logs(backend, shared).await;
    let mut reconciler = PauseReconciler::begin(shared.clone(), &mut executor);
    let opened = tokio::select! {
        biased;
        () = shared.shutdown.cancelled() => {
            note_stop(&**backend, shared).await;
            return (Ok(()), RunReport::default());
        }
        opened = Consumers::open(backend, shared, |queue| reconciler.is_stopped(queue)) => opened,
    };
    let mut consumers = match opened {
        Ok(consumers) => consumers,
        Err(error) => return (Err(error), RunReport::default()),
    };
    let queues = shared.settings.queues.iter().filter(|queue| !queue.is_handlerless);
    info!(queues = ?queues.map(|queue| queue.name).collect::<Vec<_>>(), concurrency = shared.settings.concurrency, "worker runs");
    if shared.cancellations.is_none() {
        info!(
            "worker reads no cancel log, so it runs cancelled jobs; remove any `control(false)` to follow that log"
        );
    }
    shared.health.liveness.set_stage(RunStage::Working);
    let schedule_tasks = spawn_schedule_tasks(backend, &shared.schedules, &shared.outages);
    spawn_movers(backend, shared);
    let _watches = watch_handlerless(backend, shared);
    let stopped = main_loop(backend, shared, &mut reconciler, &mut consumers, &mut executor).await;
    // A consumer failure also leads to a graceful shutdown.
    shared.shutdown.cancel();
    shared.health.liveness.set_stage(RunStage::Draining);
    let report = drain(&**backend, shared, consumers, executor).await;
    tokio::join!(biased; schedule_tasks.join(), note_stop(&**backend, shared));
    (stopped, report)
}

/// Runs jobs until the shutdown begins or a consumer ends.
async fn main_loop(
    backend: &Arc<dyn Backend>,
    shared: &Arc<WorkerShared>,
    reconciler: &mut PauseReconciler,
    consumers: &mut Consumers,
    executor: &mut Executor,
) -> Result<()> {
    let shutdown = shared.shutdown.cancelled();
    tokio::pin!(shutdown);
    let mut batch = Vec::new();
    let mut tuner = Tuner::new(shared, backend);
    let heartbeat = next_heartbeat();
    tokio::pin!(heartbeat);
    while !shared.shutdown.is_cancelled() {
        reconciler.reconcile(backend, consumers, executor)?;
        executor.start_ready();
        reconciler.protect_suspects(backend, consumers, executor)?;
        // Yield to other tasks now and then, even if a branch below is always ready.
        tokio::task::coop::consume_budget().await;
        tokio::select! {
            biased;
            () = &mut shutdown => {}
            Some(event) = OptionFuture::from(tuner.as_mut().map(Tuner::next_event)) => {
                if let Some(tuner) = &mut tuner {
                    tuner.apply(&event, consumers, executor);
                }
            }
            () = executor.wait_for_progress() => {}
            () = reconciler.wait_for_change() => {}
            () = consumers.next_batch(&mut batch) => {
                if let Some(tuner) = &mut tuner {
                    tuner.on_arrivals(&batch, consumers, executor);
                }
                executor.accept_all(&mut batch)?;
            }
            // Wake an idle loop, so that it records a heartbeat for the liveness check.
            () = &mut heartbeat => heartbeat.set(next_heartbeat()),
        }
    }
    Ok(())
}

impl<Q> fmt::Debug for Worker<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker")
            .field("concurrency", &self.shared.settings.concurrency)
            .finish_non_exhaustive()
    }
}
