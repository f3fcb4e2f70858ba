//! The parts of an envelope that follow from a job's type. Only [`Marks::of`] is compiled for each job type.

use serde_json::value::RawValue;

use super::{Envelope, key_limit::KeyLimit, tracked::mark_tracked};
use crate::{Error, Job, QueueSet, Result, job::priority::priority_on};

/// The values that a job gives its envelope, besides its payload.
pub(crate) struct Marks<Q> {
    name: &'static str,
    queue: Q,
    /// True if the job's type lists that queue.
    is_listed: bool,
    order_key: Option<String>,
    priority: Option<u8>,
    limit: Option<KeyLimit>,
    is_tracked: bool,
    takes_signals: bool,
}

impl<Q: QueueSet> Marks<Q> {
    pub(crate) fn of<J: Job<Queue = Q>>(job: &J) -> Self {
        let queue = J::queue_of(job);
        Marks {
            name: J::NAME,
            queue,
            is_listed: crate::job::queues_of::<J>().any(|listed| listed.name() == queue.name()),
            order_key: J::order_key(job),
            priority: J::JOB_PRIORITY,
            limit: KeyLimit::of_job(job),
            is_tracked: J::IS_TRACKED,
            takes_signals: J::JOB_SIGNAL.is_some(),
        }
    }

    /// Returns the envelope of a job that is being enqueued. An unlisted queue takes precedence over the payload's error.
    pub(super) fn into_checked_envelope(self, payload: Result<Box<RawValue>>) -> Result<Envelope> {
        if !self.is_listed {
            let why =
                format!("its `queue_of` returns `{}`; add that queue to `OTHER_QUEUES`", self.queue.name());
            return Err(Error::InvalidOption { job_type: self.name.to_owned(), why });
        }
        Ok(Envelope { has_exact_fields: true, ..self.into_envelope(payload?)? })
    }

    /// Fails if the job's queue lacks the shards for its key, or its priority.
    pub(crate) fn into_envelope(self, payload: Box<RawValue>) -> Result<Envelope> {
        let mut envelope = Envelope::raw(self.name, self.queue.name(), payload);
        if let Some(key) = self.order_key {
            let Some(shards) = self.queue.config().shards else {
                let why = format!("it has a `key`, so queue `{}` needs `shards`", envelope.queue);
                return Err(Error::InvalidOption { job_type: envelope.job_type, why });
            };
            envelope.set_order_key(key, shards);
        }
        envelope.priority = priority_on(self.queue, self.name, self.priority)?;
        match self.limit {
            Some(limit) => limit.apply_to(&mut envelope),
            None if self.is_tracked => mark_tracked(&mut envelope),
            None => {}
        }
        if self.takes_signals {
            envelope.mark_takes_signals();
        }
        Ok(envelope)
    }
}
