//! Waiting: a delay is rounded up, what it waits in declared, and the message put there.
//!
//! For a classic queue that is a hold queue, and the message is trusted only when it is certain to come back: when and why that
//! is, is told in [`lease`]. For a quorum queue it is delay levels, which stay.

use std::{
    collections::HashMap,
    future::{Future, poll_fn},
    pin::{Pin, pin},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    task::{Poll, ready},
    time::Duration,
};

use lapin::types::ShortString;
use queuey_core::{
    __private::now_ms,
    Error, MAX_DELAY, QueueConfig, Result,
    observe::{HoldLease, Observation},
};
use tracing::debug;
use uuid::Uuid;

mod declaring;
mod forbidden;
mod lease;

use crate::{
    amqp::{
        connection::{Link, Live},
        message::{Message, short},
        publisher::Publisher,
    },
    blocked_settlements::HeldUp,
    error::{once_more, said},
    message::warn_of,
    options::RabbitMqOptions,
    topology::{
        DeclareError, Levels, MAX_LEVELED, QueueShape, Way, deferred_ttl_ms, delay_level_name, has_levels,
        hold_shape, make, may_do_without_levels,
    },
};
use declaring::Declaring;
use forbidden::ForbiddenLevels;
use lease::{Moment, has_lived, is_fresh, is_trusted, longer};

/// After this many publishes that were too slow, the hold is made longer.
const TOO_SLOW: u32 = 2;

/// How often a hold queue may vanish under a publish before the caller hears of it.
const MAX_VANISHED: u32 = 5;

/// How many names are tried for a hold queue, where others have queues of these names.
const MAX_FOREIGN: u32 = 3;

/// The pause before a declare is made again whose connection broke.
const DECLARE_PAUSE: Duration = Duration::from_millis(100);

/// From this many leases on, those are forgotten that can not be renewed when another comes.
const MANY_LEASES: usize = 256;

/// A wait for a queue.
#[derive(Debug, Clone)]
pub(crate) struct Wait {
    pub(crate) config: Arc<QueueConfig>,
    pub(crate) delay: Duration,
    pub(crate) granularity: Duration,
    /// Whether it may take a little longer, where the hold queue of its time belongs to somebody else.
    pub(crate) may_be_longer: bool,
}

impl Wait {
    /// What is held for, in milliseconds.
    ///
    /// # Errors
    ///
    /// [`Error::DelayTooLong`].
    pub(crate) fn ttl_ms(&self) -> Result<u32> {
        deferred_ttl_ms(self.delay, self.granularity)
            .ok_or(Error::DelayTooLong { delay: self.delay, max: MAX_DELAY })
    }

    /// The same through delay levels; of nothing it is one granularity.
    fn way(&self) -> Result<Way> {
        let delay = if self.delay.is_zero() { self.granularity } else { self.delay };
        Way::of(delay).ok_or(Error::DelayTooLong { delay, max: MAX_LEVELED })
    }

    /// The same with so many granularities more.
    fn longer_by(&self, times: u32) -> Result<u32> {
        let more = self.granularity.max(Duration::from_millis(1)).saturating_mul(times);
        Wait { delay: self.delay.saturating_add(more), ..self.clone() }.ttl_ms()
    }
}

/// Puts messages where they wait.
pub(crate) struct Holds {
    publisher: Publisher,
    options: Arc<RabbitMqOptions>,
    leases: Mutex<Leases>,
    /// The levels of each queue, as far as they are known to be there, and over which connection.
    levels: Mutex<HashMap<ShortString, (Levels, Weak<Live>)>>,
    forbidden_levels: ForbiddenLevels,
    declaring: Declaring,
}

/// The leases of all hold queues.
struct Leases {
    by_queue: HashMap<ShortString, Lease>,
    /// Where there are more, those are forgotten that can't be renewed.
    enough: usize,
}

/// A declare of a hold queue.
#[derive(Clone)]
struct Lease {
    /// When the declare was sent.
    sent: Moment,
    /// When the first declare of a row was sent over which the queue has lived throughout.
    alive_since: Moment,
    ttl_ms: u32,
    live: Weak<Live>,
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
    fn continues(&self, earlier: &Lease) -> bool {
        Weak::ptr_eq(&self.live, &earlier.live) && self.alive_since <= earlier.sent
    }
}

impl Holds {
    pub(crate) fn new(
        link: Link,
        publisher: Publisher,
        held_up: HeldUp,
        options: Arc<RabbitMqOptions>,
    ) -> Self {
        let leases = Mutex::new(Leases { by_queue: HashMap::new(), enough: MANY_LEASES });
        let declaring = Declaring::new(link, held_up, options.publish_timeout);
        let (levels, forbidden_levels) = (Mutex::default(), ForbiddenLevels::default());
        Holds { publisher, options, leases, levels, forbidden_levels, declaring }
    }

