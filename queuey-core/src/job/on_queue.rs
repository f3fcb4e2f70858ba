//! A job together with the queue that its enqueue has chosen.

use std::{ops::Deref, time::Duration};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{Job, Question, Rate, RetryPolicy};

/// A job for one of the queues in its `#[job(queue = [A, B])]`. The job's method `on` returns it, and every way to
/// enqueue accepts it in place of the job.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OnQueue<J: Job> {
    job: J,
    queue: J::Queue,
}

/// Pairs a job with a queue. The generated method `on` ensures that the queue is one of the job's.
pub fn on_queue<J: Job>(job: J, queue: J::Queue) -> OnQueue<J> {
    OnQueue { job, queue }
}

impl<J: Job> Deref for OnQueue<J> {
    type Target = J;

    fn deref(&self) -> &J {
        &self.job
    }
}

impl<J: Job> Serialize for OnQueue<J> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.job.serialize(serializer)
    }
}

/// The payload has no queue, so the result has the job's default queue.
impl<'de, J: Job> Deserialize<'de> for OnQueue<J> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        J::deserialize(deserializer).map(|job| on_queue(job, J::QUEUE))
    }
}

// An item that is missing here would silently fall back to the default of the trait.
#[deny(clippy::missing_trait_methods)]
#[diagnostic::do_not_recommend]
impl<J: Job> Job for OnQueue<J> {
    type Queue = J::Queue;

    const NAME: &'static str = J::NAME;
    const ALIASES: &'static [&'static str] = J::ALIASES;
    const IGNORED_FIELDS: &'static [&'static str] = J::IGNORED_FIELDS;
    const QUEUE: J::Queue = J::QUEUE;
    const OTHER_QUEUES: &'static [J::Queue] = J::OTHER_QUEUES;
    const HAS_ORDER_KEY: bool = J::HAS_ORDER_KEY;
    const IS_TRACKED: bool = J::IS_TRACKED;
    const JOB_CONCURRENCY: Option<super::Concurrency> = J::JOB_CONCURRENCY;
    const JOB_SIGNAL: Option<super::SignalType> = J::JOB_SIGNAL;
    const JOB_PRIORITY: Option<u8> = J::JOB_PRIORITY;
    const JOB_UNIQUE: Option<super::Uniqueness> = J::JOB_UNIQUE;
    const BINDINGS: &'static [super::Binding] = J::BINDINGS;

    fn job_event_id(job: &Self) -> Option<String> {
        J::job_event_id(job)
    }

    fn queue_of(job: &Self) -> J::Queue {
        job.queue
    }

    fn retry_policy() -> Option<RetryPolicy> {
        J::retry_policy()
    }

    fn timeout() -> Option<Duration> {
        J::timeout()
    }

    fn expires_after() -> Option<Duration> {
        J::expires_after()
    }

    fn max_deferrals() -> Option<u32> {
        J::max_deferrals()
    }

    fn job_rate() -> Option<Rate> {
        J::job_rate()
    }

    fn job_rate_key(job: &Self) -> Option<String> {
        J::job_rate_key(job)
    }

    fn job_concurrency_key(job: &Self) -> Option<String> {
        J::job_concurrency_key(job)
    }

    fn job_unique_key(job: &Self) -> Option<String> {
        J::job_unique_key(job)
    }

    fn order_key(job: &Self) -> Option<String> {
        J::order_key(job)
    }
}

impl<J: Question> Question for OnQueue<J> {
    type Answer = J::Answer;
}
