//! Removes delayed jobs. A job leaves the broker last, so that a repeated removal finds whatever a killed one has left.

use std::{
    collections::{BTreeSet, HashMap},
    time::Duration,
};

use queuey_core::{BoxError, Error, Result, cancel::cancel_jobs, operate::Reading};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::{
    cancellations::{Cancellations, find_log},
    handle::DelayedJobs,
    job::{DelayedJob, Enqueued, Source, Ticket},
    places::{Gap, MAX_PASS_TIME, PASS_PAUSE, Places},
};
use crate::{dead::MAX_BATCH_SIZE, describe_database_error};

const CANCEL_TIMEOUT: Duration = Duration::from_secs(60);

/// Time limit for one batch in the database.
const DATABASE_TIMEOUT: Duration = Duration::from_secs(15);

/// Number of tries for jobs with a locked key or row. The workers lock them for a moment, when they learn of the cancellation.
const MAX_ROUNDS: u32 = 3;

/// Result of [`DelayedJobs::remove`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemovalReport {
    /// Number of jobs that are gone.
    pub removed: u64,
    /// Number of further jobs that are cancelled. Without a gap or a stop, they had become due, and may have started.
    pub only_cancelled: u64,
    /// Number of jobs that stay as they are, because they need the cancel log or the database.
    pub refused: u64,
    /// Number of the other jobs, which may still run.
    pub missed: u64,
    /// The refusals and failures.
    pub gaps: Vec<Gap>,
}

/// The means that a removal has.
#[derive(Debug, Clone)]
pub struct RemovalMeans {
    /// The control log, or the reason why there is none.
    log: Result<String, String>,
    has_database: bool,
}

struct Remover<'a> {
    jobs: &'a DelayedJobs,
    /// The number of tickets of each job. Zero once the job is removed, but its duplicates still match.
    wanted: HashMap<Enqueued, u64>,
    /// Number of jobs that the database has kept in this round.
    locked: u64,
    report: RemovalReport,
}

impl DelayedJobs {
    /// Cancels the jobs with these tickets, and then removes them. Their statuses, unique keys, places and groups follow.
    ///
    /// Only a UUIDv7 from the second of its enqueue is cancelled, and only if no other delayed job of the queue has it. Any other
    /// id may be used again, so its job is just removed. If the process is killed, a further scan and removal finish the work.
    pub async fn remove(&self, tickets: &[Ticket]) -> RemovalReport {
        Remover::run(self, tickets).await
    }
}

impl RemovalMeans {
    /// Checks for the cancel log and the database.
    pub async fn find(jobs: &DelayedJobs) -> Self {
        let log = match find_log(&*jobs.backend, &jobs.queue).await {
            Ok(log) => log.ok_or_else(|| "start a worker with `control(true)`".to_owned()),
            Err(error) => Err(error.to_string()),
        };
        RemovalMeans { log, has_database: jobs.tables.is_some() }
    }

    /// Returns `true` if the job can be removed.
    pub fn suffice_for(&self, ticket: Ticket) -> bool {
        !self.lacks_log(ticket) && !self.lacks_database(ticket)
    }

    /// Says why any of these jobs can't be removed.
    pub fn refusals(&self, tickets: &[Ticket]) -> Vec<Gap> {
        let mut gaps = Vec::new();
        if let Err(why) = &self.log
            && let jobs @ 1.. = tickets.iter().filter(|ticket| self.lacks_log(**ticket)).count()
        {
            gaps.push(Gap::new(format!(
                "jobs on the broker can't be removed without the cancel log (jobs: {jobs}): {why}"
            )));
        }
        if let jobs @ 1.. = tickets.iter().filter(|ticket| self.lacks_database(**ticket)).count() {
            gaps.push(Gap::new(format!(
                "jobs with a status, a unique key or a group can't be removed without `--database` (jobs: {jobs})"
            )));
        }
        gaps
    }

    fn lacks_log(&self, ticket: Ticket) -> bool {
        self.log.is_err() && matches!(ticket.source, Source::Broker(_))
    }

    fn lacks_database(&self, ticket: Ticket) -> bool {
        ticket.needs_database && !self.has_database
    }
}

impl<'a> Remover<'a> {
    async fn run(jobs: &'a DelayedJobs, tickets: &[Ticket]) -> RemovalReport {
        let means = RemovalMeans::find(jobs).await;
        let report = RemovalReport { gaps: means.refusals(tickets), ..RemovalReport::default() };
        let mut remover = Remover { jobs, wanted: HashMap::new(), locked: 0, report };
        let mut ids = BTreeSet::new();
        for ticket in tickets {
            if !means.suffice_for(*ticket) {
                remover.report.refused += 1;
                continue;
            }
            *remover.wanted.entry(ticket.job).or_default() += 1;
            // The application may enqueue a chosen id again.
            if ticket.has_generated_id && means.log.is_ok() {
                ids.insert(ticket.job.id);
            }
        }
        if let Ok(log) = &means.log
            && let Err(error) = remover.cancel(log, &mut ids).await
        {
            ids.clear();
            remover
                .report
                .gaps
                .push(Gap::new(format!("no job was removed, but some may be cancelled: {error}")));
        } else if !remover.wanted.is_empty() {
            remover.remove_all().await;
        }
        let Remover { wanted, mut report, .. } = remover;
        for (job, left) in wanted {
            let count = if ids.contains(&job.id) { &mut report.only_cancelled } else { &mut report.missed };
            *count += left;
        }
        report
    }

