//! The outbox and the relay.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::{Admin, Proxy, eventually, shared_broker, until};
use queuey_sqlx::{Relay, Tracker};
use sqlx::{Postgres, pool::PoolOptions, postgres::PgListener};

use crate::{
    all::signals::{App, NAME, Refund},
    jobs::{HOUR, MOMENT, Order, Work, memory, rabbit},
    test_database::Store,
    tracked_application::{Remote, broker},
};

#[tokio::test]
async fn a_commit_wakes_a_postgres_relay_even_with_a_pool_of_one() {
    let store = Store::<Postgres>::shared().await;
    let backend = memory().await;
    let pool = PoolOptions::<Postgres>::new().max_connections(1).connect_lazy(&store.url).unwrap();
    let relay = Relay::new(pool, backend.clone()).poll_interval(HOUR).spawn();
    for jobs in 1..=5 {
        store.enqueue(&Order(jobs), EnqueueOptions::now()).await;
        until("the job is published", || backend.pending(Work).len() == jobs).await;
    }
    relay.stop().await;
}

#[tokio::test]
async fn a_signal_notifies_the_relays_only_through_the_trigger() {
    let mut app = App::start().await;
    let mut ids = Vec::new();
    for _ in 0..2 {
        ids.push(app.store.enqueue(&Refund(0)).await.unwrap());
        app.put_to_sleep(HOUR).await;
    }
    let store = app.store.clone();
    let database = app.stop().await;
    let mut listener = PgListener::connect(&database.url).await.unwrap();
    listener.listen_all(["queuey_outbox", "sent"]).await.unwrap();
    for (id, expected) in ids.into_iter().zip([&["queuey_outbox", "sent"][..], &["sent"]]) {
        let mut tx = database.pool.begin().await.unwrap();
        assert!(store.on(&mut tx).signal::<Refund>(id, NAME, &1.0).await.unwrap().has_counted());
        tx.commit().await.unwrap();
        database.sql("drop trigger if exists queuey_outbox_notify on queuey_outbox; notify sent").await;
        for channel in expected {
            assert_eq!(listener.recv().await.unwrap().channel(), *channel);
        }
    }
}

#[tokio::test]
async fn a_postgres_relay_reads_only_its_batch_of_a_sudden_backlog() {
    let store = Store::<Postgres>::shared().await;
    let pool = PoolOptions::<Postgres>::new().max_connections(1).connect_lazy(&store.url).unwrap();
    let relay = Relay::new(pool.clone(), memory().await);
    // The server caches plans for an empty table.
    store.sql("vacuum analyze queuey_outbox").await;
    relay.run_once().await.unwrap();
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    let copies = "select due_at, envelope from queuey_outbox, generate_series(1, 20000)";
    store.sql(&format!("insert into queuey_outbox (due_at, envelope) {copies}")).await;
    assert_eq!(relay.run_once().await.unwrap(), 500);
    pool.close().await;

    let table = "pg_stat_user_tables where relname = 'queuey_outbox' and n_tup_del = 500";
    eventually("the statistics arrive", || async { store.count(table).await == 1 }).await;
    let read = store.sql(&format!("select (seq_tup_read + idx_tup_fetch)::text from {table}")).await;
    assert!(read[0].parse::<u32>().unwrap() < 2_000, "{read:?} rows were read");
}

#[tokio::test]
async fn a_row_whose_delete_fails_is_published_only_once() {
    let store = Store::<Postgres>::shared().await;
    let backend = memory().await;
    let relay = Relay::new(store.pool.clone(), backend.clone());
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    store.sql("create table holder (id bigint references queuey_outbox)").await;
    store.sql("insert into holder select id from queuey_outbox").await;
    for _ in 0..3 {
        relay.run_once().await.unwrap_err();
    }
    store.sql("drop table holder").await;
    relay.run_once().await.unwrap();
    assert_eq!((backend.pending(Work).len(), store.count("queuey_outbox").await), (1, 0));
}

#[tokio::test]
async fn an_alarm_of_the_broker_costs_no_try() {
    let store = Store::<Postgres>::shared().await;
    let url = shared_broker();
    let healthy = rabbit(&url).await;
    let proxy = Proxy::start(&url).await;
    let options = RabbitMqOptions::default().publish_timeout(Duration::from_secs(1)).blocked_timeout(MOMENT);
    let blocked = Arc::new(RabbitMqBackend::with_options(proxy.url(), options).await.unwrap());
    let relay = Relay::new(store.pool.clone(), blocked).retry_pause(Duration::ZERO);
    store.enqueue(&Order(1), EnqueueOptions::now()).await;

    // A connection learns of an alarm after its first publish, which therefore fails as unconfirmed.
    proxy.set_alarm(true);
    eventually("the row names the alarm", async || {
        assert_eq!(relay.run_once().await.unwrap(), 0);
        assert_eq!(store.sql("select error from queuey_outbox where error like '%again%'").await, [""; 0]);
        store.count("queuey_outbox where error like '%the broker blocks publishers (%'").await == 1
    })
    .await;
    assert_eq!(store.count("queuey_outbox where tries = 0").await, 1);
    assert_eq!(Relay::new(store.pool.clone(), healthy).run_once().await.unwrap(), 1);

    proxy.cut();
    Admin::new(&url).delete_all(Work.name(), &[]).await;
}

#[tokio::test]
async fn a_relay_without_its_broker_leaves_the_rows_to_other_relays() {
    let (store, url) = (Store::<Postgres>::shared().await, shared_broker());
    let (healthy, proxy) = (Relay::new(store.pool.clone(), rabbit(&url).await), Proxy::start(&url).await);
    let backend = rabbit(proxy.url()).await;
    proxy.refuse_new().await;
    proxy.cut();
    eventually("the connection is lost", async || !backend.health().await.connected).await;
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    let cut_off = Relay::new(store.pool.clone(), backend).spawn();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(healthy.run_once().await.unwrap(), 1);
    let watcher = Remote::start(&broker().await, |it| {
        it.layer(Tracker::new(store.pool.clone())).health_check(cut_off.health_check())
    })
    .await;
    let health = || format!("{:?}", watcher.running.handle.health());
    eventually("health names the cause", async || health().contains("no connection to the broker")).await;

    store.enqueue(&Order(2), EnqueueOptions::now()).await;
    proxy.accept_new().await;
    eventually("the relay continues", async || store.count("queuey_outbox").await == 0).await;
    cut_off.stop().await;
    Admin::new(&url).delete_all(Work.name(), &[]).await;
}
