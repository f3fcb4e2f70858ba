//! How many dead letters are moved in a time.

use queuey_core::{__private::RateLimiter, Rate};
use tokio::time::{Instant, sleep_until};

/// Holds whoever is faster than a rate.
pub(crate) struct Throttle(Option<RateLimiter>);

impl Throttle {
    pub(crate) fn new(rate: Option<Rate>) -> Self {
        Throttle(rate.map(|rate| RateLimiter::without_burst(rate, Instant::now())))
    }

    /// Resolves when so many more may be moved. What was not used earlier is not made up for.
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
    async fn nobody_is_faster_than_the_rate() {
        let mut throttle = Throttle::new(Some("50/s".parse().unwrap()));
        let start = Instant::now();
        for _ in 0..20 {
            throttle.wait(5).await;
        }
        assert!((1_900..=1_920).contains(&start.elapsed().as_millis()), "{:?}", start.elapsed());
    }
}