    /// Holds a message; it is certain to come back when this is Ok. Gives up when `enough` resolves.
    ///
    /// # Errors
    ///
    /// As a publish; once a message was put into a queue that can't be trusted, [`Error::Unconfirmed`].
    pub(crate) async fn hold(
        &self,
        message: &Message,
        wait: &Wait,
        enough: impl Future<Output = Error>,
    ) -> Result<()> {
        let mut enough = pin!(lasting(enough));
        if has_levels(&wait.config, &self.options) && !self.forbidden_levels.has(&wait.config.name) {
            match self.hold_in_levels(message, wait, enough.as_mut()).await {
                Err(Error::AccessRefused { .. }) if may_do_without_levels(&wait.config, &self.options) => {
                    self.forbidden_levels.note(&wait.config.name, self.declaring.link.state().live.as_ref());
                }
                held => return held,
            }
        }
        let mut ttl_ms = wait.ttl_ms()?;
        let (mut slow, mut vanished, mut foreign) = (0, 0, 0);
        loop {
            let shape = hold_shape(&wait.config, ttl_ms, &self.options)?;
            match self.try_hold(message, &shape, ttl_ms, enough.as_mut()).await {
                Ok(true) => return Ok(()),
                Ok(false) => {
                    slow += 1;
                    self.observe(if slow < TOO_SLOW {
                        HoldLease::Republished
                    } else {
                        HoldLease::Lengthened
                    });
                }
                Err(Error::Unroutable { .. }) if vanished < MAX_VANISHED => vanished += 1,
                Err(Error::QueueMismatch { .. })
                    if wait.may_be_longer && slow == 0 && foreign < MAX_FOREIGN =>
                {
                    foreign += 1;
                    ttl_ms = wait.longer_by(foreign)?;
                }
                // An earlier try may come back all the same.
                Err(_) if slow > 0 => return Err(Error::Unconfirmed { job_id: message.job_id }),
                Err(error) => return Err(error),
            }
            if slow >= TOO_SLOW {
                ttl_ms = longer(ttl_ms);
                let queue = &wait.config.name;
                warn_of!(message, queue, ttl_ms, "the broker is slow: a job is held longer, to be safe");
            }
        }
    }

    /// Sends a message through the delay levels of its queue. They are replicated, and let go of it only when the next has it: so
    /// it is certain to come back once it is confirmed.
    async fn hold_in_levels(
        &self,
        message: &Message,
        wait: &Wait,
        mut enough: Pin<&mut impl Future<Output = Error>>,
    ) -> Result<()> {
        let (way, queue) = (wait.way()?, short(&wait.config.name)?);
        let exchange = short(&delay_level_name(&wait.config.name, way.highest()))?;
        let mut vanished = 0;
        loop {
            tokio::select! {
                made = self.levels(&queue, way, message.job_id) => made?,
                reason = enough.as_mut() => return Err(reason),
            }
            let due = now_ms().saturating_add(u64::from(way.seconds()) * 1_000);
            let held = message.held_in_levels(exchange.clone(), way.key().into(), due);
            match self.publisher.publish_until(held, enough.as_mut()).await {
                Err(Error::Unroutable { .. }) if vanished < MAX_VANISHED => {
                    vanished += 1;
                    lock(&self.levels).remove(&queue);
                }
                held => return held,
            }
        }
    }

    /// Makes sure that the levels are there.
    async fn levels(&self, queue: &ShortString, way: Way, job_id: Uuid) -> Result<()> {
        if self.known_levels(queue).allow(way) {
            return Ok(());
        }
        let _turn = self.declaring.turn(queue).await;
        loop {
            // Another caller may have made them in the meantime.
            let mut levels = self.known_levels(queue);
            if levels.allow(way) {
                return Ok(());
            }
            let making = self.declaring.declare(queue.as_str(), async |channel, live| {
                let made = levels.make_for(channel, queue.as_str(), way).await;
                lock(&self.levels).insert(queue.clone(), (levels, Arc::downgrade(live)));
                made
            });
            match making.await? {
                Ok(Ok(())) => return Ok(()),
                // Levels that lead nowhere can't be made.
                Ok(Err(DeclareError::Refused { missing: true, .. })) => {
                    return Err(Error::Unroutable { job_id, queue: queue.to_string() });
                }
                Ok(Err(DeclareError::Refused { error, .. })) => return Err(error),
                Ok(Err(DeclareError::Lost(error))) | Err(error) => {
                    debug!(queue = queue.as_str(), error = said(&error), "delay levels not declared");
                    tokio::time::sleep(DECLARE_PAUSE).await;
                }
            }
        }
    }

    fn known_levels(&self, queue: &ShortString) -> Levels {
        let lives = |live: &Weak<Live>| live.upgrade().is_some_and(|live| !live.lost.is_cancelled());
        let known = lock(&self.levels).get(queue).filter(|(_, live)| lives(live)).map(|(levels, _)| *levels);
        known.unwrap_or_default()
    }

