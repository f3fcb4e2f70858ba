//! The JSON messages between workers and their leader. Fields may only be added.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Rate, fleet::control_log::PausedKey};

/// Time after a request within which the worker may use its permits.
pub(crate) const LEASE: Duration = Duration::from_secs(1);

/// A message of the permit queue.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    Request(Request),
    /// End of a request's lease. `used` is false if all its jobs are still unstarted.
    Report {
        id: Uuid,
        used: bool,
    },
    /// Permits that the next leader must count. `term` identifies the leader that has published the record. Any
    /// worker pauses keys with a record of the nil term.
    Record {
        term: Uuid,
        grants: Vec<Grant>,
        /// The request whose report may return these permits. `None` if the record has several requests.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        request: Option<Uuid>,
    },
}

/// A request to start jobs. A request without jobs checks whether a leader replies.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) id: Uuid,
    /// Shared rate of the queue. `None` if only jobs have limits.
    pub(crate) rate: Option<Rate>,
    /// Limit of each job. `None` for a job without a limit of its own.
    pub(crate) jobs: Vec<Option<KeyLimit>>,
    /// `None` unless the request is about a share of `rate`. It then has no jobs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) share: Option<ShareRequest>,
}

/// A request about a worker's share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ShareRequest {
    /// The worker could use this number of permits in each period.
    Renew(usize),
    /// The worker has stopped using its share, after this number of starts in the last period.
    End(usize),
}

/// The limit of a job type, or of one key of a job type.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct KeyLimit {
    pub(crate) key: u64,
    pub(crate) rate: Rate,
    /// Priority of the job. Its delay ignores the deferred jobs of lower priorities.
    #[serde(default)]
    pub(crate) priority: u8,
    /// The same key under the job's former names. A start counts for each, so the rate holds between releases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) aliases: Vec<u64>,
    /// Time of the job's enqueue, in milliseconds since the Unix epoch. Zero if the worker doesn't report it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) since_ms: u64,
}

/// Permits of one key that count until `until_ms`, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Grant {
    pub(crate) key: u64,
    pub(crate) count: usize,
    pub(crate) until_ms: u64,
    /// True if the key has no permits at all until then. An earlier version counts `count` for one period instead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_pause: bool,
    /// `None` for permits, and for a pause that has passed through an earlier version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) note: Option<Box<Note>>,
}

/// The origin of a pause, or its early end.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Note {
    Paused(PausedKey),
    /// The pauses that began up to this time are over. Such a grant has no permits.
    Resumed(u64),
}

/// The leader's reply to a request.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Reply {
    pub(crate) id: Uuid,
    /// Decisions in the order of the request's jobs.
    pub(crate) decisions: Vec<Decision>,
    /// Time from this reply until the worker's next request should reach the leader.
    pub(crate) wait_ms: u64,
    /// Size of the requested share, and zero for other requests. `None` if the leader has no shares.
    #[serde(default)]
    pub(crate) share: Option<usize>,
    /// The keys of the request that are paused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) paused: Vec<u64>,
}

/// The leader's decision on one job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Decision {
    Start,
    /// The job returns to the worker's backlog, because the whole queue has to wait.
    Wait,
    /// The job is deferred for this number of seconds, because its key is at the limit.
    Defer(u64),
}

impl KeyLimit {
    /// Hashes a job's name and key with 64-bit FNV-1a, which bounds the size of messages and of the ledger.
    pub(crate) fn new(job: &str, key: &str, rate: Rate) -> Self {
        let bytes = job.bytes().chain([0]).chain(key.bytes());
        let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        KeyLimit {
            key: bytes.fold(0xcbf2_9ce4_8422_2325, step),
            rate,
            priority: 0,
            aliases: Vec::new(),
            since_ms: 0,
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

pub(crate) fn encode(message: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(message).unwrap_or_else(|error| unreachable!("these types always serialize: {error}"))
}
