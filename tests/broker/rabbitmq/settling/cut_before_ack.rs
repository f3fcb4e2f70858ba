//! Tests that a cut between a successor's confirm and the original's ack does not duplicate the job.

use futures_util::{StreamExt, future::join_all};
use queuey::prelude::*;
use queuey_broker_tests::{
    Admin, Direction, Fault, Frame, Proxy, Running, eventually, queue_set, shared_broker, unique, until,
};
use queuey_core::Settlement;
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, clear, connect, drain, job, next};

/// Number of times that the connection is cut in a row.
const CUTS: usize = 3;

const ACK: &str = "basic.ack";

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_is_the_only_message_though_the_acknowledgement_of_its_original_is_cut_off() {
    let url = shared_broker();
    // Two enqueues under one job id are two jobs.
    join_all([1, 2].map(|enqueues| copy_and_cut(&url, enqueues))).await;
}

async fn copy_and_cut(url: &str, enqueues: usize) {
    let (admin, proxy) = (Admin::new(url), Proxy::start(url).await);
    let (backend, events) = connect(proxy.url(), RabbitMqOptions::default()).await;
    let config = simple_queue(unique("successors", &enqueues.to_string()));
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let envelope = job(&config, "a");
    for _ in 0..enqueues {
        backend.publish(&envelope, None).await.unwrap();
    }
    let mut stream = backend.consume(&config).await.unwrap();
    for cuts in 0..CUTS {
        let mut deliveries = Vec::new();
        for _ in 0..enqueues {
            deliveries.push(next(&mut stream).await);
        }
        let is_consume = |frame: &&Frame| frame.name == "basic.consume";
        let connection = proxy.frames().iter().rfind(is_consume).unwrap().connection;
        // A cut during an unconfirmed publish may duplicate the job. So only one delivery is settled, and only after
        // the backend has acknowledged the original of the previous round.
        until("the original is acknowledged", || cuts == 0 || count_acks(&proxy, connection) > 0).await;
        plan_cut(&proxy, connection);
        let delivery = deliveries.remove(0);
        let next = delivery.envelope().redelivered();
        let _ = delivery.settle(Settlement::Redeliver { next }).await;
        eventually("the connection is cut", async || events.lost() > cuts).await;
    }
    let mut copies = drain(&mut stream, enqueues).await.len();
    while let Ok(delivery) = tokio::time::timeout(2 * SECOND, stream.next()).await {
        let delivery = delivery.unwrap().unwrap();
        copies += 1;
        delivery.ack().await.unwrap();
    }
    assert_eq!((copies, admin.ready(&config.name).await), (enqueues, 0), "copies, ready");
    drop(stream);
    clear(&backend, &admin, &[&config.name], &[]).await;
}

/// Cuts the connection before the next acknowledgement.
fn plan_cut(proxy: &Proxy, connection: usize) {
    let ordinal = count_acks(proxy, connection) + 1;
    proxy.plan(Frame { connection, direction: Direction::ToBroker, name: ACK, ordinal }, Fault::CutBefore);
}

fn count_acks(proxy: &Proxy, connection: usize) -> usize {
    let wanted = (connection, Direction::ToBroker, ACK);
    proxy.frames().iter().filter(|frame| (frame.connection, frame.direction, frame.name) == wanted).count()
}

// With two deliveries, the ack of one could cause a cut while the copy of the other is unconfirmed.
queue_set!(Set { Work: |queue| queue.prefetch(1) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

#[tokio::test(flavor = "multi_thread")]
async fn a_redelivered_job_succeeds_once_though_no_acknowledgement_gets_through_for_a_while() {
    let url = shared_broker();
    let (admin, proxy) = (Admin::new(&url), Proxy::start(&url).await);
    let (backend, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    producer.enqueue(&Task).await.unwrap();
    // From now on the broker flags the job as redelivered, so that the worker replaces it by a copy.
    assert_eq!(admin.look_at_all(Set::Work.name()).await.len(), 1);
    backend.skip_renewals();
    // Only the connection that consumes acknowledges anything.
    let last = proxy.connections() + CUTS;
    (1..=last).for_each(|connection| plan_cut(&proxy, connection));

    let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).handler(handler)).await;
    until("an acknowledgement is through", || {
        proxy.frames().iter().any(|frame| frame.connection > last && frame.name == ACK)
    })
    .await;
    // That acknowledgement may be of the original, whose copy has yet to run.
    worker.until_ended(1).await;
    let handle = worker.handle.clone();
    worker.stop().await;
    backend.close().await.unwrap();
    let left = admin.take_all(Set::Work.name()).await.len();
    assert!(proxy.struck().len() >= CUTS, "{:?}", proxy.struck());
    assert_eq!((handle.stats().succeeded, left), (1, 0), "successes, messages left");
    admin.delete_all(Set::Work.name(), &[]).await;
}
