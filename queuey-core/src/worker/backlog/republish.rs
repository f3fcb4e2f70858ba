//! The copies of redeliveries that are under way: a suspect waits for them, lest it take down the worker while they wait
//! for their turn and be counted with it. Pure.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;
use uuid::Uuid;

/// How long a copy is waited for once it was published; another worker may get it.
pub(crate) const REPUBLISH_TIMEOUT: Duration = Duration::from_secs(2);

/// How many are known at once. What is made past that is not waited for.
const MAX_TRACKED: usize = 1024;

/// The copies that this worker made, and that have not come yet.
#[derive(Debug, Default)]
pub(crate) struct RepublishTracker(HashMap<Uuid, ExpectedCopy>);

#[derive(Debug, Clone, Copy)]
struct ExpectedCopy {
    queue: usize,
    /// Whether it comes before all that waits on its queue.
    comes_first: bool,
    /// Whether it will run alone.
    is_suspect: bool,
    /// Until when it is waited for; `None` while it is being published.
    deadline: Option<Instant>,
}

impl RepublishTracker {
    /// A redelivery is about to be replaced by its copy. The copy may come before that is known.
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

    /// The copy was published.
    pub(crate) fn on_published(&mut self, job_id: Uuid, now: Instant) {
        if let Some(copy) = self.0.get_mut(&job_id) {
            copy.deadline = Some(now + REPUBLISH_TIMEOUT);
        }
    }

    /// There will be no copy after all.
    pub(crate) fn cancel_unpublished(&mut self, job_id: Uuid) {
        if !self.0.is_empty() && self.0.get(&job_id).is_some_and(|copy| copy.deadline.is_none()) {
            self.0.remove(&job_id);
        }
    }

    /// Whether the copy of a job is being published: its redelivery is not settled.
    pub(crate) fn is_publishing(&self, job_id: Uuid) -> bool {
        !self.0.is_empty() && self.0.get(&job_id).is_some_and(|copy| copy.deadline.is_none())
    }

    /// Whether what arrived is such a copy, and comes before all that waits on its queue.
    pub(crate) fn on_arrival(&mut self, job_id: Uuid) -> bool {
        !self.0.is_empty() && self.0.remove(&job_id).is_some_and(|copy| copy.comes_first)
    }

    #[cfg(test)]
    pub(crate) fn is_expected(&self, job_id: Uuid) -> bool {
        self.0.get(&job_id).is_some_and(|copy| copy.comes_first)
    }

    /// Whether any is about to come, so that no suspect starts.
    pub(crate) fn expects_copy_at_front(&self) -> bool {
        self.0.values().any(|copy| copy.comes_first)
    }

    /// The queues to whose back the copy of a suspect is on its way.
    pub(crate) fn queues_with_suspect_copy_at_back(&self) -> impl Iterator<Item = usize> {
        self.0.values().filter(|copy| copy.is_suspect && !copy.comes_first).map(|copy| copy.queue)
    }

    /// Forgets those that were waited for in vain.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.0.retain(|_, copy| copy.deadline.is_none_or(|deadline| deadline > now));
    }

    /// When the next is waited for in vain.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.0.values().filter_map(|copy| copy.deadline).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_waited_for_until_it_comes_and_not_for_ever() {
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
