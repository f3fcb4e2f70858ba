//! Several queue sets and applications in one database.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use queuey::{Envelope, Event, prelude::*, testing::run_one};
use queuey_broker_tests::Running;
use queuey_sqlx::{
    Begun, Once, Relay, Unique,
    UniqueJob::{Enqueued, Exists},
};

use crate::{
    DB,
    jobs::{Order, Work, envelope, memory, worker},
    test_database::Store,
};

reindex_on!(Billing Bill "billing.index");
reindex_on!(Shipping Ship "shipping.index");
reindex_on!(Moved MovedBill "billing.fast");
reindex_on!(Renamed RenamedBill "accounts.index", |queue| queue.drains("billing.index"));

/// Starts a worker whose handler writes a mark, and returns the number of first runs.
async fn counting<J: Job>(
    store: &Store<DB>,
    backend: &Arc<MemoryBackend>,
    once: &Once<DB>,
) -> (Running, Arc<AtomicUsize>) {
    let jobs = store.builder::<J::Queue>().once(|_| once.clone()).start().await.unwrap();
    let runs = Arc::new(AtomicUsize::new(0));
    let counted = runs.clone();
    let handler = FnHandler::<J, _>::new(move |_, ctx| {
        let (jobs, counted) = (jobs.clone(), counted.clone());
        async move {
            let mut tx = jobs.pool.begin().await?;
            counted.fetch_add(usize::from(jobs.on(&mut tx).begin_once(&ctx).await? == Begun::First), SeqCst);
            Ok(tx.commit().await?)
        }
    });
    (
        Running::start(Worker::<J::Queue>::builder(backend.clone()).handler(handler).layer(once.clone()))
            .await,
        runs,
    )
}

#[tokio::test]
async fn two_queue_sets_have_their_own_unique_keys() {
    let store = Store::<DB>::shared().await;
    let bill = async || store.enqueue_unique(&Bill(7, 0), Unique::key(7)).await;
    let ship = async || store.enqueue_unique(&Ship(7, 0), Unique::key(7)).await;
    let (Enqueued(billed), Enqueued(shipped)) = (bill().await, ship().await) else {
        panic!("one key for both")
    };
    assert_eq!([bill().await, ship().await], [Exists(billed), Exists(shipped)]);

    let (backend, once) = (memory().await, Once::new(store.pool.clone()));
    let relay = Relay::new(store.pool.clone(), backend.clone());
    let (billing, _) = counting::<Bill>(&store, &backend, &once).await;
    relay.clone().queues::<Billing>().run_once().await.unwrap();
    billing.until_ended(1).await;
    assert_eq!(ship().await, Exists(shipped));
    assert!(matches!(bill().await, Enqueued(_)));

    let (shipping, _) = counting::<Ship>(&store, &backend, &once).await;
    relay.queues::<Shipping>().run_once().await.unwrap();
    shipping.until_ended(1).await;
    assert!(matches!(ship().await, Enqueued(_)));
    let mut tx = store.pool.begin().await.unwrap();
    for was_held in [true, false] {
        let released =
            store.enqueuer::<Shipping>().await.on(&mut tx).release_unique::<Ship>(Unique::key(7)).await;
        assert_eq!(released.unwrap(), was_held);
    }
    tx.commit().await.unwrap();
    assert!(matches!([bill().await, ship().await], [Exists(_), Enqueued(_)]));
}

#[tokio::test]
async fn two_queue_sets_have_their_own_marks() {
    let store = Store::<DB>::shared().await;
    let once = Once::new(store.pool.clone()).key(|job: &Bill| job.0).key(|job: &Ship| job.1);
    let backend = memory().await;
    let (billing, billed) = counting::<Bill>(&store, &backend, &once).await;
    let (shipping, shipped) = counting::<Ship>(&store, &backend, &once).await;
    let deliver = async |running: &Running, job: Envelope| {
        let ended = running.ended();
        backend.publish(&job, None).await.unwrap();
        running.until_ended(ended + 1).await;
    };
    for other in 0..2 {
        deliver(&billing, Envelope::new(&Bill(7, other)).unwrap()).await;
        deliver(&shipping, Envelope::new(&Ship(other, 7)).unwrap()).await;
    }
    // The marks of the second set outlast those of the first.
    store.sql("delete from queuey_once where queues = 'billing.index'").await;
    deliver(&shipping, Envelope::new(&Ship(0, 7)).unwrap()).await;
    assert_eq!((billing.stats().discarded, shipping.stats().discarded), (1, 2));
    store.sql("delete from queuey_once where name like 'done:%'").await;
    deliver(&shipping, Envelope::new(&Ship(0, 7)).unwrap()).await;
    assert_eq!((billed.load(SeqCst), shipped.load(SeqCst), shipping.stats().succeeded), (1, 1, 2));
}

