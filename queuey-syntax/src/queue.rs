//! The names of the queues that belong to a work queue.

use crate::auxiliary::Auxiliary::{self, *};
pub use crate::auxiliary::{
    PAUSE_MARKER_SUFFIX, PERMIT_QUEUE_SUFFIX, SCHEDULE_QUEUE_SUFFIX, SHARD_COUNTS_SUFFIX,
};

/// Highest `max_priority` of a quorum queue.
pub const MAX_QUORUM_PRIORITY: u8 = 10;

/// Returns the role, such as "dead letter", that the queue `name` has for `owner`. `None` if they are
/// unrelated. `dead` and `hold` are the name suffixes of dead-letter queues and hold queues.
pub fn companion_role(name: &str, owner: &str, (dead, hold): (&str, &str)) -> Option<&'static str> {
    let millis = name.strip_prefix(owner)?.strip_prefix(hold).and_then(|rest| rest.strip_prefix('.'));
    match Auxiliary::parse_with(name, dead).filter(|(of, _)| *of == owner).map(|(_, kind)| kind) {
        Some(DeadLetters) => Some("dead letter"),
        Some(Schedules) => Some("schedule"),
        Some(PauseMarker) => Some("pause marker"),
        Some(Permits) => Some("permit"),
        _ if millis.is_some_and(|ms| !ms.is_empty() && ms.bytes().all(|byte| byte.is_ascii_digit())) => {
            Some("hold")
        }
        // A name of these kinds is reserved only if the owner has the feature.
        Some(Hold(_) | Level(_) | KeyedLevel | RunLock(_) | Scan | NextScan | Shard(..) | ShardState) => None,
        Some(ShardCounts | FormerNames | Intake(_)) => None,
        Some(ControlLog | CancelLog | CancelPacks | SlowLink) | None => None,
    }
}

/// Maximum number of shards of an ordered queue.
pub const MAX_SHARDS: u16 = 256;

/// Returns the name of a shard of `queue`, such as `ledger.s8.0`.
pub fn shard_name(queue: &str, shards: u16, index: u16) -> String {
    Shard(shards, index).name(queue)
}

/// Returns the name of the queue that stores the counters and due times of a shard's jobs.
pub fn shard_state_name(shard: &str) -> String {
    ShardState.name(shard)
}

/// Returns the name of the queue that records the numbers of shards that `queue` has had.
pub fn shard_counts_name(queue: &str) -> String {
    ShardCounts.name(queue)
}

/// Returns the queue that a shard belongs to. `None` if `name` doesn't have the form of a shard's name.
pub fn shard_owner(name: &str) -> Option<&str> {
    Shard(1, 0).owner(name)
}
