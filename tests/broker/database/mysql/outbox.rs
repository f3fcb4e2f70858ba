//! Transactions of the outbox in a pool.

use std::{future::poll_fn, task::Poll};

use queuey::prelude::*;
use queuey_broker_tests::{DatabaseProxy, until};
use sqlx::{MySql, pool::PoolOptions};

use crate::{
    jobs::{Order, memory},
    test_database::{Store, add_fact},
};

#[tokio::test]
async fn a_cancelled_begin_leaves_no_open_transaction_in_a_mysql_pool() {
    let store = Store::<MySql>::shared().await;
    let proxy = DatabaseProxy::start(store.server.as_ref().unwrap()).await;
    let pool = PoolOptions::<MySql>::new()
        .max_connections(1)
        .test_before_acquire(false)
        .connect_lazy(&proxy.url(&store.url))
        .unwrap();
    let starting =
        queuey_sqlx::Store::<<Order as Job>::Queue, _>::without_relay(pool.clone(), memory().await);
    let jobs = starting.await.unwrap();
    add_fact::<MySql>(&mut pool.acquire().await.unwrap(), "before", "").await.unwrap();
    until("the pool has pinged its connection", || pool.num_idle() == 1).await;
    let before = proxy.round_trips();
    tokio::select! {
        biased;
        () = poll_fn(|_| if proxy.round_trips() > before { Poll::Ready(()) } else { Poll::Pending }) => {}
        _ = jobs.begin() => panic!("the call was not cancelled"),
    }
    add_fact::<MySql>(&mut pool.acquire().await.unwrap(), "after", "").await.unwrap();
    assert_eq!(store.count("facts").await, 2);
}
