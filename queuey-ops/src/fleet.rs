//! All workers of a queue set at once: what they do, and what they are told.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::StreamExt;
use queuey_core::{
    Backend, Envelope, Error, Pause, Result,
    backend::now_ms,
    control::{Change, ControlState, Member, Request, WorkerReport, control_names},
    operate::Operate,
};
use tokio::time::{Instant, timeout};
use uuid::Uuid;

/// After so much silence everybody has answered: a worker that is busy takes half a second.
const REPLY_IDLE_TIMEOUT: Duration = Duration::from_millis(800);

/// Time limit for the first answer of a worker.
const FIRST_REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// The workers that have [`control`](queuey_core::WorkerBuilder::control) on, and hear one control log.
///
/// ```
/// use std::sync::Arc;
/// use queuey_core::{MemoryBackend, Pause};
/// use queuey_ops::Fleet;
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

/// How far a change has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Reached {
    /// How many workers consume one of the queues.
    pub workers: usize,
    /// How many of them do what they were told.
    pub done: usize,
    /// How many jobs of the queues still run.
    pub running: u64,
}

impl Fleet {
    /// Joins the workers that hear this log. It is made where there is none. `by` is who they are told by.
    ///
    /// # Errors
    ///
    /// Where the log can't be had, or the state of the connection.
    pub async fn join(backend: &Arc<impl Backend + ?Sized>, log: &str, by: &str) -> Result<Self> {
        Ok(Fleet { member: Member::join(&**backend, log, ControlState::default()).await?, by: by.to_owned() })
    }

    /// The control log that the workers of a queue hear, if there is one.
    ///
    /// # Errors
    ///
    /// A connection error.
    pub async fn log_of(backend: &(impl Operate + ?Sized), queue: &str) -> Result<Option<String>> {
        for log in control_names(queue) {
            match backend.level(&log).await {
                Ok(_) => return Ok(Some(log)),
                Err(Error::NoQueue(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// The queues that are paused for all.
    pub fn paused(&self) -> &BTreeMap<String, Pause> {
        &self.member.state().paused
    }

    /// Pauses queues for all workers, those included that begin later.
    ///
    /// # Errors
    ///
    /// [`Error::Overtaken`] where somebody else was quicker, or the state of the connection.
    pub async fn pause(&mut self, queues: Vec<String>, pause: Pause) -> Result<()> {
        self.member.change(&Change::Pause(queues, pause), &self.by).await
    }

    /// Has all workers go on with queues.
    ///
    /// # Errors
    ///
    /// As [`pause`](Self::pause).
    pub async fn resume(&mut self, queues: Vec<String>) -> Result<()> {
        self.member.change(&Change::Resume(queues), &self.by).await
    }

    /// What each worker does, by their machines and processes. It takes about a second: nobody knows how many there are.
    ///
    /// # Errors
    ///
    /// Where nobody could be asked.
    pub async fn workers(&mut self) -> Result<Vec<WorkerReport>> {
        let (mut replies, mut workers) = (self.member.ask().await?, Vec::new());
        while let Ok(Some(reply)) = timeout(REPLY_IDLE_TIMEOUT, replies.next()).await {
            workers.extend(WorkerReport::from_bytes(&reply));
        }
        workers.sort_by(|one, other| (&one.host, one.pid, &one.id).cmp(&(&other.host, other.pid, &other.id)));
        Ok(workers)
    }

    /// Waits until all workers have paused these queues, or go on with them, as long as `patience` allows.
    ///
    /// # Errors
    ///
    /// Where nobody could be asked.
    pub async fn until(&mut self, queues: &[String], is_paused: bool, patience: Duration) -> Result<Reached> {
        let deadline = Instant::now() + patience;
        loop {
            let reached = count_reached(&self.workers().await?, queues, is_paused);
            if reached.done == reached.workers || Instant::now() + REPLY_IDLE_TIMEOUT > deadline {
                return Ok(reached);
            }
        }
    }

    /// Returns the job that a schedule would enqueue now, or `None` if no worker has the schedule. Enqueues nothing.
    ///
    /// # Errors
    ///
    /// A connection error.
    pub async fn scheduled_job(&mut self, queue: &str, schedule: &str) -> Result<Option<Envelope>> {
        let (queue, schedule) = (queue.to_owned(), schedule.to_owned());
        let mut replies = self.member.ask_for(Request::Scheduled { queue, schedule, tick: now_ms() }).await?;
        // All workers create the same job, so the first answer is enough.
        let reply = timeout(FIRST_REPLY_TIMEOUT, replies.next()).await.ok().flatten();
        reply.map(|job| Envelope::from_bytes(&job)).transpose().map_err(Error::backend)
    }

    /// Enqueues the job of a schedule once, now, and returns its id. Returns `None` if no worker has the schedule. The
    /// next scheduled run stays.
    ///
    /// # Errors
    ///
    /// A connection error, or an error of [`Backend::publish`].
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

    /// Shuts a worker down, as SIGTERM does. Whether there is one with this id is for [`workers`](Self::workers) to say.
    ///
    /// # Errors
    ///
    /// Where it could not be told.
    pub async fn drain(&mut self, id: &str) -> Result<()> {
        self.member.request(Request::Drain(id.to_owned())).await
    }
}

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
