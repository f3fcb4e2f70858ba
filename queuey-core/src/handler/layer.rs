//! Middleware that runs around handlers.
//!
//! [`Next`] is an owned value without a lifetime. This lets a plain async closure be a layer, and ensures
//! that a layer runs the handler at most once.

use std::{fmt, future::Future, sync::Arc, time::Duration};

use uuid::Uuid;

use super::tracking::{ProblemReporter, Tracking};
use crate::{
    BoxError, BoxFuture, DeadLetter, Envelope, Job, JobContext, JobResult, Settlement,
    envelope::tags::Cancellation, observe::JobOutcome, queue::application::Application,
};

/// Middleware around every job of a worker. The layer that is added first is the outermost.
///
/// A layer receives the handler's result, including panics and timeouts, and may replace it. A panic in a
/// layer fails the attempt.
///
/// The timeout applies only to the handler. Changes to the context don't affect retries or the stored job. A
/// job skips the layers if it is cancelled, has expired, has no handler, can't be deserialized, or exceeds
/// its queue's `redelivery_limit`.
///
/// ```
/// use queuey::{JobContext, JobResult, Layer, Next};
///
/// struct Timing;
///
/// impl Layer for Timing {
///     async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
///         let (job, start) = (ctx.job_type, std::time::Instant::now());
///         let result = next.run(ctx).await;
///         println!("{job} took {:?}", start.elapsed());
///         result
///     }
/// }
/// ```
pub trait Layer: Send + Sync + 'static {
    /// Wraps one run of a job. Call `next.run(ctx)` to run the inner layers and the handler.
    fn call(&self, ctx: JobContext, next: Next) -> impl Future<Output = JobResult> + Send;

    /// Runs before the worker carries out any outcome, even if the job never reached [`call`](Self::call). It
    /// precedes the other hooks. A delivery that only returns to the broker, as after an abort, has no such call.
    /// Does nothing by default.
    ///
    /// # Errors
    ///
    /// After an error, a panic or 30 s, the delivery stays unsettled, health reports it, and the worker repeats the
    /// call each second. During a shutdown, the worker carries out an outcome that isn't final anyway.
    fn before_settle(&self, settling: &Settling<'_>) -> impl Future<Output = Result<(), BoxError>> + Send {
        let _ = settling;
        async { Ok(()) }
    }

    /// Runs before the worker publishes a dead letter, even if the job never reached [`call`](Self::call).
    /// It precedes the [`DeadLetterHook`](crate::DeadLetterHook), and has the same limits. Does nothing by
    /// default.
    fn before_dead_letter(&self, dead: &DeadLetter) -> impl Future<Output = ()> + Send {
        let _ = dead;
        async {}
    }

    /// Runs before the worker discards a [cancelled](crate::Producer::cancel) or
    /// [expired](crate::EnqueueOptions::expires_after) job, even if the job never reached [`call`](Self::call).
    /// It has a time limit of 30 s. Does nothing by default.
    fn before_cancel(&self, job: &Envelope) -> impl Future<Output = ()> + Send {
        let _ = job;
        async {}
    }

    /// Returns the name by which a library can [require](crate::store::LayerRequirement) this layer. Default: `None`.
    #[doc(hidden)]
    fn layer_name(&self) -> Option<&'static str> {
        None
    }

    /// Returns `true` if the layer releases the keys of unique jobs. A worker
    /// needs such a layer for a type with [`Job::JOB_UNIQUE`]. A layer that wraps another should forward this call.
    /// Default: `false`.
    #[doc(hidden)]
    fn releases_unique_keys(&self) -> bool {
        false
    }

    /// Returns `true` if the layer records tracked jobs. A layer that wraps a tracker should
    /// forward this call. Default: `false`.
    #[doc(hidden)]
    fn is_tracker(&self) -> bool {
        false
    }

    /// Returns the layer as a part of a store. A layer that wraps another should forward this call.
    /// Default: `None`.
    #[doc(hidden)]
    fn as_store(&self) -> Option<&dyn StoreLayer> {
        None
    }
}

/// A [`Layer`] whose tables several applications may share.
pub trait StoreLayer {
    /// Returns the name that separates the layer's rows from those of other applications, if it has one.
    fn scope(&self) -> Option<&str>;

