//! Turns settlements into frames, without I/O: the link credit that imitates a prefetch, and ranges of ids.

/// Counters of one link. Credit is the number of further deliveries that the broker may send.
#[derive(Debug)]
pub(super) struct Credit {
    prefetch: u32,
    /// The link's count of deliveries, which wraps around.
    pub(super) delivery_count: u32,
    unsettled: u32,
    /// Part of the last grant that the received deliveries have left.
    granted: u32,
}

impl Credit {
    pub(super) fn new(prefetch: u16, delivery_count: u32) -> Self {
        Credit { prefetch: prefetch.into(), delivery_count, unsettled: 0, granted: 0 }
    }

    pub(super) fn on_delivery(&mut self) {
        self.delivery_count = self.delivery_count.wrapping_add(1);
        self.unsettled += 1;
        self.granted = self.granted.saturating_sub(1);
    }

    pub(super) fn on_settlement(&mut self) {
        self.unsettled = self.unsettled.saturating_sub(1);
    }

    /// Makes all later grants zero.
    pub(super) fn stop(&mut self) {
        self.prefetch = 0;
    }

    /// Returns `true` if a grant would change the broker's credit.
    pub(super) fn is_outdated(&self) -> bool {
        self.granted != self.available()
    }

    /// Returns the credit for a `flow` frame.
    pub(super) fn grant(&mut self) -> u32 {
        self.granted = self.available();
        self.granted
    }

    fn available(&self) -> u32 {
        self.prefetch.saturating_sub(self.unsettled)
    }
}

/// Joins consecutive delivery ids with equal outcomes. Returns the first id, the last id and the outcome.
pub(super) fn ranges<T: PartialEq>(settled: &mut [(u32, T)]) -> impl Iterator<Item = (u32, u32, &T)> {
    settled.sort_unstable_by_key(|(id, _)| *id);
    let runs = settled.chunk_by(|one, next| next.0 - one.0 == 1 && one.1 == next.1);
    runs.map(|run| (run[0].0, run[run.len() - 1].0, &run[0].1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credit_and_unsettled_deliveries_add_up_to_the_prefetch() {
        let mut credit = Credit::new(3, u32::MAX);
        assert_eq!(credit.grant(), 3);
        credit.on_delivery();
        credit.on_delivery();
        assert!(!credit.is_outdated());
        credit.on_settlement();
        assert!(credit.is_outdated());
        assert_eq!((credit.grant(), credit.delivery_count), (2, 1));
        credit.stop();
        assert_eq!(credit.grant(), 0);
        credit.on_settlement();
        assert!(!credit.is_outdated());
    }

    #[test]
    fn a_range_covers_only_settled_ids_with_the_same_outcome() {
        let mut settled = [(u32::MAX, 'a'), (1, 'a'), (0, 'a'), (3, 'a'), (5, 'b'), (4, 'b')];
        let expected = [(0, 1, &'a'), (3, 3, &'a'), (4, 5, &'b'), (u32::MAX, u32::MAX, &'a')];
        assert_eq!(ranges(&mut settled).collect::<Vec<_>>(), expected);
    }
}
