//! Queues for which a worker has no handler.

use std::time::Duration;

use queuey::{
    Envelope, Error,
    operate::Operate,
    testing::drain,
    worker_monitoring::{Check, CheckState},
};
use queuey_tests::{Running, captured};
use tokio::time::sleep;

use crate::fixtures::*;

const MINUTE: Duration = Duration::from_secs(60);

/// Declares the queues as one program has them. Each such set knows only its own job types.
macro_rules! program {
    ($set:ident) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
        #[queues(prefix = "site")]
        enum $set {
            Mails,
            Videos,
            #[queue(shards = 2)]
            Accounts,
        }
    };
}

program!(Mailer);
program!(Studio);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Mailer::Mails, name = "mail")]
struct Mail;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Studio::Videos, name = "video")]
struct Video(u8);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Studio::Accounts, name = "booking", key = 0)]
struct Booking(u8, u8);

async fn studio() -> (Arc<MemoryBackend>, Producer<Studio>) {
    let backend = Arc::new(MemoryBackend::new());
    (backend.clone(), Producer::<Studio>::new(backend).await.unwrap())
}

fn mailer(backend: &Arc<MemoryBackend>) -> WorkerBuilder<Mailer> {
    Worker::<Mailer>::builder(backend.clone()).handler(FnHandler::<Mail, _>::new(async |_, _| Ok(())))
}

/// Starts a worker whose jobs fail if an earlier delivery has changed a counter. Also returns the order of the bookings.
async fn start_studio(backend: &Arc<MemoryBackend>) -> (Running, Log<u8>) {
    let bookings = Log::default();
    let check = |ctx: JobContext| match (ctx.attempt, ctx.deferrals, ctx.redeliveries, ctx.priority) {
        (1, 0, 0, 0) => Ok(()),
        changed => Err(JobError::fatal_msg(format!("{changed:?}"))),
    };
    let video = FnHandler::<Video, _>::new(move |_, ctx| async move {
        sleep(MINUTE).await;
        check(ctx)
    });
    let booking = FnHandler::<Booking, _>::with(
        bookings.clone(),
        move |log: Log<u8>, Booking(_, number), ctx| async move {
            note(&log, number);
            check(ctx)
        },
    );
    let builder = Worker::<Studio>::builder(backend.clone()).queues(&[Studio::Videos, Studio::Accounts]);
    (Running::start(builder.handler(video).handler(booking)).await, bookings)
}

fn check_of(worker: &Running, queue: Mailer) -> Check {
    let name = format!("queue {}", queue.name());
    worker.handle.health().checks.into_iter().find(|check| check.name == name).unwrap()
}

#[tokio::test(start_paused = true)]
async fn jobs_wait_unharmed_for_their_worker_and_health_says_so() {
    let ((log, _guard), (backend, producer)) = (captured(), studio().await);
    for number in 0..50 {
        producer.enqueue(&Video(number)).await.unwrap();
        producer.enqueue(&Booking(0, number)).await.unwrap();
    }
    let worker = Running::start(mailer(&backend).require_all_handlers()).await;
    sleep(90 * MINUTE).await;
    assert_eq!(worker.ended(), 0);
    for queue in [Mailer::Videos, Mailer::Accounts] {
        let check = check_of(&worker, queue);
        assert!(check.state == CheckState::Degraded && check.detail.contains("no handler"), "{check:?}");
        assert_eq!(log.lines_with(&["WARN", queue.name()]), 2, "{}", log.text());
    }
    assert!(worker.handle.health().ready);

    let (other, bookings) = start_studio(&backend).await;
    sleep(10 * MINUTE).await;
    assert_eq!((other.stats().succeeded, noted(&bookings)), (100, Vec::from_iter(0..50)), "{}", log.text());
    assert_eq!(check_of(&worker, Mailer::Videos).state, CheckState::Ok);
}

