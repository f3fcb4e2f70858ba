//! Observers and metrics: exact timings on a paused clock, scopes and panics.

use std::{collections::BTreeSet, time::Duration};

use queuey::{
    Envelope,
    metrics::Metrics,
    observe::{Observation, Observer, Scope},
};
use queuey_tests::{Heard, Running, Scraped, queue_set, until};

use crate::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);

queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(3, 2 * SECOND)) });

/// Fails once, defers once, and is then done; each run takes a second.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

async fn run(_: Task, ctx: JobContext) -> JobResult {
    tokio::time::sleep(SECOND).await;
    match (ctx.attempt, ctx.deferrals) {
        (1, _) => Err(JobError::retryable_msg("once")),
        (_, 0) => Err(JobError::deferred(3 * SECOND)),
        _ => Ok(()),
    }
}

#[tokio::test(start_paused = true)]
async fn wait_times_are_observed_to_the_millisecond() {
    let (backend, heard) = (Arc::new(MemoryBackend::new()), Heard::default());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.enqueue_after(&Task, 10 * SECOND).await.unwrap();
    producer.enqueue_after(&Task, 10 * SECOND).await.unwrap();
    let builder = Worker::<Set>::builder(backend).handler(FnHandler::<Task, _>::new(run));
    let worker = Running::start(builder.concurrency(1).observer(heard.clone())).await;
    worker.until_ended(2).await;
    worker.stop().await;
    // Both are due at 10; the second waits for the first. The retries are due at 13 and 14, the deferrals at
    // 17 and 18.
    let all = [
        ("late schedule", 0),
        ("late schedule", 0),
        ("waited 1", 0),
        ("waited 1", 1),
        ("late retry", 0),
        ("waited 2", 0),
        ("late retry", 0),
        ("waited 2", 0),
        ("late defer", 0),
        ("waited 2", 0),
        ("late defer", 0),
        ("waited 2", 0),
    ];
    let exactly: Vec<_> = heard.waits().into_iter().map(|(what, time)| (what, time.as_millis())).collect();
    assert_eq!(exactly, all.map(|(what, seconds)| (what.to_owned(), seconds * 1_000)));
}

#[tokio::test(start_paused = true)]
async fn no_wait_time_is_observed_for_a_redelivery() {
    // The wait is unknown for a job that is redelivered after a crash.
    let (backend, heard) = (Arc::new(MemoryBackend::new()), Heard::default());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.enqueue(&Task).await.unwrap();
    let hangs = FnHandler::<Task, _>::new(async |_, _| std::future::pending().await);
    let first = Running::start(Worker::<Set>::builder(backend.clone()).handler(hangs)).await;
    until("it runs", || first.stats().started == 1).await;
    first.cut_off().await;
    let done = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    let second = Running::start(Worker::<Set>::builder(backend).handler(done).observer(heard.clone())).await;
    second.until_ended(1).await;
    second.stop().await;
    assert_eq!((heard.waits(), heard.count("settled redelivered"), heard.count("settled")), (vec![], 1, 2));
}

/// Observer that specializes itself per scope, as metrics do, and panics on every event.
struct Narrow(Log<String>, Option<String>);

impl Observer for Narrow {
    fn observe(&self, observation: &Observation<'_>) {
        if let Observation::Settled { job, .. } = observation {
            note(&self.0, format!("{:?} hears of {}", self.1, job.job_type));
        }
        panic!("an observer that panics stops nothing");
    }

    fn within(&self, scope: Scope<'_>) -> Option<Arc<dyn Observer>> {
        let scope = match scope {
            Scope::Job { job_type, .. } => format!("of {job_type}"),
            _ => "of the queue".to_owned(),
        };
        Some(Arc::new(Narrow(self.0.clone(), Some(scope))))
    }
}

