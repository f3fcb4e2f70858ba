//! The priority and the unique key of a job's type apply to each way of enqueuing it.

use std::{collections::HashMap, time::Duration};

use queuey::{Chain, Envelope, outbox::OutboxRow, prelude::*};
use queuey_sqlx::{Relay, Store};
use tokio::sync::mpsc;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "rules")]
enum Set {
    #[queue(priority = 5)]
    Work,
    Other,
}

#[derive(Default, Serialize, Deserialize, Job, queuey::Event)]
#[job(queue = Set::Work, name = "urgent", priority = 9, every = "10m")]
#[job(on(exchange = "events", key = "urgent", declare = "topic"))]
#[event(exchange = "events", key = "urgent")]
struct Urgent {}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Set::Work, Set::Other], name = "usual")]
struct Usual;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "index", priority = 0, unique = "until_started")]
struct Index(HashMap<u8, u8>);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Other, name = "export", unique, unique_by = 0)]
struct Export(u8, u8);

fn index() -> Index {
    Index((0..20).zip(0..).collect())
}

#[test]
fn a_call_wins_over_the_type_and_the_type_over_the_queue() {
    let jobs = [Envelope::new(&Usual), Envelope::new(&Usual.on(UsualQueue::Other)), Envelope::new(&index())];
    assert_eq!(jobs.map(|job| job.unwrap().priority), [5, 0, 0]);
    for (options, priority) in [(EnqueueOptions::now(), 9), (EnqueueOptions::now().priority(0), 0)] {
        let row = OutboxRow::new(&Urgent {}, options).unwrap();
        assert_eq!(Envelope::from_bytes(row.envelope.as_bytes()).unwrap().priority, priority);
    }
}

#[tokio::test(start_paused = true)]
async fn a_chain_an_event_a_schedule_and_the_retry_of_a_deferred_job_have_the_priority_of_the_type() {
    let backend: Arc<dyn Backend> = Arc::new(MemoryBackend::new());
    let (sender, mut priorities) = mpsc::unbounded_channel();
    let handler = FnHandler::<Urgent, _>::with(sender, async |sender, _, ctx| {
        if ctx.priority == 10 {
            return Err(JobError::retryable_msg("deferred"));
        }
        Ok(sender.send(ctx.priority)?)
    });
    tokio::spawn(
        Worker::<Set>::builder(backend.clone())
            .allow_missing_handlers()
            .handler(handler)
            .build()
            .await
            .unwrap()
            .run(),
    );
    let producer = Producer::<Set>::new(backend).await.unwrap();
    Chain::of(&Urgent {}).then(&Urgent {}).enqueue(&producer).await.unwrap();
    producer.publish(&Urgent {}).await.unwrap();
    producer.defer(&Urgent {}, Duration::from_secs(1)).await.unwrap();
    for _ in 0..5 {
        assert_eq!(priorities.recv().await, Some(9));
    }
}

#[tokio::test]
async fn the_outbox_returns_the_existing_job_and_keeps_the_order_of_the_others() {
    let pool = sqlx::sqlite::SqlitePoolOptions::new()
        .max_connections(1)
        .test_before_acquire(false)
        .connect("sqlite::memory:")
        .await
        .unwrap();
    let backend = Arc::new(MemoryBackend::new());
    let store = Store::<Set, _>::without_relay(pool.clone(), backend.clone()).await.unwrap();
    let mut tx = pool.begin().await.unwrap();
    let first = store.on(&mut tx).enqueue(&index()).await.unwrap();
    assert_eq!(store.on(&mut tx).enqueue_many(&[index(), index()]).await.unwrap(), [first, first]);
    let ids = store.on(&mut tx).enqueue_many(&[Export(2, 0), Export(1, 0), Export(2, 1)]).await.unwrap();
    assert_eq!(ids[2], ids[0]);
    tx.commit().await.unwrap();
    assert_eq!(Relay::new(pool, backend.clone()).run_once().await.unwrap(), 3);
    assert_eq!(
        Vec::from_iter(backend.pending(Set::Other).iter().map(|job| job.payload.to_string())),
        ["[2,0]", "[1,0]"]
    );
}

#[tokio::test]
async fn a_worker_that_would_never_release_the_key_is_not_built() {
    let builder = Worker::<Set>::builder(Arc::new(MemoryBackend::new()));
    let built = builder.handler(FnHandler::<Export, _>::new(async |_, _| Ok(()))).build().await;
    assert!(format!("{:?}", built.unwrap_err()).contains("queuey_sqlx::Once"));
}

#[tokio::test(start_paused = true)]
async fn a_retry_and_a_requeue_do_not_fall_below_the_usual_jobs() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    enum Classic {
        #[queue(kind = "classic", priority = 5, retry(max_attempts = 2), retry_keeps_priority = false)]
        Work,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Classic::Work, name = "flaky", priority = 7)]
    struct Flaky;

    let backend = Arc::new(MemoryBackend::new());
    let producer = Producer::<Classic>::new(backend.clone()).await.unwrap();
    producer.enqueue_with(&Flaky, EnqueueOptions::now().priority(9)).await.unwrap();
    let handler = FnHandler::<Flaky, _>::new(async |_, ctx| match ctx.priority {
        9 => Err(JobError::retryable_msg("down")),
        7 => Err(JobError::requeue()),
        _ => Ok(()),
    });
    let worker = Worker::<Classic>::builder(backend.clone()).handler(handler).build().await.unwrap();
    let stats = queuey::testing::drain(&backend, worker).await.unwrap();
    assert_eq!((stats.requeued, backend.succeeded(Classic::Work)[0].priority), (1, 5));
}
