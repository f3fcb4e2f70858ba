//! The executor's steps for jobs with a shared rate: claim a permit, and apply the leader's decision.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;
use tracing::{info, warn};

use crate::{
    backend::Backend,
    clock::{FAR_FUTURE, deadline_after},
    observe::Observation,
    permits::message::{Decision, KeyLimit, Message, Reply},
    worker::{
        backlog::{queues::Entry, scheduler::Slot},
        delivery::{Execution, Pending},
        handlers::registry::RegisteredHandler,
        panic::catch_panic,
        run::{
            claims::{Claim, Claims},
            executor::{Executor, notify_if_lost},
        },
        start::decide::StartDecision,
    },
};

/// Maximum number of claims of one queue.
const MAX_CLAIMS: usize = 1_000;

/// Pause of a queue whose worker has to renew its lease on the cancel log.
const CANCEL_LOG_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Number of consecutive timeouts that causes a warning. A change of leader causes fewer.
const TIMEOUTS_BEFORE_WARNING: u32 = 10;

impl Executor {
    /// Subscribes to the permit queues, if the worker has shared rates.
    pub(crate) fn share_rates(&mut self, backend: &Arc<dyn Backend>) {
        self.claims = Claims::connect(backend, &self.shared.settings);
    }

    /// Returns `true` if a shared rate applies to the job.
    pub(super) fn needs_permit(&self, job: &Execution) -> bool {
        let (Some(queue), Some(handler)) = (self.claims.queues.get(&job.queue), job.handler) else {
            return false;
        };
        queue.rate.is_some() || self.shared.settings.registry.get(handler).rate.is_some()
    }

    /// Adds a job to its queue's next request. Throttles the queue once its claims amount to one burst.
    pub(super) fn claim(&mut self, entry: Entry<Pending>, slot: Slot, decision: StartDecision) {
        let (settings, job, queue) = (&self.shared.settings, &entry.item.0, entry.arrival.queue);
        // Jobs that waited for the cancel log with their permits would later start in one burst.
        if decision == StartDecision::Wait {
            self.scheduler.backlog.throttle(queue, deadline_after(CANCEL_LOG_POLL_INTERVAL));
            return self.withdraw(Claim { entry, slot, limit: None });
        }
        let limit = job.handler.and_then(|handler| key_limit(settings.registry.get(handler), job));
        let claims = self.claims.queues.get_mut(&queue).expect("the job needs a permit");
        claims.waiting.push(Claim { entry, slot, limit });
        let burst = settings.queues[queue].config.rate.map_or(MAX_CLAIMS, |rate| rate.batch(MAX_CLAIMS));
        if claims.waiting.len() >= burst {
            self.scheduler.backlog.throttle(queue, deadline_after(FAR_FUTURE));
        }
    }

    /// Applies a reply, and reports the use of its permits. `None` means that the request has timed out.
    pub(super) fn on_reply(&mut self, queue: usize, reply: Option<Reply>) {
        let Some(reply) = reply else { return self.on_request_timeout(queue) };
        let now = Instant::now();
        let is_current =
            self.claims.queues[&queue].in_flight.is_some_and(|(id, end)| id == reply.id && now < end);
        let used = is_current && self.apply_reply(queue, &reply, now);
        if reply.decisions.contains(&Decision::Start) {
            self.claims.queues[&queue].publish(Message::Report { id: reply.id, used });
        }
    }

    /// Returns the claims of all queues to the backlog.
    pub(super) fn withdraw_claims(&mut self) {
        let claims: Vec<_> =
            self.claims.queues.values_mut().flat_map(|queue| queue.waiting.drain(..)).collect();
        claims.into_iter().for_each(|claim| self.withdraw(claim));
    }

    /// Starts, defers or withdraws each claim of a queue. Returns `true` if a job has started.
    fn apply_reply(&mut self, queue: usize, reply: &Reply, now: Instant) -> bool {
        let claims = self.end_request(queue, false);
        let own_limit = self.rate_limiters[queue].as_ref().map_or(now, |limiter| limiter.next_allowed());
        self.scheduler
            .backlog
            .throttle(queue, deadline_after(Duration::from_millis(reply.wait_ms)).max(own_limit));
        if reply.wait_ms > 0 {
            self.notify_limited(queue, "queue");
        }
        let (is_paused, mut has_started) = (self.scheduler.backlog.is_paused(queue), false);
        for (position, claim) in claims.into_iter().enumerate() {
            match reply.decisions.get(position) {
                _ if notify_if_lost(&self.shared, &claim.entry.item) => {
                    self.scheduler.on_released(claim.slot);
                }
                Some(Decision::Start) if !is_paused => {
                    has_started = true;
                    self.apply_rate_limit(queue, now);
                    self.start(claim.entry.item.0, claim.entry.item.1, claim.slot);
                }
                Some(Decision::Defer(seconds)) => {
                    self.notify_limited(queue, "job");
                    self.scheduler.on_released(claim.slot);
                    self.requeue_tasks.defer(claim.entry.item, Duration::from_secs(*seconds));
                }
                _ => self.withdraw(claim),
            }
        }
        has_started
    }

    /// Frees a queue's slots for the other queues, and throttles the queue until a leader replies.
    fn on_request_timeout(&mut self, queue: usize) {
        self.end_request(queue, true).into_iter().for_each(|claim| self.withdraw(claim));
        self.scheduler.backlog.throttle(queue, deadline_after(FAR_FUTURE));
        self.notify_limited(queue, "no_leader");
    }

    /// Ends the request in flight, and takes the queue's claims. Logs the start and the end of an outage.
    fn end_request(&mut self, queue: usize, has_timed_out: bool) -> Vec<Claim> {
        let claims = self.claims.queues.get_mut(&queue).expect("the queue has made a request");
        let queue = self.shared.settings.queues[queue].name;
        let timeouts = if has_timed_out { claims.timeouts.saturating_add(1) } else { 0 };
        if timeouts == TIMEOUTS_BEFORE_WARNING {
            warn!(
                queue,
                "no leader grants permits, so the queue starts no jobs; check the broker for alarms"
            );
        } else if timeouts == 0 && claims.timeouts >= TIMEOUTS_BEFORE_WARNING {
            info!(queue, "a leader grants permits again");
        }
        (claims.in_flight, claims.timeouts) = (None, timeouts);
        std::mem::take(&mut claims.waiting)
    }

    fn withdraw(&mut self, claim: Claim) {
        self.scheduler.on_released(claim.slot);
        self.scheduler.backlog.insert(claim.entry);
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
