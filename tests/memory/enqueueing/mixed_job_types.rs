//! Jobs of different types in one enqueue.

use std::time::Duration;

use futures_util::future::join_all;
use queuey::{BoxFuture, Envelope, Error, Result};
use queuey_tests::{Hooked, Hooks, queue_set};
use tokio::time::{Instant, sleep};

use crate::fixtures::*;

const CONFIRM_TIME: Duration = Duration::from_secs(1);

queue_set!(Set { Mails, Cards });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Mails, name = "mail")]
struct Mail;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Cards, name = "charge")]
struct Charge;

/// A memory backend that confirms each publish after [`CONFIRM_TIME`].
struct Slow(Arc<MemoryBackend>, Log<Envelope>);

impl Hooks for Slow {
    type Inner = MemoryBackend;

    fn inner(&self) -> &Arc<MemoryBackend> {
        &self.0
    }
    fn publish<'a>(&'a self, envelope: &'a Envelope, delay: Option<Duration>) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            sleep(CONFIRM_TIME).await;
            self.0.publish(envelope, delay).await.inspect(|()| note(&self.1, envelope.clone()))
        })
    }
    fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>> {
        Box::pin(join_all(envelopes.iter().map(|envelope| self.publish(envelope, None))))
    }
}

#[tokio::test(start_paused = true)]
async fn a_batch_of_mixed_jobs_waits_once_and_has_a_result_for_each() {
    let published = Log::default();
    let slow = Slow(Arc::new(MemoryBackend::new()), published.clone());
    let producer = Producer::<Set>::new(Arc::new(Hooked(slow))).await.unwrap();
    let days = |days: u64| EnqueueOptions::after(Duration::from_secs(days * 86_400));
    let batch = producer.batch().job_with(&Mail, days(1)).job(&Charge).job_with(&Charge, days(999));
    let begun = Instant::now();
    let results = batch.job(&Mail).enqueue().await;
    assert_eq!(begun.elapsed(), CONFIRM_TIME);
    let [Ok(first), Ok(second), Err(Error::DelayTooLong { .. }), Ok(last)] = results[..] else {
        panic!("{results:?}")
    };
    let job_type = |id| noted(&published).into_iter().find(|job| job.job_id == id).unwrap().job_type;
    assert_eq!([first, second, last].map(job_type), ["mail", "charge", "mail"]);
}
