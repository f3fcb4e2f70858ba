//! A store's connections: its pool, its notifications, other roles and a pooler.

use futures_util::future::try_join_all;
use queuey::prelude::*;
use queuey_broker_tests::{Running, until};
use queuey_sqlx::JobFilter;
use sqlx::{Postgres, postgres::PgListener};

use crate::{
    jobs::{HOUR, MOMENT},
    test_database::{Db, Store, connect},
    tracked_application::{Export, Plain, Shop, broker, link},
};

#[tokio::test]
async fn a_store_behind_a_pooler_leaves_no_listener_on_its_connections() {
    let database = Store::<Postgres>::shared().await;
    let pool = connect::<Postgres>(&database.pooler_url());
    let builder = queuey_sqlx::Store::<Shop, _>::builder(pool, broker().await);
    let store = builder.relay(|relay| relay.listen(false).poll_interval(MOMENT)).start().await.unwrap();
    let mut tx = store.pool.begin().await.unwrap();
    store.on(&mut tx).enqueue_many(&[0, 1, 2].map(Export)).await.unwrap();
    tx.commit().await.unwrap();
    let handler = FnHandler::<Export, _>::answering(async |job, _| Ok(link(job.0)));
    Running::start(store.worker().queues(&[Shop::Work]).handler(handler)).await.until_ended(3).await;
    assert_eq!(store.tracker.list::<Export>(JobFilter::new()).await.unwrap().jobs.len(), 3);
    // The open transactions take all of the pooler's sessions.
    let sessions = futures_util::future::try_join_all([(); 4].map(|()| store.pool.begin())).await.unwrap();
    for mut session in sessions {
        assert_eq!(Postgres::run(&mut session, "select pg_listening_channels()").await.unwrap(), [""; 0]);
    }
    store.stop().await;
}

#[tokio::test]
async fn a_stream_of_enqueues_notifies_seldom_and_its_late_commits_are_published() {
    let (tables, backend) = (Store::<Postgres>::shared().await, broker().await);
    let builder = queuey_sqlx::Store::<Shop, _>::builder(tables.pool.clone(), backend.clone());
    let store = builder.relay(|relay| relay.poll_interval(HOUR)).start().await.unwrap();
    let mut listener = PgListener::connect(&tables.url).await.unwrap();
    listener.listen_all(["queuey_outbox", "end"]).await.unwrap();
    let (mut jobs, mut silent) = (0, 0);
    // A stall of the machine can end a stream.
    while silent == 0 {
        assert!(jobs < 200, "each commit notifies");
        let [mut early, mut late] = [tables.pool.begin().await.unwrap(), tables.pool.begin().await.unwrap()];
        try_join_all([&mut early, &mut late].map(async |tx| store.on(tx).enqueue(&Plain(0)).await))
            .await
            .unwrap();
        for tx in [early, late] {
            tx.commit().await.unwrap();
            jobs += 1;
            until("the job is published", || backend.pending(Shop::Work).len() == jobs).await;
        }
        tables.sql(r#"notify "end""#).await;
        silent = 2;
        while listener.recv().await.unwrap().channel() != "end" {
            silent -= 1;
        }
    }
}

#[tokio::test]
async fn a_relay_that_stops_after_a_stream_wakes_the_other_relays() {
    let tables = Store::<Postgres>::shared().await;
    let store = queuey_sqlx::Store::<Shop, _>::start(tables.pool.clone(), broker().await).await.unwrap();
    let mut listener = PgListener::connect(&tables.url).await.unwrap();
    listener.listen_all(["queuey_outbox", "end"]).await.unwrap();
    // On a busy machine, enqueues may be too far apart for a stream. Only a commit without a notification proves one.
    let mut silent = 0;
    while silent <= 0 {
        let mut open = Vec::new();
        for _ in 0..6 {
            open.push(tables.pool.begin().await.unwrap());
        }
        try_join_all(open.iter_mut().map(async |tx| store.on(tx).enqueue(&Plain(0)).await)).await.unwrap();
        try_join_all(open.into_iter().map(|tx| tx.commit())).await.unwrap();
        tables.sql(r#"notify "end""#).await;
        silent = 6;
        while listener.recv().await.unwrap().channel() != "end" {
            silent -= 1;
        }
    }
    store.stop().await;
    tables.sql(r#"notify "end""#).await;
    assert_eq!(listener.recv().await.unwrap().channel(), "queuey_outbox");
}
