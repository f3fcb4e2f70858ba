//! The copies of redeliveries that are under way: a suspect waits for them, lest it take down the worker while they wait
//! for their turn and be counted with it. Pure.

use std::{collections::HashMap, time::Duration};

use tokio::time::Instant;
use uuid::Uuid;

/// How long a copy is waited for once it was published; another worker may get it.
pub(crate) const PATIENCE: Duration = Duration::from_secs(2);

/// How many are known at once. What is made past that is not waited for.
const MOST: usize = 1024;

/// The copies that this worker made, and that have not come yet.
#[derive(Debug, Default)]
pub(crate) struct Copies(HashMap<Uuid, Copy>);

#[derive(Debug, Clone, Copy)]
struct Copy {
    queue: usize,
    /// Whether it comes before all that waits on its queue.
    comes_first: bool,
    /// Whether it will run alone.
    suspect: bool,
    /// Until when it is waited for; `None` while it is being published.
    until: Option<Instant>,
}

impl Copies {
    /// A redelivery is about to be replaced by its copy. The copy may come before that is known.
    pub(crate) fn begun(&mut self, job_id: Uuid, queue: usize, comes_first: bool, suspect: bool) {
        if self.0.len() < MOST {
            self.0.insert(job_id, Copy { queue, comes_first, suspect, until: None });
        }
    }

    /// The copy was published.
    pub(crate) fn made(&mut self, job_id: Uuid, now: Instant) {
        if let Some(copy) = self.0.get_mut(&job_id) {
            copy.until = Some(now + PATIENCE);
        }
    }

    /// There will be no copy after all.
    pub(crate) fn unmade(&mut self, job_id: Uuid) {
        if !self.0.is_empty() && self.0.get(&job_id).is_some_and(|copy| copy.until.is_none()) {
            self.0.remove(&job_id);
        }
    }

    /// Whether the copy of a job is being published: its redelivery is not settled.
    pub(crate) fn is_being_made(&self, job_id: Uuid) -> bool {
        !self.0.is_empty() && self.0.get(&job_id).is_some_and(|copy| copy.until.is_none())
    }

    /// Whether what arrived is such a copy, and comes before all that waits on its queue.
    pub(crate) fn arrived(&mut self, job_id: Uuid) -> bool {
        !self.0.is_empty() && self.0.remove(&job_id).is_some_and(|copy| copy.comes_first)
    }

    #[cfg(test)]
    pub(crate) fn is_expected(&self, job_id: Uuid) -> bool {
        self.0.get(&job_id).is_some_and(|copy| copy.comes_first)
    }

    /// Whether any is about to come, so that no suspect starts.
    pub(crate) fn any_first(&self) -> bool {
        self.0.values().any(|copy| copy.comes_first)
    }

    /// The queues to whose back the copy of a suspect is on its way.
    pub(crate) fn suspects_at_the_back(&self) -> impl Iterator<Item = usize> {
        self.0.values().filter(|copy| copy.suspect && !copy.comes_first).map(|copy| copy.queue)
    }

    /// Forgets those that were waited for in vain.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.0.retain(|_, copy| copy.until.is_none_or(|until| until > now));
    }

    /// When the next is waited for in vain.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.0.values().filter_map(|copy| copy.until).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_waited_for_until_it_comes_and_not_for_ever() {
        let (first, second, now) = (Uuid::now_v7(), Uuid::now_v7(), Instant::now());
        let mut copies = Copies::default();
        copies.begun(first, 0, true, false);
        assert!(copies.any_first() && copies.deadline().is_none());
        copies.made(first, now);
        assert_eq!(copies.deadline(), Some(now + PATIENCE));
        assert!(copies.arrived(first) && !copies.arrived(first) && !copies.any_first());
        copies.begun(second, 0, true, false);
        copies.unmade(second);
        assert!(!copies.is_expected(second));
        copies.begun(second, 0, true, false);
        copies.made(second, now);
        copies.unmade(second);
        copies.expire(now);
        assert!(copies.is_expected(second), "it was made");
        copies.expire(now + PATIENCE);
        assert!(!copies.is_expected(second));
    }

    #[test]
    fn at_the_back_only_the_copies_of_suspects_matter_and_their_number_is_bounded() {
        let mut copies = Copies::default();
        copies.begun(Uuid::now_v7(), 3, false, false);
        assert!(copies.suspects_at_the_back().next().is_none() && !copies.any_first());
        copies.begun(Uuid::now_v7(), 3, false, true);
        assert!(copies.suspects_at_the_back().eq([3]) && !copies.any_first());
        (0..2 * MOST).for_each(|_| copies.begun(Uuid::now_v7(), 0, true, false));
        assert_eq!(copies.0.len(), MOST);
    }
}
