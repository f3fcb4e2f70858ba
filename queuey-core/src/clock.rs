//! The wall clock, as everything in this crate reads it.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Returns the current time in milliseconds since the Unix epoch, rounded up.
///
/// If tokio's clock is paused, the result includes the skipped time. The age of a job then matches its delays in tests.
pub fn now_ms() -> u64 {
    millis_since_epoch(now())
}

/// The same, but only those that are over: what is due at such a time is due by now.
pub(crate) fn now_ms_floor() -> u64 {
    millis(now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

/// The wall clock as a [`SystemTime`]; see [`now_ms`].
pub(crate) fn now() -> SystemTime {
    // The wall clock is read first. Otherwise a thread that is preempted between the other two clocks counts that time
    // twice, and the result is in the future.
    let wall = SystemTime::now();
    let (std_now, tokio_now) = (Instant::now(), tokio::time::Instant::now().into_std());
    match tokio_now.checked_duration_since(std_now) {
        Some(skipped) => wall.checked_add(skipped).unwrap_or(wall),
        None => wall.checked_sub(std_now.saturating_duration_since(tokio_now)).unwrap_or(wall),
    }
}

/// Milliseconds since the Unix epoch, rounded up; zero before it.
pub(crate) fn millis_since_epoch(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    u64::try_from(since.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

/// A duration in whole milliseconds; the most that fits, where it is longer.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Longer than anybody waits, and short enough to reckon with: thirty years.
const FAR_FUTURE: Duration = Duration::from_secs(30 * 365 * 86_400);

/// This much from now. What a user means by `Duration::MAX` is far off, and no later sum of it overflows.
pub(crate) fn deadline_after(duration: Duration) -> tokio::time::Instant {
    tokio::time::Instant::now() + duration.min(FAR_FUTURE)
}

/// Returns `interval`, or a longer one if tokio's clock is paused and has run ahead. Weeks pass there in a moment while
/// a job waits, so a check after each thousandth of the lead is exact enough.
pub(crate) fn scale_for_paused_clock(interval: Duration) -> Duration {
    let ahead = tokio::time::Instant::now().into_std().saturating_duration_since(Instant::now());
    interval.max(ahead / 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_due_in_this_millisecond_is_not_due_yet_before_its_end() {
        for _ in 0..1_000 {
            let passed = UNIX_EPOCH + Duration::from_millis(now_ms_floor());
            assert!(passed <= SystemTime::now());
        }
    }

    #[test]
    fn the_clock_is_never_ahead_of_the_wall_clock() {
        for _ in 0..1_000_000 {
            assert!(now() <= SystemTime::now());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_paused_clock_carries_the_wall_clock_with_it() {
        let before = now_ms();
        tokio::time::advance(Duration::from_secs(3600)).await;
        let passed = now_ms() - before;
        assert!((3_599_000..3_660_000).contains(&passed), "{passed}");
    }
}
