//! A delayed job, and its ticket. No I/O.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    time::UNIX_EPOCH,
};

use queuey_core::{
    Envelope,
    operate::{DUE_HEADER, Message},
    outbox::StoredRow,
    store::{UNIQUE_METADATA, group_of},
};
use uuid::Uuid;

use crate::{DelayKind, Fingerprint, Letter, Place, Whereabouts, time::describe_time};

/// Longest time between the generation of an id and its enqueue.
const MAX_ID_AGE_MS: u64 = 1_000;

/// A job that is due later.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct DelayedJob {
    /// The job, in the form that a [`Filter`](crate::Filter) matches. Its reason is the last error of a retry, or the reason
    /// of a deferral.
    pub letter: Letter,
    /// The cause of the delay.
    pub kind: DelayKind,
    /// Due time in milliseconds since the Unix epoch. `None` if an earlier version has stored none.
    pub due_ms: Option<u64>,
    /// Name of the delay queue, or `outbox`.
    pub place: String,
    /// The scope of a job in the outbox.
    pub scope: Option<String>,
    /// `true` if the job will not run, because its id, one of its tags or its group was cancelled.
    pub is_cancelled: bool,
    /// The handle for [running](crate::DelayedJobs::run) or [removing](crate::DelayedJobs::remove) the job.
    pub ticket: Ticket,
}

/// Identifies one delay of one job. The job's next retry has another ticket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Ticket {
    pub(super) source: Source,
    pub(super) job: Enqueued,
    pub(super) has_generated_id: bool,
    /// `true` if the job has a row, a status, a unique key or a group.
    pub(super) needs_database: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Source {
    Broker(Fingerprint),
    Row(i64),
}

/// Identifies one enqueue through all its retries. Another job may have the same id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Enqueued {
    pub(super) id: Uuid,
    hash: u64,
}

impl Enqueued {
    fn of(job: &Envelope) -> Self {
        let mut hasher = DefaultHasher::new();
        (&job.job_type, job.enqueued_at_ms, job.payload.get()).hash(&mut hasher);
        job.tags().for_each(|tag| tag.hash(&mut hasher));
        Enqueued { id: job.job_id, hash: hasher.finish() }
    }
}

impl DelayedJob {
    /// Describes the job as the result of a search. `now_ms` is the current time in milliseconds since the Unix epoch.
    #[doc(hidden)]
    pub fn whereabouts(&self, now_ms: u64) -> Whereabouts {
        let due =
            self.due_ms.map(|ms| format!(", and is due {}", describe_time(ms, now_ms))).unwrap_or_default();
        let waits = format!("waits as a {} in `{}`{due}", self.kind.noun(1), self.place);
        let (place, summary) = match self.ticket.source {
            _ if self.is_cancelled => (Place::Cancelled, "is cancelled, and will not start".to_owned()),
            Source::Broker(_) => (Place::OnBroker, waits),
            Source::Row(_) => (Place::InOutbox, waits),
        };
        let facts = self.letter.envelope.as_ref().map(Whereabouts::of_job).unwrap_or_default();
        Whereabouts { state: place.as_str(), summary, due_ms: self.due_ms, ..facts }
    }

    /// Returns `None` for a message that is not a job.
    pub(super) fn of_message(mut message: Message, place: &str) -> Option<Self> {
        // Each level that the job has left counts as a death.
        message.death = None;
        let due_ms = message.headers.get(DUE_HEADER).and_then(serde_json::Value::as_u64);
        let mut letter = Letter::from_message(message);
        let job = letter.envelope.as_ref()?;
        let ticket = Ticket {
            source: Source::Broker(Fingerprint::of(&letter)),
            job: Enqueued::of(job),
            has_generated_id: has_generated_id(job),
            needs_database: needs_database(job),
        };
        let (kind, reason) = DelayKind::of(job);
        letter.info.reason = reason;
        Some(DelayedJob {
            letter,
            kind,
            due_ms,
            place: place.to_owned(),
            scope: None,
            is_cancelled: false,
            ticket,
        })
    }

    /// Returns `None` unless the row is a job of `queue`. A row with an error only waits for its relay's next try.
    pub(super) fn of_row(row: StoredRow, queue: &str) -> Option<Self> {
        let job = row.envelope.filter(|job| job.queue == queue && row.error.is_none())?;
        let job = Self::of_message(Message::new(job.to_bytes()), "outbox")?;
        Some(DelayedJob {
            due_ms: row.due?.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok(),
            scope: Some(row.scope),
            ticket: Ticket { source: Source::Row(row.row), needs_database: true, ..job.ticket },
            ..job
        })
    }
}

/// Returns `true` if a job has a status, a unique key or a group.
pub(crate) fn needs_database(job: &Envelope) -> bool {
    job.needs_tracker() || job.metadata.contains_key(UNIQUE_METADATA) || group_of(job).is_some()
}

/// Returns `true` for an id of the kind that a producer generates, with the time of the enqueue.
fn has_generated_id(job: &Envelope) -> bool {
    let created_ms = job.job_id.as_u64_pair().0 >> 16;
    job.job_id.get_version_num() == 7 && created_ms.abs_diff(job.enqueued_at_ms) <= MAX_ID_AGE_MS
}
