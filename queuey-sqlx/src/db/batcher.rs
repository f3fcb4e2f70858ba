//! Writes the requests of many jobs in batches, and renews their leases.
//!
//! Each job belongs to one *lane*, which keeps its requests in order. A lane has a task while it has work, and its next
//! batch has whatever arrived during the previous batch. With a second lane, worker and database don't take turns.
//! A batch that fails for one of its rows leaves the lane, and is halved until that row is alone.

use std::{
    collections::VecDeque,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::BoxFuture;
use sqlx::Pool;
use tokio::{
    runtime::Handle,
    sync::{
        Notify, Semaphore,
        oneshot::{self, error::TryRecvError},
    },
    time::{Instant, sleep, timeout_at},
};
use uuid::Uuid;

use super::{
    LockWait, MAX_ROWS, TIMEOUT, is_timeout,
    migration::{concerns_a_row, is_lock_timeout},
    write::is_large,
};
use crate::{Database, Error, Result};

/// Pause between two tries of a locked row.
const LOCKED_PAUSE: Duration = Duration::from_millis(100);

/// Longest interval at which the leases are asked for their renewals.
pub(crate) const MAX_TICK: Duration = Duration::from_secs(1);

/// Time for which a timeout counts as an outage. A probe that times out too renews it.
const OUTAGE_TIME: Duration = TIMEOUT.saturating_add(Duration::from_secs(2));

/// Time without a request after which a lane gives its connection back.
const REST_AFTER: Duration = Duration::from_millis(5);

/// A change that a batch can carry.
pub(crate) trait Request: Send + Sync + 'static {
    type Reply: Send + 'static;

    /// Returns a random number that all requests of the job share.
    fn lane(&self) -> u8;

    /// Returns the id of a row that the request shares with those of other jobs.
    fn shared_row(&self) -> Option<Uuid> {
        None
    }
}

/// The calls into a database of any type.
pub(crate) trait Storage<R: Request>: Send + Sync + 'static {
    /// Commits the requests, which may be none, and returns a reply for each.
    fn write<'a>(&'a self, requests: &'a [R], wait: LockWait) -> BoxFuture<'a, Result<Vec<R::Reply>>>;

    /// Returns the connections that batches have kept to the pool.
    fn rest(&self);

    /// Is called at each tick of a busy lane.
    fn tick(&self) {}
}

/// Something that stays alive through requests, until it is dropped.
pub(crate) trait Lease<R: Request>: Send + Sync {
    /// Returns the request that is due at this tick, if any.
    fn renewal(self: Arc<Self>) -> Option<Entry<R>>;
}

/// The reply to a request, or the database's error.
pub(crate) type Reply<R> = Result<<R as Request>::Reply, String>;

/// A request, with the sender of its reply if it awaits one.
pub(crate) type Entry<R> = (R, Option<oneshot::Sender<Reply<R>>>);

/// The requests and the leases of one layer.
pub(crate) struct Batcher<R: Request> {
    storage: Box<dyn Storage<R>>,
    tick: Duration,
    lanes: Vec<Lane<R>>,
    /// The one connection that the parts of failed batches share.
    side: Semaphore,
    /// End and error of the last batch, if that has timed out.
    outage: Mutex<Option<(Instant, String)>>,
    /// The replies to the requests of [`send`](Self::send) that may be unwritten.
    sent: Mutex<VecDeque<oneshot::Receiver<Reply<R>>>>,
}

#[derive_where::derive_where(Default)]
struct Lane<R: Request> {
    work: Mutex<Work<R>>,
    wake: Notify,
}

#[derive_where::derive_where(Default)]
struct Work<R: Request> {
    /// The prefetch bounds these, because a job waits for the reply to its request.
    requests: VecDeque<Entry<R>>,
    leases: Vec<Weak<dyn Lease<R>>>,
    /// True if the next batch is written even without a request.
    needs_probe: bool,
    has_task: bool,
}

impl<R: Request> Batcher<R> {
    /// Creates a batcher whose leases last at least `lease`.
    pub(crate) fn new<DB: Database>(pool: &Pool<DB>, storage: impl Storage<R>, lease: Duration) -> Arc<Self> {
        Arc::new(Batcher {
            storage: Box::new(storage),
            tick: MAX_TICK.min(lease / 3),
            lanes: Vec::from_iter((0..=usize::from(is_large(pool))).map(|_| Lane::default())),
            side: Semaphore::new(1),
            outage: Mutex::default(),
            sent: Mutex::default(),
        })
    }

