//! Events of a producer and of an outbox, and exchanges that are missing.

use std::time::Duration;

use futures_util::future::join_all;
use queuey::{Error, Event, events::ExchangeKind, prelude::*};
use queuey_broker_tests::{eventually, queue_set};
use queuey_sqlx::Relay;
use uuid::Uuid;

use super::{Runs, Scene, Sqlite};

#[tokio::test(flavor = "multi_thread")]
async fn an_event_needs_its_exchange_and_a_subscriber_unless_it_allows_none() {
    queue_set!(Set { Work });
    #[derive(Serialize, Event)]
    #[event(exchange = "test.routes", key = "order.{order}")]
    struct Shipped {
        order: u64,
    }
    #[derive(Serialize, Event)]
    #[event(exchange = "test.routes", key = "viewed", allow_no_subscriber = true)]
    struct Viewed {
        page: u64,
    }
    let scene = Scene::new(Set::Work, "test.routes").await;
    let producer = scene.producer::<Set>().await;
    let is_unroutable = |result: &queuey::Result<Uuid>| matches!(result, Err(Error::Unroutable { queue, .. }) if queue == "exchange:test.routes");

    // The broker closes the channel for a missing exchange, which must not fail the jobs beside the event.
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "pack")]
    struct Pack;
    let results = join_all([
        producer.enqueue(&Pack),
        producer.publish(&Shipped { order: 1 }),
        producer.publish(&Viewed { page: 1 }),
        producer.enqueue(&Pack),
    ])
    .await;
    assert!(
        results[1..3].iter().all(is_unroutable) && results[0].is_ok() && results[3].is_ok(),
        "{results:?}"
    );

    producer.declare_exchange(scene.exchange, ExchangeKind::Topic).await.unwrap();
    scene.subscribe("order.1").await;
    producer.publish(&Viewed { page: 1 }).await.unwrap();
    let results = join_all([2, 1, 3].map(|order| producer.publish(&Shipped { order }))).await;
    assert!(is_unroutable(&results[0]) && results[1].is_ok() && is_unroutable(&results[2]), "{results:?}");
    assert_eq!(scene.admin.ready(&scene.other).await, 1);
    scene.end(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_is_not_built_if_the_exchange_of_a_job_is_missing() {
    queue_set!(Set { Work });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "welcome", on(exchange = "test.missing", key = "user.created"))]
    struct Welcome;
    let scene = Scene::new(Set::Work, "test.missing").await;
    for _ in 0..2 {
        let built = scene.worker::<Set>().handler(Runs::<Welcome>::new().handler()).build().await;
        let error = format!("{:#}", anyhow::Error::new(built.map(drop).unwrap_err()));
        assert!(error.contains("`test.missing`") && error.contains("declare"), "{error}");
    }
    scene.end(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_keeps_a_committed_event_until_it_has_a_subscriber() {
    queue_set!(Set { Work });
    #[derive(Serialize, Event)]
    #[event(exchange = "test.outbox", key = "order.shipped")]
    struct Shipped {
        order: u64,
    }
    let scene = Scene::new(Set::Work, "test.outbox").await;
    let database = Sqlite::new().await;
    let pool = &database.pool;
    let enqueuer = database.enqueuer::<Set>().await;
    let mut tx = pool.begin().await.unwrap();
    enqueuer.on(&mut tx).publish(&Shipped { order: 1 }).await.unwrap();
    tx.rollback().await.unwrap();
    let mut tx = pool.begin().await.unwrap();
    let id = enqueuer.on(&mut tx).publish(&Shipped { order: 2 }).await.unwrap();
    tx.commit().await.unwrap();

    let relay = Relay::new(pool.clone(), scene.backend.clone()).retry_pause(Duration::from_millis(10));
    scene.producer::<Set>().await.declare_exchange(scene.exchange, ExchangeKind::Direct).await.unwrap();
    assert_eq!(relay.run_once().await.unwrap(), 0);
    scene.subscribe("order.shipped").await;
    eventually("the event is relayed", async || relay.run_once().await.unwrap() == 1).await;

    let [event] = &scene.admin.take_all(&scene.other).await[..] else { panic!("not exactly one event") };
    assert_eq!(event.body, br#"{"order":2}"#);
    assert_eq!(*event.properties.message_id(), Some(id.to_string().into()));
    assert_eq!(*event.properties.delivery_mode(), Some(2));
    scene.end(&[]).await;
}
