//! A delayed job as a scan lists it.

use queuey_core::{AttemptError, backend::now_ms};
use queuey_ops::{DelayedJob, Place, Whereabouts};
use serde::Serialize;
use uuid::Uuid;

use crate::{
    format::{duration, epoch_ms, truncate},
    payload::indent,
};

const MAX_PAYLOAD_CHARS: usize = 20_000;
const MAX_PREVIEW_CHARS: usize = 200;

#[derive(Clone, Serialize)]
pub(crate) struct Entry {
    pub(crate) id: Uuid,
    #[serde(rename = "type")]
    pub(crate) job_type: String,
    pub(crate) kind: &'static str,
    pub(crate) attempt: u32,
    pub(crate) enqueued_ms: Option<u64>,
    pub(crate) due_ms: Option<u64>,
    pub(crate) reason: String,
    pub(crate) errors: Vec<AttemptError>,
    pub(crate) payload: String,
    /// The start of the payload, in one line.
    #[serde(skip)]
    pub(crate) preview: String,
    #[serde(skip)]
    is_in_outbox: bool,
}

impl Entry {
    pub(super) fn whereabouts(&self, queue: &str, read_ms: u64) -> Whereabouts {
        let mut job = Whereabouts::default();
        job.id = self.id;
        job.summary = format!(
            "was delayed when its queue was read, {} ago",
            duration(now_ms().saturating_sub(read_ms))
        );
        job.state = if self.is_in_outbox { Place::InOutbox } else { Place::OnBroker }.as_str();
        if self.due_ms.is_some_and(|due_ms| due_ms <= now_ms()) {
            job.state = Place::Unknown.as_str();
            job.summary += ", and has become due since";
        }
        job.job_type = Some(self.job_type.clone());
        job.queue = Some(queue.to_owned());
        job.attempt = Some(self.attempt);
        job.due_ms = self.due_ms;
        job.payload = Some(self.payload.clone());
        job.earlier_errors.clone_from(&self.errors);
        job
    }
}

pub(super) fn to_entry(job: &DelayedJob) -> Entry {
    let info = &job.letter.info;
    let envelope = job.letter.envelope.as_ref();
    Entry {
        id: info.id.unwrap_or_default(),
        job_type: info.job_type.clone().unwrap_or_default(),
        kind: job.kind.as_str(),
        attempt: info.attempts.unwrap_or(1),
        enqueued_ms: info.enqueued_at.map(epoch_ms),
        due_ms: job.due_ms,
        is_in_outbox: job.scope.is_some(),
        reason: info.reason.clone(),
        errors: envelope.map(queuey_core::Envelope::attempt_errors).unwrap_or_default(),
        preview: envelope.map(|job| truncate(job.payload.get(), MAX_PREVIEW_CHARS)).unwrap_or_default(),
        payload: envelope
            .map(|job| truncate(&indent(job.payload.get()), MAX_PAYLOAD_CHARS))
            .unwrap_or_default(),
    }
}
