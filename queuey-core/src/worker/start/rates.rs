//! The rates of a worker's queues and jobs: counts starts against its own limits, and claims shared permits.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;

use crate::{
    Backend,
    clock::deadline_after,
    observe::Observation,
    permits::message::{Decision, KeyLimit, Message, Reply},
    queue::rate::RateLimiter,
    worker::{
        backlog::{
            blocks::{Block, Blocks},
            queues::Entry,
            scheduler::{Scheduler, Slot},
        },
        delivery::{Execution, Pending},
        handlers::registry::RegisteredHandler,
        panic::catch_panic,
        settings::ConsumedQueue,
        settle::operations::notify_if_lost,
        shared::WorkerShared,
        start::{
            claims::{Claim, Claims},
            decide::Skip,
        },
    },
};

/// Maximum number of claims of one queue.
const MAX_CLAIMS: usize = 1_000;

/// Limiters and claims of all queues.
pub(super) struct Rates {
    shared: Arc<WorkerShared>,
    /// Limiter by queue index. `None` for a queue without a `rate` for each worker.
    limiters: Vec<Option<RateLimiter>>,
    pub(super) claims: Claims,
}

impl Rates {
    /// Creates the limiters, and subscribes to the permit queues.
    pub(super) fn new(shared: Arc<WorkerShared>, backend: &Arc<dyn Backend>) -> Self {
        let limiter = |ConsumedQueue { config, .. }: &ConsumedQueue| {
            let rate = config.rate.filter(|_| config.shared_rate().is_none())?;
            Some(RateLimiter::with_burst(rate, Instant::now()))
        };
        let limiters = shared.settings.queues.iter().map(limiter).collect();
        Rates { limiters, claims: Claims::connect(backend, &shared), shared }
    }

    /// Counts a start against the queue's own rate, and blocks the queue if that rate is used up.
    pub(super) fn record_start(&mut self, queue: usize, blocks: &mut Blocks, now: Instant) {
        let Some(limiter) = &mut self.limiters[queue] else { return };
        limiter.record(1, now);
        if limiter.next_allowed() > now {
            blocks.set(queue, Block::Rate(limiter.next_allowed()));
        }
    }

    /// Returns `true` if a shared rate applies to the job.
    pub(super) fn needs_permit(&self, job: &Execution) -> bool {
        let has_own_rate = |handler| self.shared.settings.registry.get(handler).rate.is_some();
        let claims = self.claims.queues.get(&job.queue);
        claims.is_some_and(|queue| queue.rate.is_some() || job.handler.is_some_and(has_own_rate))
    }

    /// Adds a job to its queue's next request. Blocks the queue once its claims amount to one burst.
    pub(super) fn claim(&mut self, entry: Entry<Pending>, slot: Slot, blocks: &mut Blocks) {
        let (settings, job, queue) = (&self.shared.settings, &entry.item.0, entry.arrival.queue);
        let limit = job.handler.and_then(|handler| key_limit(settings.registry.get(handler), job));
        let claims = self.claims.queues.get_mut(&queue).expect("the job needs a permit");
        claims.waiting.push(Claim { entry, slot, limit });
        let burst = settings.queues[queue].config.rate.map_or(MAX_CLAIMS, |rate| rate.batch(MAX_CLAIMS));
        if claims.waiting.len() >= burst {
            blocks.set(queue, Block::Permits);
        }
    }

    /// Applies a reply, and reports the use of its permits. Returns the jobs that start or are deferred.
    pub(super) fn on_reply(
        &mut self,
        queue: usize,
        reply: &Reply,
        scheduler: &mut Scheduler<Pending>,
    ) -> Vec<(Claim, Option<Skip>)> {
        let now = Instant::now();
        let is_current =
            self.claims.queues[&queue].in_flight.is_some_and(|(id, end)| id == reply.id && now < end);
        let answered = if is_current { self.apply_reply(queue, reply, scheduler, now) } else { Vec::new() };
        if reply.decisions.contains(&Decision::Start) {
            let used = answered.iter().any(|(_, skip)| skip.is_none());
            self.claims.queues[&queue].publish(Message::Report { id: reply.id, used });
        }
        answered
    }

    /// Frees a queue's slots for the other queues, and blocks the queue until a leader replies.
    pub(super) fn on_timeout(&mut self, queue: usize, scheduler: &mut Scheduler<Pending>) {
        self.end_request(queue, true)
            .into_iter()
            .for_each(|claim| scheduler.withdraw(claim.entry, claim.slot));
        scheduler.backlog.blocks.set(queue, Block::NoLeader);
        self.notify_limited(queue, "no_leader");
    }

    /// Returns the claims of all queues to the backlog.
    pub(super) fn withdraw_claims(&mut self, scheduler: &mut Scheduler<Pending>) {
        let claims = self.claims.queues.values_mut().flat_map(|queue| queue.waiting.drain(..));
        claims.for_each(|claim| scheduler.withdraw(claim.entry, claim.slot));
    }

    /// Returns the claims of a queue that start or are deferred, and withdraws the others.
    fn apply_reply(
        &mut self,
        queue: usize,
        reply: &Reply,
        scheduler: &mut Scheduler<Pending>,
        now: Instant,
    ) -> Vec<(Claim, Option<Skip>)> {
        let own_limit = self.limiters[queue].as_ref().map_or(now, RateLimiter::next_allowed);
        let until = deadline_after(Duration::from_millis(reply.wait_ms)).max(own_limit);
        scheduler.backlog.blocks.set(queue, Block::Rate(until));
        if reply.wait_ms > 0 {
            self.notify_limited(queue, "queue");
        }
        let (is_paused, mut answered) = (scheduler.backlog.is_paused(queue), Vec::new());
        for (position, claim) in self.end_request(queue, false).into_iter().enumerate() {
            match reply.decisions.get(position) {
                _ if notify_if_lost(&self.shared, &claim.entry.item.0) => scheduler.on_released(claim.slot),
                Some(Decision::Start) if !is_paused => {
                    self.record_start(queue, &mut scheduler.backlog.blocks, now);
                    answered.push((claim, None));
                }
                Some(Decision::Defer(seconds)) => {
                    self.notify_limited(queue, "job");
                    answered.push((claim, Some(Skip::OverRate(Duration::from_secs(*seconds)))));
                }
                _ => scheduler.withdraw(claim.entry, claim.slot),
            }
        }
        answered
    }

    /// Ends the request in flight, and takes the queue's claims.
    fn end_request(&mut self, queue: usize, has_timed_out: bool) -> Vec<Claim> {
        let claims = self.claims.queues.get_mut(&queue).expect("the queue has made a request");
        (claims.in_flight, claims.has_timed_out) = (None, has_timed_out);
        std::mem::take(&mut claims.waiting)
    }

    fn notify_limited(&self, queue: usize, reason: &str) {
        let queue = &self.shared.settings.queues[queue];
        queue.notify(&Observation::RateLimited { queue: queue.name, reason });
    }
}

/// Returns a job's own limit. `None` if its type has no rate, or if the payload is undecodable, so that the
/// handler is skipped. A job whose key panics counts as a job without a key.
fn key_limit(handler: &RegisteredHandler, job: &Execution) -> Option<KeyLimit> {
    let (rate, read_key) = handler.rate?;
    let key = catch_panic(|| read_key(&job.delivery.envelope().payload)).unwrap_or(Ok(None)).ok()?;
    Some(KeyLimit::new(handler.job, &key.unwrap_or_default(), rate))
}
