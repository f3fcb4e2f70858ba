//! Delays messages in hold queues. A publish counts only if a [lease](super::lease) shows that the queue
//! outlives the delay.

use std::{
    collections::HashMap,
    pin::Pin,
    sync::{Arc, Weak},
    time::Duration,
};

use lapin::types::ShortString;
use parking_lot::Mutex;
use queuey_core::{
    Error, Result,
    backend::now_ms,
    observe::{HoldLease, Observation},
};
use tracing::debug;

use super::{
    declarer::{DECLARE_RETRY_PAUSE, Declarer, MAX_UNROUTABLE_RETRIES, may_be_missing},
    lease::{Moment, doubled_ttl, has_lived, is_fresh, is_trusted},
    request::DelayRequest,
};
use crate::{
    amqp::{
        connection::{LiveConnection, is_up},
        message::Message,
        publisher::Publisher,
    },
    error::describe,
    message::warn_about_message,
    options::RabbitMqOptions,
    topology::{DeclareError, QueueSpec, declare_queue, hold_queue_spec},
};

/// Number of late confirms after which each retry doubles the job's delay. A confirm is late if the hold
/// queue may have expired with the message.
const MAX_SLOW_PUBLISHES: u32 = 2;

/// Maximum number of longer delays to try if a hold queue exists with other arguments.
const MAX_NAME_CONFLICTS: u32 = 3;

/// Minimum number of stored leases before expired ones are removed.
const LEASE_PRUNE_THRESHOLD: usize = 256;

/// Publisher of delayed messages to hold queues. A hold queue is a temporary queue whose message TTL is the
/// delay. It dead-letters expired messages to the work queue.
pub(super) struct HoldQueues {
    publisher: Publisher,
    options: Arc<RabbitMqOptions>,
    leases: Mutex<Leases>,
    declarer: Arc<Declarer>,
}

/// The leases of all hold queues.
struct Leases {
    by_queue: HashMap<ShortString, Lease>,
    /// Size of `by_queue` above which expired leases are removed.
    prune_above: usize,
}

/// Record of a successful declare, which keeps a hold queue alive for twice its TTL.
#[derive(Clone)]
struct Lease {
    /// Time at which the declare was sent.
    sent: Moment,
    /// Time since which the queue is known to have existed continuously.
    alive_since: Moment,
    ttl_ms: u32,
    live: Weak<LiveConnection>,
}

impl Lease {
    /// Returns the time since the declare was sent.
    fn age(&self) -> Duration {
        self.sent.age()
    }

    /// Returns `true` if the lease is young enough for a publish and its connection is still up.
    fn is_fresh(&self) -> bool {
        is_fresh(self.age(), self.ttl_ms) && is_up(&self.live)
    }

    /// Returns the lease after another successful declare, which was sent at `sent`.
    fn renewed(&self, sent: Moment) -> Self {
        let alive_since = if has_lived(self.age(), self.ttl_ms) { self.alive_since } else { sent };
        Lease { sent, alive_since, ..self.clone() }
    }

    /// Returns `true` if the hold queue has existed without a gap since `earlier`, on the same connection.
    fn covers(&self, earlier: &Lease) -> bool {
        Weak::ptr_eq(&self.live, &earlier.live) && self.alive_since <= earlier.sent
    }
}

impl HoldQueues {
    pub(super) fn new(publisher: Publisher, options: Arc<RabbitMqOptions>, declarer: Arc<Declarer>) -> Self {
        let leases = Mutex::new(Leases { by_queue: HashMap::new(), prune_above: LEASE_PRUNE_THRESHOLD });
        HoldQueues { publisher, options, leases, declarer }
    }

