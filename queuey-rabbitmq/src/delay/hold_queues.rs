//! Delays messages in hold queues. A publish counts only if a [lease](super::lease) shows that the queue outlives the delay.

use std::{
    collections::HashMap,
    future::Future,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, Weak},
    time::Duration,
};

use lapin::types::ShortString;
use queuey_core::{
    Error, Result,
    backend::now_ms,
    observe::{HoldLease, Observation},
};
use tracing::debug;

use super::{
    declarer::{DECLARE_RETRY_PAUSE, Declarer, MAX_UNROUTABLE_RETRIES, lock},
    lease::{Moment, doubled_ttl, has_lived, is_fresh, is_trusted},
    request::DelayRequest,
};
use crate::{
    amqp::{connection::LiveConnection, message::Message, publisher::Publisher},
    error::describe,
    message::warn_about_message,
    options::RabbitMqOptions,
    topology::{DeclareError, QueueSpec, declare_queue, hold_queue_spec},
};

/// After this many publishes that were too slow, the hold is made longer.
const MAX_SLOW_PUBLISHES: u32 = 2;

/// How many names are tried for a hold queue, where others have queues of these names.
const MAX_NAME_CONFLICTS: u32 = 3;

/// From this many leases on, those are forgotten that can not be renewed when another comes.
const LEASE_PRUNE_THRESHOLD: usize = 256;

/// Publisher to the hold queues of all queues.
pub(super) struct HoldQueues {
    publisher: Publisher,
    options: Arc<RabbitMqOptions>,
    leases: Mutex<Leases>,
    declarer: Arc<Declarer>,
}

/// The leases of all hold queues.
struct Leases {
    by_queue: HashMap<ShortString, Lease>,
    /// Where there are more, those are forgotten that can't be renewed.
    prune_above: usize,
}

/// A declare of a hold queue.
#[derive(Clone)]
struct Lease {
    /// When the declare was sent.
    sent: Moment,
    /// When the first declare of a row was sent over which the queue has lived throughout.
    alive_since: Moment,
    ttl_ms: u32,
    live: Weak<LiveConnection>,
}

impl Lease {
    fn age(&self) -> Duration {
        self.sent.age()
    }

    fn is_fresh(&self) -> bool {
        is_fresh(self.age(), self.ttl_ms) && self.live.upgrade().is_some_and(|live| !live.lost.is_cancelled())
    }

    /// The lease of a queue that has just answered another declare.
    fn renewed(&self, sent: Moment) -> Self {
        let alive_since = if has_lived(self.age(), self.ttl_ms) { self.alive_since } else { sent };
        Lease { sent, alive_since, ..self.clone() }
    }

    /// Whether the queue of an earlier lease is still the one of this.
    fn covers(&self, earlier: &Lease) -> bool {
        Weak::ptr_eq(&self.live, &earlier.live) && self.alive_since <= earlier.sent
    }
}

impl HoldQueues {
    pub(super) fn new(publisher: Publisher, options: Arc<RabbitMqOptions>, declarer: Arc<Declarer>) -> Self {
        let leases = Mutex::new(Leases { by_queue: HashMap::new(), prune_above: LEASE_PRUNE_THRESHOLD });
        HoldQueues { publisher, options, leases, declarer }
    }

    /// Publishes a message to the hold queue of its delay. Republishes the message if that queue may have expired.
    pub(super) async fn publish(
        &self,
        message: &Message,
        request: &DelayRequest,
        mut cancel: Pin<&mut impl Future<Output = Error>>,
    ) -> Result<()> {
        let mut ttl_ms = request.ttl_ms()?;
        let (mut slow, mut vanished, mut conflicts) = (0, 0, 0);
        loop {
            let spec = hold_queue_spec(&request.config, ttl_ms, &self.options)?;
            match self.try_publish(message, &spec, ttl_ms, cancel.as_mut()).await {
                Ok(true) => return Ok(()),
                Ok(false) => {
                    slow += 1;
                    self.observe(if slow < MAX_SLOW_PUBLISHES {
                        HoldLease::Republished
                    } else {
                        HoldLease::Lengthened
                    });
                }
                Err(Error::Unroutable { .. }) if vanished < MAX_UNROUTABLE_RETRIES => vanished += 1,
                Err(Error::QueueMismatch { .. })
                    if request.may_be_longer && slow == 0 && conflicts < MAX_NAME_CONFLICTS =>
                {
                    conflicts += 1;
                    ttl_ms = request.extended_ttl_ms(conflicts)?;
                }
                // An earlier try may come back all the same.
                Err(_) if slow > 0 => return Err(Error::Unconfirmed { job_id: message.id }),
                Err(error) => return Err(error),
            }
            if slow >= MAX_SLOW_PUBLISHES {
                ttl_ms = doubled_ttl(ttl_ms);
                let queue = &request.config.name;
                warn_about_message!(
                    message,
                    queue,
                    ttl_ms,
                    "the broker is slow: a job is held longer, to be safe"
                );
            }
        }
    }

