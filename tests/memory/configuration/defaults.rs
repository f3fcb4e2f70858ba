//! The defaults of a queue set.

use std::time::Duration;

use queuey::{Error, testing::drain};
use queuey_tests::Running;

use crate::fixtures::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    Mails,
    #[queue(retry(max_attempts = 1), prefetch = 2)]
    Reports,
    #[queue(shards = 2)]
    Accounts,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail")]
struct Mail(u8);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Reports, name = "report")]
struct Report;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Accounts, name = "booking", key = 0)]
struct Booking(u8);

async fn producer() -> (Arc<MemoryBackend>, Producer<Shop>) {
    let backend = Arc::new(MemoryBackend::new());
    (backend.clone(), Producer::<Shop>::new(backend).await.unwrap())
}

#[test]
fn a_key_on_a_queue_wins_over_the_defaults() {
    assert_eq!(Shop::Mails.config(), QueueConfig::new("shop.mails"));
    let reports = Shop::Reports.config();
    assert_eq!((reports.retry.max_attempts, reports.prefetch, reports.auto_prefetch), (1, 2, false));
    assert_eq!((reports.kind, reports.retry_keeps_priority), (QueueKind::Quorum, true));
}

#[test]
fn the_key_defaults_changes_nothing() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    #[queues(prefix = "shop", defaults = "production")]
    enum Spelled {
        Mails,
    }
    assert_eq!(Spelled::Mails.config(), Shop::Mails.config());
}

#[tokio::test]
async fn a_start_names_all_queues_of_another_kind_and_then_the_ways_out() {
    let backend = Arc::new(MemoryBackend::new());
    let classic = |name| QueueConfig::new(name).kind(QueueKind::Classic);
    backend.declare(&[classic("shop.mails"), classic("shop.reports")]).await.unwrap();
    let error = Producer::<Shop>::new(backend.clone()).await.unwrap_err();
    assert!(matches!(error, Error::KindMismatch { .. }), "{error}");
    let text = error.to_string();
    let parts = [
        "queues `shop.mails`, `shop.reports` exist as classic queues",
        r#"`kind = "classic"`"#,
        r#"`#[queue(name = "mails.v2", drains = "mails")]`"#,
        "40 attempts",
        "10 minutes",
    ];
    assert!(parts.map(|part| text.find(part).expect(&text)).is_sorted(), "{text}");
    assert_eq!(backend.queue_names(), ["shop.mails", "shop.reports"]);
    backend.declare(&[QueueConfig::new("shop.mails.v2").drains("shop.mails")]).await.unwrap();
    let error = backend.declare(&[classic("shop.mails.v2")]).await.unwrap_err().to_string();
    assert!(error.contains("exists as a quorum queue") && error.contains("leave out its `kind`"), "{error}");
}

