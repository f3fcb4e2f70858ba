//! The names of the queues that belong to a work queue.

/// Name suffix of the queue that stores the state of a queue's schedules.
pub const SCHEDULE_QUEUE_SUFFIX: &str = ".cron";

/// Name suffix of the marker queue whose existence pauses a queue.
pub const PAUSE_MARKER_SUFFIX: &str = ".paused";

/// Returns the role, such as "dead letter", that the queue `name` has for `owner`. `None` if they are
/// unrelated. `dead` and `hold` are the name suffixes of dead-letter queues and hold queues.
pub fn companion_role(name: &str, owner: &str, (dead, hold): (&str, &str)) -> Option<&'static str> {
    match name.strip_prefix(owner)? {
        suffix if suffix == dead => Some("dead letter"),
        SCHEDULE_QUEUE_SUFFIX => Some("schedule"),
        PAUSE_MARKER_SUFFIX => Some("pause marker"),
        suffix => {
            let millis = suffix.strip_prefix(hold)?.strip_prefix('.')?;
            (!millis.is_empty() && millis.bytes().all(|byte| byte.is_ascii_digit())).then_some("hold")
        }
    }
}
