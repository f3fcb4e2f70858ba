//! Locks as exclusive queues. They are on the consume connection, so a worker loses a lock together with its job.
//!
//! The broker keeps such a queue for a while after its node or its holder has failed. The holder therefore consumes
//! its queue, and replies to each message.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::StreamExt;
use lapin::{
    Consumer,
    options::{BasicConsumeOptions, QueueDeclareOptions, QueueDeleteOptions},
    types::{FieldTable, ShortString},
};
use parking_lot::Mutex;
use queuey_core::{
    Result,
    backend::{LocalLocks, Lock, lock_queue_name},
};
use tokio::{runtime::Handle, time::timeout};
use tokio_util::sync::CancellationToken;
use tracing::warn;
use uuid::Uuid;

use super::Shared;
use crate::{
    amqp::{
        channels::{Channel, DIRECT_REPLY_TO},
        connection::LiveConnection,
        message::{Message, job_id, short_name},
        publisher::Publisher,
    },
    error::{RESOURCE_LOCKED, Refusal, describe, failure, has_code},
    topology::{announcement_spec, declare_queue},
};

/// Time limit for the reply of a lock's holder.
const REPLY_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The locks of one backend. The broker would grant each of them again to the same connection.
#[derive(Default)]
pub(super) struct OwnLocks {
    held: LocalLocks,
    /// True if the broker has refused to let this backend consume the queue of a lock.
    is_unreadable: AtomicBool,
    /// The queues whose deletion is under way, each with a token that fires at its end.
    releasing: Mutex<HashMap<String, CancellationToken>>,
}

impl OwnLocks {
    /// Takes the lock with this queue name. Waits for a release that is under way, because its run has ended.
    async fn try_lock(&self, name: &str) -> Option<Lock> {
        loop {
            let released = match self.releasing.lock().get(name) {
                Some(released) => released.clone(),
                None => return self.held.try_lock(name, ""),
            };
            released.cancelled().await;
        }
    }
}

/// Guard of a release that is under way. Its drop frees the lock within this process.
struct Release {
    name: ShortString,
    locks: Arc<OwnLocks>,
    local: Option<Lock>,
}

impl Drop for Release {
    fn drop(&mut self) {
        let mut releasing = self.locks.releasing.lock();
        self.local = None;
        if let Some(released) = releasing.remove(self.name.as_str()) {
            released.cancel();
        }
    }
}

/// Guard that deletes an exclusive queue.
struct ExclusiveQueue {
    name: ShortString,
    live: Arc<LiveConnection>,
    locks: Arc<OwnLocks>,
    /// The lock within this process, which must outlast the queue. `None` if the broker has refused the queue.
    local: Option<Lock>,
    /// The channel that consumes the queue. `None` until the queue is declared.
    channel: Option<Channel>,
    runtime: Handle,
}

impl Shared {
    pub(super) async fn try_lock(&self, queue: &str, lock: &str) -> Result<Option<Lock>> {
        let name = short_name(&lock_queue_name(queue, lock))?;
        let Some(local) = self.locks.try_lock(name.as_str()).await else { return Ok(None) };
        let live = self.consume_connection().await?.live().await?;
        let failed = |error: &lapin::Error| match Refusal::of(error) {
            Some(refusal) => refusal.declare_error(name.as_str()),
            None => failure(format!("cannot declare queue `{name}`: {}", describe(error))),
        };
        let channel = live.reuse_channel(live.channels.take_idle()).await.map_err(|error| failed(&error))?;
        // The guard precedes the declare, because the caller may give up before the reply.
        let mut guard = ExclusiveQueue {
            name: name.clone(),
            live,
            locks: self.locks.clone(),
            local: Some(local),
            channel: None,
            runtime: Handle::current(),
        };
        let options = QueueDeclareOptions { exclusive: true, ..QueueDeclareOptions::default() };
        match channel.queue_declare(name.clone(), options, FieldTable::default()).await {
            Ok(_) => {
                self.reply_as_holder(&channel, name, &guard.live).await;
                guard.channel = Some(channel);
                let lost = guard.live.lost.clone().cancelled_owned();
                Ok(Some(Lock::new(guard).lost_at(lost)))
            }
            Err(error) => {
                guard.local = None;
                if has_code(&error, RESOURCE_LOCKED) { Ok(None) } else { Err(failed(&error)) }
            }
        }
    }

