//! The relay: locks due outbox rows, publishes them, and deletes the confirmed rows.

use std::{fmt, sync::Arc, time::Duration};

use queuey_core::{Backend, Envelope, Error as QueueError, backend::format_error_chain};
use sqlx::Pool;
use tokio::{
    sync::{Mutex, Notify},
    task::JoinHandle,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};
use uuid::Uuid;

use crate::{
    counters::{count_error, count_published, describe, set_gauges},
    database::{Database, begin, within},
    error::{Error, Result},
    keys::delete_expired,
    rows::{self, DueRow, OutboxStats, SetAside},
};

/// Number of permanent failures after which a row is set aside.
const MAX_TRIES: i64 = 10;

/// Largest batch that the RabbitMQ backend publishes within one publish timeout.
const MAX_BATCH_SIZE: usize = 1_000;

/// Time limit of a transaction, in case the database stops replying.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(300);

/// Pause after a full batch that failed completely. It limits the load from a backlog of refused rows.
const FAILED_BATCH_PAUSE: Duration = Duration::from_millis(50);

/// Interval of updating the gauges, deleting expired keys, and restoring a failed listener.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(10);

/// Publishes the jobs of the [`Outbox`](crate::Outbox): at least once, under their ids, in any order.
///
/// Run any number of relays on PostgreSQL and MySQL. On SQLite, a second relay causes duplicates. A relay
/// declares no queues.
///
/// # Errors
///
/// The async methods return [`Error::Database`] if a statement fails.
#[must_use = "a relay is started by `spawn()`"]
pub struct Relay<DB: Database, B: Backend + ?Sized = dyn Backend> {
    pool: Pool<DB>,
    backend: Arc<B>,
    batch_size: usize,
    poll_interval: Duration,
    retry_pause: Duration,
    /// Confirmed rows whose delete has failed. The relay publishes nothing until they are deleted.
    undeleted: Arc<Mutex<Vec<(i64, Uuid)>>>,
}

/// A running relay. Dropping the handle leaves the relay running.
#[derive(Debug)]
pub struct RelayHandle {
    stop: CancellationToken,
    task: JoinHandle<()>,
}

/// The rows of a batch, by the result of their publish.
#[derive(Default)]
struct Outcomes {
    taken: usize,
    /// Rows with the ids of their jobs.
    confirmed: Vec<(i64, Uuid)>,
    transient: Vec<i64>,
    permanent: Vec<(DueRow, String)>,
    /// The error of a backend that will never publish again.
    closed: Option<QueueError>,
}

impl<DB: Database, B: Backend + ?Sized> Relay<DB, B> {
    /// Creates a relay from the outbox in `pool` to `backend`.
    pub fn new(pool: Pool<DB>, backend: Arc<B>) -> Self {
        describe();
        let second = Duration::from_secs(1);
        Relay {
            pool,
            backend,
            batch_size: 500,
            poll_interval: second,
            retry_pause: second,
            undeleted: Arc::default(),
        }
    }

    /// Sets the number of rows that are in memory and in flight at once, from 1 to 1,000. Default: 500.
    pub fn batch_size(self, rows: usize) -> Self {
        Relay { batch_size: rows.clamp(1, MAX_BATCH_SIZE), ..self }
    }

    /// Sets the interval at which an idle relay checks for due rows. Default: 1 s.
    pub fn poll_interval(self, poll_interval: Duration) -> Self {
        Relay { poll_interval, ..self }
    }

    /// Sets the pause before a failed row is tried again. Each permanent failure doubles it. Default: 1 s.
    pub fn retry_pause(self, retry_pause: Duration) -> Self {
        Relay { retry_pause, ..self }
    }