    /// Publishes a message to the hold queue of its delay. Republishes the message if that queue may have
    /// expired.
    pub(super) async fn publish(
        &self,
        message: &Message,
        request: &DelayRequest,
        mut cancel: Pin<&mut impl Future<Output = Error>>,
    ) -> Result<()> {
        let mut ttl_ms = request.ttl_ms()?;
        let mut slow = 0;
        let mut vanished = 0;
        let mut conflicts = 0;
        let mut in_doubt = false;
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
                Err(error)
                    if vanished < MAX_UNROUTABLE_RETRIES && may_be_missing(&error, cancel.as_mut()) =>
                {
                    vanished += 1;
                    in_doubt |= matches!(error, Error::Unconfirmed { .. });
                }
                Err(Error::QueueMismatch { .. })
                    if request.may_be_longer && slow == 0 && conflicts < MAX_NAME_CONFLICTS =>
                {
                    conflicts += 1;
                    ttl_ms = request.extended_ttl_ms(conflicts)?;
                }
                // The copy from an earlier attempt may still be delivered.
                Err(_) if slow > 0 || in_doubt => return Err(Error::Unconfirmed { job_id: message.id }),
                Err(error) => return Err(error),
            }
            if slow >= MAX_SLOW_PUBLISHES {
                ttl_ms = doubled_ttl(ttl_ms);
                let queue = &request.config.name;
                warn_about_message!(
                    message,
                    queue,
                    ttl_ms,
                    "the broker is slow; doubling the job's delay so that its hold queue does not expire first"
                );
            }
        }
    }

    /// Publishes a message to its hold queue once. `Ok(false)` means that the broker confirmed the message,
    /// but the queue may have expired with it.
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
            if may_be_missing(&error, cancel) {
                self.remove_lease(&spec.name, &lease);
            }
            return Err(error);
        }
        if is_trusted(lease.age(), ttl_ms) {
            return Ok(true);
        }
        // The confirm was late. A newer declare, by any task, must show that the queue has survived.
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

    /// Returns the stored lease if it is fresh. Otherwise declares the hold queue for a new lease.
    async fn lease(&self, queue: &str, spec: &QueueSpec, ttl_ms: u32) -> Result<Lease> {
        if let Some(lease) = self.fresh_lease(&spec.name) {
            self.observe(HoldLease::Shared);
            return Ok(lease);
        }
        let _name_guard = self.declarer.lock_name(&spec.name).await;
        let mut was_late = false;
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
                    if was_late || has_lived(lease.age(), ttl_ms) {
                        return Ok(lease);
                    }
                    // The queue may have expired before the reply, so a message would have to be published twice.
                    was_late = true;
                }
                Ok(Err(DeclareError::Refused { error, .. })) => return Err(error),
                // The connection broke; wait for the next one.
                Ok(Err(DeclareError::Lost(error))) | Err(error) => {
                    debug!(queue = spec.name.as_str(), error = describe(&error), "hold queue declare failed");
                    tokio::time::sleep(DECLARE_RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Reports a lease event to the observers.
    fn observe(&self, lease: HoldLease) {
        self.options.observers.tell(&Observation::HoldLease(lease));
    }

    fn fresh_lease(&self, queue: &ShortString) -> Option<Lease> {
        self.leases.lock().by_queue.get(queue).filter(|lease| lease.is_fresh()).cloned()
    }

    /// Returns the stored lease of any age, or `None` if the queue has no lease on this connection.
    fn previous_lease(&self, queue: &ShortString, live: &Arc<LiveConnection>) -> Option<Lease> {
        self.leases
            .lock()
            .by_queue
            .get(queue)
            .filter(|lease| lease.live.as_ptr() == Arc::as_ptr(live))
            .cloned()
    }

    fn store_lease(&self, queue: &ShortString, lease: Lease) {
        let mut leases = self.leases.lock();
        leases.by_queue.insert(queue.clone(), lease);
        if leases.by_queue.len() > leases.prune_above {
            leases.by_queue.retain(|_, lease| has_lived(lease.age(), lease.ttl_ms));
            // Doubling the threshold amortizes the cost of the scan.
            leases.prune_above = LEASE_PRUNE_THRESHOLD.max(2 * leases.by_queue.len());
        }
    }

    /// Removes the lease of a hold queue that has disappeared, unless the lease is newer than `gone`.
    fn remove_lease(&self, queue: &ShortString, gone: &Lease) {
        let mut leases = self.leases.lock();
        if leases.by_queue.get(queue).is_some_and(|lease| lease.sent <= gone.sent) {
            leases.by_queue.remove(queue);
        }
    }
}
