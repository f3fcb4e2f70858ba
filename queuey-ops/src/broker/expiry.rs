//! Judges the policy key `expires`, against which workers renew their queues.

use queuey_syntax::auxiliary::Auxiliary;

use crate::broker::version::major_and_minor;

/// First version of RabbitMQ on which workers renew their queues.
const RENEWALS: (u32, u32) = (4, 0);

/// Shortest expiry that the hourly renewal covers. The second hour leaves room for a restart or a failed renewal.
const MIN_RENEWED_EXPIRY_MS: u64 = 2 * 60 * 60 * 1_000;

/// Shortest expiry that outlasts the longest delay of a hold queue, which nothing renews.
const MIN_HOLD_EXPIRY_MS: u64 = 25 * 24 * 60 * 60 * 1_000;

/// Returns `true` if workers renew their queues on this version of the broker.
pub(crate) fn has_renewals(version: Option<&str>) -> bool {
    version.and_then(major_and_minor).is_some_and(|version| version >= RENEWALS)
}

/// Returns `true` if running workers keep `queue` despite this expiry, on a broker that [has renewals](has_renewals).
pub(crate) fn outlasts(queue: &str, expiry_ms: u64) -> bool {
    expiry_ms >= if is_hold_queue(queue) { MIN_HOLD_EXPIRY_MS } else { MIN_RENEWED_EXPIRY_MS }
}

/// Returns the remedy for an expiry that `queue` doesn't [outlast](outlasts).
pub(crate) fn remedy(queue: &str) -> &'static str {
    if is_hold_queue(queue) {
        "narrow its pattern, or raise it to 25 days"
    } else {
        "narrow its pattern, or raise it to two hours, because workers renew their queues hourly"
    }
}

fn is_hold_queue(queue: &str) -> bool {
    matches!(Auxiliary::parse(queue), Some((_, Auxiliary::Hold(_))))
}
