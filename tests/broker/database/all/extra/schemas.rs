//! Tables that another tool has created from the printed SQL.

use queuey::prelude::*;
use queuey_broker_tests::until;
use sqlx::Pool;

use super::migration::{check_migrated, scripts};
use crate::{
    DB,
    command_line::Cli,
    jobs::{Order, Work, memory},
    test_database::{Db, Store},
};

/// Creates a database with the tables of a version, or without tables for zero.
pub(crate) async fn with_version(version: usize) -> Store<DB> {
    let store = Store::without_tables().await;
    for script in scripts().iter().skip(1).take(version) {
        store.sql(script).await;
    }
    store
}

/// Checks that a store on `pool` starts, and publishes a job from the outbox of `database`.
pub(crate) async fn check_start(database: &Store<DB>, pool: Pool<DB>) {
    let backend = memory().await;
    let store = queuey_sqlx::Store::<Work, DB>::start(pool, backend.clone()).await.unwrap();
    database.enqueue(&Order(0), EnqueueOptions::now()).await;
    until("the row is published", || backend.pending(Work).len() == 1).await;
    store.stop().await;
}

#[tokio::test]
async fn a_store_starts_on_the_printed_sql() {
    let empty = Store::<DB>::without_tables().await;
    let cli = Cli::without_database();
    let print = format!("outbox migrate --print {}", DB::KIND);
    empty.sql(&cli.run(&print, 0).await.out).await;
    check_migrated(&empty).await;
    check_start(&empty, empty.pool.clone()).await;
    for version in 1..7 {
        let store = with_version(version).await;
        store.sql(&cli.run(&format!("{print} --from {version}"), 0).await.out).await;
        check_migrated(&store).await;
        check_start(&store, store.pool.clone()).await;
    }
    assert_eq!(cli.json(&format!("{print} --from 3"), 0).await[0]["sql"], scripts()[4]);
    assert_eq!(cli.run(&format!("{print} --from 7"), 0).await.out, "");
    cli.run(&format!("{print} --from 8"), 2).await;
    Cli::new(&empty.url).run("outbox migrate --from 3 --yes", 2).await;
}
