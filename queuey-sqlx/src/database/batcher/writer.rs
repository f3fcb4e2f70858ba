//! The task that commits one batch after the other.
//!
//! A writer has a task while it has work, and its next batch has whatever arrived during the previous batch. A batch that
//! fails for one of its rows leaves the writer, and is halved until that row is alone.

use std::{collections::VecDeque, iter, mem, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    runtime::Handle,
    sync::{Notify, Semaphore, oneshot},
    time::{Instant, sleep, timeout},
};

use crate::{
    Error,
    database::{
        batcher::{Batcher, RUNS, Reply, Request, STARTS, Written},
        bulk::{MAX_ROWS, halve},
        dialect::{Dialect, LockWait, Mode},
        failure::{Failure, TIMEOUT},
        lease::Route,
        pool::Pool,
        transaction::transact,
    },
};

/// Pause between two tries of a locked row.
const LOCKED_PAUSE: Duration = Duration::from_millis(100);

/// Pause after a read-only error. Each try costs the server a new connection.
const READ_ONLY_PAUSE: Duration = Duration::from_secs(1);

/// Time without a request after which a writer's task ends, and so returns its connection.
const REST_AFTER: Duration = Duration::from_millis(5);

/// Number of such times for which the task waits while a large pool has connections to spare. Taking one again costs a round trip.
const MAX_RESTS: u32 = 10;

/// Size from which a batch waits for no further request.
const AMPLE_BATCH: usize = 64;

/// Number of turns that other tasks get to add a request.
const GATHERING_TURNS: usize = 8;

/// Time after which a batch gets no further turn. Handlers that keep their threads busy make each turn long.
const MAX_GATHERING_TIME: Duration = Duration::from_millis(2);

/// Longest time for which ends let starts pass.
const MAX_END_DELAY: Duration = Duration::from_millis(3);

/// Time after which a busy writer returns its connection, because the pool retires old connections.
const MAX_KEPT_TIME: Duration = Duration::from_secs(1);

/// Requests with the senders of their replies.
type Entries<R> = Vec<(R, oneshot::Sender<Reply<R>>)>;

/// The statements for a batch.
#[derive(Clone, Copy)]
enum Way {
    Shortcut,
    Full(LockWait),
}

pub(super) struct Writer<R: Request> {
    route: Route,
    inbox: Mutex<Inbox<R>>,
    wake: Notify,
    /// Fires when the writer is no longer busy.
    idle: Notify,
    /// The one connection that the parts of failed batches share.
    turn: Arc<Semaphore>,
}

#[derive_where::derive_where(Default)]
struct Inbox<R: Request> {
    /// The prefetch bounds these, because a job waits for the reply to its request.
    requests: VecDeque<(R, oneshot::Sender<Reply<R>>)>,
    /// True if the next batch is written even without a request.
    needs_probe: bool,
    has_task: bool,
    /// True while requests wait or are being written.
    is_busy: bool,
}

impl<R: Request> Writer<R> {
    pub(super) fn new(route: Route, turn: Arc<Semaphore>) -> Arc<Self> {
        Arc::new(Writer { route, inbox: Mutex::default(), wake: Notify::new(), idle: Notify::new(), turn })
    }

    pub(super) fn push_back(
        self: &Arc<Self>,
        batcher: &Arc<Batcher<R>>,
        request: R,
    ) -> oneshot::Receiver<Reply<R>> {
        let (sender, reply) = oneshot::channel();
        self.add(batcher, |inbox| inbox.requests.push_back((request, sender)));
        reply
    }

    /// Queues a request ahead of any backlog.
    pub(super) fn push_front(
        self: &Arc<Self>,
        batcher: &Arc<Batcher<R>>,
        request: R,
    ) -> oneshot::Receiver<Reply<R>> {
        let (sender, reply) = oneshot::channel();
        self.add(batcher, |inbox| inbox.requests.push_front((request, sender)));
        reply
    }

    pub(super) fn probe(self: &Arc<Self>, batcher: &Arc<Batcher<R>>) {
        self.add(batcher, |inbox| inbox.needs_probe = true);
    }

    fn add(self: &Arc<Self>, batcher: &Arc<Batcher<R>>, add: impl FnOnce(&mut Inbox<R>)) {
        let Ok(runtime) = Handle::try_current() else { return };
        let mut inbox = self.inbox.lock();
        add(&mut inbox);
        inbox.is_busy = true;
        let has_task = mem::replace(&mut inbox.has_task, true);
        drop(inbox);
        if has_task {
            self.wake.notify_one();
        } else {
            runtime
                .spawn(WriterTask { batcher: batcher.clone(), writer: self.clone(), has_ended: false }.run());
        }
    }

