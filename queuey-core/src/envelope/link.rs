//! The envelope fields that link a job to the rest of its chain, or to its asker.
//!
//! A message with such a field has a prefix before its job name. A worker that predates the field therefore
//! finds no handler and keeps the message. Without the prefix, that worker would run the job and drop the
//! field. The fields stay raw JSON among the unknown fields, so other envelopes are no larger.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{Envelope, Link};

/// A job that waits inside the envelope of an earlier job of its chain.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ChainStep {
    /// The job. Its `due_at_ms` is set only if the job is due at a fixed time.
    pub(crate) job: Envelope,
    /// Delay from the success of the previous job.
    #[serde(default)]
    pub(crate) delay_ms: u64,
    #[serde(default)]
    pub(crate) deferred: bool,
}

/// Address and deadline of the producer that waits for the answer to a job.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Asker {
    pub(crate) reply_to: String,
    pub(crate) deadline_ms: u64,
}

impl Link {
    /// Returns the name of the envelope field. With a colon, the name is also the prefix of the job name.
    pub(super) fn field(self) -> &'static str {
        match self {
            Link::Chain => "chain",
            Link::Question => "question",
        }
    }
}

impl Envelope {
    /// Returns the jobs that follow this job in its [`Chain`](crate::Chain), in order. The list is empty for
    /// the last job and outside a chain.
    ///
    /// # Errors
    ///
    /// Fails if another client has written an invalid `chain` field.
    #[doc(hidden)]
    pub fn rest_of_chain(&self) -> serde_json::Result<Vec<Envelope>> {
        Ok(self.chain_steps()?.into_iter().map(|step| step.job).collect())
    }

    pub(crate) fn chain_steps(&self) -> serde_json::Result<Vec<ChainStep>> {
        self.link_field(Link::Chain).map_or(Ok(Vec::new()), |steps| serde_json::from_str(steps.get()))
    }

    /// Returns the asker, or `None` unless the job is a question with a valid field.
    pub(crate) fn asker(&self) -> Option<Asker> {
        serde_json::from_str(self.link_field(Link::Question)?.get()).ok()
    }

    /// Stores the jobs that follow this job. Without steps, the envelope stays an ordinary job.
    pub(crate) fn set_chain(&mut self, steps: &[ChainStep]) {
        if !steps.is_empty() {
            self.set_link(Link::Chain, steps);
        }
    }

    /// Takes the payload of `changed`, and the fields that [`Envelope::new`] has derived from that payload.
    pub(crate) fn replace_job(&mut self, changed: Envelope) {
        self.unknown.retain(|(key, _)| changed.unknown.iter().all(|(new, _)| new != key));
        self.unknown.extend(changed.unknown);
        self.payload = changed.payload;
        self.has_exact_fields = changed.has_exact_fields;
    }

    pub(crate) fn set_asker(&mut self, asker: &Asker) {
        self.set_link(Link::Question, asker);
    }

    /// Recognizes the link of a parsed message, and removes the prefix from its job name.
    pub(super) fn read_link(&mut self) {
        for link in [Link::Chain, Link::Question] {
            if self.unknown.iter().any(|(key, _)| key == link.field())
                && let Some((prefix, name)) = self.job_type.split_once(':')
                && prefix == link.field()
            {
                self.job_type = name.to_owned();
                self.link = Some(link);
                return;
            }
        }
    }

    fn link_field(&self, link: Link) -> Option<&RawValue> {
        let field = self.link.filter(|own| *own == link)?.field();
        self.unknown.iter().find(|(key, _)| key == field).map(|(_, value)| &**value)
    }

    fn set_link(&mut self, link: Link, value: impl Serialize) {
        self.set_field(link.field(), value);
        self.link = Some(link);
    }
}

impl ChainStep {
    /// Returns the delay of the job if the previous job succeeds at `now_ms`.
    pub(crate) fn delay(&self, now_ms: u64) -> Duration {
        Duration::from_millis(self.job.due_at_ms.map_or(self.delay_ms, |due| due.saturating_sub(now_ms)))
    }
}

impl Asker {
    /// Returns the time until the deadline, or `None` from the deadline on.
    pub(crate) fn time_left(&self, now_ms: u64) -> Option<Duration> {
        (now_ms < self.deadline_ms).then(|| Duration::from_millis(self.deadline_ms - now_ms))
    }
}
