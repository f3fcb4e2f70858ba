//! A problem with its kind, its facts and its advice. Tools decide by the kind, and never search a text.

use std::{fmt, time::Duration};

use serde::{Deserialize, Serialize};

use crate::clock;

/// One problem that a health check has found. Its `Display` has the facts and the advice.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Problem {
    /// The kind, with the values that a program may need.
    #[serde(flatten)]
    pub kind: ProblemKind,
    /// The description of the problem, in words that may change between versions.
    pub facts: String,
    /// The remedy, if the worker knows one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// Duration of the problem in milliseconds. `None` if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasted_ms: Option<u64>,
    /// True if a colon precedes the advice, and false for a semicolon.
    #[serde(skip)]
    has_colon: bool,
}

/// The kind of a [`Problem`]. In JSON, the field `kind` has its name in snake case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[non_exhaustive]
pub enum ProblemKind {
    /// The worker starts, shuts down or has ended.
    NotWorking,
    /// A task has panicked lately.
    Panic,
    /// Code blocks the thread of the worker's main loop, or a thread has outlived its handler.
    BlockedThread,
    /// The connection to the broker is lost or closed.
    Connection,
    /// The broker blocks publishers.
    Alarm,
    /// The broker refuses further channels.
    ChannelLimit,
    /// All slots of the worker or of a queue are taken.
    SlotsFull,
    /// The broker releases delayed jobs late, or refuses a delay queue.
    LateDelays,
    /// The worker can't keep the broker from deleting its unused queues.
    FailedRenewal,
    /// Jobs of a consumed queue wait for a worker with their handler.
    NoHandler,
    /// The worker has no handler for a queue, and no other worker runs its jobs.
    NoWorker,
    /// The worker can't subscribe to a queue or a log.
    NoSubscription,
    /// The worker can't settle deliveries.
    Unsettled,
    /// A queue or one of its shards has jobs, and starts none.
    Stall,
    /// A replicated queue doesn't answer.
    SilentQueue,
    /// An order key has many waiting jobs.
    BusyKey,
    /// Most of a queue's recent runs have failed.
    #[non_exhaustive]
    RunsFail {
        /// Number of the failed runs in the last one to two minutes.
        failures: u64,
    },
    /// Most of a type's latest jobs have failed.
    TypeFails,
    /// The jobs of a queue wait longer than its `start_within`.
    Behind,
    /// The leader of the schedules lacks one of this worker's schedules.
    #[non_exhaustive]
    UnservedSchedule {
        /// Name of the schedule.
        schedule: String,
    },
    /// The lock of a schedule is taken, and its holder doesn't reply.
    #[non_exhaustive]
    SilentLock {
        /// The exclusive queue that is the lock.
        lock_queue: String,
    },
    /// Events arrive with a routing key that this release hasn't bound.
    #[non_exhaustive]
    StaleBinding {
        /// The intake queue of the events' job.
        intake: String,
        /// The exchange of the latest such event.
        exchange: String,
        /// Its routing key.
        key: String,
    },
    /// The rows of an outbox don't reach the broker.
    OutboxRows,
    /// The database fails, or refuses connections.
    Database,
    /// A problem of the application's own check, or a kind of a later version.
    #[serde(other)]
    Other,
}

#[doc(hidden)]
impl ProblemKind {
    pub fn runs_fail(failures: u64) -> Self {
        ProblemKind::RunsFail { failures }
    }
}

// The interface of queuey's other crates.
#[doc(hidden)]
impl Problem {
    pub fn new(kind: ProblemKind, facts: impl Into<String>) -> Self {
        Problem { kind, facts: facts.into(), advice: None, lasted_ms: None, has_colon: false }
    }

    /// Adds advice that follows the facts after a semicolon.
    #[must_use]
    pub fn advise(self, advice: impl Into<String>) -> Self {
        Problem { advice: Some(advice.into()), has_colon: false, ..self }
    }

    /// Adds advice that follows the facts after a colon.
    #[must_use]
    pub fn hence(self, advice: impl Into<String>) -> Self {
        Problem { advice: Some(advice.into()), has_colon: true, ..self }
    }

    /// Rewords the facts.
    #[must_use]
    pub fn map_facts(self, change: impl Fn(&str) -> String) -> Self {
        Problem { facts: change(&self.facts), ..self }
    }
}

impl Problem {
    pub(crate) fn lasting(self, lasted: Option<Duration>) -> Self {
        Problem { lasted_ms: lasted.map(clock::millis), ..self }
    }

    pub(crate) fn lasted(&self) -> Option<Duration> {
        self.lasted_ms.map(Duration::from_millis)
    }
}

/// Creates a problem of the kind `Other`, without advice.
impl From<String> for Problem {
    fn from(facts: String) -> Self {
        Problem::new(ProblemKind::Other, facts)
    }
}

impl From<&str> for Problem {
    fn from(facts: &str) -> Self {
        Problem::new(ProblemKind::Other, facts)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.has_colon { ':' } else { ';' };
        match &self.advice {
            Some(advice) => write!(f, "{}{separator} {advice}", self.facts),
            None => f.write_str(&self.facts),
        }
    }
}

/// Quotes `word` for a POSIX shell, if necessary, so that a command in advice can be pasted.
pub fn shell_word(word: &str) -> String {
    let is_plain = !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "/.-_@".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json, to_value};

    use super::*;

    #[test]
    fn a_problem_has_its_kind_in_json_and_survives_a_kind_of_a_later_version() {
        let problem = Problem::new(ProblemKind::runs_fail(30), "they fail").advise("look");
        let written = json!({ "kind": "runs_fail", "failures": 30, "facts": "they fail", "advice": "look" });
        assert_eq!(to_value(&problem).unwrap(), written);
        assert_eq!(from_value::<Problem>(written).unwrap(), problem);
        let later = json!({ "kind": "flood", "depth": 3, "facts": "it is wet" });
        assert_eq!(from_value::<Problem>(later).unwrap(), Problem::from("it is wet"));
    }
}
