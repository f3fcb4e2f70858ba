//! Queries and controls all workers that share a control log.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::{FutureExt, StreamExt};
use queuey_core::{
    Backend, Envelope, Error, Pause, Result,
    backend::now_ms,
    control::{
        Answers, Change, ControlState, JobQuery, JobsReport, Member, PausedKey, Request, RunNote,
        WorkerReport,
    },
    operate::Operate,
};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

pub(crate) mod queue_workers;
pub(crate) mod renames;
pub(crate) mod activity;
pub(crate) mod place;
pub(crate) mod problems;
pub(crate) mod job_search;

use crate::{JobSearch, QueueWorkers};

/// Time without a reply after which all workers are assumed to have replied. A busy worker needs half a
/// second.
pub(crate) const REPLY_IDLE_TIMEOUT: Duration = Duration::from_millis(800);

/// Time without a control message after which the log counts as read.
const LOG_IDLE_TIMEOUT: Duration = Duration::from_millis(50);

/// Time limit for the first answer of a worker.
const FIRST_REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// Time limit for workers to apply a pause or its end.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of polls for consumers that have no report.
const MAX_CONSUMER_POLLS: u32 = 3;

/// Handle to the workers that enable [`control`](queuey_core::WorkerBuilder::control) and share a control
/// log. It takes names, and checks none of them, whereas a [`QueueHandle`](crate::QueueHandle) checks that a pause is obeyed.
///
/// ```
/// use std::sync::Arc;
/// use queuey::{MemoryBackend, Pause};
/// use queuey::ops::Fleet;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> queuey_core::Result<()> {
/// let backend = Arc::new(MemoryBackend::new()); // or `queuey::connect("amqp://…").await?`
/// let mut fleet = Fleet::join(&backend, "myapp.control", "ana").await?;
/// fleet.pause(vec!["myapp.emails".into()], Pause::new("ana", "the provider is down")).await?;
/// assert!(fleet.paused().contains_key("myapp.emails"));
/// fleet.resume(vec!["myapp.emails".into()]).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Fleet {
    member: Member,
    by: String,
}

/// Progress of a pause or resume across the workers that replied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Reached {
    /// Number of workers that consume at least one of the queues.
    #[doc(hidden)]
    pub workers: usize,
    /// Number of those workers that have applied the change.
    pub done: usize,
    /// Number of running jobs that belong to the paused or resumed queues.
    pub running: u64,
}

impl Fleet {
    /// Subscribes to the control log `log`, the stream that carries control messages to workers. Creates the
    /// log if necessary. `by` is recorded as the author of changes.
    ///
    /// # Errors
    ///
    /// Fails if the log can't be declared or read, or on a connection error.
    pub async fn join(backend: &Arc<impl Backend + ?Sized>, log: &str, by: &str) -> Result<Self> {
        Self::join_borrowed(&**backend, log, by).await
    }

    /// Subscribes like [`join`](Self::join), with a backend that is outside an `Arc`.
    pub(crate) async fn join_borrowed(
        backend: &(impl Backend + ?Sized),
        log: &str,
        by: &str,
    ) -> Result<Self> {
        Ok(Fleet { member: Member::join(backend, log, ControlState::default()).await?, by: by.to_owned() })
    }

