//! Background workers for tests.

use queuey::{BoxFuture, QueueSet, Result, RunReport, Stats, Worker, WorkerBuilder, WorkerHandle};
use tokio::task::JoinHandle;

/// A worker that runs in a task of its own.
#[derive(Debug)]
pub struct Running {
    /// The worker's handle.
    pub handle: WorkerHandle,
    run: JoinHandle<Result<RunReport>>,
}

impl Running {
    /// Builds and starts a worker. It may lack handlers, because tests share their queue sets.
    pub async fn start<Q: QueueSet>(builder: WorkerBuilder<Q>) -> Self {
        Self::start_built(builder.allow_missing_handlers().build().await.expect("the worker is built"))
    }

    /// Starts a worker that was built.
    pub fn start_built<Q: QueueSet>(worker: Worker<Q>) -> Self {
        Self::spawn(worker.handle(), Box::pin(worker.run()))
    }

    // Not generic, because tokio's code for a task would be compiled again for each queue set.
    fn spawn(handle: WorkerHandle, run: BoxFuture<'static, Result<RunReport>>) -> Self {
        Running { run: tokio::spawn(run), handle }
    }

    /// Returns the worker's statistics.
    pub fn stats(&self) -> Stats {
        self.handle.stats()
    }

    /// Returns the number of succeeded, discarded, cancelled and dead-lettered jobs.
    pub fn ended(&self) -> u64 {
        let stats = self.stats();
        stats.succeeded + stats.discarded + stats.cancelled + stats.expired + stats.dead_total()
    }

    /// Waits until [`ended`](Self::ended) reaches `jobs`.
    pub async fn until_ended(&self, jobs: u64) {
        crate::until(&format!("{jobs} jobs ended"), || self.ended() >= jobs).await;
    }

    /// Shuts down and waits for the report.
    pub async fn stop(self) -> RunReport {
        self.handle.shutdown();
        self.join().await.expect("the worker ran to its end")
    }

    /// Waits for the result of `run`, without requesting a shutdown.
    pub async fn join(self) -> Result<RunReport> {
        self.run.await.expect("the worker does not panic")
    }

    /// Drops the `run` future without a graceful shutdown.
    pub async fn cut_off(self) {
        self.run.abort();
        let _ = self.run.await;
    }
}
