//! The handle to the delayed jobs of a queue, and its scan.

use std::{collections::HashSet, fmt, sync::Arc};

use queuey_core::{
    BoxError, QueueConfig, Rate, Result,
    backend::now_ms,
    operate::{Operable, Operate, Reading},
    outbox::{OutboxTables, RowFilter, RowState},
};

use super::{
    cancellations::Cancellations,
    job::{DelayedJob, Source, Ticket},
    places::{Gap, Places},
    release::{ReleaseReport, Releaser, Wanted},
};
use crate::{DelayKind, Management, OperationProgress, dead::rate::Throttle, describe_database_error};

/// Remaining delay of a retry which suggests that similar jobs are due or running.
const SOON_MS: u64 = 30_000;

/// Handle to the retries, deferrals and scheduled jobs of one queue. Clones share the [`OperationProgress`].
///
/// ```
/// use queuey::ops::{DelayKind, DelayedJobs};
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
    pub(super) backend: Arc<dyn Operate>,
    pub(super) queue: String,
    management: Option<Management>,
    reads_any_size: bool,
    pub(super) tables: Option<Arc<dyn OutboxTables>>,
    pub(super) progress: OperationProgress,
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
        Ok(DelayedJobs {
            backend,
            queue: queue.to_owned(),
            management: None,
            reads_any_size: false,
            tables: None,
            progress,
        })
    }

    /// Sets the API that finds hold queues, and that checks policies and the broker's free memory. Default: none, which leaves
    /// out a delay queue with more than 10,000 jobs.
    pub fn management(self, api: impl Into<Option<Management>>) -> Self {
        DelayedJobs { management: api.into(), ..self }
    }

    /// Reads delay queues even if the broker may lack the memory for that, and then block all publishers. Default: `false`.
    pub fn any_size(self, reads_any_size: bool) -> Self {
        DelayedJobs { reads_any_size, ..self }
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
    ///
    /// The scan leaves out a delay queue that may exceed the broker's free memory. It learns that from the management
    /// API if the user has the tag `monitoring`, and otherwise assumes about 160 MiB. Without the API, it also assumes
    /// jobs of 10 kB, which allows 10,000 of them.
    pub async fn scan(&self, mut visit: impl FnMut(DelayedJob)) -> Vec<Gap> {
        let cancellations = Cancellations::read(&*self.backend, self.tables.as_deref(), &self.queue).await;
        let places = self.places().await;
        let mut gaps = places.unreachable().await;
        let mut has_frequent_runs = false;
        let visit = |job: DelayedJob| {
            let is_due_soon = job.due_ms.is_some_and(|due_ms| due_ms < now_ms() + SOON_MS);
            has_frequent_runs |= is_due_soon && job.kind != DelayKind::Scheduled && !job.is_cancelled;
            visit(job);
        };
        gaps.extend(self.visit_all(&places, cancellations, visit).await);
        if has_frequent_runs {
            let text = "retries and deferrals that are due or running during a scan are left out, so another scan may find more";
            gaps.push(Gap { text: text.to_owned(), misses_jobs: false });
        }
        gaps
    }

    /// Makes the jobs with these tickets due now, at most at `rate`. They keep their ids, attempts and priorities.
    ///
    /// If the process is killed, no job is lost, and up to 256 run both now and at their former time.
    pub async fn run(&self, tickets: &[Ticket], rate: Option<Rate>) -> ReleaseReport {
        self.release(tickets, rate, None).await
    }

    /// Moves the jobs with these tickets to another queue, where they keep their due times. `to` must have the kind of the
    /// existing queue.
    ///
    /// If the process is killed, no job is lost, and up to 256 are in both queues.
    pub async fn move_to(&self, tickets: &[Ticket], to: &QueueConfig) -> ReleaseReport {
        self.release(tickets, None, Some(to)).await
    }

    pub(super) async fn places(&self) -> Places<'_> {
        Places::find(&*self.backend, self.management.as_ref(), &self.queue, self.reads_any_size).await
    }

    async fn release(
        &self,
        tickets: &[Ticket],
        rate: Option<Rate>,
        to: Option<&QueueConfig>,
    ) -> ReleaseReport {
        let mut rows = Vec::new();
        let mut wanted = HashSet::new();
        for ticket in tickets {
            match ticket.source {
                Source::Broker(fingerprint) => wanted.extend([fingerprint]),
                Source::Row(row) => rows.push(row),
            }
        }
        let mut releaser = Releaser {
            backend: &*self.backend,
            queue: &self.queue,
            to,
            tables: self.tables.as_deref(),
            progress: &self.progress,
            rate,
            throttle: Throttle::new(rate),
            wanted: Wanted::Jobs(wanted),
            report: ReleaseReport::default(),
            unconfirmed: 0,
        };
        if let Err(error) = releaser.release_rows(&rows).await {
            releaser.report.gaps.push(Gap::new(describe_database_error(&error)));
        }
        let places = self.places().await;
        for name in places.names() {
            if let Err(error) = releaser.release_from(&places, &name).await {
                releaser.report.gaps.push(Gap::of_queue(&name, &error));
            }
        }
        ReleaseReport { missed: tickets.len() as u64 - releaser.report.released, ..releaser.report }
    }

    pub(super) async fn visit_all(
        &self,
        places: &Places<'_>,
        mut cancellations: Cancellations<'_>,
        mut visit: impl FnMut(DelayedJob),
    ) -> Vec<Gap> {
        let mut gaps = Vec::new();
        let mut seen = HashSet::new();
        // A job may reach its next level during the scan.
        let mut visit_once = |job: DelayedJob| {
            if seen.insert(job.ticket.source) {
                visit(job);
            }
        };
        for name in places.names() {
            let scanning = async {
                let Some(mut reading) = places.open(&name, &self.progress).await? else { return Ok(0) };
                let result = self.read(&mut *reading, &name, &mut cancellations, &mut visit_once).await;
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
        if let Err(error) = self.read_rows(&mut cancellations, visit).await {
            gaps.push(Gap::new(describe_database_error(&error)));
        }
        gaps.extend(cancellations.gaps);
        gaps
    }

    /// Visits the jobs of a delay queue. Returns the number of the messages that are not jobs.
    async fn read(
        &self,
        reading: &mut dyn Reading,
        name: &str,
        cancellations: &mut Cancellations<'_>,
        visit: &mut impl FnMut(DelayedJob),
    ) -> Result<u64> {
        let mut others = 0;
        self.progress.start_pass(reading.ready());
        while let Some(read) = reading.next().await? {
            self.progress.record_seen();
            match DelayedJob::of_message(read.message, name) {
                Some(job) => visit(cancellations.mark(job).await),
                None => others += 1,
            }
        }
        Ok(others)
    }

    async fn read_rows(
        &self,
        cancellations: &mut Cancellations<'_>,
        mut visit: impl FnMut(DelayedJob),
    ) -> Result<(), BoxError> {
        let mut after = None;
        while let Some(page) = self.next_rows(&mut after).await? {
            for job in page {
                visit(cancellations.mark(job).await);
            }
        }
        Ok(())
    }

    /// Returns a page of the jobs in the outbox, and advances `after`. `None` at the end, after a stop, and without a database.
    pub(super) async fn next_rows(
        &self,
        after: &mut Option<i64>,
    ) -> Result<Option<Vec<DelayedJob>>, BoxError> {
        let Some(tables) = &self.tables else { return Ok(None) };
        if self.progress.is_stopped() {
            return Ok(None);
        }
        let mut filter = RowFilter::default();
        filter.queue = Some(self.queue.clone());
        filter.state = Some(RowState::Delayed);
        filter.after = *after;
        let rows = tables.rows(&filter).await?;
        let Some(last) = rows.last() else { return Ok(None) };
        *after = Some(last.row);
        Ok(Some(rows.into_iter().filter_map(|row| DelayedJob::of_row(row, &self.queue)).collect()))
    }
}

impl fmt::Debug for DelayedJobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DelayedJobs").field("queue", &self.queue).finish_non_exhaustive()
    }
}
