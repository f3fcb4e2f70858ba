//! A worker as the handlers of features see it.

use std::time::Duration;

use queuey::{BoxError, BoxFuture, Layer, Next, Settling, job_handling::JobHandler, prelude::*};
use queuey_sqlx::{Sqlite, Store};
use tokio::time::sleep;

use super::{OPEN, OTHER_WORKER, Payload, SideJobs, SideRun};
use crate::{
    history::{Ending, Event},
    program::{Program, Queue, Work, result_of},
    scenario::Release,
};

/// One worker. As a layer, it records the outcomes of side jobs.
#[derive(Clone)]
pub(crate) struct Host {
    pub(crate) program: Program,
    pub(crate) release: Release,
    pub(crate) jobs: SideJobs,
    /// `None` in a scenario without an outbox.
    pub(crate) store: Option<Store<Queue, Sqlite>>,
}

/// Guard that records the end of a run, by the positions of the job and the run.
struct Run<'a>(&'a Host, usize, usize, Ending);

impl Drop for Run<'_> {
    fn drop(&mut self) {
        let Run(host, job, run, ending) = *self;
        let run = &mut host.jobs.all()[job].runs[run];
        (run.end, run.ending) = (host.now(), ending);
    }
}

impl Host {
    pub(crate) fn now(&self) -> u64 {
        self.program.recorder.now()
    }

    /// Returns a handler that only calls [`run`](Self::run).
    pub(crate) fn handler<J: Job + AsRef<Payload>>(&self) -> impl JobHandler<Job = J> + use<J> {
        self.handler_with(|host, job, ctx| Box::pin(async move { host.run(job, &ctx).await }))
    }

    pub(crate) fn handler_with<J: Job + AsRef<Payload>, F>(
        &self,
        handle: F,
    ) -> FnHandler<J, impl Fn(J, JobContext) -> BoxFuture<'static, JobResult> + Send + Sync + use<J, F>>
    where
        F: Fn(Host, Payload, JobContext) -> BoxFuture<'static, JobResult> + Send + Sync + 'static,
    {
        let host = self.clone();
        FnHandler::new(move |job: J, ctx| handle(host.clone(), *job.as_ref(), ctx))
    }

    /// Records a run that takes the payload's time, and has the result of its behavior.
    pub(crate) async fn run(&self, job: Payload, ctx: &JobContext) -> JobResult {
        let mut run = self.begin(job, ctx);
        sleep(Duration::from_millis(job.run_ms)).await;
        self.program.is_frozen.wait_for(|is_frozen| !is_frozen).await;
        let (ending, error) = result_of(job.behavior, ctx);
        run.3 = ending;
        match error {
            None => Ok(()),
            // Half of the handlers use anyhow.
            Some(error) if job.side.is_multiple_of(2) => Err(JobError::from_any(anyhow::Error::from(error))),
            Some(error) => Err(error),
        }
    }

    fn begin(&self, job: Payload, ctx: &JobContext) -> Run<'_> {
        let runs = &mut self.jobs.all()[job.side].runs;
        runs.push(SideRun {
            worker: self.program.worker,
            queue: Queue::from_name(ctx.queue).unwrap_or(Queue::Left),
            start: self.now(),
            end: OPEN,
            ending: Ending::Aborted,
            attempt: ctx.attempt,
            replays: ctx.replays,
            redeliveries: ctx.redeliveries,
            age_ms: ctx.age.as_millis() as u64,
        });
        Run(self, job.side, runs.len() - 1, Ending::Aborted)
    }
}

impl Layer for Host {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        let worker = self.program.worker;
        if ctx.queue != Work.name() && worker != OTHER_WORKER {
            self.program.recorder.record(Event::Beside { worker });
        }
        next.run(ctx).await
    }

    async fn before_settle(&self, settling: &Settling<'_>) -> Result<(), BoxError> {
        if let Ok(Payload { side, .. }) = serde_json::from_str(settling.job.payload.get()) {
            let outcome = (self.now(), self.program.worker, settling.outcome.as_str());
            self.jobs.all().get_mut(side).into_iter().for_each(|job| job.outcomes.push(outcome));
        }
        Ok(())
    }
}
