//! The layers around `Once` and the tracker, which record their decisions and write the effect of each job.

use std::cell::Cell;

use futures_util::FutureExt;
use queuey::{BoxError, Layer, Next, Settling, job_handling::JobErrorKind, prelude::*};
use queuey_sqlx::{Begun, Store};
use sqlx::Pool;

use super::Db;
use crate::{
    driver::wait,
    history::{Event, JobId, SqlEvent, StatusEvent},
    program::{Program, Queue},
};

const RETRY_PAUSE_MS: u64 = 100;

tokio::task_local! {
    /// Position of the delivery's [`SqlEvent::Entered`] in the history.
    static ENTRY: usize;

    /// True once the delivery has passed the store.
    static HAS_PASSED: Cell<bool>;
}

pub(super) struct BeforeOnce(pub(super) Program);

impl Layer for BeforeOnce {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        let (worker, recorder, job) = (self.0.worker, &self.0.recorder, number(&ctx));
        let entry = recorder.history().events.len();
        recorder.record(Event::Sql(SqlEvent::Entered { job }));
        let running = async { (next.run(ctx.clone()).await, HAS_PASSED.with(Cell::get)) };
        let (result, has_passed) = ENTRY.scope(entry, HAS_PASSED.scope(Cell::new(false), running)).await;
        if !has_passed && !result.as_ref().is_err_and(|error| error.kind() == JobErrorKind::Requeue) {
            recorder.record(Event::Decided { worker });
        }
        // A discard that ends a chain gets no mark.
        let is_marked = |error: &JobError| {
            error.kind() == JobErrorKind::Discard && !error.is_cancelled() && !ctx.has_next_job()
        };
        if let Some(job) = job.filter(|_| result.as_ref().err().is_none_or(is_marked)) {
            let (replays, is_cancelled) = (ctx.replays, ctx.cancelled().now_or_never().is_some());
            recorder.record(Event::Sql(SqlEvent::Marked { job, worker, replays, is_cancelled }));
        }
        result
    }

    /// Records an outcome before the tracker does, and so before the follow-up that it may cause.
    async fn before_settle(&self, settling: &Settling<'_>) -> Result<(), BoxError> {
        if let (Ok(job), true) = (JobId::try_from(settling.job.job_id.as_u128()), settling.job.is_tracked()) {
            let outcome = settling.outcome.as_str();
            self.0.recorder.record(Event::Status(StatusEvent::Settling { job, outcome }));
        }
        Ok(())
    }
}

/// Writes the effect before each run, so that retries, deferrals and replays meet its mark too.
pub(super) struct AfterOnce<DB: Db> {
    pub(super) program: Program,
    pub(super) store: Store<Queue, DB>,
    /// The pool of the worker's process.
    pub(super) pool: Pool<DB>,
}

impl<DB: Db> Layer for AfterOnce<DB> {
    async fn call(&self, ctx: JobContext, next: Next) -> JobResult {
        HAS_PASSED.with(|has_passed| has_passed.set(true));
        self.program.recorder.record(Event::Decided { worker: self.program.worker });
        if let Some(job) = number(&ctx) {
            // A returned error would use up an attempt, for which the scenario has no cause.
            while self.write_effect(job, &ctx).await.is_err() {
                wait(RETRY_PAUSE_MS).await;
            }
            let admitted = SqlEvent::Admitted { job, worker: self.program.worker, entry: ENTRY.get() };
            self.program.recorder.record(Event::Sql(admitted));
        }
        next.run(ctx).await
    }
}

impl<DB: Db> AfterOnce<DB> {
    async fn write_effect(&self, job: JobId, ctx: &JobContext) -> queuey_sqlx::Result<()> {
        let mut tx = self.pool.begin().await?;
        if self.store.on(&mut tx).begin_once(ctx).await? == Begun::First {
            DB::run(&mut tx, &format!("insert into effects values ('{job}')")).await?;
        }
        Ok(tx.commit().await?)
    }
}

/// Returns the number of a job, or `None` for a job of the schedule or a follow-up.
fn number(ctx: &JobContext) -> Option<JobId> {
    JobId::try_from(ctx.job_id.as_u128()).ok()
}