    /// Consumes the queue of a lock that was just taken, unless the broker has refused that before.
    async fn reply_as_holder(&self, channel: &Channel, name: ShortString, live: &LiveConnection) {
        if self.locks.is_unreadable.load(Relaxed) {
            return;
        }
        let options = BasicConsumeOptions { no_ack: true, ..BasicConsumeOptions::default() };
        match channel.basic_consume(name.clone(), "".into(), options, FieldTable::default()).await {
            Ok(asks) => {
                let replying = reply(asks, self.services.publisher.clone());
                tokio::spawn(live.lost.clone().run_until_cancelled_owned(replying));
            }
            Err(error) if Refusal::of(&error).is_some_and(|refusal| refusal.is_forbidden()) => {
                self.locks.is_unreadable.store(true, Relaxed);
                warn!(
                    queue = name.as_str(),
                    "the broker's user may not read its locks; other workers defer overlapping runs for three minutes before they skip them"
                );
            }
            Err(_) => {}
        }
    }

    /// Consumes an empty queue until the guard is dropped. Also returns the number of its consumers.
    pub(super) async fn consume_empty_queue(&self, queue: &str, expiry: Duration) -> Option<(Lock, u32)> {
        let connection = self.consume_connection().await.ok()?;
        let channel = connection.live().await.ok()?.channel().await.ok()?;
        let spec = announcement_spec(queue, expiry).ok()?;
        declare_queue(&channel, &spec).await.ok()?;
        // A check for the queue sends a message, whose missing ack would make the broker close the channel.
        let options = BasicConsumeOptions { no_ack: true, ..BasicConsumeOptions::default() };
        let checks =
            channel.basic_consume(spec.name.clone(), "".into(), options, FieldTable::default()).await.ok()?;
        channel.keep_until_close(checks);
        let consumers = channel.declare_passive(spec.name).await.ok()?.consumer_count();
        Some((Lock::new(channel), consumers))
    }

    pub(super) async fn is_lock_held(&self, queue: &str, lock: &str) -> bool {
        let name = lock_queue_name(queue, lock);
        if self.locks.held.try_lock(&name, "").is_none() {
            return true;
        }
        let asking = async {
            let inbox = self.replies.inbox().await.ok()?;
            let id = Uuid::now_v7();
            let ask = Message::with_id(&name, id, inbox.address().into()).ok()?;
            inbox.round_trip(id, self.services.publisher.publish(ask)).await
        };
        matches!(timeout(REPLY_TIMEOUT, asking).await, Ok(Some(_)))
    }
}

/// Replies to each message of a lock's queue, until the queue is deleted.
async fn reply(mut asks: Consumer, publisher: Publisher) {
    while let Some(Ok(ask)) = asks.next().await {
        let address = String::from_utf8_lossy(&ask.data);
        if let Ok(message) = Message::optional(&address, job_id(&ask.properties), Vec::new())
            && address.starts_with(DIRECT_REPLY_TO)
        {
            let _ = publisher.publish(message).await;
        }
    }
}

impl Drop for ExclusiveQueue {
    fn drop(&mut self) {
        let Some(local) = self.local.take() else { return };
        let name = self.name.clone();
        let live = self.live.clone();
        let own = self.channel.take();
        self.locks.releasing.lock().insert(name.to_string(), CancellationToken::new());
        let release = Release { name: name.clone(), locks: self.locks.clone(), local: Some(local) };
        self.runtime.spawn(async move {
            let deleting = async {
                let channel = live.reuse_channel(own.or_else(|| live.channels.take_idle())).await?;
                channel.queue_delete(name.clone(), QueueDeleteOptions::default()).await?;
                live.channels.keep_idle(Some(channel));
                Ok(())
            };
            if let Some(Err(error)) = live.lost.run_until_cancelled(deleting).await
                && live.is_connected()
                && !has_code(&error, RESOURCE_LOCKED)
            {
                let error = describe(&error);
                warn!(
                    queue = name.as_str(),
                    error,
                    "cannot release a lock; other workers defer its runs until this worker has had one"
                );
            }
            drop(release);
        });
    }
}
