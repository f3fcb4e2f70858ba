//! The results of signals.

use serde::Serialize;

/// The effect of a signal. It holds once the sender's transaction has committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[must_use = "the signal may not have counted"]
pub enum SignalReceipt {
    /// The job has waited under this name, and now continues with the value.
    Woken,
    /// The job has yet to wait under this name. The value is kept, and a later wait returns it at once.
    Kept,
    /// The value replaces one that the handler couldn't read.
    Replaced,
    /// An earlier signal stands.
    AlreadySignalled,
    /// The deadline has passed first.
    TimedOut,
    /// The job has succeeded, or was discarded, cancelled or removed.
    Ended,
    /// The job is a dead letter. Nothing is kept, so send the signal again once a replay has started.
    Dead,
    /// The id has no status: it is wrong, its job has ended more than a retention ago, or its job is yet to be enqueued. For that
    /// last case, the value is kept for a week, and the job's wait returns it.
    Unknown,
}

impl SignalReceipt {
    /// Returns `true` if the job has yet to end, and the value is the outcome of its wait.
    pub const fn has_counted(self) -> bool {
        matches!(self, Self::Woken | Self::Kept | Self::Replaced)
    }
}

/// The outcome under the name of a wait.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[doc(hidden)]
pub enum WaitOutcome {
    /// There is none yet.
    #[default]
    Open,
    Signal,
    /// The handler has failed to read the signal, which another may replace.
    Unreadable,
    Deadline,
    /// The job has ended during the wait.
    Ended,
}

impl WaitOutcome {
    /// Returns the name in tables and JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Signal => "signal",
            Self::Unreadable => "unreadable",
            Self::Deadline => "deadline",
            Self::Ended => "ended",
        }
    }
}

/// A wait of a job, or a signal that has preceded it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[doc(hidden)]
pub struct WaitStatus {
    pub name: String,
    pub outcome: WaitOutcome,
    /// The JSON of the signal, if one has counted.
    pub value: Option<String>,
    /// `None` until the job has waited.
    pub deadline_ms: Option<u64>,
}
