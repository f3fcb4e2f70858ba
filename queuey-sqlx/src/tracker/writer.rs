//! Writes the changes of all jobs of a tracker in batches, and renews the leases of its runs.
//!
//! Each job belongs to one *lane*, which keeps its requests in order. A lane has a task while it has work, and its next
//! batch has whatever arrived during the previous batch. With a second lane, worker and database don't take turns.

use std::{
    collections::VecDeque,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{BoxFuture, status::Fraction, store::sql_millis as millis};
use sqlx::Pool;
use tokio::{
    runtime::Handle,
    sync::{Notify, oneshot},
    time::{Instant, timeout_at},
};
use uuid::Uuid;

use crate::{
    Database, Result,
    status::{
        changes::{self, Replies, Request},
        cursors,
        job_row::{Admission, Change, Reporter},
        jobs::MAX_ROWS,
        sweep::sweep,
    },
};

/// Shortest interval between two writes of a job's progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which a busy tracker deletes old rows, for programs without a relay.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// Size of a pool from which a second lane may take a connection.
const MIN_CONNECTIONS_FOR_TWO_LANES: u32 = 8;

/// The reply to a request, or the database's error.
type Reply = Result<Option<Admission>, String>;

/// The calls into a database of any type.
pub(super) trait Storage: Send + Sync {
    fn apply<'a>(&'a self, requests: &'a [Request], retention: Duration) -> BoxFuture<'a, Result<Replies>>;
    fn save<'a>(&'a self, run: (Uuid, i64), cursor: Option<&'a str>)
    -> BoxFuture<'a, Result<Option<String>>>;
    fn sweep(&self) -> BoxFuture<'_, ()>;
}

impl<DB: Database> Storage for Pool<DB> {
    fn apply<'a>(&'a self, requests: &'a [Request], retention: Duration) -> BoxFuture<'a, Result<Replies>> {
        Box::pin(changes::apply(self, requests, retention))
    }

    fn save<'a>(
        &'a self,
        run: (Uuid, i64),
        cursor: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Option<String>>> {
        Box::pin(cursors::save(self, run, cursor))
    }

    fn sweep(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { _ = sweep(self, false).await })
    }
}

/// The requests and the runs of one tracker.
pub(super) struct Writer {
    pub(super) storage: Box<dyn Storage>,
    pub(super) lease: Duration,
    pub(super) retention: Duration,
    lanes: Vec<Lane>,
    /// End of the last sweep. A running sweep holds the lock.
    swept_at: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

#[derive(Default)]
struct Lane {
    work: Mutex<Work>,
    wake: Notify,
}

#[derive(Default)]
struct Work {
    /// The prefetch bounds these, because a job waits for the reply to its request.
    requests: VecDeque<(Request, Option<oneshot::Sender<Reply>>)>,
    runs: Vec<Weak<Run>>,
    has_task: bool,
}

/// One run of a job. It keeps its lease until it is dropped or has reported its outcome.
pub(super) struct Run {
    pub(super) writer: Arc<Writer>,
    /// The job's id and the run's number.
    pub(super) key: (Uuid, i64),
    pub(super) state: Mutex<RunState>,
    pub(super) has_ended: AtomicBool,
}

/// The values of a run that its handler changes.
#[derive(Default)]
pub(super) struct RunState {
    pub(super) cursor: Option<String>,
    pub(super) progress: Option<Fraction>,
    /// `None` unless the last save of a cursor has failed.
    pub(super) failed_save: Option<FailedSave>,
    /// Time and progress of the last renewal.
    renewed: Option<(Instant, Option<Fraction>)>,
}

/// Reason for which a cursor was not saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailedSave {
    Superseded,
    /// The save waited too long, in an outage or for the handler's own transaction.
    TimedOut,
    Outage,
}

impl Writer {
    pub(super) fn new<DB: Database>(pool: Pool<DB>, lease: Duration, retention: Duration) -> Arc<Self> {
        let has_two = DB::LOCKS_ROWS && pool.options().get_max_connections() >= MIN_CONNECTIONS_FOR_TWO_LANES;
        let lanes = Vec::from_iter((0..=usize::from(has_two)).map(|_| Lane::default()));
        Arc::new(Writer { storage: Box::new(pool), lease, retention, lanes, swept_at: Arc::default() })
    }

    /// Queues a request. The future resolves after its commit. Dropping the future may withdraw the request.
    pub(super) fn request(self: &Arc<Self>, request: Request) -> impl Future<Output = Reply> + use<> {
        let (sender, reply) = oneshot::channel();
        self.add(request.id, |work| work.requests.push_back((request, Some(sender))));
        async { reply.await.unwrap_or_else(|_| Err("the runtime of the tracker has ended".to_owned())) }
    }

    /// Queues requests together, and waits for all their commits.
    pub(super) async fn request_all(self: &Arc<Self>, requests: Vec<Request>) -> Result<(), String> {
        for reply in Vec::from_iter(requests.into_iter().map(|request| self.request(request))) {
            reply.await?;
        }
        Ok(())
    }

