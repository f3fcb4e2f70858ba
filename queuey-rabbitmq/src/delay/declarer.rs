//! Channel pool for declaring hold queues and delay levels.
//!
//! Each running declare has its own channel, because the broker may take a minute to answer, and a refusal
//! closes the channel.

use std::{
    collections::HashMap,
    pin::{Pin, pin},
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::FutureExt;
use lapin::types::ShortString;
use parking_lot::Mutex;
use queuey_core::{Error, Result};
use tokio::sync::OwnedMutexGuard;

use crate::{
    amqp::{
        channels::Channel,
        connection::{ConnectionHandle, LiveConnection, not_connected},
    },
    blocked_settlements::BlockedSettlements,
};

/// Maximum number of idle channels kept for reuse.
const MAX_IDLE_CHANNELS: usize = 4;

/// Number of uses after which a channel is closed. Until then, lapin remembers every queue declared on it.
const MAX_DECLARES_PER_CHANNEL: u32 = 1_000;

/// Number of per-queue declare locks above which unused locks are removed.
const LOCK_PRUNE_THRESHOLD: usize = 256;

/// Time after which an unanswered declare is reported as a blocked settlement.
const SLOW_DECLARE_THRESHOLD: Duration = Duration::from_secs(5);

/// Maximum number of retries of a publish whose delay queue has disappeared.
pub(super) const MAX_UNROUTABLE_RETRIES: u32 = 5;

/// Pause before retrying a declare that timed out or lost its connection.
pub(super) const DECLARE_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Runs the declares of delay queues on pooled channels.
pub(super) struct Declarer {
    pub(super) connection: ConnectionHandle,
    blocked_settlements: BlockedSettlements,
    timeout: Duration,
    idle: Mutex<Vec<IdleChannel>>,
    name_locks: Mutex<HashMap<ShortString, Weak<tokio::sync::Mutex<()>>>>,
}

/// An idle channel in the pool.
struct IdleChannel {
    channel: Channel,
    live: Weak<LiveConnection>,
    /// Number of declares that have used the channel.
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
            idle: Mutex::default(),
            name_locks: Mutex::default(),
        }
    }

    /// Locks a queue name, so that only one task at a time declares it.
    pub(super) async fn lock_name(&self, name: &ShortString) -> OwnedMutexGuard<()> {
        let name_lock = {
            let mut name_locks = self.name_locks.lock();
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

    /// Runs `declare` with exclusive use of a channel. A slow declare is reported under the name `queue`.
    ///
    /// # Errors
    ///
    /// The outer error means that the connection is permanently closed. The inner error is a lost connection,
    /// a timeout or a failure to open the channel, and can be retried.
    pub(super) async fn declare<T>(
        &self,
        queue: &str,
        declare: impl AsyncFnOnce(&Channel, &Arc<LiveConnection>) -> T,
    ) -> Result<lapin::Result<T>> {
        let live = self.connection.ready().await?;
        let (channel, declares) = match self.take_idle(&live) {
            Some(idle) => (idle.channel, idle.declares + 1),
            None => match live.channel().await {
                Ok(channel) => (channel, 1),
                Err(error) => return Ok(Err(error)),
            },
        };
        let answered = self.report_if_slow(queue, declare(&channel, &live));
        let answer = tokio::select! {
            biased;
            answer = tokio::time::timeout(self.timeout, answered) => answer.ok(),
            // Fail early, because other tasks may be waiting for the name lock.
            () = live.lost.cancelled() => None,
        };
        let Some(answer) = answer else { return Ok(Err(not_connected())) };
        let mut idle = self.idle.lock();
        if channel.status().connected()
            && idle.len() < MAX_IDLE_CHANNELS
            && declares < MAX_DECLARES_PER_CHANNEL
        {
            idle.push(IdleChannel { channel, live: Arc::downgrade(&live), declares });
        }
        Ok(Ok(answer))
    }

    fn take_idle(&self, live: &Arc<LiveConnection>) -> Option<IdleChannel> {
        let mut idle = self.idle.lock();
        idle.retain(|idle| idle.live.as_ptr() == Arc::as_ptr(live) && idle.channel.status().connected());
        idle.pop()
    }

    /// Awaits `declaring`. After `SLOW_DECLARE_THRESHOLD`, lists `queue` as blocked until it resolves.
    async fn report_if_slow<T>(&self, queue: &str, declaring: impl Future<Output = T>) -> T {
        let mut declaring = pin!(declaring);
        if let Ok(answer) = tokio::time::timeout(SLOW_DECLARE_THRESHOLD, declaring.as_mut()).await {
            return answer;
        }
        let why =
            "the broker does not answer the declare of a delay queue; the node of that queue may be down";
        let _blocked = self.blocked_settlements.enter(queue, why);
        declaring.await
    }
}

/// Returns `true` if a publish may have failed because its delay queue is missing. A second publish that the
/// broker returns fails as [`Error::Unconfirmed`], although `cancel` is pending.
pub(super) fn may_be_missing(error: &Error, cancel: Pin<&mut impl Future<Output = Error>>) -> bool {
    match error {
        Error::Unconfirmed { .. } => cancel.now_or_never().is_none(),
        error => matches!(error, Error::Unroutable { .. }),
    }
}
