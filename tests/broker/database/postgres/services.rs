//! The calls with which a service enqueues, runs and tests its jobs.

use std::{future::pending, time::Duration};

use queuey::prelude::*;
use queuey_sqlx::Error;

use crate::{
    all::services::{Jobs, Mail, Reindex, has_relay, start, succeed},
    jobs::MOMENT,
    test_database::Store,
};

#[tokio::test]
async fn an_enqueue_that_waits_for_a_transaction_frees_its_connection_and_names_the_cause() {
    let database = Store::<sqlx::Postgres>::shared().await;
    let options =
        sqlx::postgres::PgPoolOptions::new().max_connections(2).acquire_timeout(Duration::from_secs(4));
    let pool = options.connect(&database.url).await.unwrap();
    let store = Jobs::without_relay(pool, Arc::new(MemoryBackend::new())).await.unwrap();
    let mut import = store.begin().await.unwrap();
    store.on(&mut import).enqueue(&Reindex(1)).await.unwrap();
    let (locked, unrelated) = tokio::join!(store.enqueue(&Reindex(1)), store.enqueue(&Mail(1)));
    assert!(matches!(locked, Err(Error::Locked { job: "reindex", .. })), "{locked:?}");
    unrelated.unwrap();

    let _request = store.begin().await.unwrap();
    assert!(matches!(store.enqueue(&Mail(2)).await, Err(Error::PoolExhausted)));
}

#[tokio::test]
async fn a_run_that_fails_stops_the_store() {
    let database = Store::<sqlx::Postgres>::shared().await;
    let (store, _) = start(&database, MOMENT).await;
    let backend = Arc::new(MemoryBackend::new());
    let builder = store.worker_on(backend.clone()).allow_missing_handlers();
    let worker = builder.handler(succeed::<Mail>()).build().await.unwrap();
    backend.close().await.unwrap();
    assert!(has_relay(&store));
    store.run_until(worker, pending()).await.unwrap_err();
    assert!(!has_relay(&store));
}

#[tokio::test]
async fn a_worker_that_lacks_its_store_is_pointed_to_the_builder_of_the_store() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    enum Forgetful {
        Work,
    }
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Forgetful::Work, name = "forward")]
    struct Forward;
    #[handler]
    async fn forward(_: Forward, _: State<queuey_sqlx::Store<Forgetful, sqlx::Postgres>>) {}

    let worker = Worker::<Forgetful>::builder(Arc::new(MemoryBackend::new())).discover_handlers();
    let text = worker.build().await.unwrap_err().to_string();
    assert!(text.contains("`store.worker()`") && !text.contains(".state("), "{text}");
}