    /// Waits a moment for the next batch. After `None`, the task must end.
    async fn next_batch(&self, batcher: &Batcher<R>) -> Option<Entries<R>> {
        let mut rests = 0;
        loop {
            if batcher.pool.is_large() {
                self.gather().await;
                self.let_starts_pass(batcher).await;
            }
            {
                let mut inbox = self.inbox.lock();
                let wanted =
                    iter::from_fn(|| inbox.requests.pop_front()).filter(|(_, sender)| !sender.is_closed());
                let batch = Vec::from_iter(wanted.take(MAX_ROWS));
                if mem::take(&mut inbox.needs_probe) || !batch.is_empty() {
                    return Some(batch);
                }
                inbox.is_busy = false;
                self.idle.notify_waiters();
                if rests == MAX_RESTS || rests > 0 && !batcher.pool.can_spare_one() {
                    inbox.has_task = false;
                    return None;
                }
            }
            if timeout(REST_AFTER, self.wake.notified()).await.is_err() {
                rests += 1;
            }
        }
    }

    /// Lets the jobs that have woken together share a batch. Otherwise the first goes alone, and the others wait for its commit.
    async fn gather(&self) {
        let mut size = self.inbox.lock().requests.len();
        let mut quiet_turns = 0;
        let deadline = Instant::now() + MAX_GATHERING_TIME;
        while (1..AMPLE_BATCH).contains(&size) && quiet_turns < GATHERING_TURNS && Instant::now() < deadline {
            tokio::task::yield_now().await;
            let earlier = mem::replace(&mut size, self.inbox.lock().requests.len());
            quiet_turns = if size > earlier { 0 } else { quiet_turns + 1 };
        }
    }

    /// Delays a small batch of usual ends while jobs start. The database syncs one commit at a time, and only a start holds a slot.
    async fn let_starts_pass(&self, batcher: &Batcher<R>) {
        let is_usual_end = |request: &R| request.affinity() == RUNS && request.has_shortcut();
        let may_wait = {
            let requests = &self.inbox.lock().requests;
            (1..AMPLE_BATCH).contains(&requests.len())
                && requests.iter().all(|(request, _)| is_usual_end(request))
        };
        let starts = &batcher.writers[usize::from(STARTS)];
        let idle = starts.idle.notified();
        if may_wait && starts.inbox.lock().is_busy {
            let _ = timeout(MAX_END_DELAY, idle).await;
        }
    }

    fn pool(&self, batcher: &Batcher<R>) -> Pool {
        match self.route {
            // A job that can't record its end would keep its shard and its keys from the other workers.
            Route::Regular if batcher.pool.is_occupied() => batcher.pool.outside(),
            Route::Regular => batcher.pool.clone(),
            Route::Rescue => batcher.pool.outside(),
        }
    }

    /// Writes a batch, first by the shortcut.
    async fn write(self: &Arc<Self>, batcher: &Arc<Batcher<R>>, pool: &Pool, mut batch: Entries<R>) {
        if pool.dialect() == Dialect::Postgres && batch.iter().any(|(request, _)| request.has_shortcut()) {
            let usual = batch.extract_if(.., |(request, _)| request.has_shortcut()).collect();
            batch.extend(self.write_or_split(batcher, pool, usual, Way::Shortcut).await);
            if batch.is_empty() {
                return;
            }
        }
        for part in divide::<R>(batch, pool.dialect()) {
            self.write_or_split(batcher, pool, part, Way::Full(LockWait::Brief)).await;
        }
    }

    /// Returns the requests that a shortcut has left. Leaves the batch to a task if one of its rows has caused an error.
    async fn write_or_split(
        self: &Arc<Self>,
        batcher: &Arc<Batcher<R>>,
        pool: &Pool,
        batch: Entries<R>,
        way: Way,
    ) -> Entries<R> {
        self.try_write(batcher, pool, batch, way).await.unwrap_or_else(|(batch, _)| {
            tokio::spawn(self.clone().write_in_parts(batcher.clone(), batch));
            Vec::new()
        })
    }

