//! The request for single jobs, and the workers' replies.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{AttemptError, Envelope, envelope::tags::TAG_PREFIX};

/// Maximum size of a payload in a reply.
const MAX_PAYLOAD_BYTES: usize = 32 << 10;

/// Selection of the jobs in a [`JobsReport`]. The default selects nothing.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct JobQuery {
    /// Ids of jobs that a worker has, or has recently settled.
    pub ids: Vec<Uuid>,
    /// Tags of jobs that run or wait in a worker.
    pub tags: Vec<String>,
    /// `true` selects all running jobs, and the [history](JobsReport::history) of each queue.
    pub activity: bool,
    /// `true` asks for the payloads of the unsettled jobs among `ids`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub payloads: bool,
}

/// A worker's reply to [`Request::Jobs`](super::Request::Jobs).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct JobsReport {
    /// Id of the worker.
    pub worker: String,
    /// The selected jobs, the longest run first. A job that the worker has settled before appears twice.
    pub jobs: Vec<JobReport>,
    /// Number of selected jobs that exceed the size limit of a reply.
    pub omitted: u64,
    /// `true` if a part of the worker didn't answer in time, so that jobs may be missing.
    pub is_partial: bool,
    /// Time of the latest cancellation of each selected id that has one, in milliseconds since the Unix epoch.
    pub cancelled: BTreeMap<Uuid, u64>,
    /// The minutes of the last hour in which a queue had runs, by the name of the queue.
    pub history: BTreeMap<String, Vec<Minute>>,
}

/// One job in a worker.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct JobReport {
    /// Id of the job.
    pub id: Uuid,
    /// The job's name. Untrusted: a publisher can send any name.
    #[serde(rename = "type")]
    pub job_type: String,
    /// The queue that the job was consumed from.
    pub queue: String,
    /// Number of the attempt, starting at 1.
    pub attempt: u32,
    /// Number of redeliveries. Zero for a settled job, and from an earlier version.
    #[serde(skip_serializing_if = "is_zero")]
    pub redeliveries: u32,
    /// The order key. `None` if the job has none, and for a job that succeeded at once.
    pub key: Option<String>,
    /// The job's step in the worker.
    pub stage: JobStage,
    /// Label of the reason why the job waits, or the [outcome](crate::observe::JobOutcome::as_str) of a settled
    /// job. Empty in the other stages.
    pub reason: String,
    /// The reason for a wait in words, or the error of a dead letter. Otherwise empty.
    pub detail: String,
    /// Start of the stage, in milliseconds since the Unix epoch. `None` if it is unknown.
    pub since_ms: Option<u64>,
    /// Time of the next run, if the job waits for a retry or has deferred itself.
    pub due_ms: Option<u64>,
    /// `true` if the job is unsettled, and the worker knows a cancellation of it.
    pub is_cancelled: bool,
    /// The selected tags that the job has.
    pub tags: Vec<String>,
    /// The errors of the retried attempts.
    pub errors: Vec<AttemptError>,
    /// The payload as JSON text, if the query [asks](JobQuery::with_payloads) for it and it has at most 32 KiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// Step of a job in a worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum JobStage {
    /// A layer or the handler runs.
    Running,
    /// The worker has received the job, and has yet to start it.
    Waiting,
    /// The run has ended, and the worker waits for the broker or a hook.
    Settling,
    /// The delivery is settled.
    Settled,
    /// A stage of a newer version.
    #[default]
    #[serde(other)]
    Unknown,
}

/// Outcomes of one queue in one minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Minute {
    /// Start of the minute, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    /// Number of jobs that succeeded.
    pub succeeded: u64,
    /// Number of retries and dead letters.
    pub failed: u64,
}

impl JobQuery {
    /// Maximum number of ids, and of tags. A worker ignores a larger query, because the search delays its jobs.
    pub const MAX_ITEMS: usize = 100;

    /// Selects jobs by id and by tag.
    pub fn of(ids: &[Uuid], tags: &[String]) -> Self {
        JobQuery { ids: ids.to_vec(), tags: tags.to_vec(), ..JobQuery::default() }
    }

    /// Also asks for the payloads of the jobs that are selected by id.
    #[must_use]
    pub fn with_payloads(self) -> Self {
        JobQuery { payloads: true, ..self }
    }

    /// Returns the payload of `job` if the query asks for it.
    pub(crate) fn payload_of(&self, job: &Envelope) -> Option<String> {
        let is_wanted = self.payloads && self.ids.contains(&job.job_id);
        Some(job.payload.get()).filter(|text| is_wanted && text.len() <= MAX_PAYLOAD_BYTES).map(str::to_owned)
    }

    /// Selects all running jobs, and the history of each queue.
    pub fn activity() -> Self {
        JobQuery { activity: true, ..JobQuery::default() }
    }

    /// Returns `false` if the query exceeds [`MAX_ITEMS`](Self::MAX_ITEMS).
    pub fn is_within_limit(&self) -> bool {
        self.ids.len().max(self.tags.len()) <= Self::MAX_ITEMS
    }

    /// Returns the selected tags that `job` has.
    pub(crate) fn tags_of(&self, job: &Envelope) -> Vec<String> {
        let has = |tag: &&String| job.metadata.contains_key(&format!("{TAG_PREFIX}{tag}"));
        self.tags.iter().filter(has).cloned().collect()
    }
}

impl JobsReport {
    /// Parses a reply. Returns `None` if it isn't a valid report.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self)
            .unwrap_or_else(|error| unreachable!("serializing to JSON cannot fail: {error}"))
    }
}

impl JobReport {
    /// Maximum length of the texts that a publisher or a handler chooses.
    const MAX_TEXT_CHARS: usize = 255;

    /// Describes a job of `queue` in `stage`.
    pub(crate) fn of(job: &Envelope, queue: &str, stage: JobStage) -> Self {
        JobReport {
            id: job.job_id,
            job_type: Self::shorten(&job.job_type),
            queue: queue.to_owned(),
            attempt: job.attempt,
            key: job.order_key().as_deref().map(Self::shorten),
            stage,
            errors: job.attempt_errors(),
            ..JobReport::default()
        }
    }

    pub(crate) fn shorten(text: &str) -> String {
        let end = text.char_indices().nth(Self::MAX_TEXT_CHARS);
        end.map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_of_a_newer_version_is_readable() {
        let reply = br#"{"worker":"7","jobs":[{"type":"t","stage":"dreaming","more":1}],"more":[]}"#;
        let job = JobsReport::from_bytes(reply).unwrap().jobs.remove(0);
        assert_eq!((&*job.job_type, job.stage), ("t", JobStage::Unknown));
    }
}
