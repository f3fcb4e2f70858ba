//! Makes delayed jobs ready. A job leaves its delay queue only after the broker has confirmed its copy.
//!
//! The sweep of dead letters doesn't fit here: a pass must read its whole queue first, and must end soon.

use std::{collections::HashSet, time::Duration};

use queuey_core::{
    BoxError, Error, Rate, Result,
    operate::{Operate, Reading, Replayed},
    outbox::OutboxTables,
};
use tokio::time::{Instant, sleep_until, timeout};

use super::{
    job::{DelayedJob, Source},
    places::{Gap, Places},
};
use crate::{
    Fingerprint, OperationProgress,
    dead::{MAX_BATCH_SIZE, rate::Throttle},
    describe_database_error,
};

/// Time after which a pass with a rate returns its messages, because jobs that become due wait for its end.
const MAX_PASS_TIME: Duration = Duration::from_secs(10);

const CONFIRM_TIMEOUT: Duration = Duration::from_secs(30);

/// Time limit for the statuses of one batch.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);

/// Size of the bodies from which a pass leaves further jobs to the next pass.
const MAX_PASS_BYTES: usize = 16 << 20;

/// Result of [`DelayedJobs::run`](crate::DelayedJobs::run).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReleaseReport {
    /// Number of jobs that are due now.
    pub released: u64,
    /// Number of the other jobs. Without a gap or a stop, they had become due by themselves.
    pub missed: u64,
    /// The failures.
    pub gaps: Vec<Gap>,
}

pub(super) struct Releaser<'a> {
    pub(super) backend: &'a dyn Operate,
    pub(super) queue: &'a str,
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
    job: Replayed,
}

impl Releaser<'_> {
    pub(super) async fn release_rows(&mut self, rows: &[i64]) -> Result<(), BoxError> {
        for row in rows {
            let tables = self.tables.ok_or("it is not available")?;
            if !self.await_turn().await {
                break;
            }
            self.throttle.wait(1).await;
            self.count(tables.run_now(*row).await?.into());
        }
        Ok(())
    }

    /// Releases the wanted jobs of one delay queue, in as many passes as needed.
    pub(super) async fn release_from(&mut self, places: &Places<'_>, name: &str) -> Result<()> {
        while !self.wanted.is_empty()
            && self.await_turn().await
            && let Some(mut reading) = places.open(name).await?
        {
            let is_complete = self.pass(&mut *reading, name).await;
            reading.end().await;
            if is_complete? {
                break;
            }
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
                && let (Source::Broker(fingerprint), Some(mut envelope)) = (job.ticket.0, job.letter.envelope)
                && self.wanted.contains(&fingerprint)
            {
                bytes += job.letter.info.size;
                self.queue.clone_into(&mut envelope.queue);
                found.push(Found { number: read.number, fingerprint, job: Replayed::new(envelope, name) });
            }
        }
        let deadline = Instant::now() + MAX_PASS_TIME;
        for batch in found.chunks(self.rate.map_or(MAX_BATCH_SIZE, |rate| rate.batch(MAX_BATCH_SIZE))) {
            if self.throttle.next_allowed() > Some(deadline) || !self.await_turn().await {
                return Ok(false);
            }
            self.throttle.wait(batch.len()).await;
            self.release_batch(reading, batch).await?;
        }
        Ok(bytes < MAX_PASS_BYTES)
    }

    async fn release_batch(&mut self, reading: &mut dyn Reading, batch: &[Found]) -> Result<()> {
        let jobs =
            Vec::from_iter(batch.iter().map(|it| Replayed::new(it.job.envelope.due_now(), &it.job.from)));
        let began = Instant::now();
        let results = timeout(CONFIRM_TIMEOUT, self.backend.replay(&jobs)).await.map_err(|_| {
            Error::backend(
                "the broker has not confirmed a batch, whose jobs may run twice; check for an alarm",
            )
        })?;
        let mut numbers = Vec::new();
        let mut tracked = Vec::new();
        for ((found, job), _) in batch.iter().zip(jobs).zip(&results).filter(|(_, result)| result.is_ok()) {
            numbers.push(found.number);
            tracked.extend(job.envelope.is_tracked().then_some(job.envelope));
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