    /// Writes a batch, sends its replies, and returns the requests without one. Fails if one of its rows has caused an error.
    async fn try_write(
        &self,
        batcher: &Batcher<R>,
        pool: &Pool,
        batch: Entries<R>,
        way: Way,
    ) -> Result<Entries<R>, (Entries<R>, Error)> {
        let wait = if let Way::Full(wait) = way { wait } else { LockWait::Brief };
        let (requests, senders): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let writing = || {
            transact!(pool, Mode::Write(wait), |tx| {
                let replies = match (way, self.route) {
                    (Way::Shortcut, _) => return batcher.storage.shortcut(tx, &requests).await,
                    (_, Route::Regular) => batcher.storage.write(tx, &requests).await?,
                    (_, Route::Rescue) => batcher.storage.rescue(tx, &requests).await?,
                };
                Ok(replies.into_iter().map(Written::Done).collect())
            })
        };
        let written = pool.repeat_while_locked(wait, writing).await;
        if self.route == Route::Regular {
            *batcher.outage.lock() = match &written {
                Err(error) if Failure::of(error) == Failure::Timeout => {
                    Some((Instant::now(), error.to_string()))
                }
                _ => None,
            };
        }
        let mut left = Vec::new();
        match written {
            Ok(replies) => {
                for ((request, sender), reply) in requests.into_iter().zip(senders).zip(replies) {
                    match reply {
                        Written::Done(reply) => _ = sender.send(Ok(reply)),
                        Written::NeedsFullWrite => left.push((request, sender)),
                    }
                }
            }
            Err(error) if Failure::of(&error).concerns_a_row() => {
                return Err((requests.into_iter().zip(senders).collect(), error));
            }
            Err(error) => {
                for sender in senders {
                    let _ = sender.send(Err(error.to_string()));
                }
                if Failure::of(&error) == Failure::ReadOnly {
                    sleep(READ_ONLY_PAUSE).await;
                }
            }
        }
        Ok(left)
    }

    /// Halves a batch until each part succeeds, or is one faulty row. A locked row is tried until [`TIMEOUT`].
    async fn write_in_parts(self: Arc<Self>, batcher: Arc<Batcher<R>>, batch: Entries<R>) {
        let pool = self.pool(&batcher);
        let deadline = Instant::now() + TIMEOUT;
        let mut parts = VecDeque::from([batch]);
        while let Some(mut part) = parts.pop_front() {
            let turn = self.turn.acquire().await;
            part.retain(|(_, sender)| !sender.is_closed());
            if part.is_empty() {
                continue;
            }
            let Err((mut part, error)) =
                self.try_write(&batcher, &pool, part, Way::Full(LockWait::Minimal)).await
            else {
                continue;
            };
            drop(turn);
            if part.len() > 1 {
                let second = halve(&mut part, |(request, _)| request.shared_row())
                    .unwrap_or_else(|| part.split_off(part.len() / 2));
                parts.extend([part, second]);
            } else if Failure::of(&error) == Failure::Locked && Instant::now() < deadline {
                sleep(LOCKED_PAUSE / (1 + parts.len() as u32)).await;
                parts.push_back(part);
            } else if let Some((_, sender)) = part.pop() {
                let _ = sender.send(Err(error.to_string()));
            }
        }
    }
}

struct WriterTask<R: Request> {
    batcher: Arc<Batcher<R>>,
    writer: Arc<Writer<R>>,
    /// True if the task has ended by itself, and not with its runtime.
    has_ended: bool,
}

impl<R: Request> WriterTask<R> {
    async fn run(mut self) {
        let WriterTask { batcher, writer, .. } = &self;
        let mut pool = writer.pool(batcher).keeping();
        let mut kept_since = Instant::now();
        while let Some(batch) = writer.next_batch(batcher).await {
            if kept_since.elapsed() >= MAX_KEPT_TIME {
                pool = writer.pool(batcher).keeping();
                kept_since = Instant::now();
                batcher.storage.tick();
            }
            writer.write(batcher, &pool, batch).await;
            // The jobs that were just woken can then join the next batch.
            tokio::task::yield_now().await;
        }
        self.has_ended = true;
    }
}

impl<R: Request> Drop for WriterTask<R> {
    fn drop(&mut self) {
        if !self.has_ended {
            *self.writer.inbox.lock() = Inbox::default();
        }
    }
}

/// Gives the requests that [lock keys](Request::locks_key) a transaction of their own, if the database needs that.
fn divide<R: Request>(mut batch: Entries<R>, dialect: Dialect) -> Vec<Entries<R>> {
    let with_keys = batch.iter().filter(|(request, _)| request.locks_key()).count();
    if !dialect.ends_deadlocks_at_once() || with_keys == 0 || with_keys == batch.len() {
        return vec![batch];
    }
    let with_keys = batch.extract_if(.., |(request, _)| request.locks_key()).collect();
    vec![batch, with_keys]
}
