//! Finds the most frequent keys of a stream in bounded memory. No I/O.
//!
//! A full tally drops its rarer half, so the cost per key is constant on average. A key stays if it has more
//! than `2 / capacity` of the stream, wherever it occurs.

use std::{cmp::Reverse, collections::HashMap, hash::Hash};

#[derive(Debug, Default)]
pub(super) struct Tally<K, V = ()> {
    counters: HashMap<K, Counter<V>>,
    /// Upper bound on the occurrences of any dropped key.
    max_dropped: u64,
    /// Number of counters ever created.
    pub(super) created: u64,
}

#[derive(Debug)]
pub(super) struct Counter<V> {
    /// Occurrences since the counter was created.
    pub(super) count: u64,
    /// Upper bound on the earlier occurrences.
    max_missed: u64,
    pub(super) value: V,
}

impl<K: Hash + Ord, V> Tally<K, V> {
    /// Counts `key`, and returns its value. `create` supplies the value of a new counter.
    pub(super) fn add(&mut self, key: K, capacity: usize, create: impl FnOnce() -> V) -> &mut V {
        if self.len() >= capacity && !self.counters.contains_key(&key) {
            self.drop_rarer_half();
        }
        let counter = self.counters.entry(key).or_insert_with(|| {
            self.created += 1;
            Counter { count: 0, max_missed: self.max_dropped, value: create() }
        });
        counter.count += 1;
        &mut counter.value
    }

    pub(super) fn len(&self) -> usize {
        self.counters.len()
    }

    /// Returns at most `limit` counters, largest first.
    pub(super) fn largest(&self, limit: usize) -> Vec<(&K, &Counter<V>)> {
        let mut all: Vec<_> = self.counters.iter().collect();
        if all.len() > limit {
            all.select_nth_unstable_by_key(limit, |(key, counter)| (Reverse(counter.count), *key));
            all.truncate(limit);
        }
        all.sort_unstable_by_key(|(key, counter)| (Reverse(counter.count), *key));
        all
    }

    /// Keeps only the `limit` largest counters. Call it after the last key.
    pub(super) fn shrink(&mut self, limit: usize) {
        let mut all: Vec<_> = self.counters.drain().collect();
        all.sort_unstable_by(|one, other| (other.1.count, &one.0).cmp(&(one.1.count, &other.0)));
        self.counters = all.into_iter().take(limit).collect();
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.counters.values_mut().map(|counter| &mut counter.value)
    }

    fn drop_rarer_half(&mut self) {
        let mut bounds: Vec<u64> = self.counters.values().map(Counter::upper_bound).collect();
        let median = *bounds.select_nth_unstable(self.len() / 2).1;
        self.counters.retain(|_, counter| counter.upper_bound() > median);
        self.max_dropped = median;
    }
}

impl<V> Counter<V> {
    /// Returns `true` if the key may have occurred more often than `count` says.
    pub(super) fn is_lower_bound(&self) -> bool {
        self.max_missed > 0
    }

    fn upper_bound(&self) -> u64 {
        self.count + self.max_missed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_tally_keeps_frequent_keys_and_marks_the_counts_that_may_be_low() {
        let mut tally = Tally::default();
        for number in 2..10_000 {
            for key in [number, 0].into_iter().chain((number == 2 || number >= 9_000).then_some(1)) {
                tally.add(key, 100, || ());
                assert!(tally.len() <= 100);
            }
        }
        let largest = tally.largest(2).into_iter();
        let found: Vec<_> =
            largest.map(|(key, counter)| (*key, counter.count, counter.is_lower_bound())).collect();
        assert_eq!(found, [(0, 9_998, false), (1, 1_000, true)]);
    }
}
