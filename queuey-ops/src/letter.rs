//! A dead letter as an operator sees it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use queuey_core::{Envelope, operate::Message};
use uuid::Uuid;

/// What is told of a dead letter without its payload.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DeadLetterInfo {
    /// The id of the job; of a message that is none, the one it was given when it was put aside.
    pub id: Option<Uuid>,
    /// The job's name. `None` for a message that is no job.
    pub job_type: Option<String>,
    /// The queue it was consumed from.
    pub queue: String,
    /// Why it is dead, for programs: `exhausted`, `fatal`, `malformed`…
    pub cause: String,
    /// Why it is dead, for people.
    pub reason: String,
    /// The attempt it had come to.
    pub attempts: Option<u32>,
    /// How often it was replayed before.
    pub replays: u32,
    /// When it was enqueued.
    pub enqueued_at: Option<SystemTime>,
    /// When it died, in whole seconds.
    pub dead_at: Option<SystemTime>,
    /// How many bytes its body has.
    pub size: usize,
}

/// A dead letter with all that it came with.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Letter {
    /// What is told of it.
    pub info: DeadLetterInfo,
    /// The job. `None` where the message is none.
    pub envelope: Option<Envelope>,
    /// The message that carries it.
    pub message: Message,
}

impl Letter {
    pub(crate) fn from_message(message: Message) -> Self {
        let envelope = Envelope::from_bytes(&message.body).ok();
        let death = message.death.clone().unwrap_or_default();
        let message_id =
            message.properties.get("message-id").and_then(|id| Uuid::parse_str(id.as_str()?).ok());
        let queue = match (&envelope, death.queue) {
            (Some(envelope), queue) if queue.is_empty() => envelope.queue.clone(),
            (_, queue) => queue,
        };
        let job = envelope.as_ref();
        let info = DeadLetterInfo {
            id: job.map(|job| job.job_id).or(message_id),
            job_type: job.map(|job| job.job_type.clone()),
            queue,
            cause: death.cause,
            reason: death.reason,
            attempts: death.attempts.or_else(|| job.map(|job| job.attempt)),
            replays: job.map_or(0, |job| job.replays),
            enqueued_at: job
                .and_then(|job| UNIX_EPOCH.checked_add(Duration::from_millis(job.enqueued_at_ms))),
            dead_at: death.at,
            size: message.body.len(),
        };
        Letter { info, envelope, message }
    }
}
