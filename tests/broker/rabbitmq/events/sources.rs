//! The lock and the arguments of an existing queue, and the renewal of bindings.

use std::time::Duration;

use lapin::types::AMQPValue;
use queuey::{Source, events::ExchangeKind, prelude::*, worker_monitoring::CheckState};
use queuey_broker_tests::{Direction, Fault, Frame, Proxy, Running, eventually, queue_set, until};
use queuey_core::backend::shard_counts_name;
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

async fn delete_shards(scene: &Scene, queue: &QueueConfig) {
    let shards = queue.shard_names().into_iter().flat_map(|shard| [format!("{shard}.state"), shard]);
    for queue in shards.chain([shard_counts_name(scene.queue)]) {
        scene.admin.delete(&queue).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_worker_at_a_time_moves_keyed_jobs_and_the_waiting_worker_is_healthy() {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "post", key = account)]
    struct Post {
        account: u32,
    }
    let scene = Scene::new(Set::Work, "test.lock").await;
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

    // A waiting worker counts the source's consumers with a passive declare.
    let (second_proxy, second) = start().await;
    until("the second worker runs", || second.handle.health().ready).await;
    let polls = || count(&second_proxy, Direction::ToClient, "queue.declare-ok");
    let before = polls();
    eventually("the second worker has polled", async || polls() > before + 1 || consumers().await > 1).await;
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
    delete_shards(&scene, &Set::Work.config()).await;
    scene.end(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_leaves_its_source_when_only_the_connection_of_the_lock_is_lost() {
    queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(1) });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "book", key = account)]
    struct Book {
        account: u32,
    }
    let scene = Scene::new(Set::Work, "test.lost-lock").await;
    scene.admin.declare(&scene.other, Default::default()).await.unwrap();
    let (runs, proxy) = (Runs::<Book>::new(), Proxy::start(&scene.url).await);
    let backend = Arc::new(RabbitMqBackend::connect(proxy.url()).await.unwrap());
    let builder = Worker::<Set>::builder(backend.clone()).control(false).close_backend_on_shutdown(true);
    let source = Source::queue(&scene.other).json::<Book>();
    let worker = Running::start(builder.handler(runs.handler()).source(source)).await;
    scene.admin.publish(&scene.other, br#"{"account":1}"#, Default::default()).await;
    runs.at_least(1).await;

    // Further locks reveal the connection, and then cut it.
    let _probe = backend.try_lock(scene.queue, "probe").await.unwrap();
    let last = *proxy.frames().iter().rfind(|frame| frame.name == "queue.declare").unwrap();
    proxy.refuse_new().await;
    proxy.plan(Frame { ordinal: last.ordinal + 1, ..last }, Fault::CutBefore);
    let _ = backend.try_lock(scene.queue, "cut").await;
    let consumers = async || scene.admin.queue(&scene.other).await.unwrap().consumers;
    eventually("the source has no consumer", async || consumers().await == 0).await;
    proxy.accept_new().await;
    eventually("the worker has the source again", async || consumers().await == 1).await;

    worker.stop().await;
    delete_shards(&scene, &Set::Work.config()).await;
    scene.end(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_publisher_can_declare_a_queue_that_a_source_has_created_with_its_arguments() {
    queue_set!(Set { Work });
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "count")]
    struct Count(u32);
    let scene = Scene::new(Set::Work, "test.arguments").await;
    let source = Source::queue(&scene.other).map(|message| message.json().map(Count));
    let source = source.argument("x-dead-letter-exchange", "dlx").argument("x-max-length", 9);
    let (runs, (_proxy, builder)) = (Runs::<Count>::new(), behind_proxy::<Set>(&scene).await);
    let worker = Running::start(builder.handler(runs.handler()).source(source)).await;
    let mut arguments = lapin::types::FieldTable::default();
    arguments.insert("x-dead-letter-exchange".into(), AMQPValue::LongString("dlx".into()));
    arguments.insert("x-max-length".into(), AMQPValue::LongInt(9));
    scene.admin.declare(&scene.other, arguments).await.unwrap();
    scene.admin.publish(&scene.other, b"7", Default::default()).await;
    assert_eq!(runs.at_least(1).await[0].0.0, 7);
    worker.stop().await;
    scene.end(&[]).await;
}

#[tokio::test]
async fn a_binding_returns_within_a_minute_after_its_exchange_was_recreated() {
    queue_set!(Set { Work });
    const EXCHANGE: &str = "test.renewal";
    #[derive(Clone, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "greet", on(exchange = EXCHANGE, key = "joined"))]
    struct Greet(u32);
    let scene = Scene::new(Set::Work, EXCHANGE).await;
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
    let binds = count(&proxy, Direction::ToClient, "queue.bind-ok");
    let subscriptions = || count(&proxy, Direction::ToBroker, "basic.consume");
    let subscriptions_before = subscriptions();
    time::pause();
    time::advance(Duration::from_secs(60)).await;
    time::resume();
    until("the worker binds again", || count(&proxy, Direction::ToClient, "queue.bind-ok") > binds).await;
    scene.publish("joined", b"2", Default::default()).await;
    assert_eq!(runs.at_least(2).await[1].0.0, 2);
    assert_eq!(subscriptions(), subscriptions_before, "a new subscription has bound the queue");

    worker.stop().await;
    scene.end(&["greet"]).await;
}
