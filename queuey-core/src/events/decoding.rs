//! Decodes the body of a message as one job type.

use std::{borrow::Cow, sync::Arc};

use serde_json::value::RawValue;

use super::{Message, body};
use crate::{
    BoxError, Envelope, Job, QueueConfig, QueueSet,
    envelope::Marks,
    error::{format_error_chain, redact_values, truncate_for_log},
    job::{arguments::Arguments, payload::read_payload, uniqueness::Uniqueness},
};

/// A job without the properties of its message, and the id that it has in a field.
pub(crate) struct Decoded {
    pub(super) job: Envelope,
    pub(super) own_id: Option<String>,
}

/// Reason why a message is no job.
pub(crate) enum Failure {
    Unreadable(String),
    /// The message names a job for which this worker has no handler.
    Unhandled,
    /// The application has no use for the message.
    Unwanted,
}

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Failure::Unreadable(why)
    }
}

/// Makes a job of a message.
pub(crate) type JobReader = Arc<dyn Fn(&Message) -> Result<Decoded, Failure> + Send + Sync>;

/// The ways to decode one job type.
#[derive(Clone, Copy)]
pub(crate) struct JobReaders {
    pub(crate) json: fn(&Message) -> Result<Decoded, Failure>,
    pub(super) arguments: fn(Arguments<'_>) -> Result<Decoded, String>,
}

/// The parts of a worker that reading depends on.
pub(crate) trait Program {
    /// Returns the readers of the job with this name or alias, if it has a handler.
    fn readers(&self, job: &str) -> Option<JobReaders>;

    fn queue(&self, name: &str) -> Option<QueueConfig>;
}

impl JobReaders {
    pub(crate) fn of<J: Job>() -> Self {
        JobReaders {
            json: |message| {
                let payload = keyless_payload(message, J::NAME, J::JOB_UNIQUE)?;
                let job: J = match read_payload(payload.get()) {
                    Ok(job) => job,
                    Err(error) => return Err(describe_mismatch(J::NAME, &error).into()),
                };
                Decoded::with_payload(Marks::of(&job), payload, J::job_event_id(&job))
            },
            arguments: |arguments| match arguments.read() {
                Ok(job) => Decoded::of::<J>(&job),
                Err(error) => Err(describe_mismatch(J::NAME, &error)),
            },
        }
    }
}

/// Fails for a unique type that only a message names, as a Celery task does.
fn refuse_key(job_type: &str, unique: Option<Uniqueness>) -> Result<(), String> {
    match unique {
        Some(_) => {
            Err(format!("job `{job_type}` is unique, and only `store.enqueue(&job)` can take its key"))
        }
        None => Ok(()),
    }
}

fn keyless_payload(
    message: &Message,
    job_type: &str,
    unique: Option<Uniqueness>,
) -> Result<Box<RawValue>, String> {
    refuse_key(job_type, unique)?;
    json_payload(message)
}

impl Decoded {
    fn of<J: Job>(job: &J) -> Result<Self, String> {
        refuse_key(J::NAME, J::JOB_UNIQUE)?;
        Self::new(Envelope::new(job), J::job_event_id(job))
    }

    fn new(envelope: crate::Result<Envelope>, own_id: Option<String>) -> Result<Self, String> {
        Ok(Decoded { job: envelope.map_err(|error| format_error_chain(&error))?, own_id })
    }

    /// Keeps the payload of the message, with the fields that the job's type ignores.
    fn with_payload(
        marks: Marks<impl QueueSet>,
        payload: Box<RawValue>,
        own_id: Option<String>,
    ) -> Result<Self, Failure> {
        Ok(Decoded { job: marks.into_envelope(payload).map_err(|error| error.to_string())?, own_id })
    }

    /// Calls a function of the application with the unpacked message.
    pub(super) fn map<J: Job>(
        message: &Message,
        map: &dyn Fn(&Message) -> Result<Option<J>, BoxError>,
    ) -> Result<Self, Failure> {
        let mapped = match body::unpack(message)? {
            Cow::Borrowed(_) => map(message),
            Cow::Owned(body) => map(&body::without_compression(message, body)),
        };
        let wanted = mapped.map_err(|error| format_error_chain(&*error))?;
        let job = wanted.ok_or(Failure::Unwanted)?;
        Ok(Self::of(&job)?)
    }
}

/// Returns the body as JSON with all its digits. An empty body counts as `null`.
fn json_payload(message: &Message) -> Result<Box<RawValue>, String> {
    let text = body::text(message)?;
    if text.trim().is_empty() {
        return Ok(RawValue::NULL.to_owned());
    }
    RawValue::from_string(text).map_err(|error| match &message.content_type {
        Some(kind) => format!("it is not JSON ({error}); its content type is {:?}", truncate_for_log(kind)),
        None => format!("it is not JSON ({error})"),
    })
}

fn describe_mismatch(job: &str, error: &serde_json::Error) -> String {
    format!("it doesn't fit job `{job}`: {}", redact_values(&error.to_string()))
}
