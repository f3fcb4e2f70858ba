//! Relays beside each other.

use queuey::prelude::*;
use queuey_broker_tests::{eventually, is_long};
use queuey_sqlx::Relay;

use crate::{
    DB,
    all::relays::{Book, Ledger, numbers},
    gate::Gate,
    jobs::{MOMENT, Order, Work, memory},
    test_database::Store,
};

#[tokio::test]
async fn a_relay_waits_for_the_earlier_rows_of_another_relay() {
    let store = Store::<DB>::shared().await;
    let (backend, gate) = (memory().await, Gate::at("taken"));
    backend.declare(&[Ledger.config()]).await.unwrap();
    let (slow, fast) = (
        Relay::new(store.pool.clone(), gate.around(backend.clone())),
        Relay::new(store.pool.clone(), backend.clone()),
    );
    store.enqueue(&Book(0, 1), EnqueueOptions::now()).await;
    let meanwhile = async {
        gate.reached().await;
        store.enqueue(&Book(0, 2), EnqueueOptions::now()).await;
        store.enqueue(&Order(1), EnqueueOptions::now()).await;
        assert_eq!((fast.run_once().await.unwrap(), backend.pending(Work).len()), (1, 1));
        gate.open();
    };
    tokio::join!(slow.run_once(), meanwhile).0.unwrap();
    eventually("the later job follows", async || fast.run_once().await.unwrap() == 1).await;
    assert_eq!(numbers(&backend, 0), [1, 2]);
}

#[tokio::test]
async fn three_relays_keep_the_order_of_each_key() {
    let store = Store::<DB>::shared().await;
    let (backend, jobs) = (memory().await, if is_long() { 3_000 } else { 300 });
    backend.declare(&[Ledger.config()]).await.unwrap();
    let relay = Relay::new(store.pool.clone(), backend.clone()).batch_size(7).poll_interval(MOMENT / 5);
    let relays = [relay.spawn(), relay.spawn(), relay.spawn()];
    for first in (0..jobs).step_by(10) {
        let mut tx = store.pool.begin().await.unwrap();
        let books = Vec::from_iter((first..first + 10).map(|number| Book(number % 2, number)));
        store.enqueuer::<Ledger>().await.on(&mut tx).enqueue_many(&books).await.unwrap();
        tx.commit().await.unwrap();
    }
    eventually("the outbox is empty", async || store.count("queuey_outbox").await == 0).await;
    for (key, relay) in relays.into_iter().enumerate() {
        relay.stop().await;
        assert_eq!(numbers(&backend, key), Vec::from_iter((0..jobs).filter(|number| number % 2 == key)));
    }
}
