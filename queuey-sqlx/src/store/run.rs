//! Runs a worker, and stops the store after it.

use std::time::Duration;

use queuey_core::{QueueSet, RunReport, Worker, WorkerHandle, store::after_drain};
use tokio::time::timeout;
use tracing::warn;

use crate::{Result, database::Database, store::Store};

/// Time limit of the store's stop. In an outage, the relay's last batch could outlast the grace period of a platform.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

impl<Q: QueueSet, DB: Database> Store<Q, DB> {
    /// Runs a worker until SIGINT or SIGTERM, like [`Worker::run_until_signal`], and then [stops](Self::stop) the store, also
    /// after an error. The stop takes at most 2 s.
    ///
    /// With [`close_backend_on_shutdown`](queuey_core::WorkerBuilder::close_backend_on_shutdown), the backend closes after the
    /// stop. The store can still enqueue afterwards, and the relay of another process publishes those jobs.
    ///
    /// The signals no longer end the process after this call, so end a web server with the worker, as
    /// [`Worker::run_until_signal`] shows.
    ///
    /// # Errors
    ///
    /// [`Error::Queue`](crate::Error::Queue) with the worker's error.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future aborts the running jobs, and leaves the relay running. Use [`run_until`](Self::run_until) instead of
    /// `select!`.
    pub async fn run_until_signal(&self, worker: Worker<Q>) -> Result<RunReport> {
        self.run_and_stop(&worker.handle(), worker.run_until_signal()).await
    }

    /// Does what [`run_until_signal`](Self::run_until_signal) does, but begins the shutdown when `stop` resolves.
    ///
    /// # Errors
    ///
    /// [`Error::Queue`](crate::Error::Queue) with the worker's error.
    pub async fn run_until(&self, worker: Worker<Q>, stop: impl Future<Output = ()>) -> Result<RunReport> {
        self.run_and_stop(&worker.handle(), worker.run_until(stop)).await
    }

    async fn run_and_stop(
        &self,
        worker: &WorkerHandle,
        run: impl Future<Output = queuey_core::Result<RunReport>>,
    ) -> Result<RunReport> {
        let store = self.clone();
        after_drain(worker, Box::pin(async move { store.stop_in_time().await }));
        let result = run.await;
        // A worker that can't listen to signals fails without a drain.
        if worker.report().is_none() {
            self.stop_in_time().await;
        }
        Ok(result?)
    }

    async fn stop_in_time(&self) {
        if timeout(STOP_TIMEOUT, self.stop()).await.is_err() {
            warn!("the relay did not stop in time; any jobs in the outbox wait for another relay");
        }
    }
}