    /// Puts a message into its hold queue once. False where it is there, but may go down with its queue.
    async fn try_hold(
        &self,
        message: &Message,
        shape: &QueueShape,
        ttl_ms: u32,
        mut enough: Pin<&mut impl Future<Output = Error>>,
    ) -> Result<bool> {
        let lease = tokio::select! {
            lease = self.lease(message.queue().as_str(), shape, ttl_ms) => lease?,
            reason = enough.as_mut() => return Err(reason),
        };
        let held = message.held(&shape.name, now_ms().saturating_add(ttl_ms.into()));
        if let Err(error) = self.publisher.publish_until(held, enough.as_mut()).await {
            if matches!(error, Error::Unroutable { .. }) {
                self.forget(&shape.name, &lease);
            }
            return Err(error);
        }
        if is_trusted(lease.age(), ttl_ms) {
            return Ok(true);
        }
        // The confirm came late: the queue must answer another declare, our own or one that was made in the meantime.
        tokio::select! {
            now = self.lease(message.queue().as_str(), shape, ttl_ms) => {
                let has_lived = now.is_ok_and(|now| now.continues(&lease));
                if has_lived {
                    self.observe(HoldLease::Saved);
                }
                Ok(has_lived)
            }
            _ = enough => Err(Error::Unconfirmed { job_id: message.job_id }),
        }
    }

    /// The lease at hand where enough is left of it, else a new one.
    async fn lease(&self, queue: &str, shape: &QueueShape, ttl_ms: u32) -> Result<Lease> {
        if let Some(lease) = self.fresh(&shape.name) {
            self.observe(HoldLease::Shared);
            return Ok(lease);
        }
        let _turn = self.declaring.turn(&shape.name).await;
        loop {
            // Another caller may have declared it in the meantime.
            if let Some(lease) = self.fresh(&shape.name) {
                self.observe(HoldLease::Shared);
                return Ok(lease);
            }
            let declaring = self.declaring.declare(queue, async |channel, live| {
                let sent = Moment::now();
                make(channel, shape).await.map(|()| match self.spent(&shape.name, live) {
                    Some(spent) => spent.renewed(sent),
                    None => Lease { sent, alive_since: sent, ttl_ms, live: Arc::downgrade(live) },
                })
            });
            match declaring.await? {
                Ok(Ok(lease)) => {
                    self.keep(&shape.name, lease.clone());
                    self.observe(HoldLease::Renewed);
                    return Ok(lease);
                }
                Ok(Err(DeclareError::Refused { error, .. })) => return Err(error),
                // The connection broke; wait for the next one.
                Ok(Err(DeclareError::Lost(error))) | Err(error) => {
                    debug!(queue = shape.name.as_str(), error = said(&error), "hold queue not declared");
                    tokio::time::sleep(DECLARE_PAUSE).await;
                }
            }
        }
    }

    fn observe(&self, lease: HoldLease) {
        self.options.observers.tell(&Observation::HoldLease(lease));
    }

    fn fresh(&self, queue: &ShortString) -> Option<Lease> {
        self.lock().by_queue.get(queue).filter(|lease| lease.is_fresh()).cloned()
    }

    /// The lease that another declare renews.
    fn spent(&self, queue: &ShortString, live: &Arc<Live>) -> Option<Lease> {
        self.lock().by_queue.get(queue).filter(|lease| lease.live.as_ptr() == Arc::as_ptr(live)).cloned()
    }

    fn keep(&self, queue: &ShortString, lease: Lease) {
        let mut leases = self.lock();
        leases.by_queue.insert(queue.clone(), lease);
        if leases.by_queue.len() > leases.enough {
            leases.by_queue.retain(|_, lease| has_lived(lease.age(), lease.ttl_ms));
            // Twice as many as live, so that looking at all of them is rare however many there are.
            leases.enough = MANY_LEASES.max(2 * leases.by_queue.len());
        }
    }

    /// The queue is gone, unless it was declared anew in the meantime.
    fn forget(&self, queue: &ShortString, gone: &Lease) {
        let mut leases = self.lock();
        if leases.by_queue.get(queue).is_some_and(|lease| lease.sent <= gone.sent) {
            leases.by_queue.remove(queue);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Leases> {
        lock(&self.leases)
    }
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Once it has resolved, it does so whenever it is asked again: an answer may come at that very moment, and leave more to
/// be done.
fn lasting(enough: impl Future<Output = Error>) -> impl Future<Output = Error> {
    let (mut enough, mut told) = (Box::pin(enough), None);
    poll_fn(move |cx| {
        let reason = match &told {
            Some(reason) => reason,
            None => told.insert(ready!(enough.as_mut().poll(cx))),
        };
        Poll::Ready(once_more(reason))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn enough_is_enough_whenever_it_is_asked_again() {
        let mut enough = pin!(lasting(async {
            tokio::task::yield_now().await;
            Error::Blocked { reason: "memory".into() }
        }));
        for _ in 0..3 {
            assert!(matches!(enough.as_mut().await, Error::Blocked { reason } if reason == "memory"));
        }
    }
}
