//! A worker follows the logs of its set, whichever worker has created them.

use std::time::Duration;

use queuey::{BoxFuture, Error, Result, ops::QueueAccess, prelude::*};
use queuey_tests::{Hooked, Hooks, Running};
use tokio::time::sleep;

const HALF_MINUTE: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "following")]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail", timeout = "9h")]
struct Mail {
    runs_until_cancelled: bool,
}

const MAIL: Mail = Mail { runs_until_cancelled: false };

fn builder(backend: Arc<dyn Backend>) -> WorkerBuilder<Shop> {
    Worker::<Shop>::builder(backend).handler(FnHandler::<Mail, _>::new(
        async |mail: Mail, ctx: JobContext| {
            if mail.runs_until_cancelled {
                ctx.cancelled().await;
            }
            Ok(())
        },
    ))
}

async fn create_logs(backend: &Arc<MemoryBackend>) {
    drop(builder(backend.clone()).control(true).build().await.unwrap());
}

/// A backend that may not create a control log.
struct Restricted(Arc<MemoryBackend>);

impl Hooks for Restricted {
    type Inner = MemoryBackend;

    fn inner(&self) -> &Arc<MemoryBackend> {
        &self.0
    }

    fn prepare_control<'a>(&'a self, _: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async { Err(Error::backend("refused")) })
    }
}

/// Returns the builders of the workers that follow logs without creating them.
fn followers() -> [fn(Arc<MemoryBackend>) -> WorkerBuilder<Shop>; 3] {
    [
        |backend| builder(backend),
        |backend| builder(backend).pause_by_markers(),
        |backend| builder(Arc::new(Hooked(Restricted(backend)))).control(true),
    ]
}

/// Returns the numbers of runs and of discards after a cancelled job has met a new worker.
async fn cancel_before_start(builder: fn(Arc<MemoryBackend>) -> WorkerBuilder<Shop>) -> (u64, u64) {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Shop>::new(backend.clone()).await.unwrap();
    create_logs(&backend).await;
    producer.cancel(producer.enqueue(&MAIL).await.unwrap()).await.unwrap();
    let worker = Running::start(builder(backend)).await;
    worker.until_ended(1).await;
    (worker.stats().started, worker.stats().cancelled)
}

#[tokio::test(start_paused = true)]
async fn only_a_worker_that_opts_out_runs_a_cancelled_job() {
    for follower in followers() {
        assert_eq!(cancel_before_start(follower).await, (0, 1));
    }
    assert_eq!(cancel_before_start(|backend| builder(backend).control(false)).await, (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_worker_creates_no_log_and_follows_a_new_one_within_half_a_minute() {
    for follower in followers() {
        let backend = Arc::new(MemoryBackend::new());
        let producer = Producer::<Shop>::new(backend.clone()).await.unwrap();
        let worker = Running::start(follower(backend.clone())).await;
        let running = producer.enqueue(&Mail { runs_until_cancelled: true }).await.unwrap();
        sleep(2 * HALF_MINUTE).await;
        assert!(matches!(producer.cancel(running).await, Err(Error::CannotCancel(_))));
        assert!(!backend.has_stream("following.control").await.unwrap());

        create_logs(&backend).await;
        let delayed = producer.enqueue_after(&MAIL, HALF_MINUTE).await.unwrap();
        producer.cancel_many(&[running, delayed]).await.unwrap();
        sleep(HALF_MINUTE + Duration::from_secs(5)).await;
        let stats = worker.stats();
        assert_eq!((stats.started, stats.succeeded, stats.cancelled), (1, 1, 1));

        let mails = producer.queue(Shop::Mails);
        mails.pause("a test").await.unwrap();
        producer.enqueue(&MAIL).await.unwrap();
        sleep(2 * HALF_MINUTE).await;
        assert_eq!(worker.stats().started, 1);
        mails.resume().await.unwrap();
        worker.until_ended(3).await;
        worker.stop().await;
    }
}