    /// Registers a run that the database has admitted.
    pub(super) fn begin_run(self: &Arc<Self>, key: (Uuid, i64)) -> Arc<Run> {
        let state = Mutex::new(RunState { renewed: Some((Instant::now(), None)), ..RunState::default() });
        let run = Arc::new(Run { writer: self.clone(), key, state, has_ended: AtomicBool::new(false) });
        self.add(key.0, |work| work.runs.push(Arc::downgrade(&run)));
        run
    }

    fn add(self: &Arc<Self>, job_id: Uuid, add: impl FnOnce(&mut Work)) {
        let Ok(runtime) = Handle::try_current() else { return };
        let lane = usize::from(job_id.as_bytes()[15]) % self.lanes.len();
        let mut work = self.lanes[lane].work.lock();
        add(&mut work);
        let has_task = std::mem::replace(&mut work.has_task, true);
        drop(work);
        if has_task {
            self.lanes[lane].wake.notify_one();
        } else {
            runtime.spawn(Task { writer: Some(self.clone()), lane }.run());
        }
    }

    /// Queues the renewals that are due.
    fn renew_runs(&self, lane: &Lane) {
        let mut work = lane.work.lock();
        work.runs.retain(|run| run.strong_count() > 0);
        let runs = Vec::from_iter(work.runs.iter().filter_map(Weak::upgrade));
        // Dropping a run takes this lock.
        drop(work);
        let due = runs.iter().filter(|run| !run.has_ended.load(Relaxed) && run.take_renewal());
        let renewals = Vec::from_iter(due.map(|run| (run.renewal(millis(self.lease)), None)));
        lane.work.lock().requests.extend(renewals);
    }

    async fn write(&self, batch: Vec<(Request, Option<oneshot::Sender<Reply>>)>) {
        let awaited =
            batch.into_iter().filter(|(_, sender)| !sender.as_ref().is_some_and(|it| it.is_closed()));
        let (requests, senders): (Vec<_>, Vec<_>) = awaited.unzip();
        if requests.is_empty() {
            return;
        }
        let replies = self.storage.apply(&requests, self.retention).await.map_err(|error| error.to_string());
        for (index, sender) in senders.into_iter().enumerate() {
            let reply = replies.as_ref().map(|replies| replies[index].clone()).map_err(String::clone);
            let _ = sender.map(|sender| sender.send(reply));
        }
    }

    fn sweep_if_due(self: &Arc<Self>) {
        let Ok(mut swept_at) = self.swept_at.clone().try_lock_owned() else { return };
        if swept_at.is_none_or(|at| at.elapsed() >= SWEEP_INTERVAL) {
            let writer = self.clone();
            tokio::spawn(async move {
                writer.storage.sweep().await;
                *swept_at = Some(Instant::now());
            });
        }
    }
}

/// The task of a lane.
struct Task {
    /// `None` after the task has ended by itself, and not with its runtime.
    writer: Option<Arc<Writer>>,
    lane: usize,
}

impl Task {
    async fn run(mut self) {
        let Some(writer) = self.writer.clone() else { return };
        let lane = &writer.lanes[self.lane];
        let interval = PROGRESS_INTERVAL.min(writer.lease / 3);
        let mut next_tick = Instant::now() + interval;
        loop {
            if Instant::now() >= next_tick {
                writer.renew_runs(lane);
                writer.sweep_if_due();
                next_tick = Instant::now() + interval;
            }
            let batch = {
                let mut work = lane.work.lock();
                if work.requests.is_empty() && work.runs.is_empty() {
                    (work.has_task, self.writer) = (false, None);
                    return;
                }
                let count = work.requests.len().min(MAX_ROWS);
                Vec::from_iter(work.requests.drain(..count))
            };
            if batch.is_empty() {
                let _ = timeout_at(next_tick, lane.wake.notified()).await;
            } else {
                writer.write(batch).await;
            }
            // The jobs that were just woken can then join the next batch.
            tokio::task::yield_now().await;
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        if let Some(writer) = &self.writer {
            let mut work = writer.lanes[self.lane].work.lock();
            work.has_task = false;
            work.requests.clear();
        }
    }
}

impl Run {
    pub(super) fn reporter(&self) -> Reporter {
        Reporter { run: self.key.1, progress: self.state.lock().progress }
    }

    /// Returns `true`, and records a renewal, if the lease is due for one or the progress has changed.
    fn take_renewal(&self) -> bool {
        let mut state = self.state.lock();
        let is_due = state.renewed.is_none_or(|(at, progress)| {
            let age = at.elapsed();
            age >= self.writer.lease / 3 || progress != state.progress
        });
        if is_due {
            state.renewed = Some((Instant::now(), state.progress));
        }
        is_due
    }

    fn renewal(&self, lease: i64) -> Request {
        Request { id: self.key.0, names: None, change: Change::Renew { by: self.reporter(), lease } }
    }
}

impl Drop for Run {
    /// Ends the lease of a run that was aborted or has lost its delivery.
    fn drop(&mut self) {
        if !self.has_ended.load(Relaxed) {
            let release = self.renewal(0);
            self.writer.add(self.key.0, |work| work.requests.push_back((release, None)));
        }
    }
}
