//! Blocking work of a handler, on a thread of its own.

use std::{
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    pin::pin,
    sync::Arc,
    thread,
};

use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::{runtime::Handle, sync::oneshot};
use tracing::{Dispatch, Span, dispatcher, subscriber::NoSubscriber};

use crate::{Cancelled, JobContext, JobError, JobResult, clock};

/// The signal that tells the work in [`JobContext::blocking`] to stop. Cheap to clone and to read.
#[derive(Debug, Clone, Default)]
pub struct StopToken(Arc<Mutex<Option<Cancelled>>>);

/// Guard that stops the work when the call of `blocking` ends or is dropped.
struct StopOnDrop(StopToken);

impl JobContext {
    /// Runs CPU work or a blocking library on a new thread, and returns the result of `work`.
    ///
    /// ```
    /// # fn render(_page: u32) -> std::io::Result<()> { Ok(()) }
    /// async fn render_all(pages: u32, ctx: queuey::JobContext) -> queuey::JobResult {
    ///     ctx.blocking(move |stop| -> queuey::JobResult {
    ///         for page in 0..pages {
    ///             stop.check()?;
    ///             render(page)?;
    ///         }
    ///         Ok(())
    ///     })
    ///     .await
    /// }
    /// ```
    ///
    /// No timeout can end a thread. So the job keeps its slot and its keys until the thread ends, the delivery is lost, or a
    /// shutdown aborts the job. The health check `threads` names a thread that has outlived its handler. The thread doesn't keep
    /// the process from exiting.
    ///
    /// The work runs in the job's span and in the context of the runtime. A paused clock stands still during the call.
    ///
    /// # Panics
    ///
    /// Panics if `work` panics, or if the system refuses another thread. That fails the attempt, as any panic of a handler does.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future tells the work to stop, and discards its result. The job still waits for the thread.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&StopToken) -> T + Send + 'static,
    ) -> T {
        let stop = StopToken::default();
        let _on_drop = StopOnDrop(stop.clone());
        let _still_clock = clock::hold_if_paused();
        if let Some(reason) = self.cancelled().now_or_never() {
            stop.set(reason);
        }
        let mut ended = pin!(self.spawn_thread(work, stop.clone()));
        let result = tokio::select! {
            biased;
            reason = self.cancelled() => {
                stop.set(reason);
                ended.await
            }
            result = &mut ended => result,
        };
        result.expect("the thread sends its result").unwrap_or_else(|panic| resume_unwind(panic))
    }

    fn spawn_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce(&StopToken) -> T + Send + 'static,
        stop: StopToken,
    ) -> oneshot::Receiver<thread::Result<T>> {
        let (sender, receiver) = oneshot::channel();
        let guard = self.signals.add_thread(self.subject());
        let runtime = Handle::current();
        let subscriber = dispatcher::get_default(Dispatch::clone);
        let span = Span::current();
        let run = move || {
            let _runtime = runtime.enter();
            // Once any default has been set, tracing passes no further record of the process to the crate `log`.
            let has_subscriber = !subscriber.is::<NoSubscriber>();
            let _subscriber = has_subscriber.then(|| dispatcher::set_default(&subscriber));
            let span = span.entered();
            let result = catch_unwind(AssertUnwindSafe(|| work(&stop)));
            // A handler that has the result must find the thread ended.
            drop(span);
            drop(guard);
            let _ = sender.send(result);
        };
        if let Err(error) = thread::Builder::new().name("queuey-blocking".to_owned()).spawn(run) {
            panic!("cannot start a thread for `ctx.blocking`: {error}");
        }
        receiver
    }
}

impl StopToken {
    /// Returns `Ok` while the work should continue. Write `stop.check()?` between its steps.
    ///
    /// # Errors
    ///
    /// [`JobError::requeue`], which suits each [reason](Cancelled): another worker runs the job after a shutdown, a timeout uses
    /// up an attempt, and a cancelled job is discarded.
    pub fn check(&self) -> JobResult {
        match self.reason() {
            None => Ok(()),
            Some(_) => Err(JobError::requeue()),
        }
    }

    /// Returns the first reason to stop, or `None` while the work should continue. Work may ignore
    /// [`Cancelled::Shutdown`], because that reason becomes [`Cancelled::Ended`] at the timeout or the abort of the job.
    pub fn reason(&self) -> Option<Cancelled> {
        *self.0.lock()
    }

    fn set(&self, reason: Cancelled) {
        let mut current = self.0.lock();
        if matches!(*current, None | Some(Cancelled::Shutdown)) {
            *current = Some(reason);
        }
    }
}

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.set(Cancelled::Ended);
    }
}
