//! Start times of jobs, for tests of rate limits.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use queuey::{
    Job,
    job_handling::{FnHandler, JobHandler},
    queue_settings::{QueueConfig, RateOver},
};
use tokio::time::Instant;

/// Gives a queue a rate over all workers.
pub fn shared_rate(queue: QueueConfig, rate: &str) -> QueueConfig {
    queue.rate(rate.parse().expect("a rate")).rate_over(RateOver::AllWorkers)
}

/// A shared list of start times, in ascending order.
#[derive(Debug, Clone, Default)]
pub struct Starts(Arc<Mutex<Vec<Instant>>>);

impl Starts {
    /// Returns a handler that records its starts.
    pub fn handler<J: Job>(&self) -> impl JobHandler<Job = J> + use<J> {
        let starts = self.clone();
        FnHandler::<J, _>::new(move |_, _| {
            starts.0.lock().unwrap_or_else(PoisonError::into_inner).push(Instant::now());
            std::future::ready(Ok(()))
        })
    }

    /// Returns the number of starts.
    pub fn count(&self) -> usize {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Returns the highest number of starts in any window of this length.
    pub fn peak(&self, window: Duration) -> usize {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        (0..all.len())
            .map(|first| all[first..].partition_point(|at| *at < all[first] + window))
            .max()
            .unwrap_or(0)
    }

    /// Returns the longest time between two starts.
    pub fn longest_gap(&self) -> Duration {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
    }
}
