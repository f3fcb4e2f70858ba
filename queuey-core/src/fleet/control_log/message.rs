//! Messages of the control log and the workers' replies, with their JSON encoding.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use uuid::Uuid;

use super::{activity::ActivityReport, jobs::JobQuery, problem::Problem, runs::RunNote, state::ControlState};
use crate::Pause;

/// One message of a control log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Message {
    /// The latest state that the sender knew. `None` in a [barrier](Request::Barrier).
    #[serde(flatten)]
    pub state: Option<ControlState>,
    /// The sender's request. `None` if the message only carries the state.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "request")]
    pub request: Option<Request>,
}

/// A request that is broadcast through the control log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Request {
    /// Marker with a unique id. When its sender receives it, the sender has read all earlier messages.
    Barrier(String),
    /// Asks every worker for a [`WorkerReport`].
    Report,
    /// Asks the worker with this id to shut down gracefully.
    Drain(String),
    /// Requests the job that a schedule would enqueue. Each worker with that schedule replies with an
    /// [`Envelope`](crate::Envelope). No job is enqueued.
    Scheduled {
        /// The queue of the schedule.
        queue: String,
        /// The name of the schedule.
        schedule: String,
        /// The time for which the job is made, in milliseconds since the Unix epoch.
        tick: u64,
    },
    /// A request that this version can't parse, probably from a newer version.
    Unknown,
    /// Asks every worker for a [`JobsReport`](super::JobsReport).
    Jobs(JobQuery),
    /// Asks the workers of a queue to end a pause that one of them has reported.
    ResumeKey {
        /// The queue of the key's jobs.
        queue: String,
        /// The pause.
        pause: PausedKey,
    },
    /// Tells the tools of a run that may crash its worker. Workers do nothing on it.
    Run(RunNote),
    /// Tells the tools that the worker with this id has ended its drain. Workers do nothing on it.
    Stopped(String),
}

/// Deserializes a request. Falls back to `Unknown`, so that the state in the same message stays readable.
fn request<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Request>, D::Error> {
    let value = Option::<Value>::deserialize(deserializer)?;
    Ok(value.map(|value| serde_json::from_value(value).unwrap_or(Request::Unknown)))
}

impl Message {
    /// Creates a message that only carries `state`.
    pub fn of(state: ControlState) -> Self {
        Message { state: Some(state), request: None }
    }

    /// Sets the request.
    #[must_use]
    pub fn with(self, request: Request) -> Self {
        Message { request: Some(request), ..self }
    }

    pub(crate) fn barrier(id: String) -> Self {
        Message { state: None, request: Some(Request::Barrier(id)) }
    }

    /// Serializes the message as JSON.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self)
            .unwrap_or_else(|error| unreachable!("serializing to JSON cannot fail: {error}"))
    }

    /// Parses a message. Returns `None` for invalid input, which any client of the broker could publish.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }
}

/// Status of a worker, sent in reply to [`Request::Report`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WorkerReport {
    /// Id of the worker, different for each start.
    pub id: String,
    /// Host name.
    pub host: String,
    /// Process id.
    pub pid: u32,
    /// The version of queuey.
    pub version: String,
    /// Time at which the worker was built, in milliseconds since the Unix epoch. `None` if unreported.
    #[serde(default)]
    pub started_ms: Option<u64>,
    /// Maximum number of concurrent jobs.
    pub slots: usize,
    /// Number of running jobs.
    pub running: u64,
    /// Run time of the oldest running job in milliseconds. `None` if the worker is idle or didn't report it.
    #[serde(default)]
    pub oldest_ms: Option<u64>,
    /// True if the worker is shutting down.
    #[serde(default)]
    pub drains: bool,
    /// Always true, because each worker sends [`Request::Stopped`] at its end. Without this field, the tools of 0.2.0 miss
    /// that the worker has vanished.
    #[serde(default)]
    pub notes_stop: bool,
    /// Status of each consumed queue, by name.
    pub queues: BTreeMap<String, QueueReport>,
    /// The queues that the worker leaves to others, because it has no handler for them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_alone: Vec<String>,
    /// The worker's health checks that are degraded or have failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<ProblemReport>,
}

/// A [`Check`](crate::Check) that is not ok.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProblemReport {
    /// Name of the check.
    pub check: String,
    /// Description of the problem, without the keys of jobs.
    pub detail: String,
    /// Duration of the problem in milliseconds. `None` if it is unknown.
    pub lasted_ms: Option<u64>,
    /// All problems of the check, the one that decides its state first. Empty from an earlier version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<Problem>,
}

