//! The rates of a worker's queues and jobs: counts starts against its own limits, and claims shared permits.

use std::{sync::Arc, time::Duration};

use tokio::time::Instant;
use tracing::warn;

use crate::{
    Backend, Envelope,
    clock::deadline_after,
    envelope::attempt_errors::shorten,
    observe::{Observation, StallReason},
    permits::message::{Decision, KeyLimit, LEASE, Message, Reply},
    queue::rate::RateLimiter,
    worker::{
        backlog::{
            blocks::{Block, Blocks},
            queues::Entry,
            scheduler::{Scheduler, Slot},
        },
        delivery::{Execution, Pending},
        handlers::registry::RegisteredHandler,
        log::log,
        panic::catch_panic,
        settings::ConsumedQueue,
        settle::{context::DeliveryContext, operations::notify_if_lost},
        shared::WorkerShared,
        start::{
            claims::{Claims, PermitClaim, QueueClaims},
            decide::Skip,
        },
        state::{key_pauses::new_pause, queue::QueueState},
    },
};

/// Maximum number of claims of one queue.
const MAX_CLAIMS: usize = 1_000;

/// Delay of a limited job that makes room for other job types while no leader replies.
const NO_LEADER_DELAY: Duration = Duration::from_secs(2);

/// Length from which the pause of a key is worth a warning.
const MIN_LOGGED_PAUSE: Duration = Duration::from_secs(5 * 60);

/// Longest pause of a concurrency key. It covers a monthly quota.
const MAX_STORED_PAUSE: Duration = Duration::from_hours(31 * 24);

