//! Workers lose their connections or end while they move events.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use futures_util::future::try_join_all;
use queuey::{Event, prelude::*};
use queuey_broker_tests::{Direction, Proxy, Running, eventually, is_long, queue_set, until};
use queuey_core::backend::shard_counts_name;
use tokio::time::sleep;

use super::{Runs, Scene};
use crate::settling::{confirm_before_ack::MOMENT, confirm_before_ack::hold_up_next_publish};

const ACCOUNTS: u32 = 20;

queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum).shards(2).prefetch(40).redelivery_limit(20) });

#[derive(Clone, Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "book", key = account, on(exchange = "test.cuts", key = "paid", declare = "direct"))]
struct Book {
    account: u32,
    number: u32,
}

#[derive(Serialize, Event)]
#[event(exchange = "test.cuts", key = "paid")]
struct Paid {
    account: u32,
    number: u32,
}

async fn start(url: &str, runs: &Runs<Book>) -> (Proxy, Running) {
    let proxy = Proxy::start(url).await;
    let backend = Arc::new(RabbitMqBackend::connect(proxy.url()).await.unwrap());
    let builder = Worker::<Set>::builder(backend).control(false).close_backend_on_shutdown(true);
    (proxy, Running::start(builder.handler(runs.handler())).await)
}

#[tokio::test(flavor = "multi_thread")]
async fn events_with_keys_stay_complete_and_in_order_despite_cuts_and_ended_workers() {
    let scene = Scene::new(Set::Work, "test.cuts").await;
    let (rounds, per_round) = if is_long() { (20, 25) } else { (6, 4) };
    let (runs, producer) = (Runs::<Book>::new(), scene.producer::<Set>().await);
    let have_run = |numbers: u32| {
        let runs = runs.0.lock().unwrap();
        let distinct: HashSet<_> = runs.iter().map(|(job, ..)| (job.account, job.number)).collect();
        distinct.len() >= (numbers * ACCOUNTS) as usize
    };
    let publish = async |number: u32| {
        try_join_all((0..ACCOUNTS).map(|account| producer.publish(&Paid { account, number }))).await.unwrap();
    };
    let (mut proxy, mut worker) = start(&scene.url, &runs).await;
    publish(0).await;
    let mut published = 1;
    for round in 0..rounds {
        until("all events so far have run", || have_run(published)).await;
        // Either fault keeps the next events in the middle of their move.
        match round % 3 {
            0 => hold_up_next_publish(&proxy),
            _ => proxy.set_latency(Direction::ToClient, Duration::from_millis(30)),
        }
        for _ in 0..per_round {
            publish(published).await;
            published += 1;
        }
        match round % 3 {
            0 => {
                until("a job is held up", || !proxy.struck().is_empty() || have_run(published)).await;
                sleep(MOMENT).await;
                proxy.refuse_new().await;
                proxy.cut();
                worker.cut_off().await;
                (proxy, worker) = start(&scene.url, &runs).await;
            }
            1 => {
                sleep(Duration::from_millis(fastrand::u64(..60))).await;
                proxy.cut();
                proxy.set_latency(Direction::ToClient, Duration::ZERO);
            }
            _ => {
                let (next, _) = tokio::join!(start(&scene.url, &runs), worker.stop());
                (proxy, worker) = next;
            }
        }
    }
    until("all events have run", || have_run(published)).await;
    let intake = format!("{}.intake.book", scene.queue);
    eventually("the intake queue is empty", async || scene.admin.ready(&intake).await == 0).await;
    worker.stop().await;

    let (all, mut ids) = (runs.all(), HashMap::<u32, Vec<_>>::new());
    for (Book { account, number }, context, _) in &all {
        let (ids, number) = (ids.entry(*account).or_default(), *number as usize);
        assert!(number <= ids.len(), "event {number} of account {account} ran before event {}", ids.len());
        if number == ids.len() {
            ids.push(context.job_id);
        }
        assert_eq!(ids[number], context.job_id, "a duplicate has another id");
    }
    let distinct: HashSet<_> = ids.values().flatten().collect();
    assert_eq!(distinct.len(), (published * ACCOUNTS) as usize);
    println!("{} events ran {} times", distinct.len(), all.len());

    let shards = Set::Work.config().shard_names().into_iter();
    let shards = shards.flat_map(|shard| [format!("{shard}.state"), shard]);
    for queue in shards.chain([shard_counts_name(scene.queue), intake]) {
        scene.admin.delete(&queue).await;
    }
    scene.end(&[]).await;
}
