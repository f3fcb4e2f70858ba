//! Several processes on one server: their listeners, and the limit of their connections.

use futures_util::future::try_join_all;
use queuey::prelude::*;
use queuey_broker_tests::{Admin, DatabaseProxy, Proxy, captured, eventually, shared_broker, until};
use queuey_sqlx::Relay;
use sqlx::Postgres;
use tokio::time::sleep;
use uuid::Uuid;

use crate::{
    all::stores::Application,
    jobs::{MOMENT, Order, Work, memory, rabbit},
    servers::{connections::check_work_at_the_limit, roles::Member},
    test_database::{Store, connect},
};

#[tokio::test]
async fn one_relay_listens_and_another_succeeds_it() {
    let database = Store::<Postgres>::shared().await;
    database.enqueue(&Order(0), EnqueueOptions::now()).await;
    database.sql("update queuey_outbox set due_at = null").await;
    let first = Member::start(&database).await;
    until("the first relay listens", || first.proxy.listeners() == 1).await;
    // A busy machine could otherwise let the lease expire.
    first.proxy.silence_all();
    database.sql("update queuey_leaders set expires_at = 9000000000000").await;
    let others = [Member::start(&database).await, Member::start(&database).await];
    for other in &others {
        other.until_degraded_by(&["1 set aside"]).await;
    }
    let listeners = || others.iter().map(|other| other.proxy.listeners()).sum::<usize>();
    assert_eq!(listeners(), 0);

    database.sql("update queuey_leaders set expires_at = 1").await;
    until("another relay listens", || listeners() == 1).await;
    let hearing = async || database.count("queuey_leaders where hears_commits = 1").await;
    assert_eq!(hearing().await, 0);
    let hears = async || {
        database.sql("notify queuey_outbox").await;
        hearing().await == 1
    };
    eventually("the followers learn that the leader hears commits", hears).await;
    let leader = others.iter().find(|other| other.proxy.listeners() == 1).unwrap();
    database.sql("update queuey_leaders set relay = 'another', expires_at = 9000000000000").await;
    until("the former leader stops listening", || leader.proxy.listeners() == 0).await;
}

#[tokio::test]
async fn a_leader_without_its_broker_yields_to_a_relay_that_has_one() {
    let database = Store::<Postgres>::shared().await;
    let url = shared_broker();
    let link = Proxy::start(&url).await;
    let mut proxies = Vec::new();
    let mut relays = Vec::new();
    for broker in [link.url(), &url] {
        let proxy = DatabaseProxy::start(database.server.as_ref().unwrap()).await;
        relays.push(Relay::new(connect::<Postgres>(&proxy.url(&database.url)), rabbit(broker).await).spawn());
        proxies.push(proxy);
        until("a relay listens", || proxies.iter().any(|proxy| proxy.listeners() == 1)).await;
    }
    link.refuse_new().await;
    link.cut();
    until("only the other relay listens", || proxies[0].listeners() == 0 && proxies[1].listeners() == 1)
        .await;
    for relay in relays {
        relay.stop().await;
    }
    Admin::new(&url).delete_all(Work.name(), &[]).await;
}

/// Returns the URL of a new role that may have this number of connections.
async fn limited_url(database: &Store<Postgres>, limit: u32) -> String {
    let user = format!("user_{}", Uuid::now_v7().simple());
    database.sql(&format!("create role {user} login connection limit {limit}")).await;
    database.sql(&format!("grant all on all tables in schema public to {user}")).await;
    database.url.replace("postgres@", &format!("{user}@"))
}

#[tokio::test]
async fn a_process_at_the_limit_of_the_server_continues_on_its_connections() {
    let database = Store::<Postgres>::shared().await;
    check_work_at_the_limit(&limited_url(&database, 3).await, "too many connections for role").await;
}

#[tokio::test]
async fn a_full_pool_that_fits_the_limit_reports_it_only_after_a_long_wait() {
    let database = Store::<Postgres>::shared().await;
    let (log, _guard) = captured();
    let pool =
        Application::<Postgres>::open_pool_with_size(&limited_url(&database, 2).await, 2).await.unwrap();
    let store = Application::without_relay(pool, memory().await).await.unwrap();
    let is_reported = || log.lines_with(&["WARN", "limit of connections"]) > 0;
    let request = async |_| {
        let tx = store.begin().await?;
        sleep(MOMENT * 20).await;
        tx.commit().await
    };
    try_join_all((0..10).map(request)).await.unwrap();
    assert!(!is_reported(), "{}", log.text());

    // A caller that has waited for its turn may then have to connect.
    let _held = try_join_all((0..2).map(|_| store.begin())).await.unwrap();
    tokio::select! {
        result = store.begin() => panic!("the wait has ended: {result:?}"),
        () = until("the log names the limit", is_reported) => {}
    }
}