/// The way in which a job gets its permit.
pub(super) enum Permit {
    /// The job has no shared rate.
    Needless,
    /// The worker's share covers the job.
    InShare,
    /// The worker's share is used up until this time.
    Later(Instant),
    /// The job needs a reply of the leader.
    Request,
    /// No leader replies, so the job must make room for the job types without a limit.
    Missing(Skip),
}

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
            if config.shared_rate().is_some() {
                return None;
            }
            Some(RateLimiter::with_burst(config.rate?, Instant::now()))
        };
        let limiters = shared.settings.queues.iter().map(limiter).collect();
        Rates { limiters, claims: Claims::connect(backend, &shared), shared }
    }

    /// Counts a start against the queue's own rate or its share, and blocks the queue if that is used up.
    pub(super) fn record_start(&mut self, queue: usize, blocks: &mut Blocks, now: Instant) {
        let next = if let Some(limiter) = &mut self.limiters[queue] {
            limiter.record(1, now);
            Some(limiter.next_allowed())
        } else if let Some(mut share) = self.claims.queues.get(&queue).and_then(QueueClaims::share) {
            share.record_start(now);
            share.next_start(now)
        } else {
            None
        };
        if let Some(next) = next.filter(|next| *next > now) {
            blocks.set(queue, Block::Rate(next));
        }
    }

    /// Returns the way in which a job gets its permit.
    #[inline]
    pub(super) fn permit(&self, job: &Execution, now: Instant) -> Permit {
        let has_own_rate = |handler| self.shared.settings.registry.get(handler).rate.is_some();
        let Some(claims) = self.claims.queues.get(&job.queue) else { return Permit::Needless };
        if claims.rate.is_none() && !job.handler.is_some_and(has_own_rate) {
            return Permit::Needless;
        }
        match self.next_in_share(job.queue, now) {
            Some(next) if next <= now => Permit::InShare,
            Some(next) => Permit::Later(next),
            None if claims.deferring.is_some() => Permit::Missing(Skip::OverRate(NO_LEADER_DELAY)),
            None => Permit::Request,
        }
    }

    /// Adds a job to its queue's next request. Blocks the queue once its claims amount to one burst.
    pub(super) fn claim(&mut self, entry: Entry<Pending>, slot: Slot, blocks: &mut Blocks) {
        let settings = &self.shared.settings;
        let job = &entry.item.job;
        let queue = entry.arrival.queue;
        let limit = job
            .handler
            .and_then(|handler| key_limit(settings.registry.get(handler), job.delivery.envelope()));
        let claims = self.claims.queues.get_mut(&queue).expect("the job needs a permit");
        claims.waiting.push(PermitClaim { entry, slot, limit });
        let burst = settings.queues[queue].config.rate.map_or(MAX_CLAIMS, |rate| rate.batch(MAX_CLAIMS));
        if claims.waiting.len() >= burst {
            blocks.set(queue, Block::Permits);
        }
    }

    /// Applies a reply, and arranges the report on its permits. Returns the jobs that start or are deferred.
    pub(super) fn on_reply(
        &mut self,
        queue: usize,
        reply: &Reply,
        scheduler: &mut Scheduler<Pending>,
    ) -> Vec<(PermitClaim, Option<Skip>)> {
        let now = Instant::now();
        let claims = &self.claims.queues[&queue];
        if claims.share().is_some_and(|mut share| share.on_reply(reply)) {
            if let Some(next) = self.next_in_share(queue, now) {
                scheduler.backlog.blocks.set(queue, Block::Rate(next));
            }
            return Vec::new();
        }
        // The timeout of a request returns its permits.
        let Some(request) = claims.in_flight else { return Vec::new() };
        if request.id != reply.id || now >= request.lease_end {
            return Vec::new();
        }
        let round_trip = LEASE - (request.lease_end - now);
        if let Some(mut share) = claims.share() {
            share.on_single_reply(reply, round_trip, now);
        }
        // The next request must reach the leader when the wait ends there, or nearer workers take every permit.
        let wait = Duration::from_millis(reply.wait_ms).saturating_sub(round_trip);
        let wait_until = || deadline_after(wait).max(self.next_own(queue, now));
        let until = self.next_in_share(queue, now).unwrap_or_else(wait_until);
        scheduler.backlog.blocks.set(queue, Block::Rate(until));
        let mut answered = self.apply_reply(queue, reply, scheduler, now);
        let claims = &self.claims.queues[&queue];
        let mut guard = None;
        for (claim, _) in answered.iter_mut().filter(|(_, skip)| skip.is_none()) {
            let guard = guard.get_or_insert_with(|| claims.guard_request(reply.id));
            claim.entry.item.job.call_guard = Some(guard.clone());
        }
        if guard.is_none() && reply.decisions.contains(&Decision::Start) {
            claims.publish(Message::Report { id: reply.id, used: false });
        }
        answered
    }

    /// Returns any permits of a request that has timed out, and frees its slots. Holds the queue's limited jobs
    /// back until a leader replies.
    pub(super) fn on_timeout(&mut self, queue: usize, scheduler: &mut Scheduler<Pending>) {
        let claims = self.claims.queues.get_mut(&queue).expect("the queue has made a request");
        if let Some(request) = claims.in_flight
            && !claims.waiting.is_empty()
        {
            claims.publish(Message::Report { id: request.id, used: false });
        }
        if claims.has_free_jobs {
            let waits = &self.shared.states[queue].partial_waits;
            claims.deferring.get_or_insert_with(|| waits.begin(StallReason::NoLeader));
            scheduler.backlog.blocks.set(queue, Block::Rate(self.next_own(queue, Instant::now())));
        } else {
            scheduler.backlog.blocks.set(queue, Block::NoLeader);
        }
        for claim in self.end_request(queue, true) {
            scheduler.withdraw(claim.entry, claim.slot);
        }
        self.notify_limited(queue, "no_leader");
    }

    /// Returns the claims of all queues to the backlog.
    pub(super) fn withdraw_claims(&mut self, scheduler: &mut Scheduler<Pending>) {
        let claims = self.claims.queues.values_mut().flat_map(|queue| queue.waiting.drain(..));
        for claim in claims {
            scheduler.withdraw(claim.entry, claim.slot);
        }
    }

    /// Returns the claims of a queue that start or are deferred, and withdraws the others.
    fn apply_reply(
        &mut self,
        queue: usize,
        reply: &Reply,
        scheduler: &mut Scheduler<Pending>,
        now: Instant,
    ) -> Vec<(PermitClaim, Option<Skip>)> {
        if reply.wait_ms > 0 {
            self.notify_limited(queue, "queue");
        }
        let is_paused = scheduler.backlog.is_paused(queue);
        let mut answered = Vec::new();
        for (position, claim) in self.end_request(queue, false).into_iter().enumerate() {
            match reply.decisions.get(position) {
                _ if notify_if_lost(&self.shared, &claim.entry.item.job) => scheduler.on_released(claim.slot),
                Some(Decision::Start) if !is_paused => {
                    self.record_start(queue, &mut scheduler.backlog.blocks, now);
                    answered.push((claim, None));
                }
                Some(Decision::Defer(seconds)) => {
                    self.notify_limited(queue, "job");
                    let has_paused_key =
                        claim.limit.as_ref().is_some_and(|limit| reply.paused.contains(&limit.key));
                    let delay = Duration::from_secs(*seconds);
                    let skip = if has_paused_key { Skip::Paused(delay) } else { Skip::OverRate(delay) };
                    answered.push((claim, Some(skip)));
                }
                _ => scheduler.withdraw(claim.entry, claim.slot),
            }
        }
        answered
    }

    /// Returns the time from which the queue's own rate allows a start.
    fn next_own(&self, queue: usize, now: Instant) -> Instant {
        self.limiters[queue].as_ref().map_or(now, RateLimiter::next_allowed)
    }

    /// Returns the time from which the worker's share allows a start, or `None` without a share.
    fn next_in_share(&self, queue: usize, now: Instant) -> Option<Instant> {
        self.claims.queues[&queue].share()?.next_start(now)
    }

    /// Ends the request in flight, and takes the queue's claims.
    fn end_request(&mut self, queue: usize, has_timed_out: bool) -> Vec<PermitClaim> {
        let claims = self.claims.queues.get_mut(&queue).expect("the queue has made a request");
        claims.in_flight = None;
        claims.has_timed_out = has_timed_out;
        if !has_timed_out {
            claims.deferring = None;
        }
        std::mem::take(&mut claims.waiting)
    }

    fn notify_limited(&self, queue: usize, reason: &str) {
        let queue = &self.shared.settings.queues[queue];
        queue.notify(&Observation::RateLimited { queue: queue.name, reason });
    }
}

