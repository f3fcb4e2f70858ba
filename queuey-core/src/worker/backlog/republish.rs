//! Tracks copies of redeliveries from their publish to their arrival.
//!
//! A suspected poison job waits for these copies. If it crashed the worker while they were in the backlog,
//! their redelivery counts would rise too.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;
use uuid::Uuid;

/// Maximum time to wait for the delivery of a republished job, which another worker may receive instead.
pub(crate) const REPUBLISH_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of republished jobs that the scheduler waits for. Further jobs are untracked.
const MAX_TRACKED: usize = 1024;

/// Redelivered jobs that this worker republishes and has yet to receive again, by job id. The republished
/// message is called a copy.
#[derive(Debug, Default)]
pub(crate) struct RepublishTracker(HashMap<Uuid, ExpectedCopy>);

/// A redelivered job that this worker republishes and expects to receive again.
#[derive(Debug, Clone, Copy)]
struct ExpectedCopy {
    queue: usize,
    /// True if the republished job goes to the front of its queue on the broker, false if to the back.
    comes_first: bool,
    /// True if the job is a suspected poison job.
    is_suspect: bool,
    /// End of the wait for the copy. `None` while the copy is being published.
    deadline: Option<Instant>,
}

impl RepublishTracker {
    /// Starts tracking a copy. Called before the publish, because the copy may arrive before its confirm.
    pub(crate) fn on_publish_started(
        &mut self,
        job_id: Uuid,
        queue: usize,
        comes_first: bool,
        is_suspect: bool,
    ) {
        if self.0.len() < MAX_TRACKED {
            self.0.insert(job_id, ExpectedCopy { queue, comes_first, is_suspect, deadline: None });
        }
    }

    /// Starts the timeout of a copy whose publish was confirmed.
    pub(crate) fn on_published(&mut self, job_id: Uuid, now: Instant) {
        if let Some(copy) = self.0.get_mut(&job_id) {
            copy.deadline = Some(now + REPUBLISH_TIMEOUT);
        }
    }

    /// Stops tracking a job's copy, unless it was published.
    pub(crate) fn cancel_unpublished(&mut self, job_id: Uuid) {
        if !self.0.is_empty() && self.0.get(&job_id).is_some_and(|copy| copy.deadline.is_none()) {
            self.0.remove(&job_id);
        }
    }

    /// Returns `true` while the job's copy is being published, and the original is therefore unsettled.
    pub(crate) fn is_publishing(&self, job_id: Uuid) -> bool {
        !self.0.is_empty() && self.0.get(&job_id).is_some_and(|copy| copy.deadline.is_none())
    }

    /// Stops tracking a job that arrived. Returns `true` if it is a tracked copy that goes to the front of
    /// its queue.
    pub(crate) fn on_arrival(&mut self, job_id: Uuid) -> bool {
        !self.0.is_empty() && self.0.remove(&job_id).is_some_and(|copy| copy.comes_first)
    }

    #[cfg(test)]
    pub(crate) fn is_expected(&self, job_id: Uuid) -> bool {
        self.0.get(&job_id).is_some_and(|copy| copy.comes_first)
    }

    /// Returns `true` if a job that is republished to the front of its queue has yet to arrive. A suspected
    /// poison job waits for that arrival.
    pub(crate) fn expects_copy_at_front(&self) -> bool {
        self.0.values().any(|copy| copy.comes_first)
    }

    /// Returns the queue index of each suspected poison job that is republished to the back of its queue and
    /// has yet to arrive.
    pub(crate) fn queues_with_suspect_copy_at_back(&self) -> impl Iterator<Item = usize> {
        self.0.values().filter(|copy| copy.is_suspect && !copy.comes_first).map(|copy| copy.queue)
    }

    /// Stops tracking the copies whose deadline has passed.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.0.retain(|_, copy| copy.deadline.is_none_or(|deadline| deadline > now));
    }

    /// Returns the earliest deadline, or `None` if no published copy is expected.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.0.values().filter_map(|copy| copy.deadline).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_expected_until_it_arrives_or_times_out() {
        let (first, second, now) = (Uuid::now_v7(), Uuid::now_v7(), Instant::now());
        let mut republishes = RepublishTracker::default();
        republishes.on_publish_started(first, 0, true, false);
        assert!(republishes.expects_copy_at_front() && republishes.deadline().is_none());
        republishes.on_published(first, now);
        assert_eq!(republishes.deadline(), Some(now + REPUBLISH_TIMEOUT));
        assert!(
            republishes.on_arrival(first)
                && !republishes.on_arrival(first)
                && !republishes.expects_copy_at_front()
        );
        republishes.on_publish_started(second, 0, true, false);
        republishes.cancel_unpublished(second);
        assert!(!republishes.is_expected(second));
        republishes.on_publish_started(second, 0, true, false);
        republishes.on_published(second, now);
        republishes.cancel_unpublished(second);
        republishes.expire(now);
        assert!(republishes.is_expected(second), "it was made");
        republishes.expire(now + REPUBLISH_TIMEOUT);
        assert!(!republishes.is_expected(second));
    }

    #[test]
    fn at_the_back_only_the_copies_of_suspects_matter_and_their_number_is_bounded() {
        let mut republishes = RepublishTracker::default();
        republishes.on_publish_started(Uuid::now_v7(), 3, false, false);
        assert!(
            republishes.queues_with_suspect_copy_at_back().next().is_none()
                && !republishes.expects_copy_at_front()
        );
        republishes.on_publish_started(Uuid::now_v7(), 3, false, true);
        assert!(
            republishes.queues_with_suspect_copy_at_back().eq([3]) && !republishes.expects_copy_at_front()
        );
        (0..2 * MAX_TRACKED).for_each(|_| republishes.on_publish_started(Uuid::now_v7(), 0, true, false));
        assert_eq!(republishes.0.len(), MAX_TRACKED);
    }
}
