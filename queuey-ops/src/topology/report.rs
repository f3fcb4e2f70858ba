//! The result of comparing declared queues with the queues on the broker.

use queuey_core::operate::Difference;

/// How a queue stands beside its declaration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Standing {
    /// It is as it would be declared.
    Fine,
    /// It is not there; [`declare`](crate::declare) makes it.
    Create,
    /// It is there with other arguments. No broker changes those.
    Change,
    /// Another queue [takes its place](queuey_core::QueueConfig::drains).
    Replaced,
    /// It is there, with a name like the others, and the program does not know it.
    Unknown,
    /// Jobs are lost or held up by it, or will be.
    Problem,
}

impl Standing {
    /// `fine`, `create`, `change`, `replaced`, `unknown` or `problem`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Fine => "fine",
            Self::Create => "create",
            Self::Change => "change",
            Self::Replaced => "replaced",
            Self::Unknown => "unknown",
            Self::Problem => "problem",
        }
    }

    /// Whether a program can't run as it was written.
    pub const fn is_wrong(self) -> bool {
        matches!(self, Self::Create | Self::Change | Self::Problem)
    }
}

/// One queue of a plan, or what is wrong with some.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Planned {
    /// How it stands.
    pub state: Standing,
    /// Its name; that of a policy where that is the problem.
    pub queue: String,
    /// What is to be known, and to be done.
    pub detail: String,
    /// What is not as it would be declared.
    pub differences: Vec<Difference>,
    /// How many jobs are ready.
    pub ready: Option<u64>,
    /// How many consumers it has.
    pub consumers: Option<u64>,
    /// How many jobs wait for a time to be on it; `None` without the management API.
    pub held: Option<u64>,
}

/// What there is, and what a program would make of it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Plan {
    /// First the queues of the program in their order, then the others.
    pub queues: Vec<Planned>,
    /// What could not be seen, and why.
    pub unseen: Option<String>,
}
