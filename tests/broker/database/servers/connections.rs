//! The connections that a process takes, keeps and is refused.

use std::time::Duration;

use futures_util::future::try_join_all;
use queuey::{prelude::*, worker_monitoring::CheckState};
use queuey_broker_tests::{DatabaseProxy, Running, captured, eventually, until};
use queuey_core::outbox::OutboxTables;
use queuey_sqlx::Relay;
use queuey_sqlx::Tables;
use sqlx::pool::PoolOptions;

use crate::{
    DB,
    all::stores::Application,
    jobs::{MOMENT, Order, memory, worker},
    test_database::Store,
};

#[tokio::test]
async fn polls_let_a_pool_shrink_as_far_as_its_settings_allow() {
    let database = Store::<DB>::shared().await;
    let mut pools = Vec::new();
    let mut relays = Vec::new();
    for (idle_timeout, min_connections) in [(None, 0), (Some(2), 6), (Some(2), 0)] {
        let options = PoolOptions::<DB>::new().min_connections(min_connections);
        let pool =
            options.idle_timeout(idle_timeout.map(Duration::from_secs)).connect(&database.url).await.unwrap();
        relays.push(Relay::new(pool.clone(), memory().await).poll_interval(MOMENT * 5).spawn());
        try_join_all((0..10).map(|_| pool.acquire())).await.unwrap();
        pools.push(pool);
    }
    until("the pools shrink", || pools[1].size() == 6 && pools[2].size() <= 3).await;
    assert_eq!(pools[0].size(), 10);
    for relay in relays {
        relay.stop().await;
    }

    let own = Application::<DB>::open_pool_with_size(&database.url, 3).await.unwrap();
    assert_eq!(own.options().get_max_connections(), 3);
    assert!(own.options().get_idle_timeout().is_some_and(|timeout| timeout < Duration::from_mins(1)));
    let refused = Application::<DB>::open_pool_with_size(&database.url, 0).await.unwrap_err();
    assert!(refused.to_string().contains("at least 1"), "{refused}");
}

#[tokio::test]
async fn neither_a_job_nor_the_application_fails_on_idle_connections_that_were_lost() {
    let database = Store::<DB>::shared().await;
    let proxy = DatabaseProxy::start(database.server.as_ref().unwrap()).await;
    let pool = Application::<DB>::open_pool_with_size(&proxy.url(&database.url), 4).await.unwrap();
    let backend = memory().await;
    let store = Application::without_relay(pool.clone(), backend.clone()).await.unwrap();
    let relay = Relay::new(pool.clone(), backend);
    let fill = async || {
        try_join_all((0..4).map(|_| pool.acquire())).await.unwrap();
        until("the pool is idle", || pool.num_idle() == 4).await;
    };
    let cut = async || {
        fill().await;
        proxy.cut();
    };

    cut().await;
    pool.begin().await.unwrap().commit().await.unwrap();
    cut().await;
    store.enqueue(&Order(0)).await.unwrap();
    cut().await;
    let tables = Tables::new(pool.clone());
    assert_eq!(tables.survey().await.unwrap().queues[0].waiting, 1);
    cut().await;
    assert_eq!(relay.run_once().await.unwrap(), 1);

    let worker =
        Running::start(store.worker().handler(FnHandler::<Order, _>::new(async |_, _| Ok(())))).await;
    worker.until_ended(1).await;
    cut().await;
    let (log, _guard) = captured();
    store.producer.enqueue(&Order(1)).await.unwrap();
    worker.until_ended(2).await;
    assert_eq!((worker.stats().succeeded, worker.stats().requeued), (2, 0));
    assert_eq!(log.lines_with(&["WARN"]), 0, "{}", log.text());
    assert!(log.lines_with(&["repeating its statement"]) > 0, "{}", log.text());

    worker.stop().await;
    fill().await;
    proxy.silence_open();
    database.enqueue(&Order(3), EnqueueOptions::now()).await;
    let running = relay.spawn();
    eventually("the row is published", async || database.count("queuey_outbox").await == 0).await;
    running.stop().await;
    assert!(log.lines_with(&["repeating its statement", "not replied within 5 s"]) > 0, "{}", log.text());

    // A database that is only slow gets the statement twice.
    proxy.cut();
    store.enqueue(&Order(2)).await.unwrap();
    fill().await;
    let requests = || proxy.round_trips() + proxy.pings();
    let (stall, before) = (proxy.stall().await, requests());
    let resuming = async {
        until("the relay has tried another connection", || requests() > before + 1).await;
        drop(stall);
    };
    let mut published = tokio::join!(relay.run_once(), resuming).0.unwrap();
    // The abandoned scan may lock the row for a moment.
    while published == 0 {
        published = relay.run_once().await.unwrap();
    }
    assert_eq!((published, relay.run_once().await.unwrap()), (1, 0));
}

#[tokio::test]
async fn health_blames_the_application_for_a_full_pool_only_while_the_database_answers() {
    let database = Store::<DB>::dedicated().await;
    let options = PoolOptions::<DB>::new().max_connections(1).acquire_timeout(MOMENT * 100);
    let pool = options.connect_lazy(&database.url).unwrap();
    let backend = memory().await;
    let running = Running::start(worker(backend.clone(), async |_, _| Ok(()))).await;
    let health_says = |text| running.handle.health().checks.iter().any(|check| check.detail.contains(text));
    let server = database.server.as_ref().unwrap();
    server.kill();
    // Each refused connect takes the place of a connection while sqlx repeats it.
    let relay = Relay::new(pool.clone(), backend.clone()).spawn();
    let requests = async {
        loop {
            pool.acquire().await.unwrap_err();
        }
    };
    tokio::select! {
        () = requests => {}
        () = until("health names the outage", || health_says("timed out")) => {}
    }
    assert!(!health_says("handlers"), "{:?}", running.handle.health());
    relay.stop().await;

    server.crash();
    let _held = loop {
        if let Ok(connection) = pool.acquire().await {
            break connection;
        }
    };
    let _relay = Relay::new(pool, backend).spawn();
    until("health names the pool", || health_says("of the pool are in use: enlarge the pool")).await;
}

/// Runs jobs in a process whose server allows fewer connections than its pool. `refusal` is the server's text.
pub(crate) async fn check_work_at_the_limit(url: &str, refusal: &str) {
    let (log, _guard) = captured();
    let store = Application::<DB>::connect(url, memory().await).await.unwrap();
    let worker =
        Running::start(store.worker().handler(FnHandler::<Order, _>::new(async |_, _| Ok(())))).await;
    let in_transaction = async |order| {
        let mut tx = store.begin().await?;
        store.on(&mut tx).enqueue(&Order(order)).await?;
        tx.commit().await?;
        store.enqueue(&Order(order)).await
    };
    try_join_all((0..20).map(in_transaction)).await.unwrap();
    worker.until_ended(40).await;
    assert_eq!(worker.stats().succeeded, 40);

    let check =
        || worker.handle.health().checks.into_iter().find(|check| check.name == "database connections");
    until("health names the limit", || check().is_some_and(|check| check.detail.contains(refusal))).await;
    assert_eq!(check().unwrap().state, CheckState::Degraded);
    assert!(log.lines_with(&["WARN", refusal, "sizing.md"]) > 0, "{}", log.text());
    store.stop().await;
}