/// A rate key or a job type that [`JobError::key_limited`](crate::JobError::key_limited) or a [`Breaker`](crate::Breaker) has
/// paused. The texts are empty if the pause has passed through an earlier version.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PausedKey {
    /// Name of the job type.
    pub job_type: String,
    /// Up to 200 bytes of the key. Empty for the whole type.
    pub key: String,
    /// Up to 200 bytes of the handler's reason.
    pub reason: String,
    /// Start of the pause, in milliseconds since the Unix epoch.
    pub since_ms: u64,
    /// End of the pause, in the same unit.
    pub until_ms: u64,
    /// The key as the rate leader knows it, for each name of the type. Empty for a type without a rate, and for a breaker.
    pub hashes: Vec<u64>,
    /// True for a breaker that is open, or for which jobs wait. At `until_ms`, one job tries whether the pause can end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_breaker: bool,
    /// Longest wait among the jobs that a breaker has turned away, in milliseconds. `None` if no such job is known, for another
    /// kind of pause, and from an earlier version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u64>,
}

impl PausedKey {
    /// Maximum number of the keys that the leader of one queue reports.
    pub const MAX_LISTED: usize = 1_000;
}

/// Status of one queue in a [`WorkerReport`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct QueueReport {
    /// Number of running jobs.
    pub running: u64,
    /// Number of received jobs that have yet to start. `None` unless the queue has a batch handler.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<u64>,
    /// Number of jobs that succeeded since the worker was built.
    #[serde(default)]
    pub succeeded: u64,
    /// Number of runs that failed since the worker was built.
    #[serde(default)]
    pub failed: u64,
    /// Milliseconds that the most recently started job waited after it was due. `None` if unknown.
    #[serde(default)]
    pub latency_ms: Option<u64>,
    /// Milliseconds since that job was due. No ready job of its priority is older. `None` if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_started_age_ms: Option<u64>,
    /// The active pause. `None` if the queue isn't paused.
    #[serde(default)]
    pub paused: Option<Pause>,
    /// True if the worker has stopped consuming the queue, and has returned all its jobs except the running ones. `None` if
    /// unreported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_returned_jobs: Option<bool>,
    /// Number of shards. `None` if the queue has no order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shards: Option<u16>,
    /// Number of this worker's stopped consumers that the broker still counts, because their jobs still run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_consumers: Option<u64>,
    /// Name of the former queue that the worker consumes together with this queue, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drains: Option<String>,
    /// Names of the intake queues and sources whose messages the worker moves for this queue.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<String>,
    /// [Label](crate::observe::StallReason::as_str) of the reason why the queue or one of its shards stands still,
    /// or `rate` while jobs wait for the rate. `None` if jobs start freely.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall: Option<String>,
    /// That reason in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall_detail: Option<String>,
    /// Number of ordered jobs that wait in the worker for their next run. `None` without shards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delayed: Option<u64>,
    /// Milliseconds since the oldest job that waits for its key was due. `None` if no job waits for its key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_waiting_ms: Option<u64>,
    /// The key with the most jobs behind a delayed job, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked: Option<BlockedKey>,
    /// The job types that are paused in this worker. The rate leader adds the paused keys of all workers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paused_keys: Vec<PausedKey>,
    /// The recent runs and waits. `None` from an earlier version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub activity: Option<ActivityReport>,
}

/// A key whose jobs wait for the retry or the deferral of an earlier job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BlockedKey {
    /// The order key.
    pub key: String,
    /// Id of the delayed job.
    pub job: Uuid,
    /// Time of that job's next run, in milliseconds since the Unix epoch. `None` if it is unknown.
    pub due_ms: Option<u64>,
    /// Number of later jobs of the key that the worker has received.
    pub waiting: u64,
}

impl WorkerReport {
    /// Parses a reply. Returns `None` if it isn't a valid report.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self)
            .unwrap_or_else(|error| unreachable!("serializing to JSON cannot fail: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_message_serializes_its_state_and_request() {
        let table = [
            (Message::of(ControlState::default()), r#"{"v":1,"rev":0,"paused":{}}"#),
            (
                Message::of(ControlState::default()).with(Request::Drain("7".into())),
                r#"{"v":1,"rev":0,"paused":{},"request":{"drain":"7"}}"#,
            ),
            (
                Message { state: None, request: None }.with(Request::Scheduled {
                    queue: "q".into(),
                    schedule: "daily".into(),
                    tick: 7,
                }),
                r#"{"request":{"scheduled":{"queue":"q","schedule":"daily","tick":7}}}"#,
            ),
            (Message::barrier("7".into()), r#"{"request":{"barrier":"7"}}"#),
        ];
        for (message, text) in table {
            assert_eq!(String::from_utf8(message.to_bytes()).unwrap(), text);
            assert_eq!(Message::from_bytes(text.as_bytes()), Some(message));
        }
        let later = Message::from_bytes(br#"{"v":1,"rev":3,"request":{"dance":[1]}}"#).unwrap();
        assert_eq!((later.state.unwrap().rev, later.request), (3, Some(Request::Unknown)));
    }

    proptest! {
        #[test]
        fn parsing_an_invalid_message_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..80), text in ".{0,80}") {
            let _ = (Message::from_bytes(&bytes), Message::from_bytes(text.as_bytes()));
        }
    }
}
