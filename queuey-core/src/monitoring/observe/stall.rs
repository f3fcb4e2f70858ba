//! The reasons for which a queue has jobs and starts none.

/// Reason why a queue has jobs and starts none. If several apply, the gravest is reported.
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
    /// Busy or waiting keys fill the prefetch of a shard.
    Shard,
    /// The queue's rate is used up.
    Rate,
    /// The broker has yet to confirm that the worker still has its shards.
    ShardLease,
    /// A shard passes from one worker to another.
    Handover,
    /// Jobs wait for the shards of another number of shards.
    OtherShards,
    /// A suspected poison job waits for the running jobs, or runs as the worker's only job.
    Isolation,
    /// The application holds all connections of the pool that a store needs, although the database answers.
    Pool,
}

impl StallReason {
    /// Every reason, the gravest first.
    pub(crate) const ALL: [Self; 11] = [
        Self::CancelLog,
        Self::ShardLease,
        Self::Permits,
        Self::NoLeader,
        Self::Pool,
        Self::Layer,
        Self::Isolation,
        Self::Shard,
        Self::Rate,
        Self::Handover,
        Self::OtherShards,
    ];

    /// Returns the metric label, such as `rate` or `no_leader`.
    pub const fn as_str(self) -> &'static str {
        self.label_and_detail().0
    }

    /// Returns the metric label, and the text for health checks and the log.
    pub(crate) const fn label_and_detail(self) -> (&'static str, &'static str) {
        match self {
            Self::CancelLog => ("cancel_log", "the cancel log can't be read"),
            Self::Permits => ("permits", "the worker can't request permits"),
            Self::NoLeader => (
                "no_leader",
                "no leader grants permits; check the broker for alarms, and the replicas of the permit queue",
            ),
            Self::Layer => (
                "layer",
                "the jobs wait in a layer; a store waits for its database, for a locked key, or until the lease of a crashed worker ends",
            ),
            Self::Pool => (
                "pool",
                "handlers or other code hold all connections of this process's database pool; enlarge the pool if they need that many, \
                 and restart the process if they have leaked them",
            ),
            Self::Shard => {
                ("shard", "busy or waiting keys fill the prefetch of a shard and block its other keys")
            }
            Self::Isolation => ("isolation", "the worker isolates a job that may have crashed a worker"),
            Self::Rate => ("rate", "its rate is used up"),
            Self::ShardLease => ("shard_lease", "the broker does not answer on the connection of the shards"),
            Self::Handover => {
                ("handover", "the handover of a shard waits for a running job or for the broker")
            }
            Self::OtherShards => {
                ("other_shards", "jobs wait until all workers have left the shards of another `shards`")
            }
        }
    }
}
