//! Expiry of scheduled runs and other jobs that wait, and warnings about jobs of an earlier release.

use std::time::Duration;

use queuey::{Chain, recurring::Schedule, testing::drain};
use queuey_tests::{Running, captured, queue_set};

use crate::fixtures::*;

const MINUTE: Duration = Duration::from_secs(60);

queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(2, 10 * MINUTE)) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "poll", alias = "check", expires_after = "90s")]
struct Poll {
    #[serde(default)]
    fails: bool,
}

const POLL: Poll = Poll { fails: false };

fn worker(backend: &Arc<MemoryBackend>) -> WorkerBuilder<Set> {
    let poll = FnHandler::<Poll, _>::new(async |job: Poll, ctx: JobContext| {
        tokio::time::sleep(MINUTE / 6).await;
        if job.fails && ctx.attempt == 1 { Err(JobError::retryable_msg("busy")) } else { Ok(()) }
    });
    Worker::<Set>::builder(backend.clone()).allow_missing_handlers().handler(poll)
}

#[tokio::test(start_paused = true)]
async fn the_runs_of_a_pause_expire_and_are_logged() {
    let ((log, _guard), backend) = (captured(), Arc::new(MemoryBackend::new()));
    let worker = Running::start(worker(&backend).schedule(Schedule::every(MINUTE).job(|_| POLL))).await;
    worker.handle.pause(Set::Work).unwrap();
    tokio::time::sleep(60 * MINUTE).await;
    worker.handle.resume(Set::Work).unwrap();
    worker.until_ended(59).await;
    let stats = worker.stats();
    assert!((58..=59).contains(&stats.expired), "{stats:?}");
    assert_eq!(log.lines_with(&["WARN", "job expired before it started"]) as u64, stats.expired);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_delay_a_retry_and_the_earlier_jobs_of_a_chain_cause_no_expiry() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.enqueue_after(&POLL, 10 * MINUTE).await.unwrap();
    producer.defer(&POLL, 10 * MINUTE).await.unwrap();
    Chain::of(&Poll { fails: true }).then(&POLL).enqueue(&producer).await.unwrap();
    let stats = drain(&backend, worker(&backend).build().await.unwrap()).await.unwrap();
    assert_eq!((stats.succeeded, stats.expired), (4, 0));
}

#[tokio::test(start_paused = true)]
async fn a_job_expires_while_it_waits_for_a_slot() {
    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer
        .try_enqueue_many_with(&[POLL; 4], EnqueueOptions::now().expires_after(MINUTE / 4))
        .await
        .unwrap();
    let stats = drain(&backend, worker(&backend).concurrency(1).build().await.unwrap()).await.unwrap();
    assert_eq!((stats.succeeded, stats.expired), (2, 2));
}

#[tokio::test(start_paused = true)]
async fn a_stop_keeps_the_expiry_of_unstarted_jobs_and_ends_that_of_running_jobs() {
    queue_set!(Plain { Work });
    queue_set!(Ordered { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    macro_rules! check {
        ($set:ident, $($key:tt)*) => {{
            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = $set::Work, name = "export", expires_after = "1m", $($key)*)]
            struct Export(u8);
            let backend = Arc::new(MemoryBackend::new());
            let producer = Producer::<$set>::new(backend.clone()).await.unwrap();
            producer.try_enqueue_many(&[Export(0), Export(1), Export(2)]).await.unwrap();
            let builder = || Worker::<$set>::builder(backend.clone()).concurrency(1);
            let hanging = FnHandler::<Export, _>::new(async |_, _| std::future::pending().await);
            let first = Running::start(builder().handler(hanging)).await;
            tokio::time::sleep(MINUTE / 4).await;
            assert_eq!(first.stop().await.aborted.len(), 1);
            tokio::time::sleep(60 * MINUTE).await;
            let second = builder().handler(FnHandler::<Export, _>::new(async |_, _| Ok(())));
            let stats = drain(&backend, second.build().await.unwrap()).await.unwrap();
            assert_eq!((stats.succeeded, stats.expired), (1, 2), stringify!($set));
        }};
    }
    check!(Plain,);
    check!(Ordered, key = 0);
}

