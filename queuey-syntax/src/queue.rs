//! The names of the queues that belong to a work queue.

/// Name suffix of the queue that stores the state of a queue's schedules.
pub const SCHEDULE_QUEUE_SUFFIX: &str = ".cron";

/// Name suffix of the queue through which workers share the rate limits of a queue.
pub const PERMIT_QUEUE_SUFFIX: &str = ".rate-permits";

/// Name suffix of the marker queue whose existence pauses a queue.
pub const PAUSE_MARKER_SUFFIX: &str = ".paused";

/// Returns the role, such as "dead letter", that the queue `name` has for `owner`. `None` if they are
/// unrelated. `dead` and `hold` are the name suffixes of dead-letter queues and hold queues.
pub fn companion_role(name: &str, owner: &str, (dead, hold): (&str, &str)) -> Option<&'static str> {
    match name.strip_prefix(owner)? {
        suffix if suffix == dead => Some("dead letter"),
        SCHEDULE_QUEUE_SUFFIX => Some("schedule"),
        PAUSE_MARKER_SUFFIX => Some("pause marker"),
        PERMIT_QUEUE_SUFFIX => Some("permit"),
        suffix => {
            let millis = suffix.strip_prefix(hold)?.strip_prefix('.')?;
            (!millis.is_empty() && millis.bytes().all(|byte| byte.is_ascii_digit())).then_some("hold")
        }
    }
}

/// Maximum number of shards of an ordered queue.
pub const MAX_SHARDS: u16 = 256;

/// Returns the name of a shard of `queue`, such as `ledger.s8.0`.
pub fn shard_name(queue: &str, shards: u16, index: u16) -> String {
    format!("{queue}.s{shards}.{index}")
}

/// Returns the name of the queue that stores the counters and due times of a shard's jobs.
pub fn shard_state_name(shard: &str) -> String {
    format!("{shard}.state")
}

/// Name suffix of the queue that records the numbers of shards that a queue has had.
pub const SHARD_COUNTS_SUFFIX: &str = ".shard-counts";

/// Returns the name of the queue that records the numbers of shards that `queue` has had.
pub fn shard_counts_name(queue: &str) -> String {
    format!("{queue}{SHARD_COUNTS_SUFFIX}")
}

/// Returns the queue that a shard belongs to. `None` if `name` doesn't have the form of a shard's name.
pub fn shard_owner(name: &str) -> Option<&str> {
    let (owner, numbers) = name.rsplit_once(".s")?;
    let (shards, index) = numbers.split_once('.')?;
    (index.parse::<u16>().ok()? < shards.parse::<u16>().ok()?).then_some(owner)
}
