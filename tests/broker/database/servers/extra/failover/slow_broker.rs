//! The server ends the transaction of a silent relay, but not that of a relay that waits for the broker.

use std::time::Duration;

use queuey::prelude::*;
use queuey_sqlx::Relay;
use tokio::time::sleep;

use crate::{
    DB,
    gate::Gate,
    jobs::{Order, memory},
    test_database::Store,
};

#[tokio::test]
async fn a_relay_keeps_its_rows_while_it_waits_for_the_broker() {
    let store = Store::<DB>::shared().await;
    let backend = memory().await;
    let gate = Gate::at("taken");
    store.enqueue(&Order(0), EnqueueOptions::now()).await;
    let waiting = Relay::new(store.pool.clone(), gate.around(backend.clone()));
    let competing = async {
        gate.reached().await;
        sleep(Duration::from_secs(17)).await;
        assert_eq!(Relay::new(store.pool.clone(), backend).run_once().await.unwrap(), 0);
        gate.open();
    };
    let (published, ()) = tokio::join!(waiting.run_once(), competing);
    assert_eq!(published.unwrap(), 1);
    assert_eq!(store.count("queuey_outbox").await, 0);
}
