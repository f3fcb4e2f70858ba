//! Rate limiting for replays, imports and moves.

use queuey_core::{__private::RateLimiter, Rate};
use tokio::time::{Instant, sleep_until};

/// Rate limiter for batches of messages. Without a rate, it never waits.
pub(crate) struct Throttle(Option<RateLimiter>);

impl Throttle {
    pub(crate) fn new(rate: Option<Rate>) -> Self {
        Throttle(rate.map(|rate| RateLimiter::without_burst(rate, Instant::now())))
    }

    /// Returns the time from which the next batch may be sent. `None` without a rate.
    pub(crate) fn next_allowed(&self) -> Option<Instant> {
        self.0.as_ref().map(RateLimiter::next_allowed)
    }

    /// Waits until the next batch may be sent, and records its `count` messages. Idle time earns no burst.
    pub(crate) async fn wait(&mut self, count: usize) {
        if let Some(limiter) = &mut self.0 {
            sleep_until(limiter.next_allowed()).await;
            limiter.record(count, Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn batches_are_limited_to_the_rate() {
        let mut throttle = Throttle::new(Some("50/s".parse().unwrap()));
        let start = Instant::now();
        for _ in 0..20 {
            throttle.wait(5).await;
        }
        assert!((1_900..=1_920).contains(&start.elapsed().as_millis()), "{:?}", start.elapsed());
    }
}
