//! The priorities that a broker's quorum queues tell apart.

/// The way in which the quorum queues of a broker treat priorities.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QuorumPriorities {
    /// Each priority passes all lower ones, as from RabbitMQ 4.3 on.
    Strict,
    /// The priorities from 5 on pass those below 5, as on RabbitMQ 4.0 to 4.2.
    TwoClasses,
    /// All priorities are alike, as on RabbitMQ 3.
    Ignored,
}

impl QuorumPriorities {
    /// Lowest priority of the higher of [two classes](Self::TwoClasses).
    pub const MIN_HIGH: u8 = 5;

    /// Returns the class of a priority. The broker delivers the jobs of one class in the order of their arrival.
    pub(crate) fn class_of(self, priority: u8) -> u8 {
        match self {
            QuorumPriorities::Strict => priority,
            QuorumPriorities::TwoClasses => u8::from(priority >= Self::MIN_HIGH),
            QuorumPriorities::Ignored => 0,
        }
    }
}
