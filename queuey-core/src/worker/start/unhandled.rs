//! Chooses the settlement of the jobs that this worker has no handler for, or whose fields it doesn't know.

use std::time::Duration;

use queuey_syntax::auxiliary::Auxiliary;

use crate::{
    DeadLetterCause, Delivery, Envelope, Settlement,
    backend::Continuation,
    clock,
    control::{Problem, ProblemKind},
    duration::format_short,
    error::truncate_for_log,
    events::{Failure, unread},
    job::payload::describe_dropped,
    worker::{
        log::log,
        order::shard_of,
        settings::Settings,
        settle::{context::DeliveryContext, judge::Verdict},
        shared::WorkerShared,
        subscription::Topic,
    },
};

/// First delay before a job without a handler is delivered again.
const MIN_UNHANDLED_DELAY: Duration = Duration::from_secs(5);

/// Longest delay before a job without a handler is delivered again.
const MAX_UNHANDLED_DELAY: Duration = Duration::from_secs(320);

/// Delay of an event whose exchange has just turned out to be a fanout.
const FANOUT_DELAY: Duration = Duration::from_secs(1);

/// Time for which health reports an event without a binding. Such an event returns sooner while it waits.
const UNBOUND_EVENT_TTL: Duration = Duration::from_secs(6 * 60);

/// Finds out whether a job without a handler is the event of a fanout.
pub(super) async fn learn_route(shared: &WorkerShared, job: &Envelope) {
    let Settings { registry, sources, .. } = &*shared.settings;
    let Some(transport) = shared.backend().map(|backend| backend.intake_transport()) else { return };
    if let Some((name, message)) = unread::unwrap(job)
        && let Some(source) = sources.iter().find(|source| source.reads(&name))
    {
        source.learn_route(&message, registry, &*transport).await;
    } else if let Some(handler) = registry.find(&job.job_type)
        && let Some(route) = registry.foreign_route(handler, job)
    {
        registry.fanouts.learn(&*transport, handler.bindings, route).await;
    }
}

/// Defers a job without a handler, because a deploy may be running. After the time limit the job becomes a
/// dead letter.
pub(super) fn judge_unhandled(context: &DeliveryContext<'_>, delivery: &dyn Delivery) -> Verdict {
    let DeliveryContext { shared, queue, .. } = context;
    let envelope = delivery.envelope();
    if let Some(verdict) = read_again(&shared.settings, envelope) {
        return verdict;
    }
    let job_type = context.job.job_type;
    let registry = &shared.settings.registry;
    let now = clock::now_ms();
    let handler = registry.find(job_type);
    let field = handler.and_then(|handler| handler.unknown_field(envelope));
    if field.is_none() && registry.index_for(envelope, queue.name).is_some() {
        let next = envelope.unhandled(now, envelope.priority_after_deferral(&queue.config));
        let reason = "its exchange is a fanout".to_owned();
        return Verdict { settlement: Settlement::Defer { next, delay: FANOUT_DELAY }, reason };
    }
    let foreign = handler.and_then(|handler| Some((handler, registry.foreign_route(handler, envelope)?)));
    let route = foreign.map_or(String::new(), |(_, (exchange, key))| {
        format!(" with the routing key {key:?} of exchange {exchange:?}")
    });
    let lacks_signal = envelope.takes_signals() && handler.is_some_and(|handler| !handler.takes_signals);
    let reason = match &field {
        Some(field) => describe_dropped(job_type, field),
        None if lacks_signal => format!("job `{job_type}` has no `signal` in this worker"),
        None => format!("no handler for job `{job_type}`{route} in this worker"),
    };
    if let Some((handler, (exchange, key))) = foreign {
        let intake = Auxiliary::Intake(handler.job).name(handler.queue);
        let kind = ProblemKind::StaleBinding { intake, exchange: exchange.to_owned(), key: key.to_owned() };
        let problem = describe_unbound(kind, job_type);
        shared.outages.note(Topic::Source, (queue.name, "unbound"), problem, UNBOUND_EVENT_TTL);
    }
    // `build()` prepares delays only for queues with handlers. A job without a name has no handler in any
    // worker.
    let may_wait = !job_type.is_empty() && registry.iter().any(|handler| handler.queue == queue.name);
    let (cause, lack) = match field {
        Some(_) => (reason.clone(), "that field"),
        None if lacks_signal => (reason.clone(), "that signal"),
        None => (format!("this worker has no handler for the job{route}"), "a handler"),
    };
    // An event with another routing key has a report of its own.
    let wait =
        Wait { since_ms: waiting_since(context, delivery, now), cause, lack, is_reported: route.is_empty() };
    match may_wait.then(|| wait.defer(context, envelope)).flatten() {
        Some((next, delay)) => Verdict { settlement: Settlement::Defer { next, delay }, reason },
        None => Verdict::dead(DeadLetterCause::NoHandler, reason),
    }
}

