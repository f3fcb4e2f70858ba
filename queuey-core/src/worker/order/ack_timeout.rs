//! Applies the ack timeout to the jobs of shards.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use tokio::time::Instant;

use super::{delivery::ShardJob, lanes::Lanes, session::Session, shard::Reason};
use crate::worker::settings::ConsumedQueue;

/// Ack timeout of a queue that sets none, as for other quorum queues on RabbitMQ 4.3.
const DEFAULT_ACK_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns the time before which a job must have been passed on to exceed the ack timeout by now.
pub(super) fn timed_out(queue: &ConsumedQueue) -> Option<Instant> {
    Instant::now().checked_sub(queue.config.ack_timeout.unwrap_or(DEFAULT_ACK_TIMEOUT))
}

/// Hands over the shards with a job that has exceeded the ack timeout, or that has waited for a quarter of it.
/// Up to version 4.2, RabbitMQ applies the timeout too, and counts from the delivery.
///
/// Returns `false` if the worker must hand over all shards instead.
pub(super) fn hand_over_old_jobs(
    sessions: &mut [Session],
    lanes: &Lanes<ShardJob>,
    queue: &ConsumedQueue,
    now: Instant,
) -> bool {
    let timed_out = timed_out(queue);
    let quarter = queue.max_pending_time() / 2;
    let is_extended = sessions.len() > 1;
    let held = sessions.iter().flat_map(|session| &session.shards).flat_map(|shard| &shard.held);
    let waiting = lanes.waiting().chain(held.map(|keyed| &keyed.job));
    let old = waiting.filter(|job| now - job.received_at >= quarter);
    let old = BTreeSet::from_iter(old.map(|job| Arc::as_ptr(&job.shard)));
    for (position, session) in sessions.iter_mut().enumerate() {
        for index in 0..session.shards.len() {
            let shard = &session.shards[index];
            if !shard.is_kept() {
                continue;
            }
            let oldest = shard.active.front().copied();
            let until = oldest.unwrap_or(now) + quarter;
            let reason = if oldest.is_some() && oldest <= timed_out {
                Reason::Timeout
            } else if old.contains(&Arc::as_ptr(&shard.state)) && until > now {
                Reason::Renew(until)
            } else {
                continue;
            };
            // Later jobs of the keys would overtake the jobs of a former shard.
            if is_extended && position == 0 {
                return false;
            }
            session.hand_over(index, reason);
        }
    }
    true
}
