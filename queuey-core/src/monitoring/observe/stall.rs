//! The reasons for which a queue has jobs and starts none.

/// Reason why a queue has jobs and starts none. If several apply, the earliest variant is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum StallReason {
    /// The worker can't read the cancel log to its end.
    CancelLog,
    /// The worker can't subscribe to the queue through which workers share a rate.
    Permits,
    /// Requests for the permits of a shared rate get no reply in time.
    NoLeader,
    /// A [layer](crate::Layer) holds the jobs, or fails them before their handler.
    Layer,
    /// Waiting keys fill the prefetch of a shard.
    Shard,
    /// The queue's rate is used up.
    Rate,
}

impl StallReason {
    /// Every reason, in the order of their declaration.
    pub(crate) const ALL: [Self; 6] =
        [Self::CancelLog, Self::Permits, Self::NoLeader, Self::Layer, Self::Shard, Self::Rate];

    /// Returns the metric label, such as `rate` or `no_leader`.
    pub const fn as_str(self) -> &'static str {
        self.label_and_detail().0
    }

    /// Returns the metric label, and the text for health checks and the log.
    pub(crate) const fn label_and_detail(self) -> (&'static str, &'static str) {
        match self {
            Self::CancelLog => ("cancel_log", "the cancel log can't be read"),
            Self::Permits => ("permits", "the worker can't request permits"),
            Self::NoLeader => ("no_leader", "no leader grants permits; check the broker for alarms"),
            Self::Layer => ("layer", "a layer keeps the jobs from their handler"),
            Self::Shard => ("shard", "waiting keys fill the prefetch of a shard and block its other keys"),
            Self::Rate => ("rate", "its rate is used up"),
        }
    }
}
