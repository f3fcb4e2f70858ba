//! The rates of a queue over the last ten minutes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::{Management, ManagementError, Rates, responses::Samples};

/// Number of rates in ten minutes, without the current rate.
const STEPS: usize = 40;
const SAMPLES_PER_STEP: usize = 3;
const SECONDS_PER_STEP: f64 = 15.0;

/// Recent activity of a queue. The figures are some seconds old.
#[derive(Debug, Clone, Default, PartialEq)]
#[non_exhaustive]
pub struct Activity {
    /// Published messages per second in steps of 15 s, oldest first, and then the current rate. Excludes jobs
    /// that return from a delay queue.
    pub incoming: Vec<f64>,
    /// Acknowledged messages per second, in the same steps.
    pub outgoing: Vec<f64>,
    /// Number of consumers. `None` if the broker has no statistics of the queue.
    pub consumers: Option<u64>,
    /// Enqueue time of the first job. `None` for an empty queue and for a quorum queue.
    pub head_enqueued_at: Option<SystemTime>,
}

impl Management {
    /// Returns the recent activity of a queue. Its rates are zero unless [`has_rates`](Self::has_rates).
    ///
    /// # Errors
    ///
    /// The errors of [`rates`](Self::rates).
    #[doc(hidden)]
    pub async fn activity(&self, queue: &str) -> Result<Activity, ManagementError> {
        Ok(self.activity_and_rates(queue).await?.0)
    }

    /// Returns the results of [`activity`](Self::activity) and of [`rates`](Self::rates) with one request.
    pub(crate) async fn activity_and_rates(&self, queue: &str) -> Result<(Activity, Rates), ManagementError> {
        let stats = self.stats(queue).await?;
        let head = stats.head_message_timestamp.as_u64().map(Duration::from_secs);
        let activity = Activity {
            incoming: to_rates(&stats.message_stats.publish_details),
            outgoing: to_rates(&stats.message_stats.ack_details),
            consumers: stats.consumers.as_u64(),
            head_enqueued_at: head.and_then(|head| UNIX_EPOCH.checked_add(head)),
        };
        let rates = Rates {
            incoming: stats.message_stats.publish_details.rate,
            outgoing: stats.message_stats.ack_details.rate,
        };
        Ok((activity, rates))
    }

    /// Returns `false` if the broker's settings turn off message rates.
    ///
    /// # Errors
    ///
    /// The errors of [`queues`](Self::queues).
    #[doc(hidden)]
    pub async fn has_rates(&self) -> Result<bool, ManagementError> {
        let overview = self.overview().await?;
        Ok(overview.disable_stats != Some(true) && overview.rates_mode.as_deref() != Some("none"))
    }
}

/// Converts the samples of a counter to rates. The broker has no samples for an idle queue.
fn to_rates(counter: &Samples) -> Vec<f64> {
    let newest_first: Vec<u64> = counter.values().rev().step_by(SAMPLES_PER_STEP).collect();
    let growth =
        |step: usize| newest_first.get(step..step + 2).map_or(0, |pair| pair[0].saturating_sub(pair[1]));
    let earlier = (0..STEPS).rev().map(|step| growth(step) as f64 / SECONDS_PER_STEP);
    earlier.chain([counter.rate.unwrap_or_default().max(0.0)]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_becomes_rates_even_across_a_reset() {
        let rates = to_rates(&[90, 90, 0, 0, 10, 20, 30, 30, 40, 45].into_iter().collect());
        assert_eq!(rates[STEPS - 4..], [0.0, 0.0, 2.0, 1.0, 0.0]);
    }
}
