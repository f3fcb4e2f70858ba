//! The worker: deliveries come in, jobs run, deliveries are settled.

use std::{fmt, future::Future, marker::PhantomData, sync::Arc};

use tokio::time::Instant;
use tracing::info;

use crate::{
    BoxFuture,
    backend::Backend,
    error::{Error, Result},
    job::{Job, SameSet},
    observe::Observation,
    queue::QueueSet,
    retry::RetryPolicy,
    worker::{
        control::listener::hear,
        health::{
            heartbeat::{Life, next_beat},
            liveness::Stage,
        },
        pause::reconciler::Pausing,
        receive::Sources,
        run::{executor::Crew, intake::take_in},
        schedules::task::keep_schedules,
        shared::Plan,
        shutdown::{StopSignals, close, drain, next_request, until},
    },
};

mod log;
mod panic;
mod report;
mod stats;
mod handlers;
mod backlog;
mod slot_guard;
mod delivery;
mod receive;
mod pause;
mod schedules;
mod control;
mod health;
mod shared;
mod settle;
mod run;
mod shutdown;
mod builder;

pub use builder::WorkerBuilder;
pub use control::listener::host;
pub use handlers::discovery::{Found, HandlerRegistration, Wanted};
pub use report::RunReport;
pub use run::attempt::within;
pub use shutdown::WorkerHandle;
pub use stats::{Counts, Stats};

/// Consumes the queues of a set and runs its jobs. Built by [`Worker::builder`], ended by its [`WorkerHandle`].
///
/// ```
/// # extern crate queuey_core as queuey;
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
/// use queuey::{FnHandler, MemoryBackend, Producer, Worker};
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
pub struct Worker<Q, B: Backend + ?Sized = dyn Backend> {
    backend: Arc<dyn Backend>,
    plan: Arc<Plan>,
    types: PhantomData<fn(&B) -> Q>,
}

impl<Q: QueueSet, B: Backend + ?Sized> Worker<Q, B> {
    /// Begins to build a worker on a backend.
    pub fn builder(backend: Arc<B>) -> WorkerBuilder<Q, B> {
        WorkerBuilder::new(backend)
    }

    /// What stops the worker and tells how it stands. It works before [`run`](Self::run) and after.
    pub fn handle(&self) -> WorkerHandle {
        WorkerHandle(self.plan.clone())
    }

    /// The retry policy of a job in this worker, after all overrides; `None` where it has no handler here. A handler may have
    /// [another one](crate::JobHandler::retry_policy) for a single job.
    pub fn retry_policy_for<J>(&self) -> Option<&RetryPolicy>
    where
        J: Job,
        J::Queue: SameSet<Q>,
    {
        self.plan.registry.find(J::NAME).map(|registered| &registered.policy)
    }

    /// Runs jobs until [`WorkerHandle::shutdown`], then drains within the `shutdown_timeout`: deliveries that have not
    /// started are handed back, running jobs see [`cancelled()`](crate::JobContext::cancelled) and may finish, and what
    /// still runs at the deadline is aborted and handed back.
    ///
    /// # Errors
    ///
    /// What [`Backend::consume`] gives; [`Error::ConsumerStopped`], or what its consumer gave, when a queue can't be
    /// consumed any more. What was running is drained first.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future aborts what runs; every delivery in hand goes back to its queue.
    pub async fn run(self) -> Result<RunReport> {
        run(self.backend, self.plan).await
    }

    /// [`run`](Self::run), with the shutdown begun when `stop` resolves.
    ///
    /// # Errors
    ///
    /// See [`run`](Self::run).
    pub async fn run_until(self, stop: impl Future<Output = ()>) -> Result<RunReport> {
        let handle = self.handle();
        until(self.run(), stop, handle).await
    }

    /// Runs the worker until SIGINT or SIGTERM (Ctrl-C on Windows) begins its shutdown. Another signal, at least a
    /// second later, stops the worker at once: running jobs are aborted and requeued.
    ///
    /// # Errors
    ///
    /// See [`run`](Self::run); [`Error::Backend`] where the process can't listen to signals.
    pub async fn run_until_signal(self) -> Result<RunReport> {
        run_until_signal(self.backend, self.plan).await
    }
}

// The futures are boxed, so that the runtime is compiled here and not again for each queue set of a program.

