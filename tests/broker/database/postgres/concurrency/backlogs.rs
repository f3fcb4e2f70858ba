//! The backlog of a key waits in the outbox, and holds up no other key.

use queuey_broker_tests::eventually;
use queuey_sqlx::Relay;

use crate::{
    all::concurrency::{App, Sync, sync},
    test_database::Store,
};

#[tokio::test]
async fn a_relay_reads_only_its_batches_of_a_backlog_that_postgres_has_analyzed_before_the_commit() {
    let app = App::new(Store::<sqlx::Postgres>::shared().await).await;
    let connect = || sqlx::postgres::PgPoolOptions::new().max_connections(1).connect_lazy(&app.url).unwrap();
    app.store.set_concurrency::<Sync>("a", Some(250)).await.unwrap();
    // A connection reports its counts at the latest when it closes.
    let read_pages = async |pool: sqlx::PgPool, change: &str| {
        pool.close().await;
        let table = format!("pg_stat_user_tables where relname = 'queuey_outbox' and {change} > 0");
        eventually("the statistics arrive", async || app.count(&table).await == 1).await;
        let sql = "select pg_stat_get_blocks_fetched('queuey_outbox_due'::regclass)::text";
        app.sql(sql).await[0].parse::<u32>().unwrap()
    };
    let pool = connect();
    // An earlier backlog has left the statistics of the columns.
    let earlier = "alter table queuey_outbox set (autovacuum_enabled = off); \
        insert into queuey_outbox (due_at, envelope) select n / 1000, '' from generate_series(1, 50000) n; \
        analyze queuey_outbox; truncate queuey_outbox restart identity";
    sqlx::raw_sql(earlier).execute(&pool).await.unwrap();
    let mut tx = pool.begin().await.unwrap();
    let jobs = Vec::from_iter((0..500).map(|number| sync("a", number)));
    app.store.on(&mut tx).enqueue_many(&jobs).await.unwrap();
    let later = "insert into queuey_outbox (due_at, envelope) select 4e12 + n, repeat('x', 600) from generate_series(1, 50000) n";
    sqlx::query(later).execute(&mut *tx).await.unwrap();
    app.sql("analyze queuey_outbox").await;
    tx.commit().await.unwrap();
    let before = read_pages(pool, "n_tup_ins - 50000").await;

    let pool = connect();
    // A lock timeout postpones the batch.
    let mut open = app.pool.begin().await.unwrap();
    sqlx::query("select from queuey_limits for update").execute(&mut *open).await.unwrap();
    let relay = Relay::new(pool.clone(), app.backend.clone()).spawn();
    eventually("the rows are postponed", async || {
        app.count("queuey_outbox where error is not null").await == 500
    })
    .await;
    relay.stop().await;
    open.rollback().await.unwrap();
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    assert_eq!(Relay::new(pool.clone(), app.backend.clone()).run_once().await.unwrap(), 250);
    let pages = read_pages(pool, "n_tup_del").await - before;
    assert!(pages < 20_000, "{pages} pages of the index were read");
}