    /// Puts a message into its hold queue once. False where it is there, but may go down with its queue.
    async fn try_publish(
        &self,
        message: &Message,
        spec: &QueueSpec,
        ttl_ms: u32,
        mut cancel: Pin<&mut impl Future<Output = Error>>,
    ) -> Result<bool> {
        let lease = tokio::select! {
            lease = self.lease(message.queue().as_str(), spec, ttl_ms) => lease?,
            reason = cancel.as_mut() => return Err(reason),
        };
        let held = message.for_hold_queue(&spec.name, now_ms().saturating_add(ttl_ms.into()));
        if let Err(error) = self.publisher.publish_until(held, cancel.as_mut()).await {
            if matches!(error, Error::Unroutable { .. }) {
                self.remove_lease(&spec.name, &lease);
            }
            return Err(error);
        }
        if is_trusted(lease.age(), ttl_ms) {
            return Ok(true);
        }
        // The confirm came late: the queue must answer another declare, our own or one that was made in the meantime.
        tokio::select! {
            now = self.lease(message.queue().as_str(), spec, ttl_ms) => {
                let has_lived = now.is_ok_and(|now| now.covers(&lease));
                if has_lived {
                    self.observe(HoldLease::Saved);
                }
                Ok(has_lived)
            }
            _ = cancel => Err(Error::Unconfirmed { job_id: message.id }),
        }
    }

    /// The lease at hand where enough is left of it, else a new one.
    async fn lease(&self, queue: &str, spec: &QueueSpec, ttl_ms: u32) -> Result<Lease> {
        if let Some(lease) = self.fresh_lease(&spec.name) {
            self.observe(HoldLease::Shared);
            return Ok(lease);
        }
        let _name_guard = self.declarer.lock_name(&spec.name).await;
        loop {
            // Another caller may have declared it in the meantime.
            if let Some(lease) = self.fresh_lease(&spec.name) {
                self.observe(HoldLease::Shared);
                return Ok(lease);
            }
            let declaring = self.declarer.declare(queue, async |channel, live| {
                let sent = Moment::now();
                declare_queue(channel, spec).await.map(|()| match self.previous_lease(&spec.name, live) {
                    Some(previous_lease) => previous_lease.renewed(sent),
                    None => Lease { sent, alive_since: sent, ttl_ms, live: Arc::downgrade(live) },
                })
            });
            match declaring.await? {
                Ok(Ok(lease)) => {
                    self.store_lease(&spec.name, lease.clone());
                    self.observe(HoldLease::Renewed);
                    return Ok(lease);
                }
                Ok(Err(DeclareError::Refused { error, .. })) => return Err(error),
                // The connection broke; wait for the next one.
                Ok(Err(DeclareError::Lost(error))) | Err(error) => {
                    debug!(queue = spec.name.as_str(), error = describe(&error), "hold queue not declared");
                    tokio::time::sleep(DECLARE_RETRY_PAUSE).await;
                }
            }
        }
    }

    fn observe(&self, lease: HoldLease) {
        self.options.observers.tell(&Observation::HoldLease(lease));
    }

    fn fresh_lease(&self, queue: &ShortString) -> Option<Lease> {
        self.lock().by_queue.get(queue).filter(|lease| lease.is_fresh()).cloned()
    }

    /// The lease that another declare renews.
    fn previous_lease(&self, queue: &ShortString, live: &Arc<LiveConnection>) -> Option<Lease> {
        self.lock().by_queue.get(queue).filter(|lease| lease.live.as_ptr() == Arc::as_ptr(live)).cloned()
    }

    fn store_lease(&self, queue: &ShortString, lease: Lease) {
        let mut leases = self.lock();
        leases.by_queue.insert(queue.clone(), lease);
        if leases.by_queue.len() > leases.prune_above {
            leases.by_queue.retain(|_, lease| has_lived(lease.age(), lease.ttl_ms));
            // Twice as many as live, so that looking at all of them is rare however many there are.
            leases.prune_above = LEASE_PRUNE_THRESHOLD.max(2 * leases.by_queue.len());
        }
    }

    /// The queue is gone, unless it was declared anew in the meantime.
    fn remove_lease(&self, queue: &ShortString, gone: &Lease) {
        let mut leases = self.lock();
        if leases.by_queue.get(queue).is_some_and(|lease| lease.sent <= gone.sent) {
            leases.by_queue.remove(queue);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Leases> {
        lock(&self.leases)
    }
}
