//! The one identity of a queue set: its declared prefix, with the former one. Pure.
//!
//! A row in a store has a *record* of that identity. The rows of 0.2 and those of a set without a prefix have none, so their
//! set is [guessed](SetIdentity::guess) from the name of a queue.

use std::fmt;

use super::QueueSet;

/// The prefixes and the queues of a set, without the set's type.
#[derive(Clone, Copy)]
pub struct SetIdentity {
    /// Empty if the set declares none.
    pub(crate) prefix: &'static str,
    /// The set's `drains_prefix`, or otherwise its prefix.
    pub(crate) former_prefix: &'static str,
    first: fn() -> Option<&'static str>,
    /// Returns `true` if the set has or drains a queue.
    has_queue: fn(&str) -> bool,
    /// Returns the queue that a queue drains.
    drained_by: fn(&str) -> Option<String>,
}

impl SetIdentity {
    /// The set of a job in a program that lacks its type, such as an operator's tool.
    pub const UNKNOWN: Self = SetIdentity {
        prefix: "",
        former_prefix: "",
        first: || None,
        has_queue: |_| false,
        drained_by: |_| None,
    };

    /// Returns the identity of the set `Q`.
    pub const fn of<Q: QueueSet>() -> Self {
        SetIdentity {
            prefix: Q::QUEUE_PREFIX,
            former_prefix: if let Some(former) = Q::FORMER_PREFIX { former } else { Q::QUEUE_PREFIX },
            first: || Q::all().first().map(QueueSet::name),
            has_queue: |name| {
                Q::all().iter().any(|it| it.name() == name || it.config().drains.as_deref() == Some(name))
            },
            drained_by: |name| Q::from_name(name)?.config().drains,
        }
    }

    /// Returns `false` for [`UNKNOWN`](Self::UNKNOWN).
    pub fn is_known(self) -> bool {
        (self.first)().is_some()
    }

    /// Returns the prefix and then any former one.
    pub fn prefixes(self) -> impl Iterator<Item = &'static str> {
        let former = (self.former_prefix != self.prefix).then_some(self.former_prefix);
        [self.prefix].into_iter().chain(former).filter(|prefix| !prefix.is_empty())
    }

    /// Returns the record for a row: the [prefixes](Self::prefixes), one per line. It is empty for a set without a prefix.
    pub fn record(self) -> String {
        if self.prefix.is_empty() { String::new() } else { Vec::from_iter(self.prefixes()).join("\n") }
    }

    /// Returns `true` if the set has a prefix that the record of its row lacks.
    pub fn is_newer_than(self, record: &str) -> bool {
        !self.prefix.is_empty() && record.lines().all(|prefix| prefix != self.prefix)
    }

    /// Returns `true` if a job in `own_queue` has the same set as a row with this `queue` and this `record`.
    pub fn owns(self, own_queue: &str, queue: &str, record: &str) -> bool {
        let is_own = |prefix: &str| self.prefixes().any(|own| own == prefix);
        let has_same_prefix = match record.lines().next() {
            // Two sets that drain one prefix stay apart.
            Some(current) if !self.prefix.is_empty() => is_own(current) || !self.is_newer_than(record),
            _ => Self::guess(queue).is_some_and(|it| is_own(it) || Self::guess(own_queue) == Some(it)),
        };
        queue == own_queue || has_same_prefix || (self.has_queue)(queue)
    }

    /// Returns `true` if the cancellations of the set apply to a row with this `queue` and this `record`.
    pub fn covers(self, queue: &str, record: &str) -> bool {
        (self.first)().is_some_and(|first| self.owns(first, queue, record))
    }

    /// Returns further queues by which another release may know the set of `queue`.
    pub fn aliases(self, queue: &str) -> Vec<String> {
        let first = (self.first)().filter(|first| *first != queue).map(str::to_owned);
        (self.drained_by)(queue).into_iter().chain(first).collect()
    }

    /// Returns `true` if `queue` begins with a prefix of the record. The queues of a nested set do so too.
    pub fn may_have(record: &str, queue: &str) -> bool {
        record.lines().any(|prefix| queue.strip_prefix(prefix).is_some_and(|rest| rest.starts_with('.')))
    }

    /// Returns the part of a queue's name before the last dot, if it has one. The ids of spare rows and of waits derive from
    /// it, and so does the control log of a set without a prefix.
    pub fn guess(queue: &str) -> Option<&str> {
        Some(queue.rsplit_once('.')?.0)
    }

    #[cfg(test)]
    pub(crate) fn with_prefixes(prefix: &'static str, former_prefix: &'static str) -> Self {
        SetIdentity { prefix, former_prefix, ..Self::UNKNOWN }
    }
}

impl fmt::Debug for SetIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SetIdentity")
            .field("prefix", &self.prefix)
            .field("former_prefix", &self.former_prefix)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_decides_about_a_row_and_otherwise_the_guess() {
        for (prefixes, own_queue, queue, record, is_owned) in [
            (["shop"; 2], "shop.refunds", "shop.refunds.v2", "shop", true),
            (["shop"; 2], "shop.payouts", "shop.refunds.v2", "shop", true),
            (["shop"; 2], "shop.refunds.v2", "shop.refunds", "", true),
            (["shop"; 2], "shop.refunds.v3", "shop.refunds.v2", "", true),
            (["shop"; 2], "shop.mails", "store.mails", "store\nshop", true),
            (["store", "shop"], "store.mails", "shop.gone", "shop", true),
            (["store", "shop"], "store.mails", "shop.gone", "", true),
            (["store", "shop"], "store.mails", "billing.mails", "billing\nshop", false),
            (["shop"; 2], "shop.mails", "shop.eu.mails", "shop.eu", false),
            (["shop"; 2], "shop.mails", "shop.eu.mails", "", false),
            (["shop"; 2], "shop.eu.v2", "shop.eu.mails", "shop.eu", false),
            (["shop.eu"; 2], "shop.eu.mails", "shop.eu.v2", "shop", false),
            ([""; 2], "shop.mails", "shop.reports", "shop", true),
            ([""; 2], "mails", "reports", "", false),
        ] {
            let set = SetIdentity::with_prefixes(prefixes[0], prefixes[1]);
            assert_eq!(
                set.owns(own_queue, queue, record),
                is_owned,
                "{set:?} {own_queue} {queue} {record:?}"
            );
        }
    }

    #[test]
    fn stored_records_never_change() {
        for (prefix, former, record) in [
            ("shop", "shop", "shop"),
            ("store", "shop", "store\nshop"),
            ("shop", "", "shop"),
            ("", "shop", ""),
        ] {
            assert_eq!(SetIdentity::with_prefixes(prefix, former).record(), record);
        }
    }
}
