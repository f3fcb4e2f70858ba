//! Subscribing to queues at start-up, with slow or failing backends.

use std::{
    sync::atomic::{AtomicU32, Ordering::SeqCst},
    time::{Duration, SystemTime},
};

use queuey::{
    Error,
    worker_monitoring::{Health, Reconnecting},
};
use queuey_tests::{Hooked, Running, queue_set, simple_queue};
use tokio::time::Instant;

use crate::fixtures::{faulty_backend::Faulty, *};

queue_set!(Set { Work });
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

fn builder(backend: &Faulty) -> WorkerBuilder<Set> {
    Worker::<Set>::builder(Arc::new(Hooked(backend.clone())))
        .handler(FnHandler::<Task, _>::new(async |_, _| Ok(())))
}

fn reconnecting() -> Health {
    let mut health = Health::default();
    health.reconnecting = Some(Reconnecting::new(SystemTime::now(), 1, "cut"));
    health
}

/// Returns a backend whose first `times` subscriptions fail.
fn failing(times: u32, error: fn() -> Error, health: Health) -> Faulty {
    let tried = Arc::new(AtomicU32::new(0));
    Faulty::passing(MemoryBackend::new()).subscribing(health, move |_| {
        let fails = tried.fetch_add(1, SeqCst) < times;
        Box::pin(async move { if fails { Err(error()) } else { Ok(()) } })
    })
}

#[tokio::test(start_paused = true)]
async fn subscribing_is_retried_during_a_reconnect() {
    let backend = failing(7, || Error::NotConnected, reconnecting());
    let worker = Running::start(builder(&backend)).await;
    Producer::<Set>::new(Arc::new(Hooked(backend.clone()))).await.unwrap().enqueue(&Task).await.unwrap();
    worker.until_ended(1).await;
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_permanent_subscription_error_ends_the_run() {
    // Covers a permanent error, and a lost connection without a reconnect.
    let unknown = failing(u32::MAX, || Error::UnknownQueue("gone".into()), reconnecting());
    let error = Running::start(builder(&unknown)).await.join().await.unwrap_err();
    assert!(matches!(error, Error::UnknownQueue(_)), "{error:?}");
    let given_up = failing(u32::MAX, || Error::NotConnected, Health::default());
    let error = Running::start(builder(&given_up)).await.join().await.unwrap_err();
    assert!(matches!(error, Error::NotConnected), "{error:?}");
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_is_stopped_while_it_subscribes_ends_at_once() {
    let backend = failing(u32::MAX, || Error::NotConnected, reconnecting());
    let worker = Running::start(builder(&backend)).await;
    let start = Instant::now();
    tokio::time::sleep(Duration::from_secs(3)).await;
    let handle = worker.handle.clone();
    let report = worker.stop().await;
    assert!(start.elapsed() < Duration::from_secs(4), "{:?}", start.elapsed());
    assert_eq!(handle.report(), Some(report));
}

#[tokio::test(start_paused = true)]
async fn a_failing_subscription_does_not_block_other_queues() {
    // Subscribing to one queue fails, either at once or after 30 s.
    queue_set!(Pair { Well, Unwell });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Pair::Well, name = "good")]
    struct Good;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Pair::Unwell, name = "late")]
    struct Late;
    for answers in [true, false] {
        let begin = Instant::now();
        let mut health = Health::default();
        health.connected = true;
        let backend = Faulty::passing(MemoryBackend::new()).subscribing(health, move |queue| {
            let unwell = queue == Pair::Unwell.name() && begin.elapsed() < Duration::from_secs(600);
            Box::pin(async move {
                if unwell && !answers {
                    tokio::time::sleep(Duration::from_secs(30)).await;
                }
                if unwell { Err(Error::backend("its leader is gone")) } else { Ok(()) }
            })
        });
        let producer = Producer::<Pair>::new(Arc::new(Hooked(backend.clone()))).await.unwrap();
        producer.enqueue(&Late).await.unwrap();
        producer.enqueue(&Good).await.unwrap();
        let builder = Worker::<Pair>::builder(Arc::new(Hooked(backend)))
            .handler(FnHandler::<Good, _>::new(async |_, _| Ok(())))
            .handler(FnHandler::<Late, _>::new(async |_, _| Ok(())));
        let worker = Running::start(builder).await;
        worker.until_ended(1).await;
        assert!(begin.elapsed() < Duration::from_secs(10), "{:?}", begin.elapsed());
        worker.until_ended(2).await;
        assert!(begin.elapsed() < Duration::from_secs(700), "{:?}", begin.elapsed());
        worker.stop().await;
    }
}

/// A queue set of 200.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Wide(usize);

static NAMES: std::sync::LazyLock<Vec<String>> =
    std::sync::LazyLock::new(|| (0..200).map(|number| format!("wide.{number}")).collect());
static WIDE: std::sync::LazyLock<Vec<Wide>> = std::sync::LazyLock::new(|| (0..200).map(Wide).collect());

impl QueueSet for Wide {
    fn all() -> &'static [Self] {
        &WIDE
    }
    fn name(&self) -> &'static str {
        &NAMES[self.0]
    }
    fn config(&self) -> QueueConfig {
        simple_queue(self.name())
    }
    fn from_name(name: &str) -> Option<Self> {
        WIDE.iter().copied().find(|queue| queue.name() == name)
    }
}

#[derive(Serialize, Deserialize)]
struct WideTask;

impl Job for WideTask {
    type Queue = Wide;
    const NAME: &'static str = "wide";
    const QUEUE: Wide = Wide(199);
}

#[tokio::test(start_paused = true)]
async fn many_queues_are_not_subscribed_to_one_after_another() {
    let backend = Faulty::passing(MemoryBackend::new()).subscribing(Health::default(), |_| {
        Box::pin(async {
            tokio::time::sleep(Duration::from_millis(100)).await;
            Ok(())
        })
    });
    let handler = FnHandler::<WideTask, _>::new(async |_, _| Ok(()));
    Producer::<Wide>::new(Arc::new(Hooked(backend.clone()))).await.unwrap().enqueue(&WideTask).await.unwrap();
    let worker = Running::start(Worker::<Wide>::builder(Arc::new(Hooked(backend))).handler(handler)).await;
    let start = Instant::now();
    worker.until_ended(1).await;
    assert!(start.elapsed() < Duration::from_secs(2), "{:?}", start.elapsed());
    worker.stop().await;
}
