//! Lists the delayed jobs of a queue, and runs them now.

use std::{collections::HashSet, fmt, ops::ControlFlow, sync::Arc};

use queuey_core::{
    Rate, Result,
    operate::{Operable, Operate, Reading},
    outbox::{OutboxTables, RowFilter, RowState},
};

mod job;
mod places;
mod release;

pub use job::{DelayKind, DelayedJob, DelayedMatches, Ticket};
pub use places::Gap;
pub use release::ReleaseReport;

use crate::{
    Fingerprint, Management, OperationProgress, dead::rate::Throttle, describe_database_error,
    visit_outbox_rows,
};
use job::Source;
use places::Places;
use release::Releaser;

/// Handle to the retries, deferrals and scheduled jobs of one queue. Clones share the [`OperationProgress`].
///
/// ```
/// use queuey_ops::{DelayKind, DelayedJobs};
///
/// # async fn after_an_outage(backend: std::sync::Arc<dyn queuey_core::Backend>) -> queuey_core::Result<()> {
/// let delayed = DelayedJobs::open(&backend, "myapp.emails").await?;
/// let mut retries = Vec::new();
/// let gaps = delayed.scan(|job| retries.extend((job.kind == DelayKind::Retry).then_some(job.ticket))).await;
/// let report = delayed.run(&retries, None).await;
/// println!("{} retries are due now; left out: {gaps:?}", report.released);
/// # Ok(())
/// # }
/// ```
///
/// # Cancel safety
///
/// End a scan or a run with [`OperationProgress::stop`]. Dropping it counts as a crash: no job is lost, but jobs with a lower
/// priority can be late until the next scan.
#[derive(Clone)]
#[must_use]
pub struct DelayedJobs {
    backend: Arc<dyn Operate>,
    queue: String,
    management: Option<Management>,
    tables: Option<Arc<dyn OutboxTables>>,
    progress: OperationProgress,
}

impl DelayedJobs {
    /// Opens the delayed jobs of a work queue.
    ///
    /// # Errors
    ///
    /// [`Error::NoQueue`](queuey_core::Error::NoQueue), or a connection error.
    pub async fn open<B: Operable + ?Sized>(backend: &Arc<B>, queue: &str) -> Result<Self> {
        let backend = backend.clone().operate()?;
        backend.level(queue).await?;
        let progress = OperationProgress::default();
        Ok(DelayedJobs { backend, queue: queue.to_owned(), management: None, tables: None, progress })
    }

    /// Sets the API that finds hold queues, and that checks the policies and sizes of delay levels. Default: none.
    pub fn management(self, api: impl Into<Option<Management>>) -> Self {
        DelayedJobs { management: api.into(), ..self }
    }

    /// Includes the rows and the statuses in a database. Default: none.
    pub fn outbox(self, tables: Option<Arc<dyn OutboxTables>>) -> Self {
        DelayedJobs { tables, ..self }
    }

    /// Returns the handle for observing and stopping the running operation.
    pub fn progress(&self) -> &OperationProgress {
        &self.progress
    }

    /// Calls `visit` once for each job, in no particular order, and returns what the scan has left out.
    ///
    /// A job that becomes due waits until its delay queue is read, so `visit` must not block.
    pub async fn scan(&self, mut visit: impl FnMut(DelayedJob)) -> Vec<Gap> {
        let places = Places::find(&*self.backend, self.management.as_ref(), &self.queue).await;
        let mut gaps = places.unreachable().await;
        let mut seen = HashSet::new();
        for name in places.names() {
            if self.progress.is_stopped() {
                break;
            }
            let scanning = async {
                let Some(mut reading) = places.open(&name).await? else { return Ok(0) };
                let result = self.read(&mut *reading, &name, &mut seen, &mut visit).await;
                reading.end().await;
                result
            };
            match scanning.await {
                Ok(0) => {}
                Ok(others) => gaps
                    .push(Gap::new(format!("`{name}` has messages that are not jobs (messages: {others})"))),
                Err(error) => gaps.push(Gap::of_queue(&name, &error)),
            }
        }
        gaps.extend(self.scan_rows(visit).await);
        gaps
    }

    /// Makes the jobs with these tickets due now, at most at `rate`. They keep their ids, attempts and priorities.
    ///
    /// If the process is killed, no job is lost, and up to 256 run both now and at their former time.
    pub async fn run(&self, tickets: &[Ticket], rate: Option<Rate>) -> ReleaseReport {
        let mut rows = Vec::new();
        let mut wanted = HashSet::new();
        for ticket in tickets {
            match ticket.0 {
                Source::Broker(fingerprint) => wanted.extend([fingerprint]),
                Source::Row(row) => rows.push(row),
            }
        }
        let mut releaser = Releaser {
            backend: &*self.backend,
            queue: &self.queue,
            tables: self.tables.as_deref(),
            progress: &self.progress,
            rate,
            throttle: Throttle::new(rate),
            wanted,
            report: ReleaseReport::default(),
        };
        if let Err(error) = releaser.release_rows(&rows).await {
            releaser.report.gaps.push(Gap::new(describe_database_error(&error)));
        }
        let places = Places::find(&*self.backend, self.management.as_ref(), &self.queue).await;
        for name in places.names() {
            if let Err(error) = releaser.release_from(&places, &name).await {
                releaser.report.gaps.push(Gap::of_queue(&name, &error));
            }
        }
        ReleaseReport { missed: tickets.len() as u64 - releaser.report.released, ..releaser.report }
    }

    /// Visits the jobs that were not `seen` on an earlier level. Returns the number of the messages that are not jobs.
    async fn read(
        &self,
        reading: &mut dyn Reading,
        name: &str,
        seen: &mut HashSet<Fingerprint>,
        visit: &mut impl FnMut(DelayedJob),
    ) -> Result<u64> {
        let mut others = 0;
        self.progress.start_pass(reading.ready());
        while let Some(read) = reading.next().await? {
            self.progress.record_seen();
            match DelayedJob::of_message(read.message, name) {
                Some(DelayedJob { ticket: Ticket(Source::Broker(fingerprint)), .. })
                    if !seen.insert(fingerprint) => {}
                Some(job) => visit(job),
                None => others += 1,
            }
        }
        Ok(others)
    }

    async fn scan_rows(&self, mut visit: impl FnMut(DelayedJob)) -> Option<Gap> {
        let mut filter = RowFilter::default();
        filter.queue = Some(self.queue.clone());
        filter.state = Some(RowState::Delayed);
        let visit_row = |row| {
            DelayedJob::of_row(row, &self.queue).into_iter().for_each(&mut visit);
            if self.progress.is_stopped() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let error = visit_outbox_rows(self.tables.as_deref()?, filter, visit_row).await.err()?;
        Some(Gap::new(describe_database_error(&error)))
    }
}

impl fmt::Debug for DelayedJobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DelayedJobs").field("queue", &self.queue).finish_non_exhaustive()
    }
}
