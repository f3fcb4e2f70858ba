//! Writes the requests of many jobs in batches, and renews their leases.
//!
//! A *writer* keeps its requests in order. A large pool has two, so that a start, which holds a slot, waits behind no end.
//!
//! On PostgreSQL, a writer first tries the *shortcut* of the usual requests: a script that takes one round trip with its commit.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use parking_lot::Mutex;
use queuey_core::BoxFuture;
use tokio::{
    sync::{Semaphore, oneshot, oneshot::error::TryRecvError},
    time::{Instant, timeout},
};
use uuid::Uuid;

use crate::{
    Result,
    database::{
        batcher::{renewer::Renewer, writer::Writer},
        failure::TIMEOUT,
        lease::{Lease, Route},
        pool::Pool,
        transaction::Transaction,
    },
};

mod writer;
mod renewer;

/// Time for which a timeout counts as an outage. A probe that times out too renews it.
const OUTAGE_TIME: Duration = TIMEOUT.saturating_add(Duration::from_secs(2));

/// The [affinity](Request::affinity) of the requests that start a job.
pub(crate) const STARTS: u8 = 0;

/// The affinity of the requests that renew or end a run.
pub(crate) const RUNS: u8 = 1;

/// A change that a batch can carry.
pub(crate) trait Request: Send + Sync + 'static {
    type Reply: Send + 'static;

    /// Returns the number that chooses the writer. Requests that must stay in order have the same number.
    fn affinity(&self) -> u8;

    /// Returns `false` for a request that always needs the full transaction.
    fn has_shortcut(&self) -> bool {
        false
    }

    /// Returns `true` if the request locks a unique key, and other requests may wait for the application. In one batch,
    /// they could deadlock with it.
    fn locks_key(&self) -> bool {
        false
    }

    /// Returns the id of a row that the request shares with those of other jobs.
    fn shared_row(&self) -> Option<Uuid> {
        None
    }
}

/// The result of one request in a batch that has committed.
pub(crate) enum Written<R: Request> {
    /// The request is applied, and has this reply.
    Done(R::Reply),
    /// The shortcut has left the request to [`Storage::write`].
    NeedsFullWrite,
}

/// The statements of a batch.
pub(crate) trait Storage<R: Request>: Send + Sync + 'static {
    /// Applies the requests, which may be none, and returns a reply for each.
    fn write<'a>(
        &'a self,
        tx: &'a mut Transaction<'_>,
        requests: &'a [R],
    ) -> BoxFuture<'a, Result<Vec<R::Reply>>>;

    /// Applies requests by their shortcut, and commits. Returns a result for each.
    fn shortcut<'a>(
        &'a self,
        _tx: &'a mut Transaction<'_>,
        requests: &'a [R],
    ) -> BoxFuture<'a, Result<Vec<Written<R>>>> {
        Box::pin(async { Ok(requests.iter().map(|_| Written::NeedsFullWrite).collect()) })
    }

    /// Applies the renewals of late leases, without waiting for a row that the application may have locked.
    fn rescue<'a>(
        &'a self,
        tx: &'a mut Transaction<'_>,
        renewals: &'a [R],
    ) -> BoxFuture<'a, Result<Vec<R::Reply>>> {
        self.write(tx, renewals)
    }

    /// Is called at least once a second while the batcher stays busy.
    fn tick(&self) {}
}

/// Something that keeps a lease through requests, until it is dropped or ends the lease.
pub(crate) trait LeaseHolder<R: Request>: Send + Sync {
    fn lease(&self) -> &Lease;

    /// Returns the request that extends the lease.
    fn renewal(&self) -> R;

    /// Returns `true` if a renewal would also store something new.
    fn has_news(&self) -> bool {
        false
    }

    fn on_renewal(&self, reply: Reply<R>);
}

/// The reply to a request, or the database's error.
pub(crate) type Reply<R> = Result<<R as Request>::Reply, String>;

/// The requests and the leases of one layer.
pub(crate) struct Batcher<R: Request> {
    pool: Pool,
    storage: Box<dyn Storage<R>>,
    writers: Vec<Arc<Writer<R>>>,
    rescuer: Arc<Writer<R>>,
    renewer: Renewer<R>,
    /// End and error of the last batch, if that has timed out.
    outage: Mutex<Option<(Instant, String)>>,
    /// The replies to the requests of [`send`](Self::send) that may be unwritten.
    sent: Mutex<VecDeque<oneshot::Receiver<Reply<R>>>>,
}

impl<R: Request> Batcher<R> {
    pub(crate) fn new(pool: &Pool, storage: impl Storage<R>) -> Arc<Self> {
        let count = if pool.is_large() { 2 } else { 1 };
        let turn = Arc::new(Semaphore::new(1));
        Arc::new(Batcher {
            pool: pool.clone(),
            storage: Box::new(storage),
            writers: (0..count).map(|_| Writer::new(Route::Regular, turn.clone())).collect(),
            rescuer: Writer::new(Route::Rescue, Arc::new(Semaphore::new(1))),
            renewer: Renewer::default(),
            outage: Mutex::default(),
            sent: Mutex::default(),
        })
    }

    /// Queues a request. The future resolves after its commit. Dropping the future may withdraw the request.
    pub(crate) fn request(self: &Arc<Self>, request: R) -> impl Future<Output = Reply<R>> + use<R> {
        let reply = self.writer_of(&request).push_back(self, request);
        async { reply.await.unwrap_or_else(|_| Err("the runtime of the layer has ended".to_owned())) }
    }

    /// Waits for the commit of a request, but no longer than for one transaction.
    pub(crate) async fn request_in_time(self: &Arc<Self>, request: R) -> Reply<R> {
        timeout(TIMEOUT, self.request(request)).await.map_err(|_| "the database has not replied in time")?
    }

    /// Queues requests together, and waits for all their commits.
    pub(crate) async fn request_all(self: &Arc<Self>, requests: Vec<R>) -> Result<(), String> {
        for reply in Vec::from_iter(requests.into_iter().map(|request| self.request(request))) {
            reply.await?;
        }
        Ok(())
    }

    /// Queues a request whose result doesn't matter.
    pub(crate) fn send(self: &Arc<Self>, request: R) {
        let reply = self.writer_of(&request).push_back(self, request);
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

    /// Fails at once during an outage, and probes the database then. A job that waited for the next timeout would keep
    /// its slot from the jobs that need no database. Also fails while the application holds the pool.
    pub(crate) fn check_outage(self: &Arc<Self>) -> Result<(), String> {
        if self.pool.is_occupied() {
            return Err("the application holds all connections of the pool".to_owned());
        }
        let outage = self.outage.lock().clone().filter(|(at, _)| at.elapsed() < OUTAGE_TIME);
        let Some((_, error)) = outage else { return Ok(()) };
        self.writers[0].probe(self);
        Err(error)
    }

    fn writer_of(&self, request: &R) -> &Arc<Writer<R>> {
        &self.writers[usize::from(request.affinity()) % self.writers.len()]
    }
}
