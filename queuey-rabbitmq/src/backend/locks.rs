//! Locks as exclusive queues. They are on the consume connection, so a worker loses a lock together with its job.

use std::{collections::HashMap, sync::Arc};

use lapin::{
    options::{QueueDeclareOptions, QueueDeleteOptions},
    types::{FieldTable, ShortString},
};
use parking_lot::Mutex;
use queuey_core::{
    Result,
    backend::{LocalLocks, Lock},
};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tracing::warn;
use uuid::Uuid;

use super::Shared;
use crate::{
    amqp::{connection::LiveConnection, message::short_name},
    error::{RESOURCE_LOCKED, Refusal, describe, failure, has_code},
};

/// The locks of one backend. The broker would grant each of them again to the same connection.
#[derive(Default)]
pub(super) struct OwnLocks {
    held: LocalLocks,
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
        releasing.remove(self.name.as_str()).inspect(CancellationToken::cancel);
    }
}

/// Guard that deletes an exclusive queue.
struct ExclusiveQueue {
    name: ShortString,
    live: Arc<LiveConnection>,
    locks: Arc<OwnLocks>,
    /// The lock within this process, which must outlast the queue. `None` if the broker has refused the queue.
    local: Option<Lock>,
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
        let channel = live.reuse_channel(live.channels.take_spare()).await.map_err(|error| failed(&error))?;
        // The guard precedes the declare, because the caller may give up before the reply.
        let mut guard = ExclusiveQueue {
            name: name.clone(),
            live,
            locks: self.locks.clone(),
            local: Some(local),
            runtime: Handle::current(),
        };
        let options = QueueDeclareOptions { exclusive: true, ..QueueDeclareOptions::default() };
        match channel.queue_declare(name.clone(), options, FieldTable::default()).await {
            Ok(_) => {
                guard.live.channels.keep_spare(Some(channel));
                let lost = guard.live.lost.clone().cancelled_owned();
                Ok(Some(Lock::new(guard).lost_at(lost)))
            }
            Err(error) => {
                guard.local = None;
                if has_code(&error, RESOURCE_LOCKED) { Ok(None) } else { Err(failed(&error)) }
            }
        }
    }
}

impl Drop for ExclusiveQueue {
    fn drop(&mut self) {
        let Some(local) = self.local.take() else { return };
        let (name, live) = (self.name.clone(), self.live.clone());
        self.locks.releasing.lock().insert(name.to_string(), CancellationToken::new());
        let release = Release { name: name.clone(), locks: self.locks.clone(), local: Some(local) };
        self.runtime.spawn(async move {
            let deleting = async {
                let channel = live.reuse_channel(live.channels.take_spare()).await?;
                channel.queue_delete(name.clone(), QueueDeleteOptions::default()).await?;
                live.channels.keep_spare(Some(channel));
                Ok(())
            };
            if let Some(Err(error)) = live.lost.run_until_cancelled(deleting).await
                && live.is_connected()
                && !has_code(&error, RESOURCE_LOCKED)
            {
                let error = describe(&error);
                warn!(
                    queue = name.as_str(),
                    error, "cannot release a lock; other workers skip its runs until this worker has had one"
                );
            }
            drop(release);
        });
    }
}

/// Returns a name that is at most as long as that of a hold queue.
fn lock_queue_name(queue: &str, lock: &str) -> String {
    let hash = Uuid::new_v5(&Uuid::nil(), lock.as_bytes()).simple().to_string();
    format!("{queue}.run-{}.lock", &hash[..10])
}
