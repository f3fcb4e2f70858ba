//! A custom observer that receives the events of every job, for metrics, auditing or tests.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use queuey::{
    observe::{Observation, Observer, Operation},
    prelude::*,
};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "observing")]
enum Bank {
    #[queue(retry(max_attempts = 2, backoff = "none"))]
    Transfers,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Bank::Transfers, name = "transfer")]
struct Transfer {
    cents: i64,
}

/// Event counts by name.
#[derive(Default)]
struct Tally(Mutex<BTreeMap<&'static str, u32>>);

impl Observer for Tally {
    /// Runs inline in the producer or worker, so it must return quickly.
    fn observe(&self, observation: &Observation<'_>) {
        let what = match observation {
            Observation::Published { operation: Operation::Enqueue, .. } => "enqueued",
            Observation::Started { .. } => "started",
            Observation::Settled { outcome, .. } => outcome.as_str(),
            _ => return,
        };
        *self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(what).or_default() += 1;
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("AMQP_URL").unwrap_or_else(|_| "memory://observing".to_owned());
    let backend = queuey::connect(&url).await?;
    let tally = Arc::new(Tally::default());
    let producer = Producer::<Bank>::new(backend.clone()).await?.with_observer(tally.clone());
    for cents in [500, 0, -1] {
        producer.enqueue(&Transfer { cents }).await?;
    }
    let worker = Worker::<Bank>::builder(backend)
        .handler(FnHandler::<Transfer, _>::new(async |job: Transfer, _| match job.cents {
            ..0 => Err(JobError::retryable_msg("the account is closed")),
            0 => Err(JobError::discard_msg("nothing to transfer")),
            _ => Ok(()),
        }))
        .observer(tally.clone())
        .build()
        .await?;
    let handle = worker.handle();
    let all_ended = async {
        while handle.stats().succeeded + handle.stats().discarded + handle.stats().dead_total() < 3 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    worker.run_until(all_ended).await?;
    for (what, times) in tally.0.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        println!("{what}: {times}");
    }
    Ok(())
}