#[tokio::test]
async fn each_job_of_a_consumed_queue_needs_a_handler() {
    let builder = |queues: &[Shop]| {
        let mail = FnHandler::<Mail, _>::new(async |_, _| Ok(()));
        Worker::<Shop>::builder(Arc::new(MemoryBackend::new())).handler(mail).queues(queues)
    };
    assert!(builder(&[Shop::Mails]).build().await.is_ok());
    let error = builder(&[Shop::Mails, Shop::Reports]).build().await.unwrap_err().to_string();
    assert!(error.contains("`report`"), "{error}");
    assert!(builder(&[Shop::Mails, Shop::Reports]).allow_missing_handlers().build().await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_job_outlasts_an_outage_of_four_hours() {
    let (backend, producer) = producer().await;
    let end = tokio::time::Instant::now() + Duration::from_secs(4 * 3_600);
    let handler = FnHandler::<Mail, _>::new(move |_, _| async move {
        if tokio::time::Instant::now() < end { Err(JobError::retryable_msg("down")) } else { Ok(()) }
    });
    producer.enqueue(&Mail(0)).await.unwrap();
    // An automatic prefetch would take ten steps in each of these seconds.
    let worker = Worker::<Shop>::builder(backend.clone()).queues(&[Shop::Mails]).prefetch(1).handler(handler);
    assert_eq!(drain(&backend, worker.build().await.unwrap()).await.unwrap().succeeded, 1);
}

#[tokio::test(start_paused = true)]
async fn a_hanging_handler_times_out() {
    let (backend, producer) = producer().await;
    let handler = FnHandler::<Report, _>::new(async |_, _| std::future::pending().await);
    producer.enqueue(&Report).await.unwrap();
    let builder = Worker::<Shop>::builder(backend.clone()).queues(&[Shop::Reports]);
    let worker = Running::start(builder.handler(handler)).await;
    tokio::time::sleep(Duration::from_secs(599)).await;
    assert_eq!(worker.ended(), 0);
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(backend.dead_letters(Shop::Reports).len(), 1);
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_priority_orders_jobs_or_is_refused() {
    let (backend, producer) = producer().await;
    let with = |priority| EnqueueOptions::now().priority(priority);
    for priority in [1, 9, 0, 10, 2] {
        producer.enqueue_with(&Mail(priority), with(priority)).await.unwrap();
    }
    assert!(matches!(producer.enqueue_with(&Mail(0), with(11)).await, Err(Error::InvalidOption { .. })));
    assert!(matches!(producer.enqueue_with(&Booking(0), with(1)).await, Err(Error::InvalidOption { .. })));
    let runs = Log::default();
    let handler = FnHandler::<Mail, _>::with(runs.clone(), async |runs: Log<_>, Mail(priority), _| {
        note(&runs, priority);
        Ok(())
    });
    let worker = Worker::<Shop>::builder(backend.clone()).queues(&[Shop::Mails]).concurrency(1);
    drain(&backend, worker.handler(handler).build().await.unwrap()).await.unwrap();
    assert_eq!(noted(&runs), [10, 9, 2, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_classic_queue_delays_a_job_for_388_days() {
    queuey_tests::queue_set!(Set {
        Work: |queue| QueueConfig::new(queue.name).kind(queuey::queue_settings::QueueKind::Classic)
    });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "reminder")]
    struct Reminder;
    let producer = Producer::<Set>::new(Arc::new(MemoryBackend::new())).await.unwrap();
    let day = Duration::from_secs(86_400);
    producer.enqueue_after(&Reminder, 388 * day).await.unwrap();
    assert!(matches!(producer.enqueue_after(&Reminder, 389 * day).await, Err(Error::DelayTooLong { .. })));
}

#[test]
fn a_retry_in_a_file_needs_its_attempts() {
    let read = |keys: &str| serde_json::from_str::<QueueConfig>(&format!(r#"{{"name":"q",{keys}}}"#));
    let error = read(r#""retry":{"base":"2s"}"#).unwrap_err().to_string();
    assert!(error.starts_with("queue `q`: `retry` replaces") && error.contains("`max_attempts`"), "{error}");
    assert_eq!(read(r#""defaults":"production","retry":{"max_attempts":5}"#).unwrap().retry.max_attempts, 5);
}

#[tokio::test]
async fn max_priority_limits_the_priorities_of_an_existing_queue() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    #[queues(prefix = "shop")]
    enum Limited {
        #[queue(max_priority = 5)]
        Mails,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Limited::Mails, name = "mail")]
    struct Urgent;
    let (backend, _) = producer().await;
    let producer = Producer::<Limited>::new(backend.clone()).await.unwrap();
    producer.enqueue_with(&Urgent, EnqueueOptions::now().priority(5)).await.unwrap();
    assert_eq!(backend.pending(Limited::Mails)[0].priority, 5);
    let error = producer.enqueue_with(&Urgent, EnqueueOptions::now().priority(6)).await.unwrap_err();
    assert!(error.to_string().contains("priority 6 is above 5"), "{error}");
    let file = serde_json::to_string(&Limited::Mails.config()).unwrap();
    assert_eq!(serde_json::from_str::<QueueConfig>(&file).unwrap(), Limited::Mails.config());
}
