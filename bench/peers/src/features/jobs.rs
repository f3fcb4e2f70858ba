//! One job type of queuey for each feature.

use std::{sync::Arc, time::Duration};

use queuey::{FnBatchHandler, JobBatch, WorkerBuilder, prelude::*};
use queuey_sqlx::Signals;

use super::{
    ledger::{Ledger, PAUSE, Payload, Verdict},
    rows::Feature,
};

/// Name of the wait for a signal.
pub(super) const WAIT: &str = "go";

const BATCH_SIZE: usize = 100;

/// The rates are far above what the machine reaches, so that only their upkeep is timed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "features")]
pub(super) enum Features {
    Usual,
    #[queue(rate = "1000000/s", rate_over = "all workers")]
    Rated,
    #[queue(shards = 8)]
    Ordered,
}

/// A job with the fields of a [`Payload`].
pub(super) trait Numbered: Job<Queue = Features> + From<Payload> {
    fn number(&self) -> u64;
}

macro_rules! jobs {
    ($($name:ident($($key:tt)*);)*) => {$(
        #[derive(Serialize, Deserialize, Job)]
        #[job($($key)*)]
        pub(super) struct $name {
            number: u64,
            key: u64,
            text: String,
        }

        impl From<Payload> for $name {
            fn from(Payload { number, key, text }: Payload) -> Self {
                Self { number, key, text }
            }
        }

        impl Numbered for $name {
            fn number(&self) -> u64 {
                self.number
            }
        }
    )*};
}

jobs! {
    Plain(queue = Features::Usual, name = "plain");
    Single(queue = Features::Usual, name = "unique", unique);
    Retried(queue = Features::Usual, name = "retried", retry(max_attempts = 2, backoff = "fixed", delay = "1s"));
    Subscribed(queue = Features::Usual, name = "event", on(exchange = "amq.direct", key = "features"));
    QueueRated(queue = Features::Rated, name = "queue-rated");
    KeyRated(queue = Features::Usual, name = "key-rated", rate = "1000/s", rate_by = key);
    Ordered(queue = Features::Ordered, name = "ordered", key = key);
    Batched(queue = Features::Usual, name = "batched");
    Tracked(queue = Features::Usual, name = "tracked", tracked);
    Limited(queue = Features::Usual, name = "limited", concurrency = 2, concurrency_by = key);
    Waiting(queue = Features::Usual, name = "waiting", signal = bool);
}

/// Returns a handler that does what the ledger says.
pub(super) fn handler<J: Numbered>(ledger: &Arc<Ledger>) -> impl JobHandler<Job = J> + use<J> {
    FnHandler::<J, _>::with(ledger.clone(), |ledger: Arc<Ledger>, job: J, _| async move {
        match (ledger.run(job.number()), ledger.feature) {
            (Verdict::Again, Feature::Retry) => Err(JobError::retryable_msg("not yet")),
            (Verdict::Again, Feature::PauseKey) => Err(JobError::key_limited(PAUSE, "over the quota")),
            (Verdict::Die, _) => Err(JobError::fatal_msg("never")),
            _ => Ok(()),
        }
    })
}

pub(super) fn with_batches(worker: WorkerBuilder<Features>, ledger: &Arc<Ledger>) -> WorkerBuilder<Features> {
    let handle = |ledger: Arc<Ledger>, jobs: JobBatch<Batched>| async move {
        for job in jobs.iter() {
            ledger.run(job.number);
        }
        Ok(())
    };
    worker.batch_handler(FnBatchHandler::<Batched, _>::with(BATCH_SIZE, ledger.clone(), handle))
}

#[handler]
async fn waiting(job: Waiting, signals: Signals<Waiting>, State(ledger): State<Arc<Ledger>>) -> JobResult {
    // A signal that overtakes the wait spares the job its second run.
    let is_first = ledger.run(job.number) == Verdict::Again;
    signals.wait(WAIT, Duration::from_hours(1)).await?;
    if is_first {
        ledger.run(job.number);
    }
    Ok(())
}