    /// Cancels those of the ids that no other delayed job has, and drops the others from `ids`.
    async fn cancel(&self, log: &str, ids: &mut BTreeSet<Uuid>) -> Result<()> {
        if !ids.is_empty() {
            let spare = |job: DelayedJob| {
                if !self.wanted.contains_key(&job.ticket.job) {
                    ids.remove(&job.ticket.job.id);
                }
            };
            let gaps = self.jobs.visit_all(&self.jobs.places().await, Cancellations::default(), spare).await;
            if !gaps.is_empty() {
                // The jobs that were left out may share any id.
                ids.clear();
            }
        }
        if ids.is_empty() || self.jobs.progress.is_stopped() {
            ids.clear();
            return Ok(());
        }
        let cancelling = cancel_jobs(&*self.jobs.backend, log, &Vec::from_iter(ids.iter().copied()), &[]);
        let late = |_| Error::backend("the broker has not confirmed the cancellation; check for an alarm");
        timeout(CANCEL_TIMEOUT, cancelling).await.map_err(late)?
    }

    async fn remove_all(&mut self) {
        let mut gaps = Vec::new();
        for _ in 0..MAX_ROUNDS {
            self.locked = 0;
            gaps.clear();
            if let Err(error) = self.remove_rows().await {
                gaps.push(Gap::new(describe_database_error(&error)));
            }
            let places = self.jobs.places().await;
            for name in places.names() {
                if let Err(error) = self.remove_from(&places, &name).await {
                    gaps.push(Gap::of_queue(&name, &error));
                }
            }
            if self.locked == 0 {
                break;
            }
            sleep(PASS_PAUSE).await;
        }
        if self.locked > 0 {
            let jobs = self.locked;
            gaps.push(Gap::new(format!(
                "an open transaction has locked some jobs; repeat the removal after its end (jobs: {jobs})"
            )));
        }
        self.report.gaps.extend(gaps);
    }

    async fn remove_rows(&mut self) -> Result<(), BoxError> {
        let mut after = None;
        while let Some(mut page) = self.jobs.next_rows(&mut after).await? {
            page.retain(|job| self.wanted.contains_key(&job.ticket.job));
            for batch in page.chunks(MAX_BATCH_SIZE) {
                for (job, has_ended) in batch.iter().zip(self.withdraw(batch).await?) {
                    if has_ended {
                        self.count(job.ticket.job);
                    }
                }
            }
        }
        Ok(())
    }

    /// Removes the wanted jobs of one delay queue, in as many passes as needed.
    async fn remove_from(&mut self, places: &Places<'_>, name: &str) -> Result<()> {
        while let Some(mut reading) = places.open(name, &self.jobs.progress).await? {
            let is_complete = self.pass(&mut *reading, name).await;
            reading.end().await;
            if is_complete? {
                break;
            }
            sleep(PASS_PAUSE).await;
        }
        Ok(())
    }

    /// Returns `false` if the pass has left jobs for lack of time.
    async fn pass(&mut self, reading: &mut dyn Reading, name: &str) -> Result<bool> {
        let mut ended = Vec::new();
        let mut batch = Vec::new();
        let mut time_in_database = Duration::ZERO;
        let mut is_complete = true;
        self.jobs.progress.start_pass(reading.ready());
        while let Some(read) = reading.next().await? {
            self.jobs.progress.record_seen();
            match DelayedJob::of_message(read.message, name)
                .filter(|job| self.wanted.contains_key(&job.ticket.job))
            {
                None => {}
                Some(job) if !job.ticket.needs_database => ended.push((read.number, job.ticket.job)),
                Some(_) if time_in_database > MAX_PASS_TIME && !ended.is_empty() => is_complete = false,
                Some(job) => batch.push((read.number, job)),
            }
            if batch.len() == MAX_BATCH_SIZE {
                let began = Instant::now();
                ended.extend(self.withdraw_messages(std::mem::take(&mut batch)).await?);
                time_in_database += began.elapsed();
            }
        }
        ended.extend(self.withdraw_messages(batch).await?);
        for batch in ended.chunks(MAX_BATCH_SIZE) {
            reading.remove(&Vec::from_iter(batch.iter().map(|(number, _)| *number))).await?;
            batch.iter().for_each(|(_, job)| self.count(*job));
        }
        Ok(is_complete)
    }

    /// Ends the jobs of numbered messages in the database, and returns those that may leave the broker.
    async fn withdraw_messages(&mut self, batch: Vec<(u64, DelayedJob)>) -> Result<Vec<(u64, Enqueued)>> {
        let (numbers, jobs): (Vec<u64>, Vec<DelayedJob>) = batch.into_iter().unzip();
        let flags =
            self.withdraw(&jobs).await.map_err(|error| Error::backend(describe_database_error(&error)))?;
        let ended = numbers.into_iter().zip(jobs).zip(flags).filter(|(_, has_ended)| *has_ended);
        Ok(ended.map(|((number, job), _)| (number, job.ticket.job)).collect())
    }

    /// Ends jobs in the database. Returns `false` for each job that stays.
    async fn withdraw(&mut self, jobs: &[DelayedJob]) -> Result<Vec<bool>, BoxError> {
        let mut withdrawn = Vec::new();
        for job in jobs {
            let row = if let Source::Row(row) = job.ticket.source { Some(row) } else { None };
            withdrawn.push((job.letter.envelope.clone().ok_or("a message is not a job")?, row));
        }
        if withdrawn.is_empty() {
            return Ok(Vec::new());
        }
        let tables = self.jobs.tables.as_deref().ok_or("it is not available")?;
        let flags = timeout(DATABASE_TIMEOUT, tables.withdraw(&withdrawn)).await??;
        self.locked += flags.iter().filter(|has_ended| !**has_ended).count() as u64;
        Ok(flags)
    }

    fn count(&mut self, job: Enqueued) {
        let tickets = self.wanted.insert(job, 0).unwrap_or(0);
        self.report.removed += tickets;
        self.jobs.progress.record_done(tickets as usize);
    }
}
