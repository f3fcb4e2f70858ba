//! A relay and an operator beside an old snapshot, such as that of a backup.

use queuey::prelude::*;
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::Relay;
use sqlx::{PgPool, Postgres, Transaction};

use crate::{
    all::extra::bad_days::site_with_store,
    command_line::Cli,
    jobs::MOMENT,
    test_database::{Db, Store, connect},
    tracked_application::{Plain, Shop},
};

const DEAD_ROWS: i64 = 50_000;

/// Opens a snapshot, behind which many rows then pass through the outbox. The row of another application stays.
async fn back_up(pool: &PgPool) -> Transaction<'static, Postgres> {
    let begin = "begin isolation level repeatable read; set local application_name = 'nightly'; select 1";
    let backup = pool.begin_with(begin).await.unwrap();
    let passing = format!(
        "insert into queuey_outbox (due_at, envelope) select n, '' from generate_series(1, {DEAD_ROWS}) n; \
         delete from queuey_outbox; insert into queuey_outbox (due_at, envelope, scope) values (0, '', 'stopped')"
    );
    Postgres::run(&mut pool.acquire().await.unwrap(), &passing).await.unwrap();
    backup
}

#[tokio::test]
async fn most_polls_beside_a_backup_read_no_dead_row_and_a_late_commit_is_still_found() {
    let (site, store) = site_with_store(Store::<Postgres>::shared().await).await;
    let _backup = back_up(&site.pool).await;
    let mut late = site.pool.begin().await.unwrap();
    store.on(&mut late).enqueue(&Plain(0)).await.unwrap();
    Postgres::run(&mut late, "update queuey_outbox set due_at = due_at - 60000 where scope = ''")
        .await
        .unwrap();

    let relay =
        Relay::new(connect::<Postgres>(&site.url), site.backend.clone()).poll_interval(MOMENT).spawn();
    let usage = async || -> (i64, i64) {
        let sql = "select idx_scan, idx_tup_read from pg_stat_user_indexes where indexrelname = 'queuey_outbox_due'";
        sqlx::query_as(sql).fetch_one(&site.pool).await.unwrap()
    };
    eventually("the relay has polled often", async || usage().await.0 >= 60).await;
    let (polls, entries) = usage().await;
    assert!(entries / DEAD_ROWS < polls / 2, "{polls} polls have read {entries} entries");

    site.enqueue(&Plain(1), EnqueueOptions::now()).await;
    late.commit().await.unwrap();
    until("both jobs are published", || site.backend.pending(Shop::Work).len() == 2).await;
    relay.stop().await;
}

#[tokio::test]
async fn the_doctor_names_the_snapshot_that_keeps_dead_rows() {
    // The transactions of other tests could keep them too.
    let database = Store::<Postgres>::dedicated().await;
    let (cli, _) = Cli::with_broker(&database.url);
    let backup = back_up(&database.pool).await;
    let findings = cli.run("doctor --scope own", 0).await.out;
    assert!(findings.contains("nightly") && findings.contains("vacuum"), "{findings}");

    backup.rollback().await.unwrap();
    let _young = database.pool.begin_with("begin isolation level repeatable read; select 1").await.unwrap();
    let findings = cli.run("doctor --scope own", 0).await.out;
    assert!(!findings.contains("vacuum"), "{findings}");
}