    /// Returns the name of a queue's control log, or `None` if the broker has none.
    ///
    /// # Errors
    ///
    /// A connection error.
    pub async fn log_of(backend: &(impl Operate + ?Sized), queue: &str) -> Result<Option<String>> {
        for log in renames::possible_logs(backend, queue).await? {
            match backend.level(&log).await {
                Ok(_) => return Ok(Some(log)),
                Err(Error::NoQueue(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Returns the pauses that apply to all workers, by queue name.
    pub fn paused(&self) -> &BTreeMap<String, Pause> {
        &self.member.state().paused
    }

    /// Returns the pause that a queue has now, which may be that of its former name.
    #[doc(hidden)]
    pub fn pause_of(&self, queue: &str) -> Option<&Pause> {
        self.state().pause_of(queue).filter(|pause| pause.lasts(now_ms()))
    }

    /// Returns the ids of the latest workers that have noted their stop, by the messages that have arrived.
    pub(crate) fn stopped_workers(&mut self) -> impl Iterator<Item = &str> {
        while let Some(Some(_)) = self.member.next().now_or_never() {}
        self.member.stopped_workers()
    }

    pub(crate) fn state(&self) -> &ControlState {
        self.member.state()
    }

    pub(crate) fn crash_suspects(&self) -> Vec<RunNote> {
        self.member.crash_suspects()
    }

    /// Reads the control messages that have arrived, which updates [`paused`](Self::paused). Returns `false` if
    /// the subscription is lost; [`join`](Self::join) again in that case.
    #[doc(hidden)]
    pub async fn catch_up(&mut self) -> bool {
        while let Ok(event) = timeout(LOG_IDLE_TIMEOUT, self.member.next()).await {
            if event.is_none() {
                return false;
            }
        }
        true
    }

    /// Pauses queues on all workers, including workers that start later.
    ///
    /// # Errors
    ///
    /// [`Error::Overtaken`] if a concurrent change came first, or a connection error. The change may be stored despite such
    /// an error.
    pub async fn pause(&mut self, queues: Vec<String>, pause: Pause) -> Result<()> {
        self.member.change(&Change::Pause(queues, pause), &self.by).await
    }

    /// Pauses queues like [`pause`](Self::pause), and stores the record of the clear that needs the pause.
    pub(crate) async fn pause_for_clear(
        &mut self,
        queues: Vec<String>,
        pause: Pause,
        record: serde_json::Value,
    ) -> Result<()> {
        self.member.change(&Change::PauseForClear(queues, pause, record), &self.by).await
    }

    /// Resumes queues on all workers.
    ///
    /// # Errors
    ///
    /// The errors of [`pause`](Self::pause).
    pub async fn resume(&mut self, queues: Vec<String>) -> Result<()> {
        self.member.change(&Change::Resume(queues), &self.by).await
    }

    /// Returns the workers' status reports, sorted by host and process id. Takes about a second, because the
    /// number of replies to wait for is unknown.
    ///
    /// # Errors
    ///
    /// Fails if the request can't be sent.
    #[doc(hidden)]
    pub async fn workers(&mut self) -> Result<Vec<WorkerReport>> {
        let mut workers = collect(self.member.ask().await?, WorkerReport::from_bytes).await;
        workers.sort_by(|one, other| (&one.host, one.pid, &one.id).cmp(&(&other.host, other.pid, &other.id)));
        Ok(workers)
    }

    /// Asks the workers for their reports, and returns the stream of the replies.
    pub(crate) async fn request_reports(&mut self) -> Result<Answers> {
        self.member.ask().await
    }

    /// Asks the workers for the jobs that `query` selects. Takes about a second, like [`workers`](Self::workers).
    ///
    /// # Errors
    ///
    /// Fails if the query has more than [`JobQuery::MAX_ITEMS`] ids or tags, or if a request can't be sent.
    #[doc(hidden)]
    pub async fn jobs(&mut self, query: &JobQuery) -> Result<JobSearch> {
        if !query.is_within_limit() {
            return Err(Error::backend(format!(
                "workers search for at most {} ids or tags",
                JobQuery::MAX_ITEMS
            )));
        }
        // The reports reveal the workers that don't answer the query in time.
        let (reports, jobs) =
            (self.member.ask().await?, self.member.ask_for(Request::Jobs(query.clone())).await?);
        let (workers, jobs) =
            tokio::join!(collect(reports, WorkerReport::from_bytes), collect(jobs, JobsReport::from_bytes));
        Ok(JobSearch::new(self.member.name(), workers, jobs))
    }

    /// Waits until all workers have paused `queues`, or resumed them if `is_paused` is `false`. After about
    /// `patience`, returns `Ok` with the progress so far.
    ///
    /// # Errors
    ///
    /// Fails if a status request can't be sent.
    #[doc(hidden)]
    pub async fn until(&mut self, queues: &[String], is_paused: bool, patience: Duration) -> Result<Reached> {
        let started_at = Instant::now();
        loop {
            let reached = count_reached(&self.workers().await?, queues, is_paused);
            if reached.done == reached.workers || started_at.elapsed() + REPLY_IDLE_TIMEOUT > patience {
                return Ok(reached);
            }
        }
    }

    /// Waits a few seconds for the workers, as [`until`](Self::until) does. After a pause, it also counts the silent workers.
    #[doc(hidden)]
    pub async fn await_change(
        &mut self,
        backend: &dyn Operate,
        queues: &[String],
        is_pause: bool,
    ) -> Result<Reached> {
        let mut reached = self.until(queues, is_pause, APPLY_TIMEOUT).await?;
        if is_pause {
            reached.workers += self.find_silent(backend, queues).await?.0 as usize;
        }
        Ok(reached)
    }

    /// Returns the number of consumers of `queues` for which no report accounts, and the reports that were read. Such a consumer
    /// belongs to a frozen or dead process, or to a worker that follows no control log.
    pub(crate) async fn find_silent(
        &mut self,
        backend: &dyn Operate,
        queues: &[String],
    ) -> Result<(u64, Vec<WorkerReport>)> {
        let mut reports = Vec::new();
        let mut consumers = count_consumers(backend, queues).await?;
        // The broker still counts a cancelled consumer for a moment.
        for _ in 0..MAX_CONSUMER_POLLS {
            if most_silent(&consumers, &reports) == 0 {
                break;
            }
            reports.clear();
            let mut replies = self.member.ask().await?;
            while most_silent(&consumers, &reports) > 0
                && let Ok(Some(reply)) = timeout(REPLY_IDLE_TIMEOUT, replies.next()).await
            {
                reports.extend(WorkerReport::from_bytes(&reply));
            }
            consumers = count_consumers(backend, queues).await?;
        }
        Ok((most_silent(&consumers, &reports), reports))
    }

    /// Returns the job that a schedule would enqueue now, or `None` if no worker has the schedule. Enqueues
    /// nothing.
    ///
    /// # Errors
    ///
    /// A connection error.
    #[doc(hidden)]
    pub async fn scheduled_job(&mut self, queue: &str, schedule: &str) -> Result<Option<Envelope>> {
        let (queue, schedule) = (queue.to_owned(), schedule.to_owned());
        let mut replies = self.member.ask_for(Request::Scheduled { queue, schedule, tick: now_ms() }).await?;
        // All workers create the same job, so the first answer is enough.
        let reply = timeout(FIRST_REPLY_TIMEOUT, replies.next()).await.ok().flatten();
        reply.map(|job| Envelope::from_bytes(&job)).transpose().map_err(Error::backend)
    }

    /// Enqueues the job of a schedule once, now, and returns its id. Returns `None` if no worker has the
    /// schedule. The next scheduled run stays.
    ///
    /// # Errors
    ///
    /// A connection error, or an error of the enqueue.
    #[doc(hidden)]
    pub async fn run_schedule(
        &mut self,
        backend: &(impl Backend + ?Sized),
        queue: &str,
        schedule: &str,
    ) -> Result<Option<Uuid>> {
        let Some(job) = self.scheduled_job(queue, schedule).await? else { return Ok(None) };
        backend.publish(&job, None).await?;
        Ok(Some(job.job_id))
    }

    /// Ends a pause that a worker of `queue` has [reported](queuey_core::control::QueueReport::paused_keys). Returns `false` if
    /// the workers still report it after a few seconds. The deferred jobs of the key keep their due times.
    ///
    /// # Errors
    ///
    /// Fails if a request can't be sent.
    #[doc(hidden)]
    pub async fn resume_key(&mut self, queue: &str, pause: &PausedKey) -> Result<bool> {
        // The times of a breaker differ between workers, and between reports.
        let is_same = |other: &PausedKey| {
            other == pause || other.is_breaker && other.job_type == pause.job_type && other.key == pause.key
        };
        let has_pause = |worker: &WorkerReport| {
            worker.queues.get(queue).is_some_and(|report| report.paused_keys.iter().any(is_same))
        };
        let mut awaited = self.workers().await?;
        awaited.retain(has_pause);
        self.member.request(Request::ResumeKey { queue: queue.to_owned(), pause: pause.clone() }).await?;
        let deadline = Instant::now() + FIRST_REPLY_TIMEOUT;
        while Instant::now() < deadline {
            let workers = self.workers().await?;
            let has_replied = |awaited: &WorkerReport| workers.iter().any(|worker| worker.id == awaited.id);
            if !workers.is_empty() && awaited.iter().all(has_replied) && !workers.iter().any(has_pause) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Asks a worker to shut down, as SIGTERM does. Also succeeds for an unknown id; check the result with
    /// [`workers`](Self::workers).
    ///
    /// # Errors
    ///
    /// Fails if the request can't be sent.
    pub async fn drain(&mut self, id: &str) -> Result<()> {
        self.member.request(Request::Drain(id.to_owned())).await
    }
}

/// Returns the highest number of consumers without a report on any of the queues.
pub async fn count_silent(backend: &dyn Operate, queues: &[String], reports: &[WorkerReport]) -> Result<u64> {
    Ok(most_silent(&count_consumers(backend, queues).await?, reports))
}

async fn count_consumers<'a>(backend: &dyn Operate, queues: &'a [String]) -> Result<Vec<(&'a str, u64)>> {
    let mut consumers = Vec::new();
    for queue in queues {
        consumers.push((&**queue, backend.level(queue).await?.consumers));
    }
    Ok(consumers)
}

fn most_silent(consumers: &[(&str, u64)], reports: &[WorkerReport]) -> u64 {
    let silent = consumers.iter().map(|(queue, count)| QueueWorkers::of(queue, reports, *count).silent);
    silent.max().unwrap_or(0)
}

/// Parses replies until none has arrived for [`REPLY_IDLE_TIMEOUT`].
async fn collect<T>(mut replies: Answers, parse: fn(&[u8]) -> Option<T>) -> Vec<T> {
    let mut parsed = Vec::new();
    while let Ok(Some(reply)) = timeout(REPLY_IDLE_TIMEOUT, replies.next()).await {
        parsed.extend(parse(&reply));
    }
    parsed
}

/// Counts the workers of `queues`, their running jobs, and the workers that have applied the pause or resume.
fn count_reached(workers: &[WorkerReport], queues: &[String], is_paused: bool) -> Reached {
    let mut reached = Reached::default();
    for worker in workers {
        let reports: Vec<_> = queues.iter().filter_map(|queue| worker.queues.get(queue)).collect();
        reached.workers += usize::from(!reports.is_empty());
        reached.running += reports.iter().map(|queue| queue.running).sum::<u64>();
        let is_done = reports.iter().all(|queue| queue.paused.is_some() == is_paused);
        reached.done += usize::from(!reports.is_empty() && is_done);
    }
    reached
}