    /// Receives the cancellations of ids and of tags.
    fn on_cancelled(&self, application: &Arc<Application>, cancellations: &[Cancellation]);

    /// Is called before the worker discards a cancelled job that may have had a run. The call must not block. Does nothing
    /// by default.
    fn before_cancel_of_started(&self, ctx: &JobContext) {
        let _ = ctx;
    }

    /// Returns a future that tells whether the layer would [cancel](crate::store::cancelled) a job that is about to use
    /// a rate. The job's queue waits for it, so it must end within a second. Returns `None` by default, for no doubt.
    fn screen(&self, job: &Envelope) -> Option<BoxFuture<'static, bool>> {
        let _ = job;
        None
    }

    /// Asks for the place of a job that has both a [limit](Tracking::key_limit) and a rate, as soon as the job arrives. After
    /// `false`, the job passes the layers [without a permit](Tracking::lacks_permit). The job's queue waits for the future, so
    /// it must end within a second. Returns `None` by default, for no doubt.
    fn reserve_place(
        &self,
        job: &Envelope,
        tracking: &Tracking,
        application: &Application,
    ) -> Option<BoxFuture<'static, bool>> {
        let _ = (job, tracking, application);
        None
    }

    /// Is called before a failed job is retried after `delay`. If the future returns the id of another job that is going to do
    /// the same work, the worker discards the failed job instead. Returns `None` by default.
    fn find_equal_retry<'a>(
        &'a self,
        job: &'a Envelope,
        delay: Duration,
    ) -> Option<BoxFuture<'a, Option<Uuid>>> {
        let _ = (job, delay);
        None
    }

    /// Returns the reason for which the layer lately couldn't claim or mark jobs, with the time of the first failure in
    /// [milliseconds](crate::store::now_ms). Health shows it as the check `once`. Returns `None` by default.
    fn failure(&self) -> Option<(u64, String)> {
        None
    }

    /// Is called when a worker is built that runs jobs with a [`Concurrency`](crate::Concurrency) or a signal. While the
    /// database has such jobs, no delivery may arrive that could report a problem. Does nothing by default.
    fn watch_held_jobs(&self, application: &Application, health: ProblemReporter) {
        let _ = (application, health);
    }

    /// Returns the layer's pool of connections, if the worker should watch it.
    #[doc(hidden)]
    fn pool(&self) -> Option<&dyn StorePool> {
        None
    }

    /// Returns `true` if the layer lets no job of this type start without a connection of its [pool](Self::pool).
    #[doc(hidden)]
    fn needs_pool(&self, job_type: &'static str, queue: &'static str, is_tracked: bool) -> bool {
        let _ = (job_type, queue);
        is_tracked
    }
}

/// A pool of connections that a layer shares with the application.
#[doc(hidden)]
pub trait StorePool: Sync {
    /// Returns `true` if the pool gives out no connection for a long time, although its database answers. Returns `false` as
    /// soon as it has one.
    fn stays_exhausted(&self) -> BoxFuture<'_, bool>;

    /// Waits until the pool gives out a connection, or is closed. Meanwhile the layer starts no job, and records the ends of
    /// running jobs without the pool.
    fn until_available(&self) -> BoxFuture<'_, ()>;
}

/// The outcome that a worker is about to carry out, for [`Layer::before_settle`].
#[derive(Debug)]
#[non_exhaustive]
pub struct Settling<'a> {
    /// The job as it was delivered.
    pub job: &'a Envelope,
    /// The outcome.
    pub outcome: JobOutcome,
    /// The request to the backend, with the delay and the successor if there is one.
    #[doc(hidden)]
    pub settlement: &'a Settlement,
    /// The reason in the log. Empty after a success.
    pub reason: &'a str,
    /// The state of a tracked job's delivery, for its tracker. `None` for other jobs.
    #[doc(hidden)]
    pub tracking: Option<&'a Tracking>,
    /// The program of the worker, for a store.
    #[doc(hidden)]
    pub application: &'a Application,
}

impl Settling<'_> {
    /// Returns the job if it has the name or an alias of `J`. Returns `None` for another type or an unreadable payload.
    pub fn job<J: Job>(&self) -> Option<J> {
        self.job.decode_if_named()
    }
}

