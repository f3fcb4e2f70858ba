//! Transactions with many keys, many signals or large jobs.

use queuey::prelude::*;
use queuey_sqlx::Relay;
use uuid::Uuid;

use crate::{
    DB,
    all::signals::{NAME, Office, Refund},
    test_database::Store,
    tracked_application::AWKWARD,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "billing")]
enum Billing {
    Work,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shipping")]
enum Shipping {
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Billing::Work, name = "sync", unique)]
struct Bill(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shipping::Work, name = "sync", unique)]
struct Ship(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Billing::Work, name = "archive")]
struct Archive(String);

#[tokio::test]
async fn many_keys_respect_a_spare_row_that_has_outlasted_its_first_row() {
    let database = Store::<DB>::shared().await;
    let (billing, shipping) = (database.enqueuer::<Billing>().await, database.enqueuer::<Shipping>().await);
    billing.enqueue(&Bill(0)).await.unwrap();
    let holder = shipping.enqueue(&Ship(0)).await.unwrap();
    database.sql("delete from queuey_once where queues like 'billing%'").await;

    assert_eq!(shipping.enqueue_many(&[Ship(0), Ship(1)]).await.unwrap()[0], holder);
    let levels = ["begin", "begin isolation level repeatable read", "begin isolation level serializable"];
    for (free, begin) in (2..).zip(levels) {
        let mut tx = database.pool.begin_with(begin).await.unwrap();
        let ids = shipping.on(&mut tx).enqueue_many(&[Ship(0), Ship(free)]).await.unwrap();
        assert_eq!(ids[0], holder, "{begin}");
        tx.commit().await.unwrap();
    }
    assert_eq!(database.count("queuey_outbox").await, 6);
}

#[tokio::test]
async fn many_free_keys_take_one_row_each() {
    let database = Store::<DB>::shared().await;
    let billing = database.enqueuer::<Billing>().await;
    let jobs = Vec::from_iter((0..50).map(Bill));
    let ids = billing.enqueue_many(&jobs).await.unwrap();
    assert_eq!(billing.enqueue_many(&jobs).await.unwrap(), ids);
    assert_eq!(database.count("queuey_once where name like 'un%'").await, 50);
}

#[tokio::test]
async fn the_signals_of_a_large_transaction_find_their_rows_by_the_index() {
    let database = Store::<DB>::shared().await;
    let office = database.enqueuer::<Office>().await;
    database.sql("vacuum analyze queuey_signals").await;
    let mut tx = database.pool.begin().await.unwrap();
    let mut scans = Vec::new();
    for signals in [0, 20] {
        for _ in 0..signals {
            let receipt = office.on(&mut tx).signal::<Refund>(Uuid::now_v7(), NAME, &1.0).await.unwrap();
            assert_eq!(receipt, queuey_sqlx::SignalReceipt::Unknown);
        }
        let sql = "select pg_stat_get_xact_numscans('queuey_signals'::regclass)";
        scans.push(sqlx::query_scalar::<_, i64>(sql).fetch_one(&mut *tx).await.unwrap());
    }
    assert_eq!(scans[0], scans[1]);
}

#[tokio::test]
async fn large_jobs_arrive_whole_and_in_order() {
    let database = Store::<DB>::shared().await;
    let backend = Arc::new(MemoryBackend::new());
    backend.declare(&[Billing::Work.config()]).await.unwrap();
    // The last statement has too few bytes to count as large.
    let texts = Vec::from_iter((0..55).map(|number| format!("{number}{AWKWARD}{}", "x".repeat(20_000))));
    let jobs = Vec::from_iter(texts.iter().cloned().map(Archive));
    database.enqueuer::<Billing>().await.enqueue_many(&jobs).await.unwrap();
    assert_eq!(Relay::new(database.pool.clone(), backend.clone()).run_once().await.unwrap(), 55);
    let arrived = backend.pending(Billing::Work).into_iter().map(|job| job.decode::<Archive>().unwrap().0);
    assert!(arrived.eq(texts));
}
