//! The result of comparing declared queues with the queues on the broker.

use queuey_core::{events::Binding, operate::Difference};

/// State of a queue on the broker compared with its declaration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Standing {
    /// The queue matches its declaration.
    Fine,
    /// The queue is missing; [`declare`](crate::declare) creates it.
    Create,
    /// The queue exists with different arguments, which the broker can't change.
    Change,
    /// A declared queue [drains](queuey_core::QueueConfig::drains) and replaces this queue.
    Replaced,
    /// The queue has the program's name prefix, but the program doesn't declare it.
    Unknown,
    /// The queue or policy can lose or delay jobs.
    Problem,
    /// No job of the program needs this intake queue or binding, but it still receives messages.
    Stale,
}

impl Standing {
    /// Returns `fine`, `create`, `change`, `replaced`, `unknown`, `problem` or `stale`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Fine => "fine",
            Self::Create => "create",
            Self::Change => "change",
            Self::Replaced => "replaced",
            Self::Unknown => "unknown",
            Self::Problem => "problem",
            Self::Stale => "stale",
        }
    }

    /// Returns `true` for the states that need a fix: `Create`, `Change` and `Problem`.
    pub const fn is_wrong(self) -> bool {
        matches!(self, Self::Create | Self::Change | Self::Problem)
    }
}

/// An entry of a [`Plan`]: a queue, a binding or a harmful policy.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Planned {
    /// Result of the comparison.
    pub state: Standing,
    /// Name of the queue or policy.
    pub queue: String,
    /// Description and advice. May be empty.
    pub detail: String,
    /// Arguments of an existing queue that differ from the declaration.
    pub differences: Vec<Difference>,
    /// Number of ready jobs, if known.
    pub ready: Option<u64>,
    /// Number of consumers, if known.
    pub consumers: Option<u64>,
    /// Number of delayed jobs. Known only for declared queues, and only with the management API.
    pub held: Option<u64>,
    /// The binding of the queue, if the entry is about one.
    pub binding: Option<Binding>,
}

/// Comparison of a program's queues with those on the broker.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Plan {
    /// The program's queues in their given order, then other queues and harmful policies.
    pub queues: Vec<Planned>,
    /// Description of the skipped checks and the reason. `None` if all checks ran.
    pub unseen: Option<String>,
    /// Policies that a cluster lacks, each with the command that sets it, and jobs that only another program
    /// consumes. Needs the management API.
    pub warnings: Vec<String>,
}
