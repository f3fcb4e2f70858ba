//! Tests on a three-node cluster: confirmed jobs finish even if a node fails.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

mod worker_coordination;
mod clearing;
mod events;
mod load;
#[path = "../rabbitmq/order/worker_processes.rs"]
mod ordered_fleet;
mod pausing;
mod replay;
#[path = "../rabbitmq/schedules/worker_processes.rs"]
#[allow(dead_code, reason = "it is that of the recurring jobs, which die in more ways")]
mod scene;
mod schedules;
mod unreachable;

use std::time::{Duration, Instant};

use queuey::prelude::*;
use queuey::queue_settings::QueueKind::{Classic, Quorum};
use queuey_broker_tests::{Cluster, Node, Running, eventually, is_long, queue_set, until};
use queuey_core::control::control_name;

use crate::load::{Fault, Which, load};

const SECOND: Duration = Duration::from_secs(1);

/// The broker replies differently about a node's queues once the node has been down for a minute.
const LONG_OUTAGE: Duration = Duration::from_secs(70);

#[tokio::test(flavor = "multi_thread")]
async fn jobs_finish_when_the_queue_leader_fails() {
    load(Quorum, &[Fault::Crash(Which::Leader, 10 * SECOND)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_finish_when_the_connected_node_fails() {
    load(Quorum, &[Fault::Crash(Which::Ours, 10 * SECOND)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_finish_when_nodes_are_cut_off() {
    // After 75 s at most, both sides of a partition consider each other down.
    let last = if is_long() { 80 * SECOND } else { Duration::ZERO };
    let partitions =
        [(Which::Leader, Duration::ZERO), (Which::Ours, Duration::ZERO), (Which::Consumer, last)];
    load(Quorum, &partitions.map(|(which, time)| Fault::Partition(which, time))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_finish_after_disk_alarms() {
    load(Quorum, &[Which::Ours, Which::Unused].map(|which| Fault::DiskAlarm(which, 6 * SECOND))).await;
}

/// Waits until a check of the worker's health has `reason` in its detail.
async fn until_health_names(worker: &Running, reason: &str) {
    let began = Instant::now();
    let has_reason = || worker.handle.health().checks.iter().any(|check| check.detail.contains(reason));
    until(&format!("health says `{reason}`"), has_reason).await;
    println!("health says `{reason}` after {:.1?}", began.elapsed());
    assert!(began.elapsed() < 40 * SECOND, "health was as slow as the broker");
}

/// Declares tests that run [`load`] only in a long run.
macro_rules! long_loads {
    ($($name:ident: $kind:expr, $($fault:expr),+;)+) => {$(
        #[tokio::test(flavor = "multi_thread")]
        #[ignore = "long: scripts/test --all"]
        async fn $name() {
            load($kind, &[$($fault),+]).await;
        }
    )+};
}

long_loads! {
    jobs_finish_when_the_queue_leader_stays_down: Quorum, Fault::Crash(Which::Leader, LONG_OUTAGE);
    jobs_finish_when_the_connected_node_stays_down: Quorum, Fault::Crash(Which::Ours, LONG_OUTAGE);
    jobs_finish_when_nodes_freeze: Quorum,
        Fault::Freeze(Which::Leader, 40 * SECOND), Fault::Freeze(Which::Ours, 40 * SECOND);
    jobs_finish_when_each_node_restarts: Quorum, Fault::RestartEach;
    jobs_finish_when_the_node_of_a_classic_queue_fails: Classic, Fault::Crash(Which::Leader, 15 * SECOND);
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_keep_their_order_while_workers_change_on_three_nodes() {
    let cluster = Cluster::start().await;
    let urls = cluster.members().iter().map(|node| node.url().to_owned());
    ordered_fleet::run_with_changing_workers(urls.collect()).await;
}

queue_set!(Shop { Here: |queue| queue.kind(Quorum), There });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Here, name = "here")]
struct Here;

#[derive(Serialize, Deserialize, Default, Job)]
#[job(queue = Shop::There, name = "there", every = "1h")]
struct There;

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_starts_though_the_node_of_one_of_its_queues_was_stopped() {
    a_worker_starts_without(Node::stop).await;
}

/// On 4.3 a declare then gets no reply for a minute.
#[tokio::test(flavor = "multi_thread")]
async fn a_worker_starts_though_the_node_of_one_of_its_queues_has_crashed() {
    a_worker_starts_without(Node::kill9).await;
}

/// Takes down the node of a classic queue with `go_away`, and checks that a worker still starts.
async fn a_worker_starts_without(go_away: impl AsyncFn(&Node)) {
    let cluster = Cluster::start().await;
    let [ours, _, theirs] = cluster.members() else { panic!("three members") };
    // A queue lives on the node on which it was declared.
    let elsewhere = Arc::new(RabbitMqBackend::connect(theirs.url()).await.unwrap());
    let there = Producer::<Shop>::new(elsewhere.clone()).await.unwrap();
    there.enqueue(&There).await.unwrap();
    // The same applies to the hold queues, the schedule queue and the control log.
    elsewhere.prepare_holds(&[Shop::There.config()]).await.unwrap();
    elsewhere.prepare_schedules(&[Shop::There.config()]).await.unwrap();
    elsewhere.prepare_control(&control_name(Shop::all().iter().map(QueueSet::name))).await.unwrap();
    elsewhere.close().await.unwrap();
    go_away(theirs).await;
    let backend = Arc::new(RabbitMqBackend::connect(ours.url()).await.unwrap());
    let producer = Producer::<Shop>::new(backend.clone()).await.unwrap();
    let builder = Worker::<Shop>::builder(backend.clone())
        .control(true)
        .handler(FnHandler::<Here, _>::new(async |_, _| Ok(())))
        .handler(FnHandler::<There, _>::new(async |_, _| Ok(())));
    let worker = Running::start(builder).await;
    // A quorum queue may nack publishes until it has elected a new leader.
    eventually("it is enqueued", async || producer.enqueue(&Here).await.is_ok()).await;
    worker.until_ended(1).await;
    theirs.restart().await;
    worker.until_ended(2).await;
    worker.stop().await;
    backend.close().await.unwrap();
}
