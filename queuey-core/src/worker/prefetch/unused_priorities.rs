//! The priorities that the broker follows on a queue, and that none of its jobs uses. Pure.
//!
//! A returned job keeps its place through the next higher priority. It would get ahead of urgent jobs if they used that one.

/// The unused priorities of one queue, as far as one worker knows.
pub(crate) struct UnusedPriorities([bool; 256]);

impl UnusedPriorities {
    /// Creates the set of all priorities up to `highest`.
    pub(crate) fn up_to(highest: u8) -> Self {
        UnusedPriorities(std::array::from_fn(|priority| priority <= usize::from(highest)))
    }

    /// Notes that a job or a job type has this priority.
    #[inline]
    pub(crate) fn remove(&mut self, priority: u8) {
        self.0[usize::from(priority)] = false;
    }

    pub(crate) fn has_next_after(&self, priority: u8) -> bool {
        self.0.get(usize::from(priority) + 1) == Some(&true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_priority_must_exist_and_be_unused() {
        let mut unused = UnusedPriorities::up_to(5);
        unused.remove(0);
        unused.remove(3);
        assert_eq!([0, 2, 3, 4, 5].map(|own| unused.has_next_after(own)), [true, false, true, true, false]);
        assert!(!UnusedPriorities::up_to(0).has_next_after(0));
        assert!(!UnusedPriorities::up_to(u8::MAX).has_next_after(u8::MAX));
    }
}
