//! The rules by which a scan leaves the due times in a delay queue intact. No I/O.
//!
//! A level expires only the first of its returned messages, and delivers by priority. So a scan takes all messages at once,
//! and returns them in the order in which they expire (observed on 3.10, 4.0 and 4.3).

use std::collections::BTreeMap;

use queuey_syntax::auxiliary::Auxiliary;

/// Lowest delivery limit that no number of scans will reach.
const AMPLE_DELIVERY_LIMIT: i64 = 100_000;

/// Largest difference between the clocks of publishers. Within it, the messages of a priority keep their order.
const MAX_SKEW_MS: u64 = 5_000;

/// The way in which a scan takes and returns its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    /// A classic queue keeps its order. Its consumer stays until the close, or the queue could expire with its jobs.
    Hold,
    /// Before 4.0, a level has no priorities, and only a close keeps its order.
    Close,
    /// The messages of this level are nacked in their order. From 4.3 on, that counts as no delivery.
    Nack(u32),
}

impl Method {
    /// Chooses the method, or returns the reason why a scan could release jobs early.
    pub(super) fn choose(
        queue: &str,
        version: Option<(u32, u32)>,
        delivery_limit: Option<i64>,
    ) -> Result<Self, String> {
        let level = match Auxiliary::parse(queue) {
            Some((_, Auxiliary::Level(level))) => level,
            Some((_, Auxiliary::KeyedLevel)) => 0,
            _ => return Ok(Method::Hold),
        };
        let version =
            version.ok_or("the broker's version is unknown, and reading could make its jobs run early")?;
        let is_safe = match delivery_limit {
            _ if version >= (4, 3) => true,
            None => version < (4, 0),
            Some(..0) => version >= (4, 0),
            Some(limit) => limit >= AMPLE_DELIVERY_LIMIT,
        };
        if !is_safe {
            return Err("this version of RabbitMQ counts each read as a delivery, and releases jobs early at its limit: \
                 raise the `delivery-limit` of the delay levels with the policy in `delayed-jobs.md`, and use the management API"
                .to_owned());
        }
        Ok(if version < (4, 0) { Method::Close } else { Method::Nack(level) })
    }
}

/// The times at which the messages of a scan leave their level.
#[derive(Default)]
pub(super) struct Expiries {
    /// The time for each delivery tag, from tag 1 on. Zero for a message that needs no nack of its own.
    by_tag: Vec<u64>,
    latest_by_priority: BTreeMap<u8, u64>,
}

/// A nack of one message, or of all up to it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Nack {
    pub(super) tag: u64,
    pub(super) multiple: bool,
}

impl Expiries {
    pub(super) fn add(&mut self, tag: u64, priority: u8, expires_ms: Option<u64>) {
        let latest = self.latest_by_priority.entry(priority).or_insert(1);
        let is_skewed = |ms: &u64| (*ms..=ms.saturating_add(MAX_SKEW_MS)).contains(latest);
        *latest = expires_ms.filter(|ms| !is_skewed(ms)).unwrap_or(*latest).max(1);
        self.by_tag.resize(self.by_tag.len().max(tag as usize), 0);
        self.by_tag[tag as usize - 1] = *latest;
    }

    pub(super) fn remove(&mut self, tag: u64) {
        self.by_tag[tag as usize - 1] = 0;
    }

    /// Returns the nacks in the order of expiry. One nack covers each run of the lowest tags.
    pub(super) fn into_nacks(mut self) -> Vec<Nack> {
        let mut order =
            Vec::from_iter((0..self.by_tag.len() as u32).filter(|at| self.by_tag[*at as usize] > 0));
        order.sort_unstable_by_key(|at| (self.by_tag[*at as usize], *at));
        let mut nacks: Vec<Nack> = Vec::new();
        let mut lowest = 0;
        for at in order {
            while self.by_tag[lowest] == 0 {
                lowest += 1;
            }
            let multiple = at as usize == lowest;
            nacks.pop_if(|last| last.multiple && multiple);
            nacks.push(Nack { tag: u64::from(at) + 1, multiple });
            self.by_tag[at as usize] = 0;
        }
        nacks
    }
}

/// Returns the milliseconds that a message with this routing key waits below `level`.
pub(super) fn wait_below(level: u32, routing_key: &str) -> u64 {
    let words = routing_key.rsplit('.').take(level as usize).enumerate();
    words.filter(|(_, word)| word.ends_with('1')).map(|(level, _)| 1_000 << level).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_is_read_only_where_no_delivery_limit_is_in_reach() {
        for (version, limit, is_read) in [
            ((3, 10), None, true),
            ((3, 10), Some(-1), false),
            ((3, 13), Some(50), false),
            ((4, 0), None, false),
            ((4, 2), Some(-1), true),
            ((4, 0), Some(i32::MAX.into()), true),
            ((4, 3), Some(5), true),
        ] {
            assert_eq!(
                Method::choose("q.delay.11", Some(version), limit).is_ok(),
                is_read,
                "{version:?} {limit:?}"
            );
        }
        assert_eq!(Method::choose("q.deferred.1000", None, None), Ok(Method::Hold));
    }

    #[test]
    fn nacks_merge_the_priorities_and_keep_the_order_within_each() {
        let mut expiries = Expiries::default();
        for (tag, (priority, ms)) in (1..).zip([(9, 20), (9, 19), (9, 25), (9, 40), (0, 10), (0, 30)]) {
            expiries.add(tag, priority, Some(ms));
        }
        expiries.remove(3);
        let nacks = Vec::from_iter(expiries.into_nacks().iter().map(|nack| (nack.tag, nack.multiple)));
        assert_eq!(nacks, [(5, false), (2, true), (6, false), (4, true)]);
        assert_eq!(wait_below(3, "s8.1.1.1.0.k1"), 5_000);
    }
}