#[tokio::test(start_paused = true)]
async fn a_worker_consumes_no_queue_that_is_empty_or_has_another_worker() {
    let (backend, producer) = studio().await;
    let worker = Running::start(mailer(&backend)).await;
    worker.handle.pause_for(Mailer::Videos, MINUTE / 2).unwrap();
    sleep(MINUTE).await;
    assert_eq!(backend.level(Mailer::Videos.name()).await.unwrap().consumers, 0);

    let (other, _) = start_studio(&backend).await;
    sleep(MINUTE).await;
    for number in 0..50 {
        producer.enqueue(&Video(number)).await.unwrap();
    }
    sleep(MINUTE).await;
    let check = check_of(&worker, Mailer::Videos);
    assert!(check.state == CheckState::Ok && check.detail.contains("no handler"), "{check:?}");
    other.until_ended(50).await;
}

#[tokio::test(start_paused = true)]
async fn the_jobs_of_a_moved_type_run_even_behind_another_job() {
    let (backend, producer) = studio().await;
    producer.enqueue(&Video(0)).await.unwrap();
    let worker = Running::start(mailer(&backend)).await;
    for _ in 0..20 {
        let moved =
            Envelope::raw(Mail::NAME, Mailer::Videos.name(), serde_json::value::RawValue::NULL.to_owned());
        backend.publish(&moved, None).await.unwrap();
    }
    sleep(5 * MINUTE).await;
    assert_eq!((worker.stats().succeeded, worker.ended()), (20, 20));
}

#[tokio::test(start_paused = true)]
async fn all_workers_share_the_backlog_of_a_moved_type() {
    let (backend, _) = studio().await;
    for _ in 0..1_000 {
        let moved =
            Envelope::raw(Mail::NAME, Mailer::Videos.name(), serde_json::value::RawValue::NULL.to_owned());
        backend.publish(&moved, None).await.unwrap();
    }
    let mut workers = Vec::new();
    for _ in 0..3 {
        let handler = FnHandler::<Mail, _>::new(async |_, _| {
            sleep(MINUTE / 10).await;
            Ok(())
        });
        workers.push(Running::start(Worker::<Mailer>::builder(backend.clone()).handler(handler)).await);
        sleep(MINUTE / 10).await;
    }
    sleep(7 * MINUTE).await;
    let counts = Vec::from_iter(workers.iter().map(|worker| worker.stats().succeeded));
    assert!(counts.iter().sum::<u64>() == 1_000 && counts.iter().all(|count| *count > 200), "{counts:?}");
}

#[tokio::test(start_paused = true)]
async fn jobs_whose_key_is_only_in_their_payload_keep_their_order() {
    let (backend, _) = studio().await;
    for number in 0..50 {
        let payload = serde_json::value::to_raw_value(&Booking(0, number)).unwrap();
        backend.publish(&Envelope::raw(Booking::NAME, Studio::Accounts.name(), payload), None).await.unwrap();
    }
    let _worker = Running::start(mailer(&backend)).await;
    sleep(60 * MINUTE).await;
    let (_other, bookings) = start_studio(&backend).await;
    sleep(MINUTE).await;
    assert_eq!(noted(&bookings), Vec::from_iter(0..50));
}

#[tokio::test(start_paused = true)]
async fn schedules_run_beside_such_a_queue() {
    let (backend, _) = studio().await;
    let worker = Running::start(mailer(&backend).schedule(Schedule::every(MINUTE).job(|_| Mail))).await;
    sleep(4 * MINUTE).await;
    assert!(worker.stats().succeeded >= 3, "{:?}", worker.stats());
}

#[tokio::test(start_paused = true)]
async fn drain_ends_although_such_a_queue_has_jobs() {
    let (backend, producer) = studio().await;
    producer.enqueue(&Video(0)).await.unwrap();
    drain(&backend, mailer(&backend).build().await.unwrap()).await.unwrap();
    assert_eq!(backend.pending(Studio::Videos).len(), 1);
}

#[tokio::test]
async fn a_worker_that_discovers_no_handler_is_refused() {
    program!(Unlinked);
    let builder = || Worker::<Unlinked>::builder(Arc::new(MemoryBackend::new())).discover_handlers();
    assert!(matches!(builder().build().await, Err(Error::NoHandler)));
    assert!(builder().allow_missing_handlers().build().await.is_ok());
}