/// Defers a job whose handler has met a value that it can't read whole. Returns `None` after the time limit.
pub(crate) fn defer_unreadable(
    context: &DeliveryContext<'_>,
    delivery: &dyn Delivery,
    reason: &str,
) -> Option<Verdict> {
    let since_ms = own_wait_since(delivery, clock::now_ms());
    let cause = truncate_for_log(reason).into_owned();
    let wait = Wait { since_ms, cause, lack: "a type for that value", is_reported: true };
    let (mut next, delay) = wait.defer(context, delivery.envelope())?;
    next.record_deferral(reason);
    Some(Verdict { settlement: Settlement::Defer { next, delay }, reason: reason.to_owned() })
}

/// A job's wait for another worker.
struct Wait {
    since_ms: u64,
    /// The start of the warning.
    cause: String,
    /// The thing that the other worker must have.
    lack: &'static str,
    /// True if health names the job after a while.
    is_reported: bool,
}

impl Wait {
    /// Reports the wait, and returns the job's next message with its delay. Returns `None` after the time limit.
    fn defer(self, context: &DeliveryContext<'_>, job: &Envelope) -> Option<(Envelope, Duration)> {
        let Wait { since_ms, cause, lack, is_reported } = self;
        let DeliveryContext { shared, queue, .. } = context;
        let now = clock::now_ms();
        let waited = Duration::from_millis(now.saturating_sub(since_ms));
        let delay = unhandled_delay(waited, shared.settings.handler_wait)?;
        if shared.warned_job_types.should_warn(context.job.job_type) {
            log!(
                warn,
                context.job,
                "{cause}: it waits up to {} for a worker with {lack}, and then becomes a dead letter",
                format_short(shared.settings.handler_wait)
            );
        }
        if is_reported {
            context.state.unhandled_job.lock().note(context.job.job_type, waited, delay, now);
        }
        Some((job.unhandled(since_ms, job.priority_after_deferral(&queue.config)), delay))
    }
}

/// Describes an event whose routing key this release hasn't bound.
fn describe_unbound(kind: ProblemKind, job_type: &str) -> Problem {
    let facts = format!(
        "events wait for another release, or have a stale binding: no handler for job `{job_type}` with their routing key in this worker"
    );
    Problem::new(kind, facts)
        .advise(
            "remove such a binding with `queuey queue unbind`; for a fanout, `BCC` or an operator's binding, set `any_key` in `on(...)`",
        )
}

/// Returns the time since which a job has waited for a handler.
fn waiting_since(context: &DeliveryContext<'_>, delivery: &dyn Delivery, now: u64) -> u64 {
    let job = delivery.envelope();
    let own = own_wait_since(delivery, now);
    if shard_of(delivery).is_none() && job.key_limit().is_none() {
        return own;
    }
    let of_type = context.state.missing_handlers.lock().note(&job.job_type, own, now);
    let arrived = job.enqueued_at_ms.max(job.due_at_ms.unwrap_or(0));
    of_type.max(arrived).min(own)
}

/// Returns that time as the job's own message has it.
fn own_wait_since(delivery: &dyn Delivery, now: u64) -> u64 {
    // Time spent behind other jobs in the queue does not count as waiting for a handler.
    let in_backlog = clock::millis(delivery.overdue().unwrap_or_default());
    delivery.envelope().unhandled_since_ms.map_or(now, |since| since.saturating_add(in_backlog).min(now))
}

/// Replaces a message that was unreadable by its job, or makes it a dead letter. Returns `None` for any other job,
/// and if this worker lacks the message's source or handler.
fn read_again(settings: &Settings, wrapped: &Envelope) -> Option<Verdict> {
    let (name, message) = unread::unwrap(wrapped)?;
    let source = settings.sources.iter().find(|source| source.reads(&name))?;
    match source.read(&message, Some(wrapped.job_id), settings) {
        Ok((mut next, delay)) => {
            next.replays = wrapped.replays;
            let queue = (settings.find_queue)(&next.queue);
            let settlement =
                Settlement::Continue(Box::new(Continuation { next, delay, is_deferred: false, queue }));
            Some(Verdict { settlement, reason: String::new() })
        }
        Err(Failure::Unreadable(why)) => Some(Verdict::dead(
            DeadLetterCause::Decode,
            format!("cannot read the message from queue `{name}`: {why}"),
        )),
        Err(Failure::Unwanted) => Some(Verdict::discard("its source drops the message")),
        Err(Failure::Unhandled) => None,
    }
}

/// Returns the next delay of a job without a handler. The delay doubles as `waited` grows, up to
/// [`MAX_UNHANDLED_DELAY`]. Returns `None` once `waited` reaches `limit`.
fn unhandled_delay(waited: Duration, limit: Duration) -> Option<Duration> {
    let mut delay = MIN_UNHANDLED_DELAY;
    while delay * 2 <= waited && delay < MAX_UNHANDLED_DELAY {
        delay *= 2;
    }
    (waited < limit).then_some(delay)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_without_a_handler_gets_growing_delays_until_the_limit() {
        let (mut waited, mut delays) = (Duration::ZERO, Vec::new());
        while let Some(delay) = unhandled_delay(waited, Duration::from_secs(900)) {
            delays.push(delay.as_secs());
            waited += delay;
        }
        assert_eq!(delays, [5, 5, 10, 20, 40, 80, 160, 320, 320]);
        assert_eq!(unhandled_delay(Duration::ZERO, Duration::ZERO), None);
    }
}
