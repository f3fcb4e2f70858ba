//! The envelope of a message that a worker couldn't read. Its payload is the whole message.
//!
//! No handler has its job name, so the worker that receives it reads the message again. If that fails too, the
//! envelope becomes an ordinary dead letter, and a replay leads to another try.

use base64::{Engine, prelude::BASE64_STANDARD};
use serde::{Deserialize, Serialize};

use super::{Message, Reader};
use crate::{Envelope, backend::Intake, error::truncate_for_log};

const JOB_PREFIX: &str = "unread:";

#[derive(Serialize, Deserialize)]
struct Unread {
    /// Name of the intake queue.
    source: String,
    #[serde(flatten)]
    message: Message,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    body: Option<String>,
    /// A body that is no text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    body_base64: Option<String>,
}

pub(crate) fn wrap(message: &Message, intake: &Intake, reader: &Reader) -> Envelope {
    // JSON needs six bytes for a control character.
    let is_text = |text: &&str| !text.contains(|c: char| c.is_control() && !c.is_whitespace());
    let body = str::from_utf8(message.body()).ok().filter(is_text).map(str::to_owned);
    let body_base64 = body.is_none().then(|| BASE64_STANDARD.encode(message.body()));
    let unread = Unread { source: intake.name.clone(), message: message.clone(), body, body_base64 };
    let payload = serde_json::value::to_raw_value(&unread)
        .unwrap_or_else(|error| unreachable!("a message is always JSON: {error}"));
    let name = reader.job_name(message);
    let mut job =
        Envelope::raw(format!("{JOB_PREFIX}{}", truncate_for_log(name)), &intake.queue.name, payload);
    job.job_id = reader.job_id(name, None, message).unwrap_or(job.job_id);
    job.correlation_id = message.correlation_id.clone().filter(|id| !id.is_empty());
    job
}

/// Returns the name of the intake queue and the message, or `None` for any other envelope.
pub(crate) fn unwrap(job: &Envelope) -> Option<(String, Message)> {
    job.job_type.strip_prefix(JOB_PREFIX)?;
    let Unread { source, message, body, body_base64 } = serde_json::from_str(job.payload.get()).ok()?;
    let body = body.map(String::into_bytes).or_else(|| BASE64_STANDARD.decode(body_base64?).ok())?;
    Some((source, Message { body, ..message }))
}
