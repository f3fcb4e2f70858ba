//! What is told in the log: the state, and beside it what somebody wants. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::state::ControlState;
use crate::pause::Pause;

/// One message of a control log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Message {
    /// What holds, as far as its sender knew. Only a [barrier](Request::Barrier) comes without it.
    #[serde(flatten)]
    pub state: Option<ControlState>,
    /// What the sender wants beside that.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "request")]
    pub request: Option<Request>,
}

/// What somebody wants who tells all workers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Request {
    /// To know when he has read all that was there: once this comes back.
    Barrier(String),
    /// A [`WorkerReport`] of every worker.
    Report,
    /// That the worker with this id shuts down.
    Drain(String),
    /// Asks each worker that has a schedule for the job that the schedule enqueues, as an
    /// [`Envelope`](crate::Envelope). No job is enqueued.
    Scheduled {
        /// The queue of the schedule.
        queue: String,
        /// The name of the schedule.
        schedule: String,
        /// The time for which the job is made, in milliseconds since the Unix epoch.
        tick: u64,
    },
    /// Something that a later version knows.
    Unknown,
}

/// What can't be read here does not take the state with it.
fn request<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Request>, D::Error> {
    let value = Option::<Value>::deserialize(deserializer)?;
    Ok(value.map(|value| serde_json::from_value(value).unwrap_or(Request::Unknown)))
}

impl Message {
    /// The state with nothing beside it.
    pub fn of(state: ControlState) -> Self {
        Message { state: Some(state), request: None }
    }

    /// The same with a wish.
    #[must_use]
    pub fn with(self, request: Request) -> Self {
        Message { request: Some(request), ..self }
    }

    pub(crate) fn barrier(id: String) -> Self {
        Message { state: None, request: Some(Request::Barrier(id)) }
    }

    /// As it travels.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_else(|error| unreachable!("it is always JSON: {error}"))
    }

    /// What was told, if it can be read. Anybody may write to a log.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }
}

/// What a worker tells of itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WorkerReport {
    /// Which worker: a new one with each run.
    pub id: String,
    /// The machine.
    pub host: String,
    /// The process.
    pub pid: u32,
    /// The version of queuey.
    pub version: String,
    /// How many jobs it runs at once.
    pub slots: usize,
    /// How many run.
    pub running: u64,
    /// For how long the oldest run has been under way, in milliseconds. `None` where none is, or where it did not say.
    #[serde(default)]
    pub oldest_ms: Option<u64>,
    /// Whether it shuts down.
    #[serde(default)]
    pub drains: bool,
    /// Its queues by name.
    pub queues: BTreeMap<String, QueueReport>,
}

/// What a worker tells of one of its queues.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct QueueReport {
    /// How many of its jobs run.
    pub running: u64,
    /// How many were done since the worker was built.
    #[serde(default)]
    pub succeeded: u64,
    /// How many runs failed since then.
    #[serde(default)]
    pub failed: u64,
    /// How long the last of its jobs to begin could have run before it did.
    #[serde(default)]
    pub latency_ms: Option<u64>,
    /// That it is paused.
    #[serde(default)]
    pub paused: Option<Pause>,
}

impl WorkerReport {
    /// What was answered, if it can be read.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_else(|error| unreachable!("it is always JSON: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_message_is_the_state_and_a_wish_beside_it() {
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
        fn no_garbage_makes_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..80), text in ".{0,80}") {
            let _ = (Message::from_bytes(&bytes), Message::from_bytes(text.as_bytes()));
        }
    }
}