    /// Starts the relay. It outlasts outages, and ends when it finds its pool or its backend closed.
    ///
    /// # Panics
    ///
    /// Panics outside a tokio runtime.
    pub fn spawn(&self) -> RelayHandle {
        let (relay, stop) = (self.clone(), CancellationToken::new());
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let wake = Notify::new();
            tokio::select! {
                () = relay.run(&wake, &stopped) => {}
                () = relay.listen(&wake) => {}
                () = relay.maintain() => {}
            }
        });
        RelayHandle { stop, task }
    }

    /// Publishes one batch, for example in a test, and returns the number of confirmed jobs.
    ///
    /// # Errors
    ///
    /// See [`Relay`], and [`Error::Queue`] if the backend is closed.
    pub async fn run_once(&self) -> Result<usize> {
        Ok(self.move_batch().await?.confirmed.len())
    }

    /// Returns the lag of the outbox, and the number of rows that are set aside.
    pub async fn stats(&self) -> Result<OutboxStats> {
        let mut tx = begin(&self.pool).await?;
        let stats = rows::stats::<DB>(&mut tx).await?;
        tx.commit().await?;
        Ok(stats)
    }

    /// Lists up to `limit` rows that are set aside, the oldest first.
    pub async fn set_aside(&self, limit: u32) -> Result<Vec<SetAside>> {
        let mut tx = begin(&self.pool).await?;
        let rows = rows::list_set_aside::<DB>(&mut tx, limit).await?;
        tx.commit().await?;
        Ok(rows)
    }

    /// Gives a row ten more tries. Returns `false` unless the row was set aside.
    pub async fn put_back(&self, row: i64) -> Result<bool> {
        let mut tx = begin(&self.pool).await?;
        let was_set_aside = rows::put_back::<DB>(&mut tx, row).await?;
        tx.commit().await?;
        Ok(was_set_aside)
    }

    async fn run(&self, wake: &Notify, stop: &CancellationToken) {
        while !stop.is_cancelled() && !self.pool.is_closed() {
            match within(TRANSACTION_TIMEOUT, self.move_batch()).await {
                Ok(batch) if batch.taken < self.batch_size => {
                    stop.run_until_cancelled(timeout(self.poll_interval, wake.notified())).await;
                }
                Ok(batch) if batch.confirmed.is_empty() => sleep(FAILED_BATCH_PAUSE).await,
                Ok(_) => {}
                Err(Error::Queue(error)) => {
                    error!(%error, "the relay has stopped; jobs stay in the outbox until another relay runs");
                    return;
                }
                Err(error) => {
                    count_error("database");
                    warn!(%error, "the relay cannot use the outbox table; retrying");
                    stop.run_until_cancelled(sleep(self.retry_pause)).await;
                }
            }
        }
    }

    async fn move_batch(&self) -> Result<Outcomes> {
        self.delete_undeleted().await?;
        let mut tx = begin(&self.pool).await?;
        let due = rows::take_due::<DB>(&mut tx, self.batch_size).await?;
        if due.is_empty() {
            tx.commit().await?;
            return Ok(Outcomes::default());
        }
        // An open transaction on SQLite could block all writers while the relay waits for the broker.
        let tx = if DB::LOCKS_ROWS { Some(tx) } else { tx.commit().await.map(|()| None)? };
        let mut outcomes = self.publish(due).await;
        let recording = async {
            let mut tx = match tx {
                Some(tx) => tx,
                None => begin(&self.pool).await?,
            };
            self.record(&mut tx, &outcomes).await?;
            Ok(tx.commit().await?)
        };
        if let Err(error) = recording.await {
            self.undeleted.lock().await.extend(outcomes.confirmed);
            return Err(error);
        }
        outcomes.closed.take().map_or(Ok(outcomes), |error| Err(error.into()))
    }

    async fn delete_undeleted(&self) -> Result<()> {
        let mut undeleted = self.undeleted.lock().await;
        if !undeleted.is_empty() {
            let mut tx = begin(&self.pool).await?;
            rows::delete_jobs::<DB>(&mut tx, &undeleted).await?;
            tx.commit().await?;
            undeleted.clear();
        }
        Ok(())
    }

    async fn publish(&self, due: Vec<(DueRow, Option<Envelope>)>) -> Outcomes {
        let mut outcomes = Outcomes { taken: due.len(), ..Outcomes::default() };
        let (mut readable, mut envelopes) = (Vec::new(), Vec::new());
        for (row, envelope) in due {
            if let Some(envelope) = envelope {
                readable.push(row);
                envelopes.push(envelope);
            } else {
                count_error("malformed");
                outcomes.permanent.push((row, "malformed envelope".to_owned()));
            }
        }
        let results = self.backend.publish_many(&envelopes).await;
        if let Some(error) = results.iter().find_map(|result| result.as_ref().err()) {
            warn!(%error, "the relay cannot publish some jobs; they stay in the outbox");
        }
        for ((row, envelope), result) in readable.into_iter().zip(&envelopes).zip(results) {
            outcomes.add(row, envelope.job_id, result.inspect_err(|error| count_error(error.kind())));
        }
        count_published(outcomes.confirmed.len());
        outcomes
    }

    async fn record(&self, connection: &mut DB::Connection, outcomes: &Outcomes) -> Result<()> {
        let confirmed = Vec::from_iter(outcomes.confirmed.iter().map(|(row, _)| *row));
        rows::delete::<DB>(connection, &confirmed).await?;
        rows::postpone::<DB>(connection, &outcomes.transient, self.retry_pause).await?;
        for (row, error) in &outcomes.permanent {
            let pause = pause_after(row.tries.saturating_add(1), self.retry_pause);
            rows::record_failure::<DB>(connection, row.id, error, pause).await?;
            if pause.is_none() {
                error!(row = row.id, error, "outbox row set aside: fix the cause and call `Relay::put_back`");
            }
        }
        Ok(())
    }

    async fn listen(&self, wake: &Notify) {
        loop {
            if let Err(error) = DB::listen(&self.pool, wake).await {
                warn!(%error, "the relay cannot listen for commits; polling until it can");
            }
            sleep(MAINTENANCE_INTERVAL).await;
        }
    }

    async fn maintain(&self) {
        loop {
            match within(TRANSACTION_TIMEOUT, self.maintain_once()).await {
                Ok(true) => continue,
                Ok(false) => {}
                Err(error) => warn!(%error, "the relay cannot update gauges and delete old keys; retrying"),
            }
            sleep(MAINTENANCE_INTERVAL).await;
        }
    }

    /// Updates the gauges and deletes a batch of expired keys. Returns `true` if more keys may be left.
    async fn maintain_once(&self) -> Result<bool> {
        let stats = self.stats().await?;
        set_gauges(stats.lag, stats.set_aside);
        let mut tx = begin(&self.pool).await?;
        let has_more = delete_expired::<DB>(&mut tx).await?;
        tx.commit().await?;
        Ok(has_more)
    }
}