    /// Queues a request whose result doesn't matter.
    pub(crate) fn send(self: &Arc<Self>, request: R) {
        self.send_in(request.lane(), request);
    }

    /// Queues such a request in the lane of its job, which the request doesn't know.
    pub(crate) fn send_in(self: &Arc<Self>, lane: u8, request: R) {
        let (sender, reply) = oneshot::channel();
        self.add(lane, |work| work.requests.push_back((request, Some(sender))));
        let mut sent = self.sent.lock();
        while sent.front_mut().is_some_and(|reply| !matches!(reply.try_recv(), Err(TryRecvError::Empty))) {
            sent.pop_front();
        }
        sent.push_back(reply);
    }

    /// Waits until the requests of [`send`](Self::send) are written or have failed.
    pub(crate) async fn flush(&self) {
        let sent = std::mem::take(&mut *self.sent.lock());
        // A caller that gives up must not withdraw the requests.
        let _ = tokio::spawn(async {
            for reply in sent {
                let _ = reply.await;
            }
        })
        .await;
    }

    /// Queues a request. The future resolves after its commit. Dropping the future may withdraw the request.
    pub(crate) fn request(self: &Arc<Self>, request: R) -> impl Future<Output = Reply<R>> + use<R> {
        let (sender, reply) = oneshot::channel();
        self.add(request.lane(), |work| work.requests.push_back((request, Some(sender))));
        async { reply.await.unwrap_or_else(|_| Err("the runtime of the layer has ended".to_owned())) }
    }

    /// Queues requests together, and waits for all their commits.
    pub(crate) async fn request_all(self: &Arc<Self>, requests: Vec<R>) -> Result<(), String> {
        for reply in Vec::from_iter(requests.into_iter().map(|request| self.request(request))) {
            reply.await?;
        }
        Ok(())
    }

    /// Fails at once during an outage, and probes the database then. A job that waited for the next timeout would keep
    /// its slot from the jobs that need no database.
    pub(crate) fn check_outage(self: &Arc<Self>) -> Result<(), String> {
        let outage = self.outage.lock().clone().filter(|(at, _)| at.elapsed() < OUTAGE_TIME);
        let Some((_, error)) = outage else { return Ok(()) };
        self.add(0, |work| work.needs_probe = true);
        Err(error)
    }

    /// Renews a lease in the lane of its job.
    pub(crate) fn keep(self: &Arc<Self>, lane: u8, lease: &Arc<impl Lease<R> + 'static>) {
        let lease = Arc::downgrade(lease);
        self.add(lane, |work| work.leases.push(lease));
    }

    fn add(self: &Arc<Self>, lane: u8, add: impl FnOnce(&mut Work<R>)) {
        let Ok(runtime) = Handle::try_current() else { return };
        let lane = usize::from(lane) % self.lanes.len();
        let mut work = self.lanes[lane].work.lock();
        add(&mut work);
        let has_task = std::mem::replace(&mut work.has_task, true);
        drop(work);
        if has_task {
            self.lanes[lane].wake.notify_one();
        } else {
            runtime.spawn(Task { batcher: Some(self.clone()), lane }.run());
        }
    }

    /// Writes a batch, and sends its replies. Returns the batch instead if one of its rows has caused an error.
    async fn try_write(&self, batch: Vec<Entry<R>>, wait: LockWait) -> Option<(Vec<Entry<R>>, Error)> {
        let (requests, senders): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let written = self.storage.write(&requests, wait).await;
        *self.outage.lock() = written
            .as_ref()
            .err()
            .filter(|it| is_timeout(it))
            .map(|error| (Instant::now(), error.to_string()));
        match written {
            Ok(replies) => {
                for (sender, reply) in senders.into_iter().zip(replies) {
                    let _ = sender.map(|sender| sender.send(Ok(reply)));
                }
            }
            Err(error) if concerns_a_row(&error) => {
                return Some((requests.into_iter().zip(senders).collect(), error));
            }
            Err(error) => {
                senders.into_iter().flatten().for_each(|sender| _ = sender.send(Err(error.to_string())));
            }
        }
        None
    }