/// Functions and closures are layers: `.layer(async |ctx: JobContext, next: Next| next.run(ctx).await)`.
impl<F, Fut> Layer for F
where
    F: Fn(JobContext, Next) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = JobResult> + Send,
{
    fn call(&self, ctx: JobContext, next: Next) -> impl Future<Output = JobResult> + Send {
        self(ctx, next)
    }
}

/// The layers of a worker, the outermost first.
pub(crate) type Layers = Arc<[Arc<dyn ErasedLayer>]>;

/// The call of the handler, which the innermost layer runs.
pub(crate) type HandlerCall = Box<dyn FnOnce(JobContext) -> BoxFuture<'static, JobResult> + Send>;

/// The remaining layers and the handler of one run.
#[must_use = "the job does not run unless `run` is called"]
pub struct Next {
    layers: Layers,
    /// Index of the next layer to run.
    pub(crate) index: usize,
    handler: HandlerCall,
    /// A function that runs once the job has passed this number of layers.
    pub(crate) on_passed: Option<(usize, OnPassed)>,
}

pub(crate) type OnPassed = Box<dyn FnOnce() + Send>;

impl Next {
    pub(crate) fn new(layers: Layers, handler: HandlerCall) -> Self {
        Next { layers, index: 0, handler, on_passed: None }
    }

    /// Runs the remaining layers and the handler with `ctx`, including any changes that the caller made to
    /// it.
    pub fn run(mut self, ctx: JobContext) -> BoxFuture<'static, JobResult> {
        if let Some((_, call)) = self.on_passed.take_if(|(layers, _)| *layers == self.index) {
            call();
        }
        match self.layers.get(self.index) {
            Some(layer) => layer.clone().call_boxed(ctx, Next { index: self.index + 1, ..self }),
            None => (self.handler)(ctx),
        }
    }
}

impl fmt::Debug for Next {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Next").field("layers_left", &(self.layers.len() - self.index)).finish_non_exhaustive()
    }
}

/// Dyn-compatible version of [`Layer`].
pub(crate) trait ErasedLayer: Send + Sync {
    fn call_boxed(self: Arc<Self>, ctx: JobContext, next: Next) -> BoxFuture<'static, JobResult>;
    fn settle<'a>(&'a self, settling: &'a Settling<'_>) -> BoxFuture<'a, Result<(), BoxError>>;
    fn dead_letter<'a>(&'a self, dead: &'a DeadLetter) -> BoxFuture<'a, ()>;
    fn cancel<'a>(&'a self, job: &'a Envelope) -> BoxFuture<'a, ()>;
    fn cancellations(&self, application: &Arc<Application>, cancellations: &[Cancellation]);
    fn store(&self) -> Option<&dyn StoreLayer>;
    fn name(&self) -> Option<&'static str>;
    fn releases_keys(&self) -> bool;
    fn tracks(&self) -> bool;
}

impl<L: Layer> ErasedLayer for L {
    fn call_boxed(self: Arc<Self>, ctx: JobContext, next: Next) -> BoxFuture<'static, JobResult> {
        Box::pin(async move { self.call(ctx, next).await })
    }

    fn settle<'a>(&'a self, settling: &'a Settling<'_>) -> BoxFuture<'a, Result<(), BoxError>> {
        Box::pin(self.before_settle(settling))
    }

    fn dead_letter<'a>(&'a self, dead: &'a DeadLetter) -> BoxFuture<'a, ()> {
        Box::pin(self.before_dead_letter(dead))
    }

    fn cancel<'a>(&'a self, job: &'a Envelope) -> BoxFuture<'a, ()> {
        Box::pin(self.before_cancel(job))
    }

    fn cancellations(&self, application: &Arc<Application>, cancellations: &[Cancellation]) {
        if let Some(store) = self.as_store() {
            store.on_cancelled(application, cancellations);
        }
    }

    fn store(&self) -> Option<&dyn StoreLayer> {
        self.as_store()
    }

    fn name(&self) -> Option<&'static str> {
        self.layer_name()
    }

    fn releases_keys(&self) -> bool {
        self.releases_unique_keys()
    }

    fn tracks(&self) -> bool {
        self.is_tracker()
    }
}