#[tokio::test(start_paused = true)]
async fn scoped_observers_receive_their_jobs_and_may_panic() {
    let (backend, log) = (Arc::new(MemoryBackend::new()), Log::default());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.enqueue(&Task).await.unwrap();
    let strange = queuey::Envelope::raw("nobody.knows", Set::Work.name(), Default::default());
    backend.publish(&strange, None).await.unwrap();
    let done = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    let builder = Worker::<Set>::builder(backend).handler(done).observer(Narrow(log.clone(), None));
    let worker = Running::start(builder.wait_for_handler(Duration::ZERO)).await;
    worker.until_ended(2).await;
    worker.stop().await;
    let mut heard = noted(&log);
    heard.sort();
    let name = Task::NAME;
    let expected = [
        "Some(\"of the queue\") hears of nobody.knows".to_owned(),
        format!("Some(\"of {name}\") hears of {name}"),
    ];
    assert_eq!(heard.len(), 2, "{heard:?}");
    assert!(expected.iter().all(|expected| heard.contains(expected)), "{heard:?}");
}

/// Returns the names and labels of all metric series of `queue`.
fn series(queue: &str) -> BTreeSet<String> {
    let scraped = Scraped::now();
    let lines = scraped.text().lines().filter(|line| !line.starts_with('#') && line.contains(queue));
    lines.filter_map(|line| line.rsplit_once(' ')).map(|(series, _)| series.to_owned()).collect()
}

#[tokio::test(start_paused = true)]
async fn foreign_jobs_and_odd_delays_make_no_series_of_their_own() {
    queue_set!(Set { Open });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Open, name = "known")]
    struct Known;
    Scraped::begin();
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap().with_observer(Metrics::new());
    let done = FnHandler::<Known, _>::new(async |_, _| Ok(()));
    let builder = Worker::<Set>::builder(backend.clone()).handler(done).observer(Metrics::new());
    let worker = Running::start(builder.wait_for_handler(Duration::ZERO)).await;
    let enqueue = async |number: u64| {
        producer.enqueue_after(&Known, Duration::from_millis(17 * (number % 500 + 1))).await.unwrap();
        let strange = Envelope::raw(format!("made.up.{number}"), Set::Open.name(), Default::default());
        backend.publish(&strange, None).await.unwrap();
    };
    enqueue(0).await;
    worker.until_ended(2).await;
    let before = series(Set::Open.name());
    for number in 1..10_000 {
        enqueue(number).await;
    }
    worker.until_ended(20_000).await;
    worker.stop().await;
    let added: Vec<_> = series(Set::Open.name()).difference(&before).cloned().collect();
    assert!(before.len() > 10 && added.is_empty(), "{added:?} beside {} others", before.len());
}

#[tokio::test(start_paused = true)]
async fn gauges_return_to_zero_when_the_worker_ends() {
    queue_set!(Set { Old, New });
    /// A job that an earlier release enqueued to `Old`.
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::New, name = "moved")]
    struct Moved;
    Scraped::begin();
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let mut old = Envelope::new(&Moved).unwrap();
    Set::Old.name().clone_into(&mut old.queue);
    backend.publish(&old, None).await.unwrap();
    producer.enqueue(&Moved).await.unwrap();
    let done = FnHandler::<Moved, _>::new(async |_, _| Ok(()));
    let builder = Worker::<Set>::builder(backend).handler(done).observer(Metrics::new());
    let worker = Running::start(builder).await;
    worker.until_ended(2).await;
    worker.handle.pause(Set::Old).unwrap();
    let paused = || Scraped::now().sum("queuey_paused", &[&format!("queue=\"{}\"", Set::Old.name())]);
    until("it is paused", || paused() == 1.0).await;
    worker.stop().await;
    assert_eq!(paused(), 0.0);
    for queue in [Set::Old, Set::New] {
        let in_hand = Scraped::now().sum("queuey_worker_jobs", &[&format!("queue=\"{}\"", queue.name())]);
        assert_eq!(in_hand, 0.0, "{}", queue.name());
    }
}
