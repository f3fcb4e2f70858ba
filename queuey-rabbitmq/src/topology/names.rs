//! Names of the queues that belong to a work queue, and the delay limits of hold queues.

use std::time::Duration;

use queuey_syntax::auxiliary::Auxiliary;

/// Largest `x-message-ttl` or `x-expires` of a hold queue, in milliseconds.
pub const MAX_TTL_MS: u32 = u32::MAX;

/// Longest delay of a hold queue, in milliseconds. Its `x-expires` is twice as long and must fit 32 bits.
pub const MAX_DEFERRAL_MS: u32 = u32::MAX / 2;

/// Shortest delay of a hold queue, in milliseconds. The queue expires two delays after its last declare, so a
/// shorter delay would leave too little time for the publish.
pub(crate) const MIN_HOLD_MS: u32 = 100;

/// Returns the name of the dead-letter queue of `queue`. The backend's default suffix is `.dead`.
///
/// ```
/// assert_eq!(queuey_rabbitmq::topology::dead_queue_name("emails", ".dead"), "emails.dead");
/// ```
#[must_use]
pub fn dead_queue_name(queue: &str, suffix: &str) -> String {
    format!("{queue}{suffix}")
}

/// Returns the name of the hold queue that delays jobs of `queue` by `ttl_ms` milliseconds. The backend's
/// default suffix is `.deferred`.
///
/// ```
/// assert_eq!(
///     queuey_rabbitmq::topology::deferred_queue_name("emails", ".deferred", 30_000),
///     "emails.deferred.30000"
/// );
/// ```
#[must_use]
pub fn deferred_queue_name(queue: &str, suffix: &str, ttl_ms: u32) -> String {
    format!("{queue}{suffix}.{ttl_ms}")
}

/// Returns the name of the marker queue whose existence pauses `queue` for workers without a control log.
#[must_use]
pub fn pause_marker_name(queue: &str) -> String {
    Auxiliary::PauseMarker.name(queue)
}

/// Returns the name of the schedule queue of `queue`.
///
/// ```
/// assert_eq!(queuey_rabbitmq::topology::schedule_queue_name("emails"), "emails.cron");
/// ```
#[must_use]
pub fn schedule_queue_name(queue: &str) -> String {
    Auxiliary::Schedules.name(queue)
}

/// Returns the name of the exchange and the queue that delay jobs of `queue` by 2^level seconds.
///
/// ```
/// assert_eq!(queuey_rabbitmq::topology::delay_level_name("emails", 3), "emails.delay.03");
/// ```
#[must_use]
pub fn delay_level_name(queue: &str, level: u8) -> String {
    Auxiliary::Level(level.into()).name(queue)
}

/// Returns the name of the queue in which delayed jobs with a key wait their last second, and of the exchange
/// that routes them to the shards of `queue`.
///
/// ```
/// assert_eq!(queuey_rabbitmq::topology::keyed_level_name("ledger"), "ledger.delay.000");
/// ```
#[must_use]
pub fn keyed_level_name(queue: &str) -> String {
    Auxiliary::KeyedLevel.name(queue)
}

/// Returns the name of the alternate exchange of the exchange `keyed_level`.
pub(crate) fn unbound_shards_exchange_name(keyed_level: &str) -> String {
    format!("{keyed_level}.unbound")
}

/// Returns `true` if `name` ends in `.delay.` and two digits.
pub(crate) fn is_delay_level(name: &str) -> bool {
    matches!(Auxiliary::parse(name), Some((owner, kind @ Auxiliary::Level(..100))) if kind.name(owner) == name)
}

/// Returns the TTL of the hold queue for `delay`, in milliseconds.
///
/// The delay is raised to at least 100 ms, rounded up to a multiple of `granularity` (zero means 1 ms), and
/// capped at [`MAX_DEFERRAL_MS`]. Returns `None` if `delay` or `granularity` exceeds that maximum.
///
/// ```
/// use std::time::Duration;
/// use queuey_rabbitmq::topology::deferred_ttl_ms;
///
/// let second = Duration::from_secs(1);
/// assert_eq!(deferred_ttl_ms(Duration::from_millis(1_001), second), Some(2_000));
/// assert_eq!(deferred_ttl_ms(Duration::ZERO, second), Some(1_000));
/// assert_eq!(deferred_ttl_ms(Duration::from_secs(30 * 86_400), second), None);
/// ```
#[must_use]
pub fn deferred_ttl_ms(delay: Duration, granularity: Duration) -> Option<u32> {
    let millis = |duration: Duration| duration.as_nanos().div_ceil(1_000_000);
    let delay = millis(delay);
    let granularity = millis(granularity).max(1);
    let longest = u128::from(MAX_DEFERRAL_MS);
    // Check before rounding, so that the longest valid delay is independent of the granularity.
    if delay > longest || granularity > longest {
        return None;
    }
    let steps = delay.max(MIN_HOLD_MS.into()).div_ceil(granularity);
    u32::try_from((steps * granularity).min(longest)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn delays_are_rounded_up_to_the_granularity() {
        let ms = Duration::from_millis;
        for (delay, granularity, ttl) in [
            (ms(0), ms(1_000), Some(1_000)),
            (ms(1), ms(1_000), Some(1_000)),
            (ms(1_000), ms(1_000), Some(1_000)),
            (Duration::from_nanos(1_000_000_001), ms(1_000), Some(2_000)),
            (ms(1), ms(0), Some(100)),
            (ms(101), ms(0), Some(101)),
            (ms(1), ms(30), Some(120)),
            (ms(2_147_483_000), ms(1_000), Some(2_147_483_000)),
            (ms(2_147_483_647), ms(1), Some(2_147_483_647)),
            (ms(2_147_483_647), ms(1_000), Some(2_147_483_647)),
            (ms(2_147_483_648), ms(1), None),
            (Duration::MAX, ms(1), None),
            (ms(1), Duration::MAX, None),
        ] {
            assert_eq!(deferred_ttl_ms(delay, granularity), ttl, "{delay:?} {granularity:?}");
        }
    }

    proptest! {
        #[test]
        fn a_hold_is_never_shorter_than_asked_and_a_multiple_up_to_the_ceiling(delay in 0..3_000_000_000_000_000_u64, granularity in 0..100_000_u64) {
            let delay = Duration::from_micros(delay);
            let granularity = Duration::from_millis(granularity);
            match deferred_ttl_ms(delay, granularity) {
                Some(ttl) => {
                    let held = Duration::from_millis(ttl.into());
                    let step = u32::try_from(granularity.as_millis().max(1)).unwrap();
                    prop_assert!(held >= delay && (MIN_HOLD_MS..=MAX_DEFERRAL_MS).contains(&ttl));
                    prop_assert!(ttl % step == 0 || ttl == MAX_DEFERRAL_MS);
                    prop_assert!(held < delay + granularity + Duration::from_millis(u64::from(MIN_HOLD_MS) + 1));
                }
                None => prop_assert!(delay > Duration::from_millis(MAX_DEFERRAL_MS.into())),
            }
        }
    }
}