#[tokio::test(start_paused = true)]
async fn a_release_that_adds_an_expiry_spares_the_jobs_that_its_deploy_has_interrupted() {
    macro_rules! successes {
        ($requeues:expr, $queue:meta, $($key:tt)*) => {{
            #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
            enum Before { #[$queue] Work }
            #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
            enum After { #[$queue] Work }
            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = Before::Work, name = "export", $($key)*)]
            struct Old(u8);
            #[derive(Serialize, Deserialize, Job)]
            #[job(queue = After::Work, name = "export", expires_after = "1m", $($key)*)]
            struct New(u8);
            let backend = Arc::new(MemoryBackend::new());
            Producer::<Before>::new(backend.clone()).await.unwrap().enqueue(&Old(0)).await.unwrap();
            let old = FnHandler::<Old, _>::with($requeues, async |requeues, _, ctx: JobContext| {
                ctx.cancelled().await;
                if requeues { Err(JobError::requeue()) } else { std::future::pending().await }
            });
            let first = Running::start(Worker::<Before>::builder(backend.clone()).handler(old)).await;
            tokio::time::sleep(2 * MINUTE).await;
            first.stop().await;
            let new = FnHandler::<New, _>::new(async |_, _| Ok(()));
            let second = Worker::<After>::builder(backend.clone()).handler(new).build().await.unwrap();
            drain(&backend, second).await.unwrap().succeeded
        }};
    }
    let mut successes = Vec::new();
    for requeues in [false, true] {
        successes.push(successes!(requeues, queue(kind = "quorum"),));
        successes.push(successes!(requeues, queue(kind = "quorum", shards = 1), key = 0));
    }
    assert_eq!(successes, [1; 4]);
}

#[tokio::test(start_paused = true)]
async fn a_job_that_may_have_started_never_expires_after_a_wait_for_its_handler() {
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "other")]
    struct Other;
    let (backend, other) = (Arc::new(MemoryBackend::new()), FnHandler::<Other, _>::new(async |_, _| Ok(())));
    let without_handler = Running::start(Worker::<Set>::builder(backend.clone()).handler(other)).await;
    backend.publish(&queuey::Envelope::new(&POLL).unwrap().redelivered(), None).await.unwrap();
    tokio::time::sleep(5 * MINUTE).await;
    without_handler.stop().await;
    assert_eq!(drain(&backend, worker(&backend).build().await.unwrap()).await.unwrap().succeeded, 1);
}

#[tokio::test(start_paused = true)]
async fn a_replayed_job_never_expires() {
    let backend = Arc::new(MemoryBackend::new());
    let worker = worker(&backend).build().await.unwrap();
    let mut job = queuey::Envelope::new(&POLL).unwrap();
    job.replays = 1;
    backend.publish_bytes(Set::Work, serde_json::to_vec(&job).unwrap()).unwrap();
    tokio::time::sleep(60 * MINUTE).await;
    assert_eq!(drain(&backend, worker).await.unwrap().succeeded, 1);
}

#[tokio::test(start_paused = true)]
async fn an_ignored_field_of_an_earlier_release_is_logged_once() {
    let ((log, _guard), backend) = (captured(), Arc::new(MemoryBackend::new()));
    let worker = worker(&backend).build().await.unwrap();
    for payload in [r#"{"amount":500}"#, r#"{"amount":1,"fails":false}"#, "null"] {
        let payload = serde_json::value::RawValue::from_string(payload.to_owned()).unwrap();
        let job = queuey::Envelope::raw("check", Set::Work.name(), payload);
        backend.publish_bytes(Set::Work, serde_json::to_vec(&job).unwrap()).unwrap();
    }
    assert_eq!(drain(&backend, worker).await.unwrap().succeeded, 3);
    assert_eq!(log.lines_with(&["a field that its job type ignores"]), 1);
    assert_eq!(log.lines_with(&["WARN", "amount", "poll"]), 1);
}

#[tokio::test]
async fn shards_whose_handwritten_job_may_lack_a_key_are_logged() {
    queue_set!(Ordered { Work: |queue| queue.kind(QueueKind::Quorum).shards(2) });
    #[derive(Serialize, Deserialize)]
    struct Booking;
    impl Job for Booking {
        type Queue = Ordered;
        const NAME: &'static str = "booking";
        const QUEUE: Ordered = Ordered::Work;
    }
    let ((log, _guard), handler) = (captured(), FnHandler::<Booking, _>::new(async |_, _| Ok(())));
    assert!(
        Worker::<Ordered>::builder(Arc::new(MemoryBackend::new())).handler(handler).build().await.is_ok()
    );
    assert_eq!(log.lines_with(&["WARN", "none of its jobs has a `key`"]), 1);
}
