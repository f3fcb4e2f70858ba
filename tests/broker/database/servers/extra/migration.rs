//! Migrations beside the writers of an earlier release.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::migrate;
use sqlx::Pool;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::{
    DB,
    all::extra::migration::{check_migrated, check_restored, id, restore},
    jobs::{MOMENT, Order, Work, envelope, memory},
    test_database::{Db, Store, connect, numbers},
};

/// Time after which a test treats a writer or a migration as stuck.
const STUCK: Duration = Duration::from_secs(100);

/// The statement with which an earlier release enqueues a job.
const INSERT_ROW: &str = "insert into queuey_outbox (due_at, envelope) values (4000000000000, '{}')";

/// Returns the statement with which an earlier release takes a new key.
fn insert_of_key() -> String {
    let key = Uuid::now_v7();
    format!(
        "insert into queuey_once (name, token, job_id, expires_at) values ('unique:{key}', '{key}', '{key}', 1)"
    )
}

#[tokio::test]
async fn a_migration_that_ended_after_the_outbox_continues() {
    let store = Store::<DB>::without_tables().await;
    let column = if DB::KIND == "mysql" { "varchar(255) collate utf8mb4_bin" } else { "text" };
    restore(&store).await;
    store.sql(&format!("alter table queuey_outbox add scope {column} not null default ''")).await;
    migrate(&store.pool).await.unwrap();
    check_migrated(&store).await;
    check_restored(&store).await;
}

/// `waiting` selects the sessions that wait for a table, and ends with the column of their statement.
pub(crate) async fn check_writers_pass(store: &Store<DB>, waiting: &str) {
    restore(store).await;
    let (mut on_rows, mut on_keys) = (store.pool.begin().await.unwrap(), store.pool.begin().await.unwrap());
    DB::run(&mut on_rows, INSERT_ROW).await.unwrap();
    DB::run(&mut on_keys, &insert_of_key()).await.unwrap();
    let writing = async {
        for (table, open) in [("queuey_outbox", on_rows), ("queuey_once", on_keys)] {
            let waiting = format!("{waiting} like '%{table}%'");
            eventually("the migration waits", || async { store.count(&waiting).await > 0 }).await;
            timeout(STUCK, store.sql(&format!("{}; {INSERT_ROW}", insert_of_key()))).await.unwrap();
            open.commit().await.unwrap();
        }
    };
    tokio::join!(migrate(&store.pool), writing).0.unwrap();
    check_migrated(store).await;
    assert_eq!(store.count("queuey_outbox").await, 6 + 3);
}

/// Runs writers before, during and after a migration, and returns the time of their longest transaction. A writer
/// with `true` uses the outbox before the keys, and the others use it afterwards.
pub(crate) async fn write_during(
    store: &Store<DB>,
    writers: &[bool],
    migration: impl Future<Output = ()>,
) -> Duration {
    let (commits, longest, is_over) = (Cell::new(0), Cell::new(Duration::ZERO), Cell::new(false));
    let before = store.count("queuey_outbox").await;
    let write = async |is_outbox_first: &bool| {
        while !is_over.get() {
            let (started, mut tx) = (Instant::now(), store.pool.begin().await.unwrap());
            for is_outbox in [*is_outbox_first, !is_outbox_first] {
                let sql = if is_outbox { INSERT_ROW.to_owned() } else { insert_of_key() };
                DB::run(&mut tx, &sql).await.unwrap();
                sleep(MOMENT.mul_f64(fastrand::f64() * 2.0)).await;
            }
            tx.commit().await.unwrap();
            commits.set(commits.get() + 1);
            longest.set(longest.get().max(started.elapsed()));
        }
    };
    let migrating = async {
        until("the writers run", || commits.get() > 3 * writers.len()).await;
        longest.take();
        timeout(STUCK, migration).await.expect("the migration finishes");
        is_over.set(true);
    };
    tokio::join!(join_all(writers.iter().map(write)), migrating);
    assert_eq!(store.count("queuey_outbox").await, before + commits.get());
    longest.get()
}

/// Checks that the user of `url` can't create a table, and still starts a store that publishes a job.
pub(crate) async fn check_limited_store(url: &str) {
    let (pool, backend) = (connect::<DB>(url), memory().await);
    let created = DB::run(&mut pool.acquire().await.unwrap(), "create table own (id bigint)").await;
    assert!(created.unwrap_err().to_string().contains("denied"));
    let store = queuey_sqlx::Store::<Work, DB>::start(pool, backend.clone()).await.unwrap();
    let mut tx = store.pool.begin().await.unwrap();
    store.on(&mut tx).enqueue(&Order(0)).await.unwrap();
    tx.commit().await.unwrap();
    until("the row is published", || backend.pending(Work).len() == 1).await;
    store.stop().await;
}

/// Checks that the user of `pool` gets no store, and that the error names the command to run.
pub(crate) async fn check_refused_store(pool: Pool<DB>) {
    let error = queuey_sqlx::Store::<Work, DB>::start(pool, memory().await).await.unwrap_err().to_string();
    assert!(error.contains("run `queuey outbox migrate` as their owner, and grant access"), "{error}");
}

mod alone {
    use super::*;

    #[tokio::test]
    #[ignore = "long: scripts/test --all"]
    async fn a_million_rows_and_keys_migrate_beside_writers() {
        let numbers = numbers::<DB>(1, 1_000_000);
        let store = Store::<DB>::without_tables().await;
        restore(&store).await;
        let (later, job) =
            (4_000_000_000_000_u64, String::from_utf8(envelope(0).to_bytes().to_vec()).unwrap());
        let (row, key) = (
            format!("{later}, '{job}'"),
            format!("concat('done:', lpad(concat(seq), 36, '0')), '{0}', '{0}', {later}", id(0)),
        );
        store.sql(&format!("insert into queuey_outbox (due_at, envelope) select {row} from {numbers}")).await;
        store.sql(&format!("insert into queuey_once select {key} from {numbers}")).await;
        let migration = async {
            let started = Instant::now();
            migrate(&store.pool).await.unwrap();
            println!("{}: the migration took {:?}", DB::KIND, started.elapsed());
        };
        let longest = write_during(&store, &[true, false].repeat(2), migration).await;
        println!("{}: the longest transaction of a writer took {longest:?}", DB::KIND);
        assert_eq!(store.count(&format!("queuey_once where expires_at = {later}")).await, 1_000_000);
        check_migrated(&store).await;
    }
}
