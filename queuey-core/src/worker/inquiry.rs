//! Asks the tasks that own a worker's deliveries about their jobs.
//!
//! The executor and each sequencer show their jobs only on request, so running a job costs nothing here.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, timeout},
};

use crate::{
    Delivery, clock,
    control::{BlockedKey, JobQuery, JobReport, JobStage},
    worker::{backlog::redelivery::redelivery_count, cancel::state::Cancellations},
};

/// Maximum time to wait for a task's findings. Operators wait 800 ms for a worker.
const INQUIRY_TIMEOUT: Duration = Duration::from_millis(500);

/// Maximum number of jobs in the findings of one task.
const MAX_JOBS: usize = 200;

/// The tasks that own deliveries.
#[derive(Default)]
pub(crate) struct Inquiries(Mutex<Vec<mpsc::Sender<Inquiry>>>);

/// A request to one task. The task [shows](Self::show) each of its jobs, and then [replies](Self::reply).
pub(crate) struct Inquiry {
    query: Arc<JobQuery>,
    cancellations: Option<Arc<Cancellations>>,
    pub(crate) findings: Findings,
    reply: oneshot::Sender<Findings>,
}

/// The selected jobs, and figures of all jobs.
#[derive(Default)]
pub(crate) struct Findings {
    pub(crate) jobs: Vec<JobReport>,
    pub(crate) omitted: u64,
    /// True if a task didn't reply in time.
    pub(crate) is_partial: bool,
    pub(crate) longest_run: Option<Duration>,
    pub(crate) queues: BTreeMap<&'static str, WaitingJobs>,
    /// The indexes of the paused queues of which the executor has only running jobs.
    pub(crate) returned: BTreeSet<usize>,
}

/// Figures of the jobs of one queue that wait in the worker.
#[derive(Default)]
pub(crate) struct WaitingJobs {
    /// Number of jobs that aren't due yet.
    pub(crate) delayed: u64,
    /// Time at which the oldest due job that waits for its key was due.
    pub(crate) oldest_due_ms: Option<u64>,
    pub(crate) blocked: Option<BlockedKey>,
}

/// Stage of a job, with its start and the label and the words of its reason.
#[derive(Clone, Copy)]
pub(crate) struct Position<'a> {
    pub(crate) stage: JobStage,
    pub(crate) since: Instant,
    pub(crate) reason: (&'a str, &'a str),
    pub(crate) due_ms: Option<u64>,
}

impl Inquiries {
    /// Registers a task until the receiver is dropped.
    pub(crate) fn subscribe(&self) -> mpsc::Receiver<Inquiry> {
        let (sender, receiver) = mpsc::channel(1);
        let mut tasks = self.0.lock();
        tasks.retain(|task| !task.is_closed());
        tasks.push(sender);
        receiver
    }

    /// Sends an inquiry to each task at once, and returns the future of their combined findings.
    pub(crate) fn ask(
        &self,
        query: &JobQuery,
        cancellations: Option<&Arc<Cancellations>>,
    ) -> impl Future<Output = Findings> + use<> {
        let query = Arc::new(query.clone());
        let send = |task: &mpsc::Sender<Inquiry>| {
            let (reply, replied) = oneshot::channel();
            let cancellations = cancellations.cloned();
            // A task that has yet to take the previous inquiry counts as late.
            let _ = task.try_send(Inquiry {
                query: query.clone(),
                cancellations,
                findings: Findings::default(),
                reply,
            });
            timeout(INQUIRY_TIMEOUT, replied)
        };
        let replies = join_all(self.0.lock().iter().filter(|task| !task.is_closed()).map(send));
        async move {
            let mut all = Findings::default();
            for reply in replies.await {
                match reply {
                    Ok(Ok(findings)) => all = all.plus(findings),
                    _ => all.is_partial = true,
                }
            }
            all
        }
    }
}

impl Inquiry {
    /// Adds a job of `queue` to the findings if the query selects it.
    pub(crate) fn show(&mut self, delivery: &dyn Delivery, queue: &str, position: Position<'_>) {
        let job = delivery.envelope();
        let tags = self.query.tags_of(job);
        let is_running = position.stage == JobStage::Running;
        if !(self.selects_id(job.job_id) || !tags.is_empty() || (is_running && self.query.activity)) {
            return;
        }
        if self.findings.jobs.len() >= MAX_JOBS && !self.selects_id(job.job_id) {
            self.findings.omitted += 1;
            return;
        }
        let (reason, detail) = position.reason;
        self.findings.jobs.push(JobReport {
            redeliveries: redelivery_count(delivery),
            reason: reason.to_owned(),
            detail: detail.to_owned(),
            since_ms: Some(clock::now_ms().saturating_sub(clock::millis(position.since.elapsed()))),
            due_ms: position.due_ms,
            is_cancelled: self.cancellations.as_ref().is_some_and(|known| known.contains(job)),
            tags,
            payload: self.query.payload_of(job),
            ..JobReport::of(job, queue, position.stage)
        });
    }

    pub(crate) fn selects_id(&self, id: uuid::Uuid) -> bool {
        self.query.ids.contains(&id)
    }

    pub(crate) fn reply(self) {
        // The listener may have stopped waiting.
        let _ = self.reply.send(self.findings);
    }
}

impl Findings {
    /// Adds the findings of another task. Only one task has figures of a queue.
    fn plus(mut self, other: Findings) -> Findings {
        self.jobs.extend(other.jobs);
        self.queues.extend(other.queues);
        self.returned.extend(other.returned);
        Findings {
            omitted: self.omitted + other.omitted,
            is_partial: self.is_partial || other.is_partial,
            longest_run: self.longest_run.max(other.longest_run),
            ..self
        }
    }
}

impl<'a> Position<'a> {
    pub(crate) fn running(since: Instant) -> Self {
        Position { stage: JobStage::Running, since, reason: ("", ""), due_ms: None }
    }

    pub(crate) fn waiting(since: Instant, reason: (&'a str, &'a str)) -> Self {
        Position { stage: JobStage::Waiting, since, reason, due_ms: None }
    }
}