    /// Halves a batch until each part succeeds, or is one faulty row. A locked row is tried until [`TIMEOUT`].
    async fn write_in_parts(self: Arc<Self>, batch: Vec<Entry<R>>) {
        let (mut parts, deadline) = (VecDeque::from([batch]), Instant::now() + TIMEOUT);
        while let Some(mut part) = parts.pop_front() {
            let turn = self.side.acquire().await;
            part.retain(is_wanted);
            if part.is_empty() {
                continue;
            }
            let Some((mut part, error)) = self.try_write(part, LockWait::Minimal).await else { continue };
            drop(turn);
            if part.len() > 1 {
                let second = split(&mut part);
                parts.extend([part, second]);
            } else if is_lock_timeout(&error) && Instant::now() < deadline {
                sleep(LOCKED_PAUSE / (1 + parts.len() as u32)).await;
                parts.push_back(part);
            } else if let Some((_, Some(sender))) = part.pop() {
                let _ = sender.send(Err(error.to_string()));
            }
        }
    }
}

impl<R: Request> Lane<R> {
    /// Queues the renewals that are due, ahead of any backlog.
    fn renew(&self) {
        let mut work = self.work.lock();
        work.leases.retain(|lease| lease.strong_count() > 0);
        let leases = Vec::from_iter(work.leases.iter().filter_map(Weak::upgrade));
        // Dropping a lease takes this lock.
        drop(work);
        let renewals = Vec::from_iter(leases.into_iter().filter_map(Lease::renewal));
        let mut work = self.work.lock();
        renewals.into_iter().for_each(|renewal| work.requests.push_front(renewal));
    }
}

fn is_wanted<R: Request>((_, sender): &Entry<R>) -> bool {
    !sender.as_ref().is_some_and(oneshot::Sender::is_closed)
}

/// Takes about half of a part. The requests that share a row stay together while there are others.
fn split<R: Request>(part: &mut Vec<Entry<R>>) -> Vec<Entry<R>> {
    part.sort_by_key(|(request, _)| request.shared_row());
    let row = part[part.len() / 2].0.shared_row();
    let ends = [
        part.partition_point(|it| it.0.shared_row() < row),
        part.partition_point(|it| it.0.shared_row() <= row),
    ];
    part.split_off(ends.into_iter().find(|end| (1..part.len()).contains(end)).unwrap_or(part.len() / 2))
}

/// The task of a lane.
struct Task<R: Request> {
    /// `None` after the task has ended by itself, and not with its runtime.
    batcher: Option<Arc<Batcher<R>>>,
    lane: usize,
}

impl<R: Request> Task<R> {
    async fn run(mut self) {
        let Some(batcher) = self.batcher.clone() else { return };
        let (lane, mut next_tick) = (&batcher.lanes[self.lane], Instant::now() + batcher.tick);
        let mut is_resting = true;
        loop {
            if Instant::now() >= next_tick {
                lane.renew();
                batcher.storage.tick();
                // The pool retires old connections.
                batcher.storage.rest();
                next_tick = Instant::now() + batcher.tick;
            }
            let (mut batch, needs_probe) = {
                let mut work = lane.work.lock();
                if work.requests.is_empty() && work.leases.is_empty() && !work.needs_probe && is_resting {
                    (work.has_task, self.batcher) = (false, None);
                    return;
                }
                let count = work.requests.len().min(MAX_ROWS);
                (Vec::from_iter(work.requests.drain(..count)), std::mem::take(&mut work.needs_probe))
            };
            if batch.is_empty() && !needs_probe {
                let end = if is_resting { next_tick } else { Instant::now() + REST_AFTER };
                if timeout_at(end, lane.wake.notified()).await.is_err() {
                    batcher.storage.rest();
                    is_resting = true;
                }
                continue;
            }
            is_resting = false;
            batch.retain(is_wanted);
            if (needs_probe || !batch.is_empty())
                && let Some((batch, _)) = batcher.try_write(batch, LockWait::Brief).await
            {
                tokio::spawn(batcher.clone().write_in_parts(batch));
            }
            // The jobs that were just woken can then join the next batch.
            tokio::task::yield_now().await;
        }
    }
}

impl<R: Request> Drop for Task<R> {
    fn drop(&mut self) {
        if let Some(batcher) = &self.batcher {
            let mut work = batcher.lanes[self.lane].work.lock();
            work.has_task = false;
            work.requests.clear();
            batcher.storage.rest();
        }
    }
}
