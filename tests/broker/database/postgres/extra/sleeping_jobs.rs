//! The cost of many jobs that wait for a signal.

use queuey::prelude::*;
use queuey_broker_tests::{eventually, is_long};
use queuey_sqlx::Relay;

use crate::{
    DB,
    all::signals::{App, Refund},
    jobs::{HOUR, MOMENT},
    test_database::connect,
};

#[tokio::test]
async fn an_idle_relay_reads_no_sleeping_job() {
    let mut app = App::start().await;
    app.store.enqueue(&Refund(0)).await.unwrap();
    app.put_to_sleep(HOUR).await;
    let copies = format!("generate_series(1, {}) copy", if is_long() { 100_000 } else { 20_000 });
    app.sql(&format!(
        "insert into queuey_outbox (due_at, envelope) select due_at, envelope from queuey_outbox, {copies}; \
         insert into queuey_signals select id || copy, job_id, owners, name, outcome, sent_value, sent_at, deadline, \
           outbox_row, check_at from queuey_signals, {copies}; \
         analyze queuey_outbox, queuey_signals"
    ))
    .await;
    let database = app.stop().await;
    // A session reports its reads at the latest when it ends.
    let read_rows = async || {
        let pool = connect::<DB>(&database.url);
        let mut session = pool.acquire().await.unwrap();
        let others = "select count(pg_terminate_backend(pid, 10000)) from pg_stat_activity \
            where datname = current_database() and pid <> pg_backend_pid() and backend_type = 'client backend'";
        sqlx::query(others).execute(&mut *session).await.unwrap();
        let rows = "select (select sum(seq_tup_read) from pg_stat_user_tables)::bigint \
            + (select sum(idx_tup_read) from pg_stat_user_indexes)::bigint";
        sqlx::query_scalar::<_, i64>(rows).fetch_one(&mut *session).await.unwrap()
    };
    database.sql("delete from queuey_leaders").await;
    let before = read_rows().await;

    let relay = Relay::new(connect::<DB>(&database.url), Arc::new(MemoryBackend::new()));
    let relay = relay.poll_interval(MOMENT).spawn();
    eventually("the leader has surveyed", async || {
        database.count("queuey_leaders where delayed_rows <> ''").await == 1
    })
    .await;
    relay.stop().await;
    let read = read_rows().await - before;
    assert!((1..10_000).contains(&read), "{read} rows");
}
