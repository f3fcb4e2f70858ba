//! Registration of a batch handler, and the channel through which a job reaches its call.

use std::{any::Any, sync::Arc, time::Duration};

use tokio::sync::{mpsc, oneshot};
use tracing::Span;

use crate::{
    BatchHandler, JobBatch, JobContext, JobError, JobHandler, JobResult, Origin, RetryPolicy,
    handler::batch::call_batch,
    worker::handlers::registry::{BatchCall, DecodedJob, RegisteredBatch, RegisteredHandler, TypedJob},
};

/// Permit of a started job to take part in a call. The call waits until each permit is used or dropped.
pub(crate) struct BatchPermit {
    /// Index of the job in the start order.
    pub(crate) position: usize,
    pub(crate) call: mpsc::Sender<BatchMember>,
}

/// A job that has passed its layers and waits for its result.
pub(crate) struct BatchMember {
    pub(crate) position: usize,
    pub(crate) job: Box<dyn DecodedJob>,
    pub(crate) ctx: JobContext,
    pub(crate) span: Span,
    pub(crate) reply: oneshot::Sender<JobResult>,
}

impl BatchPermit {
    /// Adds the job to the call, and waits for the job's result. Requeues the job if the call was aborted.
    pub(crate) async fn join(self, job: Box<dyn DecodedJob>, ctx: JobContext) -> JobResult {
        let (reply, result) = oneshot::channel();
        // The channel has capacity for each permit.
        let _ = self.call.try_send(BatchMember {
            position: self.position,
            job,
            ctx,
            span: Span::current(),
            reply,
        });
        drop(self);
        result.await.unwrap_or_else(|_| Err(JobError::requeue()))
    }
}

impl RegisteredHandler {
    /// Wraps a batch handler like [`new`](Self::new).
    pub(crate) fn for_batches<H: BatchHandler>(handler: H, origin: Origin) -> Self {
        let size = handler.size();
        let within = handler.within();
        let handler = Arc::new(handler);
        let single = RegisteredHandler::new(BatchOfOne(handler.clone()), origin);
        let call: BatchCall = Arc::new(move |jobs: JobBatch<Box<dyn DecodedJob>>| {
            let handler = handler.clone();
            let jobs = jobs.map(downcast::<H>);
            Box::pin(async move { handler.handle(jobs).await })
        });
        RegisteredHandler { batch: Some(RegisteredBatch { size, within, call }), ..single }
    }
}

fn downcast<H: BatchHandler>(job: Box<dyn DecodedJob>) -> H::Job {
    let job: Box<dyn Any> = job;
    job.downcast::<TypedJob<BatchOfOne<H>>>().expect("the same handler has decoded the job").job
}

/// Adapter that runs a repeatedly redelivered job as a batch of one.
struct BatchOfOne<H>(Arc<H>);

impl<H: BatchHandler> JobHandler for BatchOfOne<H> {
    type Job = H::Job;

    async fn handle(&self, job: H::Job, ctx: JobContext) -> JobResult {
        call_batch(vec![(job, ctx)], |jobs| self.0.handle(jobs)).await.remove(0)
    }

    fn retry_policy(&self, job: &H::Job) -> Option<RetryPolicy> {
        self.0.retry_policy(job)
    }

    fn timeout(&self) -> Option<Duration> {
        self.0.timeout()
    }

    fn concurrency(&self) -> Option<usize> {
        Some(self.0.concurrency())
    }
}
