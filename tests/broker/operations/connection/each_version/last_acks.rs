//! A quorum queue applies all acks that precede the close of their channel.

use std::time::Duration;

use queuey::{
    Backend, Envelope,
    operate::Operate,
    ops::{DeadLetters, Filter, OperationProgress, Replay},
    prelude::*,
    queue_settings::QueueKind,
};
use queuey_broker_tests::{
    Admin, Graveyard, Proxy, Running, eventually, is_long, queue_set, shared_broker, unique, until,
};
use queuey_core::backend::{Intake, IntakeOwner};
use queuey_ops::{Move, relocate};
use queuey_tests::simple_queue;
use tokio::{sync::watch, time::sleep};

use crate::fixtures::backend_and_jobs::{job, next};

const JOBS: u16 = 200;

fn quorum(queue: QueueConfig) -> QueueConfig {
    queue.kind(QueueKind::Quorum).prefetch(JOBS)
}

async fn gathering_proxy(url: &str) -> Proxy {
    let proxy = Proxy::start(url).await;
    proxy.gather_acks();
    proxy
}

/// Returns the number of a queue's messages, once no consumer holds any.
async fn count(admin: &Admin, queue: &str) -> u32 {
    eventually("the consumers have left", async || admin.queue(queue).await.unwrap().consumers == 0).await;
    admin.ready(queue).await
}

async fn replay_move_and_remove(name: &str, url: &str) {
    let yard = Graveyard::dig(url, name, QueueKind::Quorum, 0).await;
    let (operator, all) = (yard.backend.clone() as Arc<dyn Operate>, u32::from(JOBS));
    let (admin, dead) = (&yard.admin, yard.dead_queue());
    let other = quorum(simple_queue(format!("{}-other", yard.queue)));
    yard.backend.declare(std::slice::from_ref(&other)).await.unwrap();
    let letters = DeadLetters::open(&yard.backend, &yard.queue).await.unwrap();
    for round in 1..=if is_long() { 100 } else { 3 } {
        yard.bury(0, JOBS.into()).await;
        letters.replay(Replay::of(Filter::new())).await.unwrap();
        assert_eq!([count(admin, &dead).await, count(admin, &yard.queue).await], [0, all], "replay {round}");

        let request = Move::new(&yard.queue, other.clone());
        relocate(&operator, None, &request, &OperationProgress::default()).await.unwrap();
        let counts = [count(admin, &yard.queue).await, count(admin, &other.name).await];
        assert_eq!(counts, [0, round * all], "move {round}");

        yard.bury(0, JOBS.into()).await;
        letters.remove(Filter::new()).await.unwrap();
        assert_eq!(count(admin, &dead).await, 0, "removal {round}");
    }
    admin.delete_all(&other.name, &[]).await;
    admin.delete_all(&yard.queue, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scan_doubles_and_leaves_no_message() {
    replay_move_and_remove("single-acks", &shared_broker()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scan_doubles_and_leaves_no_message_if_its_acks_arrive_together() {
    replay_move_and_remove("gathered-acks", gathering_proxy(&shared_broker()).await.url()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backend_that_closes_with_an_active_consumer_leaves_no_job() {
    let url = shared_broker();
    let (proxy, admin) = (gathering_proxy(&url).await, Admin::new(&url));
    let config = quorum(simple_queue(unique("last-acks", "close")));
    for _ in 0..3 {
        let backend = queuey::connect(proxy.url()).await.unwrap();
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        let jobs: Vec<Envelope> = (0..JOBS).map(|_| job(&config, "one")).collect();
        assert!(backend.publish_many(&jobs).await.iter().all(Result::is_ok));
        let (mut stream, mut deliveries) = (backend.consume(&config).await.unwrap(), Vec::new());
        for _ in 0..JOBS {
            deliveries.push(next(&mut stream).await);
        }
        for delivery in deliveries.into_iter().rev() {
            delivery.ack().await.unwrap();
        }
        backend.close().await.unwrap();
        assert_eq!(count(&admin, &config.name).await, 0);
    }
    admin.delete_all(&config.name, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_and_a_source_that_close_leave_no_message() {
    let url = shared_broker();
    let (proxy, admin) = (gathering_proxy(&url).await, Admin::new(&url));
    let transport = queuey::connect(proxy.url()).await.unwrap().intake_transport();
    let mut intake = Intake::of_job("any", quorum(simple_queue(unique("last-acks", "intake"))), &[]);
    transport.try_bindings(&intake).await.unwrap();
    let publisher = admin.channel().await;
    for owner in [IntakeOwner::Subscription, IntakeOwner::Other].repeat(2) {
        intake.owner = owner;
        let mut consumer = transport.consume_intake(&intake).await.unwrap();
        for _ in 0..JOBS / 2 {
            let (queue, (options, properties)) = (intake.name.as_str().into(), Default::default());
            publisher.basic_publish("".into(), queue, options, b"1", properties).await.unwrap();
            consumer.receive().await.unwrap();
            consumer.ack().await;
        }
        consumer.close().await;
        assert_eq!(count(&admin, &intake.name).await, 0, "{owner:?}");
    }
    admin.delete(&intake.name).await;
}

queue_set!(Set { Plain: quorum, Ordered: |queue| quorum(queue).shards(1) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Plain, name = "plain")]
struct Plain(u16);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Ordered, name = "ordered", key = 0)]
struct Ordered(u16);

/// Stops a worker's consumer while all jobs run, and then ends the jobs in a random order.
///
/// A change of the prefetch stops its consumer as a pause does.
async fn stop_and_finish<J: Job<Queue = Set>>(job: fn(u16) -> J) {
    let url = shared_broker();
    let (proxy, admin) = (gathering_proxy(&url).await, Admin::new(&url));
    let backend = queuey::connect(proxy.url()).await.unwrap();
    backend.declare(&[J::QUEUE.config()]).await.unwrap();
    let producer = Producer::<Set>::new_undeclared(backend.clone());
    let queue = J::QUEUE.config().shard_names().pop().unwrap_or(J::QUEUE.name().to_owned());
    for is_pause in [true, false].repeat(3) {
        producer.try_enqueue_many(&Vec::from_iter((0..JOBS).map(job))).await.unwrap();
        let (may_end, gate) = watch::channel(false);
        let handler = FnHandler::<J, _>::with(gate, async |mut gate: watch::Receiver<bool>, _, _| {
            gate.wait_for(|may_end| *may_end).await.unwrap();
            sleep(Duration::from_millis(fastrand::u64(100..200))).await;
            Ok(())
        });
        let builder = Worker::<Set>::builder(backend.clone()).queues(&[J::QUEUE]);
        let worker = Running::start(builder.handler(handler)).await;
        until("all jobs run", || worker.stats().in_flight == u64::from(JOBS)).await;
        if is_pause {
            worker.handle.pause(J::QUEUE).unwrap();
        } else {
            worker.handle.shutdown();
        }
        may_end.send_replace(true);
        worker.until_ended(JOBS.into()).await;
        assert_eq!(count(&admin, &queue).await, 0, "pause: {is_pause}");
        worker.stop().await;
    }
    for shard in J::QUEUE.config().shard_names() {
        admin.delete(&queuey_core::backend::shard_state_name(&shard)).await;
        admin.delete(&queuey_core::backend::shard_counts_name(J::QUEUE.name())).await;
        admin.delete(&shard).await;
    }
    admin.delete_all(J::QUEUE.name(), &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_and_a_shutdown_leave_no_finished_job() {
    stop_and_finish(Plain).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_and_a_shutdown_leave_no_finished_job_in_a_shard() {
    stop_and_finish(Ordered).await;
}