impl RelayHandle {
    /// Stops the relay, and waits until its current batch is finished.
    pub async fn stop(self) {
        self.stop.cancel();
        let _ = self.task.await;
    }

    /// Returns `true` if the relay has ended, for example because its pool or its backend is closed.
    pub fn is_finished(&self) -> bool {
        self.task.is_finished()
    }
}

impl Outcomes {
    fn add(&mut self, row: DueRow, job_id: Uuid, result: Result<(), QueueError>) {
        match result {
            Ok(()) => self.confirmed.push((row.id, job_id)),
            Err(error @ (QueueError::ShutDown | QueueError::GaveUp { .. })) => self.closed = Some(error),
            Err(
                QueueError::NotConnected
                | QueueError::Blocked { .. }
                | QueueError::Unconfirmed { .. }
                | QueueError::Refused { .. }
                | QueueError::Unavailable { .. },
            ) => self.transient.push(row.id),
            Err(error) => self.permanent.push((row, format_error_chain(&error))),
        }
    }
}

/// Returns the pause after this number of permanent failures, or `None` if the row is to be set aside.
fn pause_after(failures: i64, first: Duration) -> Option<Duration> {
    (1..MAX_TRIES).contains(&failures).then(|| first.saturating_mul(1 << (failures - 1)))
}

impl<DB: Database, B: Backend + ?Sized> Clone for Relay<DB, B> {
    fn clone(&self) -> Self {
        Relay {
            pool: self.pool.clone(),
            backend: self.backend.clone(),
            undeleted: self.undeleted.clone(),
            ..*self
        }
    }
}

impl<DB: Database, B: Backend + ?Sized> fmt::Debug for Relay<DB, B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Relay").field("batch_size", &self.batch_size).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_until_the_tenth_failure() {
        let pauses = (1..).map_while(|failures| pause_after(failures, Duration::from_secs(1)));
        assert!(pauses.map(|pause| pause.as_secs()).eq([1, 2, 4, 8, 16, 32, 64, 128, 256]));
    }
}
