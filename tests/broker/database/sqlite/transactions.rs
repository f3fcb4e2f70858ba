//! Transactions of the application that read before they write.

use queuey::prelude::*;
use queuey_broker_tests::Running;
use queuey_sqlx::Error;
use sqlx::{Sqlite, sqlite::SqliteError};

use crate::{
    all::stores::Application,
    jobs::{Order, memory},
    test_database::{Db, Store, add_fact, connect},
};

#[tokio::test]
async fn only_an_immediate_transaction_keeps_other_writers_out_until_its_enqueue() {
    let database = Store::<Sqlite>::shared().await;
    let mut other = connect::<Sqlite>(&database.url).acquire().await.unwrap();
    sqlx::query("pragma busy_timeout = 0").execute(&mut *other).await.unwrap();
    let backend = memory().await;
    let builder = || Application::builder(database.pool.clone(), backend.clone()).without_relay();
    let plain = builder().immediate_transactions(false).start().await.unwrap();
    let immediate = builder().start().await.unwrap();

    let mut tx = immediate.begin().await.unwrap();
    Sqlite::run(&mut tx, "select fact from facts").await.unwrap();
    add_fact::<Sqlite>(&mut other, "row", "1").await.unwrap_err();
    immediate.on(&mut tx).enqueue(&Order(0)).await.unwrap();
    tx.commit().await.unwrap();

    for mut tx in [plain.begin().await.unwrap(), immediate.pool.begin().await.unwrap()] {
        Sqlite::run(&mut tx, "select fact from facts").await.unwrap();
        add_fact::<Sqlite>(&mut other, "row", "1").await.unwrap();
        let error = plain.on(&mut tx).enqueue(&Order(1)).await.unwrap_err();
        assert!(error.to_string().contains("`begin immediate`"), "{error}");
        let Error::Database(sqlx::Error::Database(refusal)) = error else { panic!("{error:?}") };
        assert_eq!((refusal.code().as_deref(), refusal.message()), (Some("517"), "database is locked"));
        assert!(refusal.try_downcast_ref::<SqliteError>().is_some());
        tx.rollback().await.unwrap();
    }
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn requests_that_read_write_and_enqueue_succeed_beside_a_worker() {
    let database = Store::<Sqlite>::shared().await;
    let store = Application::<Sqlite>::connect(&database.url, memory().await).await.unwrap();
    let worker =
        Running::start(store.worker().handler(FnHandler::<Order, _>::new(async |_, _| Ok(())))).await;
    for order in 0..300 {
        let mut tx = store.begin().await.unwrap();
        Sqlite::run(&mut tx, "select fact from facts").await.unwrap();
        add_fact::<Sqlite>(&mut tx, "order", "").await.unwrap();
        store.on(&mut tx).enqueue(&Order(order)).await.unwrap();
        tx.commit().await.unwrap();
    }
    worker.until_ended(300).await;
    assert_eq!(worker.stats().succeeded, 300);
}