#[tokio::test]
async fn a_key_follows_its_job_to_another_queue() {
    let store = Store::<DB>::shared().await;
    let first = Exists(store.enqueue_unique(&Bill(1, 0), Unique::key(1)).await.id());
    assert_eq!(store.enqueue_unique(&MovedBill(1, 0), Unique::key(1)).await, first);
    assert_eq!(store.enqueue_unique(&RenamedBill(1, 0), Unique::key(1)).await, first);
    let later = Exists(store.enqueue_unique(&RenamedBill(2, 0), Unique::key(2)).await.id());
    assert_eq!(store.enqueue_unique(&Bill(2, 0), Unique::key(2)).await, later);
}

#[tokio::test]
async fn scopes_have_their_own_rows_and_keys() {
    let store = Store::<DB>::shared().await;
    let scopes = ["", "eu", "EU", "eu ", "it's ?"];
    let mut ids = Vec::new();
    for scope in scopes {
        let mut tx = store.pool.begin().await.unwrap();
        let job = store
            .enqueuer_in::<Work>(scope)
            .await
            .on(&mut tx)
            .enqueue_unique(&Order(1), Unique::key(1))
            .await;
        ids.push(job.unwrap().id());
        tx.commit().await.unwrap();
    }
    for (scope, id) in scopes.into_iter().zip(ids) {
        let backend = memory().await;
        Relay::new(store.pool.clone(), backend.clone()).scope(scope).run_once().await.unwrap();
        assert!(backend.pending(Work).iter().map(|job| job.job_id).eq([id]), "{scope}");
        let once = Once::new(store.pool.clone()).scope(scope).key(|order: &Order| order.0);
        let running = Running::start(worker(backend.clone(), async |_, _| Ok(())).layer(once)).await;
        backend.publish(&envelope(1), None).await.unwrap();
        running.until_ended(2).await;
        assert_eq!((running.stats().succeeded, running.stats().discarded), (1, 1));
    }
}

#[tokio::test]
async fn a_relay_with_queues_leaves_the_other_rows() {
    let store = Store::<DB>::shared().await;
    store.enqueue(&Bill(1, 0), EnqueueOptions::now()).await;
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    store.sql("insert into queuey_outbox (due_at, envelope) values (0, 'malformed')").await;
    let relay = Relay::new(store.pool.clone(), memory().await).queues::<Work>();
    assert_eq!(relay.run_once().await.unwrap(), 1);
    assert_eq!(
        (store.count("queuey_outbox").await, store.count("queuey_outbox where tries = 0").await),
        (2, 1)
    );
}

#[derive(Serialize, Event)]
#[event(exchange = "orders", key = "order.shipped")]
struct Shipped {
    order: u64,
}

#[tokio::test]
async fn a_relay_with_queues_takes_all_events_of_its_scope() {
    let store = Store::<DB>::shared().await;
    let mut tx = store.pool.begin().await.unwrap();
    store.enqueuer::<Work>().await.on(&mut tx).publish(&Shipped { order: 1 }).await.unwrap();
    store.enqueuer::<Billing>().await.on(&mut tx).publish(&Shipped { order: 2 }).await.unwrap();
    store.enqueuer_in::<Work>("eu").await.on(&mut tx).publish(&Shipped { order: 3 }).await.unwrap();
    tx.commit().await.unwrap();
    store.enqueue(&Bill(1, 0), EnqueueOptions::now()).await;
    let backend = memory().await;
    backend.add_subscriber("orders", "order.*");
    let relay = Relay::new(store.pool.clone(), backend.clone()).queues::<Work>();
    assert_eq!(relay.run_once().await.unwrap(), 2);
    let mut bodies = Vec::from_iter(backend.published_events().iter().map(|event| event.body().to_vec()));
    bodies.sort();
    assert_eq!(bodies, [br#"{"order":1}"#, br#"{"order":2}"#]);
    assert_eq!(
        (store.count("queuey_outbox").await, store.count("queuey_outbox where tries = 0").await),
        (2, 2)
    );
}

#[tokio::test]
async fn a_handler_with_a_key_function_can_be_tested_alone() {
    let store = Store::<DB>::shared().await;
    let jobs = store.builder::<Work>().once(|once| once.key(|order: &Order| order.0)).start().await.unwrap();
    let handler = async |_: Order, ctx: JobContext| {
        let mut tx = store.pool.begin().await?;
        let begun = jobs.on(&mut tx).begin_once(&ctx).await?;
        tx.commit().await?;
        if begun == Begun::First { Ok(()) } else { Err(JobError::discard_msg("done")) }
    };
    run_one(&handler, &Order(1)).await.unwrap();
    assert_eq!(run_one(&handler, &Order(1)).await.unwrap_err().kind(), JobErrorKind::Discard);
}
