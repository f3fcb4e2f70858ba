//! A store passes its layers and its health to its own workers, and leaves other stores alone.

use queuey::{BuildError, CheckState, WorkerHandle, prelude::*};
use queuey_broker_tests::until;
use queuey_sqlx::{Error, Relay, Result, Unique, UniqueJob};

use crate::{
    jobs::{MOMENT, Order, Work, memory, worker},
    test_database::{Db, Store},
};

on_each_database!(shared:
    a_relays_failure_shows_in_workers_on_other_connections,
    two_stores_leave_each_others_workers_alone,
);

type Application<DB> = queuey_sqlx::Store<Work, DB>;

fn outbox_checks(worker: &WorkerHandle) -> Vec<CheckState> {
    worker.health().checks.iter().filter(|check| check.name == "outbox").map(|check| check.state).collect()
}

async fn enqueue<DB: Db>(store: &Application<DB>) -> Result<UniqueJob> {
    let mut tx = store.pool.begin().await?;
    store.outbox.enqueue_unique(&mut tx, &Order(1), Unique::key(1)).await
}

async fn a_relays_failure_shows_in_workers_on_other_connections<DB: Db>(database: Store<DB>) {
    let (of_store, of_relay, other) = (memory().await, memory().await, memory().await);
    let relay = Relay::new(database.pool.clone(), of_relay.clone()).poll_interval(MOMENT);
    let store = Application::without_relay(database.pool.clone(), of_store).await.unwrap().with_relay(&relay);
    let mut workers = Vec::new();
    for builder in [store.worker(), store.worker_on(other.clone()), store.worker_on(of_relay)] {
        let handler = FnHandler::<Order, _>::new(async |_, _| Ok(()));
        workers.push(builder.handler(handler).build().await.unwrap().handle());
    }
    let stranger = worker(other, async |_, _| Ok(())).build().await.unwrap().handle();
    database.sql("alter table queuey_outbox rename to hidden").await;
    let is_shown = || workers.iter().all(|worker| outbox_checks(worker) == [CheckState::Degraded]);
    until("each worker of the store shows the failure once", is_shown).await;
    assert_eq!(outbox_checks(&stranger), []);
    store.stop().await;
    assert_eq!(outbox_checks(&workers[0]), []);
}

async fn two_stores_leave_each_others_workers_alone<DB: Db>(database: Store<DB>) {
    let (one, other) = (memory().await, memory().await);
    let first = Application::without_relay(database.pool.clone(), one.clone()).await.unwrap();
    let second = Application::without_relay(database.pool.clone(), other.clone()).await.unwrap();
    let without_layer = |backend| worker(backend, async |_, _| Ok(())).build();
    enqueue(&first).await.unwrap();
    drop(without_layer(other).await.unwrap());
    enqueue(&first).await.unwrap();
    // A worker on the store's own backend would still keep the key.
    assert!(matches!(enqueue(&second).await, Err(Error::MissingLayer { job: "order" })));
    let Err(queuey::Error::Build(errors)) = without_layer(one).await else { panic!("the worker was built") };
    assert!(matches!(errors[..], [BuildError::MissingLayer { job: "order", .. }]));
}
