//! Runs the adapter for diesel-async 0.8.

use diesel_async::pooled_connection::{
    AsyncDieselConnectionManager,
    deadpool::{Object, Pool},
};

use crate::{
    open::diesel_url,
    registry::{CLOSE_OUTBOX, Jobs, SyncIndex, job, start, state_of},
};

include!("../../examples/adapters/diesel_async_0_8.rs");
include!(concat!(env!("OUT_DIR"), "/diesel-async-call.rs"));

#[tokio::test]
async fn a_call_outside_a_transaction_commits_all_its_statements_or_none() {
    let (database, store) = start().await;
    let mut connection = connect(&database.url).await;
    database.sql(CLOSE_OUTBOX).await;
    store.on(&mut Adapter(&mut connection)).enqueue(&job("a")).await.unwrap_err();
    assert_eq!(database.count("queuey_once where name like 'un%'").await, 0);

    database.sql("alter table queuey_outbox drop constraint closed").await;
    store.on(&mut Adapter(&mut connection)).enqueue(&job("a")).await.unwrap();
    assert_eq!(database.count("queuey_outbox").await, 1);
    publish(&store, &mut connection, "b".to_owned()).await.unwrap();
    assert_eq!(database.count("queuey_outbox").await, 2);
}

#[tokio::test]
async fn an_enqueue_joins_a_transaction_that_raw_sql_began() {
    let (database, store) = start().await;
    let mut connection = connect(&database.url).await;
    for (end, rows) in [("rollback", 0), ("commit", 1)] {
        connection.batch_execute("begin; insert into facts values ('package', 'a')").await.unwrap();
        store.on(&mut Adapter(&mut connection)).enqueue(&job("a")).await.unwrap();
        connection.batch_execute(end).await.unwrap();
        assert_eq!(database.count("facts").await, rows);
        assert_eq!(database.count("queuey_outbox").await, rows);
    }
}

#[tokio::test]
async fn a_refusal_keeps_its_error_and_has_a_state() {
    let (database, store) = start().await;
    let mut connection = connect(&database.url).await;
    database.sql(CLOSE_OUTBOX).await;
    let error = publish(&store, &mut connection, "a".to_owned()).await.unwrap_err();
    assert!(matches!(error, DieselError::DatabaseError(DatabaseErrorKind::CheckViolation, _)), "{error:?}");

    let known = ["23502", "23503", "23505", "23514", "25006", "40001"].map(|state| (state, state));
    for (raised, reported) in known.into_iter().chain([("42P01", "HY000")]) {
        let sql = format!("do $$ begin raise sqlstate '{raised}'; end $$");
        let error = Adapter(&mut connection).script(sql).await.unwrap_err();
        assert_eq!(state_of(&error), Some(reported));
    }
}

async fn connect(url: &str) -> Object<AsyncPgConnection> {
    Pool::builder(AsyncDieselConnectionManager::new(diesel_url(url))).build().unwrap().get().await.unwrap()
}
