//! Writes the changes of all jobs of a tracker in batches, and renews the leases of its runs.
//!
//! Each job belongs to one *lane*, which keeps its requests in order. A lane has a task while it has work, and its next
//! batch has whatever arrived during the previous batch. With a second lane, worker and database don't take turns.
//! A batch that fails for one of its rows leaves the lane, and is halved until that row is alone.

use std::{
    collections::VecDeque,
    sync::{Arc, Weak, atomic::Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{BoxFuture, store::sql_millis as millis};
use tokio::{
    runtime::Handle,
    sync::{Notify, Semaphore, oneshot},
    time::{Instant, sleep, timeout_at},
};
use tracing::warn;
use uuid::Uuid;

use super::run::Run;
use crate::{
    Database, Error, Result,
    db::{
        LockWait,
        migration::{concerns_a_row, is_lock_timeout},
    },
    status::{
        Statuses,
        changes::{Replies, Request},
        cursors::{self, Save},
        job_row::{Admission, RunKey},
        jobs::MAX_ROWS,
        sql::TIMEOUT,
        sweep::SWEEP_FAILED,
    },
};

/// Pause between two tries of a locked row.
const LOCKED_PAUSE: Duration = Duration::from_millis(100);

/// Shortest interval between two writes of a job's progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which a busy tracker deletes old rows, for programs without a relay.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// Size of a pool from which a second lane may take a connection.
const MIN_CONNECTIONS_FOR_TWO_LANES: u32 = 8;

/// The reply to a request, or the database's error.
type Reply = Result<Option<Admission>, String>;

/// Requests, each with the sender of its reply if it awaits one.
type Batch = Vec<(Request, Option<oneshot::Sender<Reply>>)>;

/// The calls into a database of any type.
pub(super) trait Storage: Send + Sync {
    fn write<'a>(&'a self, requests: &'a [Request], wait: LockWait) -> BoxFuture<'a, Result<Replies>>;
    fn save<'a>(&'a self, run: RunKey, save: Option<Save<'a>>) -> BoxFuture<'a, Result<Option<String>>>;
    fn cursor(&self, row: Uuid) -> BoxFuture<'_, Result<Option<String>>>;
    fn tidy(&self) -> BoxFuture<'_, ()>;
}

impl<DB: Database> Storage for Statuses<DB> {
    fn write<'a>(&'a self, requests: &'a [Request], wait: LockWait) -> BoxFuture<'a, Result<Replies>> {
        Box::pin(self.apply(requests, wait))
    }

    fn save<'a>(&'a self, run: RunKey, save: Option<Save<'a>>) -> BoxFuture<'a, Result<Option<String>>> {
        Box::pin(cursors::save(&self.pool, run, save))
    }

    fn cursor(&self, row: Uuid) -> BoxFuture<'_, Result<Option<String>>> {
        Box::pin(cursors::read(&self.pool, row))
    }

    fn tidy(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(error) = self.sweep().await.err().filter(|_| !self.pool.is_closed()) {
                warn!(error, "{SWEEP_FAILED}; retrying");
            }
        })
    }
}

/// The requests and the runs of one tracker.
pub(super) struct Writer {
    pub(super) storage: Box<dyn Storage>,
    pub(super) lease: Duration,
    lanes: Vec<Lane>,
    /// The one connection that the parts of failed batches share.
    side: Semaphore,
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

impl Writer {
    pub(super) fn new<DB: Database>(statuses: Statuses<DB>, lease: Duration) -> Arc<Self> {
        let connections = statuses.pool.options().get_max_connections();
        let has_two = DB::LOCKS_ROWS && connections >= MIN_CONNECTIONS_FOR_TWO_LANES;
        let lanes = Vec::from_iter((0..=usize::from(has_two)).map(|_| Lane::default()));
        let (storage, side) = (Box::new(statuses), Semaphore::new(1));
        Arc::new(Writer { storage, lease, lanes, side, swept_at: Arc::default() })
    }

    /// Queues a request whose result doesn't matter.
    pub(super) fn send(self: &Arc<Self>, request: Request) {
        self.add(request.id, |work| work.requests.push_back((request, None)));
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

    /// Renews the lease of a run that the database has admitted.
    pub(super) fn keep(self: &Arc<Self>, run: &Arc<Run>) {
        self.add(run.key.0, |work| work.runs.push(Arc::downgrade(run)));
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

    async fn write(self: &Arc<Self>, batch: Batch) {
        if let Some((batch, _)) = self.try_write(batch, LockWait::Brief).await {
            tokio::spawn(self.clone().write_in_parts(batch));
        }
    }

    /// Writes a batch, and sends its replies. Returns the batch instead if one of its rows has caused an error.
    async fn try_write(&self, batch: Batch, wait: LockWait) -> Option<(Batch, Error)> {
        let awaited =
            batch.into_iter().filter(|(_, sender)| !sender.as_ref().is_some_and(|it| it.is_closed()));
        let (requests, senders): (Vec<_>, Vec<_>) = awaited.unzip();
        if requests.is_empty() {
            return None;
        }
        let replies = match self.storage.write(&requests, wait).await {
            Err(error) if concerns_a_row(&error) => {
                return Some((requests.into_iter().zip(senders).collect(), error));
            }
            replies => replies.map_err(|error| error.to_string()),
        };
        for (index, sender) in senders.into_iter().enumerate() {
            let reply = replies.as_ref().map(|replies| replies[index].clone()).map_err(String::clone);
            let _ = sender.map(|sender| sender.send(reply));
        }
        None
    }

    /// Halves a batch until each part succeeds, or is one faulty row. A locked row is tried until [`TIMEOUT`].
    async fn write_in_parts(self: Arc<Self>, batch: Batch) {
        let (mut parts, deadline) = (VecDeque::from([batch]), Instant::now() + TIMEOUT);
        while let Some(part) = parts.pop_front() {
            let turn = self.side.acquire().await;
            let Some((mut part, error)) = self.try_write(part, LockWait::Minimal).await else { continue };
            drop(turn);
            if part.len() > 1 {
                // The members of a group share its row.
                part.sort_by_key(|(request, _)| request.group());
                let middle = part[part.len() / 2].0.group();
                let ends = [
                    part.partition_point(|it| it.0.group() < middle),
                    part.partition_point(|it| it.0.group() <= middle),
                ];
                let second = part.split_off(
                    ends.into_iter().find(|end| (1..part.len()).contains(end)).unwrap_or(part.len() / 2),
                );
                parts.extend([part, second]);
            } else if is_lock_timeout(&error) && Instant::now() < deadline {
                sleep(LOCKED_PAUSE / (1 + parts.len() as u32)).await;
                parts.push_back(part);
            } else if let Some((_, Some(sender))) = part.pop() {
                let _ = sender.send(Err(error.to_string()));
            }
        }
    }

    fn sweep_if_due(self: &Arc<Self>) {
        let Ok(mut swept_at) = self.swept_at.clone().try_lock_owned() else { return };
        if swept_at.is_none_or(|at| at.elapsed() >= SWEEP_INTERVAL) {
            let writer = self.clone();
            tokio::spawn(async move {
                writer.storage.tidy().await;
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
