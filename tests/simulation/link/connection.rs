//! One simulated connection: two pipes with latency, whose ends can close separately.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::{
    Stream, StreamExt,
    stream::{self, BoxStream},
};
use queuey::{Error, Result};
use queuey_core::backend::{Delivery, Lock};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;

use super::Watched;

type Action = Box<dyn FnOnce() + Send>;

/// Subscription, shard and number of a delivery.
pub(super) type Tag = (usize, usize, usize);

pub(super) struct Connection {
    /// Fires when the broker has dropped the connection.
    pub(super) closed_by_broker: CancellationToken,
    /// Fires when the worker knows that the connection is lost.
    pub(super) closed: CancellationToken,
    /// The broker's deliveries. Dropping one requeues it.
    pub(super) unacked: Mutex<BTreeMap<Tag, Box<dyn Delivery>>>,
    /// The broker's locks, by number.
    locks: Mutex<BTreeMap<usize, Lock>>,
    last_number: Mutex<usize>,
    one_way: Duration,
    up: mpsc::UnboundedSender<(Instant, Action)>,
    down: mpsc::UnboundedSender<(Instant, Action)>,
}

/// Guard whose drop ends a subscription, as soon as that reaches the broker.
struct OnUnsubscribe(Arc<Connection>, CancellationToken);

/// Guard whose drop releases the lock with this number, as soon as that reaches the broker.
struct OnUnlock(Arc<Connection>, usize);

impl Connection {
    pub(super) fn open(one_way: Duration, is_frozen: &Watched<bool>) -> Arc<Self> {
        let (closed_by_broker, closed) = (CancellationToken::new(), CancellationToken::new());
        let (up, down) = (spawn_pipe(is_frozen, &closed_by_broker), spawn_pipe(is_frozen, &closed));
        let (unacked, locks, last_number) = Default::default();
        Arc::new(Connection { closed_by_broker, closed, unacked, locks, last_number, one_way, up, down })
    }

    /// Ends the broker's subscriptions and locks, and requeues the deliveries.
    pub(super) fn close_at_broker(&self) {
        self.closed_by_broker.cancel();
        self.unacked.lock().unwrap().clear();
        self.locks.lock().unwrap().clear();
    }

    /// Keeps a lock at the broker for as long as the connection, and returns the worker's side.
    pub(super) fn keep_lock(self: &Arc<Self>, lock: Lock) -> Lock {
        let number = self.next_number();
        self.locks.lock().unwrap().insert(number, lock);
        Lock::new(OnUnlock(self.clone(), number)).lost_at(self.closed.clone().cancelled_owned())
    }

    pub(super) fn next_number(&self) -> usize {
        let mut last = self.last_number.lock().unwrap();
        *last += 1;
        *last
    }

    /// Runs an action when it reaches the broker. Actions keep their order.
    pub(super) fn send_up(&self, action: impl FnOnce() + Send + 'static) {
        let _ = self.up.send((Instant::now() + self.one_way, Box::new(action)));
    }

    pub(super) fn send_down(&self, action: impl FnOnce() + Send + 'static) {
        let _ = self.down.send((Instant::now() + self.one_way, Box::new(action)));
    }

    /// Runs `at_broker` between the two halves of a round trip.
    pub(super) async fn call<T>(&self, at_broker: impl Future<Output = Result<T>>) -> Result<T> {
        let ((arrive, arrived), (answer, answered)) = (oneshot::channel(), oneshot::channel());
        let round_trip = async {
            self.send_up(move || _ = arrive.send(()));
            arrived.await.ok().filter(|()| !self.closed_by_broker.is_cancelled())?;
            let result = at_broker.await;
            self.send_down(move || _ = answer.send(()));
            answered.await.ok().map(|()| result)
        };
        tokio::select! {
            biased;
            () = self.closed.cancelled() => Err(Error::NotConnected),
            Some(result) = round_trip => result,
        }
    }

    /// Polls `source` at the broker, and returns its items as the worker receives them.
    pub(super) fn relay<T: Send + 'static>(
        self: &Arc<Self>,
        source: impl Stream<Item = T> + Send + 'static,
    ) -> BoxStream<'static, T> {
        let ((items, mut received), ended) = (mpsc::unbounded_channel(), self.closed_by_broker.child_token());
        let (connection, guard) = (self.clone(), OnUnsubscribe(self.clone(), ended.clone()));
        tokio::spawn(async move {
            let mut source = Box::pin(source.take_until(ended.cancelled()));
            while let Some(item) = source.next().await {
                let items = items.clone();
                connection.send_down(move || _ = items.send(Some(item)));
            }
            if !ended.is_cancelled() {
                connection.send_down(move || _ = items.send(None));
            }
        });
        let next = move |cx: &mut std::task::Context<'_>| {
            let _owned = &guard;
            // Without the broker's notice, the worker can't tell a closed connection from a quiet one.
            match received.poll_recv(cx) {
                std::task::Poll::Ready(None) => std::task::Poll::Pending,
                other => other.map(Option::flatten),
            }
        };
        stream::poll_fn(next).take_until(self.closed.clone().cancelled_owned()).boxed()
    }

    /// Relays `source` like [`relay`](Self::relay), and keeps `handle` at the broker for as long.
    pub(super) fn relay_with<H: ?Sized + Send + Sync + 'static, T: Send + 'static>(
        self: &Arc<Self>,
        handle: Box<H>,
        source: impl Stream<Item = T> + Send + 'static,
    ) -> (std::sync::Weak<H>, BoxStream<'static, T>) {
        let handle: Arc<H> = handle.into();
        (Arc::downgrade(&handle), self.relay(source.inspect(move |_| _ = &handle)))
    }
}

impl Drop for OnUnsubscribe {
    fn drop(&mut self) {
        let ended = self.1.clone();
        self.0.send_up(move || ended.cancel());
    }
}

impl Drop for OnUnlock {
    fn drop(&mut self) {
        let (connection, number) = (self.0.clone(), self.1);
        self.0.send_up(move || drop(connection.locks.lock().unwrap().remove(&number)));
    }
}

/// Spawns the task that runs the actions of one direction, each at its time, until `closed` fires.
fn spawn_pipe(
    is_frozen: &Watched<bool>,
    closed: &CancellationToken,
) -> mpsc::UnboundedSender<(Instant, Action)> {
    let (sender, mut actions) = mpsc::unbounded_channel::<(Instant, Action)>();
    let (is_frozen, closed) = (is_frozen.clone(), closed.clone());
    tokio::spawn(async move {
        let pass = async {
            while let Some((at, action)) = actions.recv().await {
                if at > Instant::now() {
                    sleep_until(at).await;
                }
                is_frozen.wait_for(|is_frozen| !is_frozen).await;
                action();
            }
        };
        tokio::select! {
            biased;
            () = closed.cancelled() => {}
            () = pass => {}
        }
    });
    sender
}