/// Runs a worker until it ends, and returns its report.
fn run(backend: Arc<dyn Backend>, plan: Arc<Plan>) -> BoxFuture<'static, Result<RunReport>> {
    Box::pin(async move {
        let _life = Life::begin(&plan);
        let (ended, report) = run_jobs(&backend, &plan).await;
        let _ = plan.report.set(report.clone());
        close(&*backend, &plan).await;
        ended.map(|()| report)
    })
}

fn run_until_signal(backend: Arc<dyn Backend>, plan: Arc<Plan>) -> BoxFuture<'static, Result<RunReport>> {
    Box::pin(async move {
        let mut signals = StopSignals::listen()
            .map_err(|error| Error::backend(format!("the process can't listen to signals: {error}")))?;
        let signalled = async {
            signals.next().await;
            info!(
                "signal received: worker shuts down; another signal, a second later or more, stops it at once"
            );
            plan.shutdown.cancel();
            next_request(&mut signals, Instant::now()).await;
            info!("second signal received: worker stops at once");
            plan.stop_now.cancel();
            std::future::pending().await
        };
        tokio::select! {
            ended = run(backend, plan.clone()) => ended,
            never = signalled => never,
        }
    })
}

/// A run, told to those who observe whatever becomes of it.
struct Observed<'a>(&'a Plan);

impl<'a> Observed<'a> {
    fn begin(plan: &'a Plan) -> Self {
        plan.observers.tell(&Observation::Running { slots: plan.concurrency });
        Observed(plan)
    }
}

impl Drop for Observed<'_> {
    fn drop(&mut self) {
        self.0.observers.tell(&Observation::Stopped { slots: self.0.concurrency });
    }
}

/// Subscribes, works and drains.
async fn run_jobs(backend: &Arc<dyn Backend>, plan: &Arc<Plan>) -> (Result<()>, RunReport) {
    let mut crew = Crew::new(plan.clone());
    let _observed = Observed::begin(plan);
    let _hearing = hear(backend, plan).await;
    let mut pausing = Pausing::begin(plan, &mut crew);
    let opened = tokio::select! {
        biased;
        () = plan.shutdown.cancelled() => return (Ok(()), RunReport::default()),
        opened = Sources::open(backend, plan, |queue| pausing.is_paused(queue)) => opened,
    };
    let mut sources = match opened {
        Ok(sources) => sources,
        Err(error) => return (Err(error), RunReport::default()),
    };
    info!(queues = ?plan.queues.iter().map(|queue| queue.name).collect::<Vec<_>>(), concurrency = plan.concurrency, "worker runs");
    plan.vitals.enter(Stage::Working);
    let keepers = keep_schedules(backend, plan);
    let stopped = work(backend, plan, &mut pausing, &mut sources, &mut crew).await;
    // A worker that has lost a consumer comes to its end like any other.
    plan.shutdown.cancel();
    plan.vitals.enter(Stage::Draining);
    let report = drain(&**backend, plan, sources, crew).await;
    keepers.ended().await;
    (stopped, report)
}

/// Runs jobs until the shutdown begins or a consumer ends.
async fn work(
    backend: &Arc<dyn Backend>,
    plan: &Arc<Plan>,
    pausing: &mut Pausing,
    sources: &mut Sources,
    crew: &mut Crew,
) -> Result<()> {
    let shutdown = plan.shutdown.cancelled();
    tokio::pin!(shutdown);
    let mut taken = Vec::new();
    let beat = next_beat();
    tokio::pin!(beat);
    while !plan.shutdown.is_cancelled() {
        pausing.follow(backend, plan, sources, crew)?;
        crew.start();
        // Where everything is ready at once, others of the runtime still have their turn.
        tokio::task::coop::consume_budget().await;
        tokio::select! {
            biased;
            () = &mut shutdown => {}
            () = crew.progress() => {}
            () = pausing.due(plan) => {}
            () = sources.next(&mut taken) => take_in(plan, crew, &mut taken)?,
            // An idle worker comes round, too.
            () = &mut beat => beat.set(next_beat()),
        }
    }
    Ok(())
}

impl<Q, B: Backend + ?Sized> fmt::Debug for Worker<Q, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker").field("concurrency", &self.plan.concurrency).finish_non_exhaustive()
    }
}
