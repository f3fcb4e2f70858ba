//! Tasks that run one job after the other: to make one for each takes longer than a short job.

use std::{
    future::poll_fn,
    sync::{Arc, Mutex, PoisonError},
    task::Poll,
};

use futures_util::task::AtomicWaker;
use tokio::task::JoinHandle;
use tracing::{Instrument, Span, error};

use crate::worker::{
    delivery::InFlight,
    run::pipeline::{Work, dispatch},
    shared::WorkerShared,
    slot_guard::{Completion, CompletionQueue, PipelineResult},
};

/// A task that waits for a job, or runs one. It ends with this value.
pub(crate) struct Runner {
    mailbox: Arc<Mailbox>,
    task: JoinHandle<()>,
    /// The delivery of its job.
    pub(crate) in_flight: Option<Arc<InFlight>>,
    /// Where what becomes of its job is told, if there is a propagator; else none. A job's context may outlive the job, and so
    /// must not keep it.
    pub(crate) trace_span: Span,
}

/// Where a runner finds its next job.
#[derive(Default)]
struct Mailbox {
    job: Mutex<Option<Job>>,
    waker: AtomicWaker,
}

/// What a runner is given. The last field goes last: all that the job had is gone when its end is told.
struct Job {
    work: Work,
    span: Span,
    done: RunnerGuard,
}

/// Tells the crew that a runner is done with its job, whatever becomes of it.
struct RunnerGuard {
    runner: usize,
    completions: Arc<CompletionQueue>,
    ended: Option<PipelineResult>,
}

impl Runner {
    pub(crate) fn new(shared: Arc<WorkerShared>) -> Self {
        let mailbox = Arc::<Mailbox>::default();
        let jobs = mailbox.clone();
        let task = tokio::spawn(async move {
            loop {
                let Job { mut done, work, span } = jobs.next().await;
                done.ended = Some(dispatch(&shared, work).instrument(span).await);
            }
        });
        Runner { mailbox, task, in_flight: None, trace_span: Span::none() }
    }

    /// Gives it a job; it has none. `number` is its own among the runners of the crew.
    pub(crate) fn run(&mut self, number: usize, work: Work, span: Span, completions: &Arc<CompletionQueue>) {
        self.in_flight = Some(work.in_flight.clone());
        let done = RunnerGuard { runner: number, completions: completions.clone(), ended: None };
        self.mailbox.put(Some(Job { work, span, done }));
        self.mailbox.waker.wake();
    }

    /// It has no job any more.
    pub(crate) fn mark_idle(&mut self) {
        (self.in_flight, self.trace_span) = (None, Span::none());
    }

    /// Ends it with its job, as soon as that lets go of its thread.
    pub(crate) fn abort(&self) {
        self.task.abort();
        drop(self.mailbox.put(None));
    }

    /// Ends it, and resolves when it is gone.
    pub(crate) async fn abort_and_join(mut self) {
        self.abort();
        // That it was aborted is no news.
        let _ = (&mut self.task).await;
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        self.abort();
    }
}

impl Mailbox {
    /// Puts this in the place of what is there.
    fn put(&self, job: Option<Job>) -> Option<Job> {
        std::mem::replace(&mut *self.job.lock().unwrap_or_else(PoisonError::into_inner), job)
    }

    async fn next(&self) -> Job {
        poll_fn(|cx| {
            self.waker.register(cx.waker());
            self.put(None).map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

impl Drop for RunnerGuard {
    fn drop(&mut self) {
        if std::thread::panicking() {
            error!("the worker itself panicked: the job goes back to its queue");
        }
        self.completions.push(Completion::RunnerDone(self.runner, self.ended));
    }
}
