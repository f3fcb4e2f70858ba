//! The channels on which waits are declared. Each declare that is under way has one for itself: a broker may leave one without
//! an answer for a minute, and a refusal closes its channel.

use std::{
    collections::HashMap,
    future::Future,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use lapin::types::ShortString;
use queuey_core::Result;
use tokio::sync::OwnedMutexGuard;

use crate::{
    amqp::{
        channels::Channel,
        connection::{ConnectionHandle, LiveConnection, not_connected},
    },
    blocked_settlements::BlockedSettlements,
};

/// How many channels are kept that nobody declares on.
const MAX_SPARE_CHANNELS: usize = 4;

/// How many declares a channel is used for. The client library remembers every queue that was declared on a channel until that is
/// closed.
const MAX_DECLARES_PER_CHANNEL: u32 = 1_000;

/// From this many turns on, those are forgotten that nobody has.
const LOCK_PRUNE_THRESHOLD: usize = 256;

/// How long an answer may take before that is told.
const SLOW_DECLARE_THRESHOLD: Duration = Duration::from_secs(1);

/// How often a hold queue may vanish under a publish before the caller hears of it.
pub(super) const MAX_UNROUTABLE_RETRIES: u32 = 5;

/// The pause before a declare is made again whose connection broke.
pub(super) const DECLARE_RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Declarer {
    pub(super) connection: ConnectionHandle,
    blocked_settlements: BlockedSettlements,
    timeout: Duration,
    spare: Mutex<Vec<SpareChannel>>,
    name_locks: Mutex<HashMap<ShortString, Weak<tokio::sync::Mutex<()>>>>,
}

/// A channel on which nobody declares now.
struct SpareChannel {
    channel: Channel,
    live: Weak<LiveConnection>,
    /// How many declares it was used for.
    declares: u32,
}

impl Declarer {
    pub(super) fn new(
        connection: ConnectionHandle,
        blocked_settlements: BlockedSettlements,
        timeout: Duration,
    ) -> Self {
        Declarer {
            connection,
            blocked_settlements,
            timeout,
            spare: Mutex::default(),
            name_locks: Mutex::default(),
        }
    }

    /// Resolves when nobody else declares the same.
    pub(super) async fn lock_name(&self, name: &ShortString) -> OwnedMutexGuard<()> {
        let name_lock = {
            let mut name_locks = lock(&self.name_locks);
            if name_locks.len() > LOCK_PRUNE_THRESHOLD {
                name_locks.retain(|_, name_lock| name_lock.strong_count() > 0);
            }
            let known = name_locks.get(name).and_then(Weak::upgrade);
            known.unwrap_or_else(|| {
                let new = Arc::default();
                name_locks.insert(name.clone(), Arc::downgrade(&new));
                new
            })
        };
        name_lock.lock_owned().await
    }

    /// Declares something for a queue on a channel of its own, over the connection that there is now.
    ///
    /// # Errors
    ///
    /// Where there will be no connection any more. A connection that broke, or an answer that did not come, is the inner error.
    pub(super) async fn declare<T>(
        &self,
        queue: &str,
        declare: impl AsyncFnOnce(&Channel, &Arc<LiveConnection>) -> T,
    ) -> Result<lapin::Result<T>> {
        let live = self.connection.ready().await?;
        let (channel, declares) = match self.take_spare(&live) {
            Some(spare) => (spare.channel, spare.declares + 1),
            None => match live.channel().await {
                Ok(channel) => (channel, 1),
                Err(error) => return Ok(Err(error)),
            },
        };
        let answered = self.report_if_slow(queue, declare(&channel, &live));
        let answer = tokio::select! {
            biased;
            answer = tokio::time::timeout(self.timeout, answered) => answer.ok(),
            // Others wait for their turn behind this one.
            () = live.lost.cancelled() => None,
        };
        let Some(answer) = answer else { return Ok(Err(not_connected())) };
        let mut spare = lock(&self.spare);
        if channel.status().connected()
            && spare.len() < MAX_SPARE_CHANNELS
            && declares < MAX_DECLARES_PER_CHANNEL
        {
            spare.push(SpareChannel { channel, live: Arc::downgrade(&live), declares });
        }
        Ok(Ok(answer))
    }

    fn take_spare(&self, live: &Arc<LiveConnection>) -> Option<SpareChannel> {
        let mut spare = lock(&self.spare);
        spare.retain(|spare| spare.live.as_ptr() == Arc::as_ptr(live) && spare.channel.status().connected());
        spare.pop()
    }

    async fn report_if_slow<T>(&self, queue: &str, declaring: impl Future<Output = T>) -> T {
        let mut declaring = pin!(declaring);
        if let Ok(answer) = tokio::time::timeout(SLOW_DECLARE_THRESHOLD, declaring.as_mut()).await {
            return answer;
        }
        let why = "the broker does not answer the declare of what its jobs wait in; the node that keeps that may be down";
        let _blocked = self.blocked_settlements.enter(queue, why);
        declaring.await
    }
}

pub(super) fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
