//! The lock of an existing queue, and the renewal of bindings.

use std::time::Duration;

use queuey::{CheckState, Source, backend::shard_counts_name, events::ExchangeKind, prelude::*};
use queuey_broker_tests::{Direction, Proxy, Running, eventually, queue_set, until};
use tokio::time;

use super::{Runs, Scene};

/// Returns the number of frames with this name that have passed the proxy.
fn count(proxy: &Proxy, direction: Direction, name: &str) -> usize {
    proxy.frames().iter().filter(|frame| (frame.direction, frame.name) == (direction, name)).count()
}

/// Returns a new proxy, and the builder of a worker behind it.
async fn behind_proxy<Q: QueueSet>(scene: &Scene) -> (Proxy, WorkerBuilder<Q>) {
    let proxy = Proxy::start(&scene.url).await;
    let backend = Arc::new(RabbitMqBackend::connect(proxy.url()).await.unwrap());
    (proxy, Worker::<Q>::builder(backend).control(false).close_backend_on_shutdown(true))
}

#[tokio::test(flavor = "multi_thread")]
async fn one_worker_at_a_time_moves_keyed_jobs_and_the_waiting_worker_is_healthy() {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "post", key = account)]
    struct Post {
        account: u32,
    }
    let Some(scene) = Scene::new(Set::Work, "test.lock").await else { return };
    scene.admin.declare(&scene.other, Default::default()).await.unwrap();
    let runs = Runs::<Post>::new();
    let start = async || {
        let (proxy, builder) = behind_proxy::<Set>(&scene).await;
        let source = Source::queue(&scene.other).json::<Post>();
        (proxy, Running::start(builder.handler(runs.handler()).source(source)).await)
    };
    let consumers = async || scene.admin.queue(&scene.other).await.unwrap().consumers;
    let publish = || scene.admin.publish(&scene.other, br#"{"account":1}"#, Default::default());
    let (first_proxy, first) = start().await;
    publish().await;
    runs.at_least(1).await;

    // The broker refuses a lock by closing the channel.
    let (second_proxy, second) = start().await;
    let refusals = || count(&second_proxy, Direction::ToClient, "channel.close");
    let before = refusals();
    eventually("the second worker has tried", async || refusals() > before || consumers().await > 1).await;
    assert_eq!(consumers().await, 1);

    first_proxy.refuse_new().await;
    first_proxy.cut();
    publish().await;
    until("the second worker has moved a message", || {
        runs.all().iter().any(|(_, context, _)| context.job_id != runs.all()[0].1.job_id)
    })
    .await;
    first_proxy.accept_new().await;
    let is_healthy = || first.handle.health().checks.iter().all(|check| check.state == CheckState::Ok);
    until("the first worker is healthy without the lock", is_healthy).await;
    assert_eq!(consumers().await, 1);

    tokio::join!(first.stop(), second.stop());
    let shards = Set::Work.config().shard_names().into_iter();
    let shards = shards.flat_map(|shard| [format!("{shard}.state"), shard]);
    for queue in shards.chain([shard_counts_name(scene.queue)]) {
        scene.admin.delete(&queue).await;
    }
    scene.end(&[]).await;
}

#[tokio::test]
async fn a_binding_returns_within_a_minute_after_its_exchange_was_recreated() {
    queue_set!(Set { Work });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "greet", on(exchange = "test.renewal", key = "joined"))]
    struct Greet(u32);
    let Some(scene) = Scene::new(Set::Work, "test.renewal").await else { return };
    let (runs, producer) = (Runs::<Greet>::new(), scene.producer::<Set>().await);
    producer.declare_exchange(scene.exchange, ExchangeKind::Direct).await.unwrap();
    let (proxy, builder) = behind_proxy::<Set>(&scene).await;
    let worker = Running::start(builder.handler(runs.handler())).await;
    scene.publish("joined", b"1", Default::default()).await;
    runs.at_least(1).await;
    until("the event and its job have their acks", || count(&proxy, Direction::ToBroker, "basic.ack") >= 2)
        .await;

    scene.admin.delete_exchange(scene.exchange).await;
    producer.declare_exchange(scene.exchange, ExchangeKind::Direct).await.unwrap();
    let (binds, connections) = (count(&proxy, Direction::ToClient, "queue.bind-ok"), proxy.connections());
    time::pause();
    time::advance(Duration::from_secs(60)).await;
    time::resume();
    until("the worker binds again", || count(&proxy, Direction::ToClient, "queue.bind-ok") > binds).await;
    scene.publish("joined", b"2", Default::default()).await;
    assert_eq!(runs.at_least(2).await[1].0.0, 2);
    assert_eq!(proxy.connections(), connections, "a new subscription has bound the queue");

    worker.stop().await;
    scene.end(&["greet"]).await;
}