/// Pauses the first of these that a job has: its rate key, its concurrency key, the key of its breaker, or its type. Returns the
/// delay of the job, which is cut with the pause of a concurrency key.
pub(crate) fn pause_key(
    context: &DeliveryContext<'_>,
    handler: usize,
    job: &Envelope,
    mut delay: Duration,
    reason: &str,
) -> Duration {
    let state = context.state;
    let registered = context.shared.settings.registry.get(handler);
    let describe =
        |key: Option<&str>, delay| new_pause(registered.job, key.unwrap_or_default(), reason, delay);
    let has_stored_key = registered.job_concurrency.is_some_and(|concurrency| concurrency.has_key);
    let rate_key = rate_key(registered, job).filter(|key| !key.is_empty());
    let breaker_key = registered.breaker_key(job);
    // A rate without a key stands for the whole type.
    let pauses_rate =
        rate_key.is_some() || !has_stored_key && breaker_key.as_deref().is_none_or(str::is_empty);
    let is_new = if let Some(limit) = key_limit(registered, job).filter(|_| pauses_rate) {
        state.key_pauses.pause_key(&limit, describe(rate_key.as_deref(), delay))
    } else if let Some(tracking) = context.tracking.as_ref().filter(|_| has_stored_key) {
        if delay > MAX_STORED_PAUSE {
            log!(
                warn,
                context.job,
                ?delay,
                reason,
                "the pause of the job's key is cut to 31 days: give `key_limited` a length of time, and not a Unix time"
            );
            delay = MAX_STORED_PAUSE;
        }
        tracking.key_pause.set((delay, shorten(reason))).is_ok()
    } else {
        let is_own = |state: &&QueueState| registered.queues.iter().any(|(name, _)| *name == state.name);
        let mut is_new = false;
        for state in context.shared.states.iter().filter(is_own).chain([state]) {
            let listed = describe(breaker_key.as_deref(), delay);
            is_new |= state.local_pauses.pause(registered.job, breaker_key.clone(), listed);
        }
        is_new
    };
    if is_new && delay >= MIN_LOGGED_PAUSE {
        warn!(
            queue = state.name, job_type = registered.job, job_id = %job.job_id, ?delay, reason,
            "a handler has paused the key of its job; `queuey rate-keys` lists and resumes it"
        );
    }
    delay
}

fn rate_key(handler: &RegisteredHandler, job: &Envelope) -> Option<String> {
    let (_, read_key) = handler.rate?;
    let Ok(read) = catch_panic(|| read_key(&job.payload)) else { return Some(String::new()) };
    let key = read.ok()?;
    Some(key.unwrap_or_default())
}

/// Returns a job's own limit. `None` if its type has no rate, or if the payload is undecodable, so that the
/// handler is skipped. A job whose key panics counts as a job without a key.
fn key_limit(handler: &RegisteredHandler, job: &Envelope) -> Option<KeyLimit> {
    let (rate, _) = handler.rate?;
    let key = rate_key(handler, job)?;
    let aliases = handler.aliases.iter().map(|alias| KeyLimit::new(alias, &key, rate).key).collect();
    let priority = job.priority;
    let since_ms = job.enqueued_at_ms;
    Some(KeyLimit { priority, aliases, since_ms, ..KeyLimit::new(handler.job, &key, rate) })
}
