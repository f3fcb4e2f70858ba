//! Runs the adapter for SeaORM 1.1.

use crate::registry::{CLOSE_OUTBOX, Jobs, SyncIndex, job, start, state_of};

include!("../../examples/adapters/sea_orm_1_1.rs");
include!(concat!(env!("OUT_DIR"), "/sea-orm-call.rs"));

#[tokio::test]
async fn a_generic_function_joins_a_transaction_or_commits_by_itself() {
    let (database, store) = start().await;
    let pool = sea_orm::Database::connect(&database.url).await.unwrap();
    let transaction = pool.begin().await.unwrap();
    yank(&store, &transaction, "a".to_owned()).await.unwrap();
    transaction.rollback().await.unwrap();
    assert_eq!(database.count("queuey_outbox").await, 0);
    yank(&store, &pool, "a".to_owned()).await.unwrap();
    assert_eq!(database.count("queuey_outbox").await, 1);
}

#[tokio::test]
async fn a_refusal_keeps_its_error_and_its_state() {
    let (database, store) = start().await;
    database.sql(CLOSE_OUTBOX).await;
    let transaction = sea_orm::Database::connect(&database.url).await.unwrap().begin().await.unwrap();
    let error = store.on(&mut Adapter(&transaction)).enqueue(&job("a")).await.unwrap_err();
    assert_eq!(state_of(&error), Some("23514"));
    assert!(matches!(to_sea_orm(error), DbErr::Exec(_) | DbErr::Query(_)));
}
