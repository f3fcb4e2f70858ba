//! The identity of a program in tables that several programs share.

use std::fmt;

use super::QueueSet;

/// The names of the queues of a set, without the set's type.
#[derive(Clone, Copy)]
pub struct QueueNames {
    first: fn() -> Option<&'static str>,
    has_queue: fn(&str) -> bool,
    /// Returns the queue that a queue drains.
    drained_by: fn(&str) -> Option<String>,
}

impl QueueNames {
    /// A set of which no queue is known.
    pub const UNKNOWN: Self = QueueNames { first: || None, has_queue: |_| false, drained_by: |_| None };

    /// Returns the names of the set `Q`.
    pub const fn of<Q: QueueSet>() -> Self {
        QueueNames {
            first: || Q::all().first().map(QueueSet::name),
            has_queue: |name| {
                Q::all().iter().any(|it| it.name() == name || it.config().drains.as_deref() == Some(name))
            },
            drained_by: |name| Q::from_name(name)?.config().drains,
        }
    }

    /// Returns `true` if the set has or drains `queue`.
    pub fn contains(self, queue: &str) -> bool {
        (self.has_queue)(queue)
    }

    /// Returns `true` if the cancellations of the set apply to `queue`, which may belong to another set with the
    /// same [prefix](Self::prefix_of).
    pub fn covers(self, queue: &str) -> bool {
        let prefix = (self.first)().and_then(Self::prefix_of);
        (prefix.is_some() && prefix == Self::prefix_of(queue)) || self.contains(queue)
    }

    /// Returns further queues by which another release may know the set of `queue`.
    pub fn aliases(self, queue: &str) -> Vec<String> {
        let first = (self.first)().filter(|first| *first != queue).map(str::to_owned);
        (self.drained_by)(queue).into_iter().chain(first).collect()
    }

    /// Returns the part of a queue's name before the last dot, if it has one.
    pub fn prefix_of(queue: &str) -> Option<&str> {
        Some(queue.rsplit_once('.')?.0)
    }
}

impl fmt::Debug for QueueNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueueNames").field("first", &(self.first)()).finish_non_exhaustive()
    }
}

/// The program to which a worker belongs.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Application {
    /// The scope of the worker's innermost [layer](crate::store::StoreLayer::scope) that has one, or an empty text.
    pub scope: String,
    /// The worker's queue set.
    pub queues: QueueNames,
    /// The [name](crate::Layer::layer_name) of the worker's tracker, if it has one.
    pub tracker: Option<&'static str>,
}
