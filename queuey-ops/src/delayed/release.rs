//! Makes delayed jobs ready, or moves them. A job leaves its delay queue only after the broker has confirmed its copy.
//!
//! The sweep of dead letters doesn't fit here: a pass must read its whole queue first, and must end soon.

use std::{collections::HashSet, time::Duration};

use futures_util::future::join_all;
use queuey_core::{
    BoxError, Envelope, Error, QueueConfig, Rate, Result,
    backend::now_ms,
    operate::{Message, Operate, Reading, Replayed},
    outbox::OutboxTables,
};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{
    job::{DelayedJob, Source},
    places::{Gap, MAX_PASS_TIME, PASS_PAUSE, Places},
};
use crate::{
    Fingerprint, OperationProgress,
    dead::{MAX_BATCH_SIZE, rate::Throttle},
    describe_database_error,
    queue::{remaining_delay, with_delivery_mode},
};

const CONFIRM_TIMEOUT: Duration = Duration::from_secs(30);

/// Time limit for the statuses of one batch.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// Size of the bodies from which a pass leaves further jobs to the next pass.
const MAX_PASS_BYTES: usize = 16 << 20;

/// Approximate size of the headers and properties of a message in memory.
const HEADER_BYTES: usize = 2_048;

/// Result of [`DelayedJobs::run`](crate::DelayedJobs::run) and of [`move_to`](crate::DelayedJobs::move_to).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReleaseReport {
    /// Number of jobs that are due now, or have moved.
    pub released: u64,
    /// Number of the other jobs. Without a gap or a stop, they had become due by themselves.
    pub missed: u64,
    /// The failures.
    pub gaps: Vec<Gap>,
}

pub(super) struct Releaser<'a> {
    pub(super) backend: &'a dyn Operate,
    pub(super) queue: &'a str,
    /// The queue to which the jobs move with their due times. `None` makes them ready in their own queue.
    pub(super) to: Option<&'a QueueConfig>,
    /// `None` without a database, and after it has failed.
    pub(super) tables: Option<&'a dyn OutboxTables>,
    pub(super) progress: &'a OperationProgress,
    pub(super) rate: Option<Rate>,
    pub(super) throttle: Throttle,
    pub(super) wanted: HashSet<Fingerprint>,
    pub(super) report: ReleaseReport,
}

/// A wanted job in a pass.
struct Found {
    number: u64,
    fingerprint: Fingerprint,
    job: Envelope,
    /// The message of a job that moves.
    message: Option<Box<Message>>,
}

impl Releaser<'_> {
    pub(super) async fn release_rows(&mut self, rows: &[i64]) -> Result<(), BoxError> {
        for row in rows {
            let tables = self.tables.ok_or("it is not available")?;
            if !self.await_turn().await {
                break;
            }
            self.throttle.wait(1).await;
            let is_changed = match self.to {
                Some(to) => tables.put_back(*row, Some(&to.name)).await?,
                None => tables.run_now(*row).await?,
            };
            self.count(is_changed.into());
        }
        Ok(())
    }

    /// Releases the wanted jobs of one delay queue, in as many passes as needed.
    pub(super) async fn release_from(&mut self, places: &Places<'_>, name: &str) -> Result<()> {
        while !self.wanted.is_empty()
            && self.await_turn().await
            && let Some(mut reading) = places.open(name, self.progress).await?
        {
            let is_complete = self.pass(&mut *reading, name).await;
            reading.end().await;
            if is_complete? {
                break;
            }
            sleep(PASS_PAUSE).await;
        }
        Ok(())
    }

    /// Returns `false` if wanted jobs are left in the delay queue.
    async fn pass(&mut self, reading: &mut dyn Reading, name: &str) -> Result<bool> {
        let mut found = Vec::new();
        let mut bytes = 0;
        self.progress.start_pass(reading.ready());
        while let Some(read) = reading.next().await? {
            self.progress.record_seen();
            if bytes < MAX_PASS_BYTES
                && let Some(job) = DelayedJob::of_message(read.message, name)
                && let (Source::Broker(fingerprint), Some(mut envelope)) =
                    (job.ticket.source, job.letter.envelope)
                && self.wanted.contains(&fingerprint)
            {
                let message = self.to.map(|to| Box::new(with_delivery_mode(&job.letter.message, to)));
                bytes += job.letter.info.size + message.as_ref().map_or(0, |it| it.body.len() + HEADER_BYTES);
                self.queue.clone_into(&mut envelope.queue);
                found.push(Found { number: read.number, fingerprint, job: envelope, message });
            }
        }
        let deadline = Instant::now() + MAX_PASS_TIME;
        for batch in found.chunks(self.rate.map_or(MAX_BATCH_SIZE, |rate| rate.batch(MAX_BATCH_SIZE))) {
            if self.throttle.next_allowed() > Some(deadline) || !self.await_turn().await {
                return Ok(false);
            }
            self.throttle.wait(batch.len()).await;
            self.release_batch(reading, name, batch).await?;
        }
        Ok(bytes < MAX_PASS_BYTES)
    }

    async fn release_batch(&mut self, reading: &mut dyn Reading, name: &str, batch: &[Found]) -> Result<()> {
        let began = Instant::now();
        let results = timeout(CONFIRM_TIMEOUT, self.publish(name, batch)).await.map_err(|_| {
            Error::backend(
                "the broker has not confirmed a batch, whose jobs may run twice; check for an alarm",
            )
        })?;
        let mut numbers = Vec::new();
        let mut tracked = Vec::new();
        for (found, _) in batch.iter().zip(&results).filter(|(_, result)| result.is_ok()) {
            numbers.push(found.number);
            if found.job.is_tracked() && self.to.is_none() {
                tracked.push(found.job.due_now());
            }
            let is_first_copy = self.wanted.remove(&found.fingerprint);
            self.count(is_first_copy.into());
        }
        reading.remove(&numbers).await?;
        if let Some(tables) = self.tables
            && !tracked.is_empty()
            && let Err(error) =
                async { timeout(STATUS_TIMEOUT, tables.mark_due(&tracked, began)).await? }.await
        {
            self.tables = None;
            let text = format!(
                "statuses keep their due times until their jobs start: {}",
                describe_database_error(&error)
            );
            self.report.gaps.push(Gap { text, misses_jobs: false });
        }
        results.into_iter().collect()
    }

    async fn publish(&self, name: &str, batch: &[Found]) -> Vec<Result<()>> {
        let Some(to) = self.to else {
            let jobs = Vec::from_iter(batch.iter().map(|found| Replayed::new(found.job.due_now(), name)));
            return self.backend.replay(&jobs).await;
        };
        let messages = batch.iter().filter_map(|found| found.message.as_deref());
        let publishes =
            Vec::from_iter(messages.map(|it| self.backend.put_after(to, it, remaining_delay(it, now_ms()))));
        join_all(publishes).await
    }

    /// Waits until the rate allows a job. Returns `false` after a stop.
    async fn await_turn(&self) -> bool {
        if let Some(turn) = self.throttle.next_allowed() {
            tokio::select! {
                () = self.progress.stopped() => {}
                () = sleep_until(turn) => {}
            }
        }
        !self.progress.is_stopped()
    }

    fn count(&mut self, released: usize) {
        self.report.released += released as u64;
        self.progress.record_done(released);
    }
}
