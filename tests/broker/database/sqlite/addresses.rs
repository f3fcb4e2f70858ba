//! The addresses and the settings of a database file.

use queuey::prelude::*;
use queuey_broker_tests::captured;
use sqlx::Sqlite;

use crate::{
    all::extra::addresses::open,
    test_database::Store,
    tracked_application::{Plain, Shop, broker},
};

#[tokio::test]
async fn the_address_of_a_file_can_create_it_with_a_write_ahead_log() {
    let database = Store::<Sqlite>::without_tables().await;
    let url = database.url.replace("/data?mode=rwc", "/new");
    let error = open(&url).await.unwrap_err().to_string();
    assert!(error.contains("unable to open database file"), "{error}");
    let pool = open(&format!("{url}?mode=rwc")).await.unwrap();
    let mode: String = sqlx::query_scalar("pragma journal_mode").fetch_one(&pool).await.unwrap();
    assert_eq!(mode, "wal");
}

#[tokio::test]
async fn a_connection_to_a_file_without_a_busy_timeout_is_reported_once() {
    let database = Store::<Sqlite>::shared().await;
    let store = queuey_sqlx::Store::<Shop, _>::without_relay(database.pool.clone(), broker().await);
    let store = store.await.unwrap();
    let (log, _guard) = captured();
    for (timeout, warnings) in [(5_000, 0), (0, 1), (0, 1)] {
        let mut tx = database.pool.begin().await.unwrap();
        let pragma = sqlx::AssertSqlSafe(format!("pragma busy_timeout = {timeout}"));
        sqlx::query(pragma).execute(&mut *tx).await.unwrap();
        store.on(&mut tx).enqueue_with(&Plain(0), EnqueueOptions::now()).await.unwrap();
        tx.commit().await.unwrap();
        assert_eq!(log.text().matches("busy_timeout").count(), warnings);
    }
}
