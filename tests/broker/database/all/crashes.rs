//! Relays, workers, brokers and databases that are killed under load.

use std::{ops::Range, time::Duration};

use queuey::prelude::*;
use queuey_broker_tests::{Admin, Node, Proxy, eventually, is_long, shared_broker};
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};

use crate::{
    DB,
    jobs::{MOMENT, Work, envelope, rabbit},
    orders::Orders,
    process::{Process, STEPS},
    test_database::Store,
};

#[derive(Debug, Clone, Copy)]
enum Victim {
    /// The relay and the worker, and with them SQLite.
    Process,
    /// The node in the long form, and only its connections in the short form.
    Broker,
    Database,
}

/// Returns the faults. The step `None` is a random moment. The short form hits each server at only one step.
fn faults() -> Vec<(Victim, Option<&'static str>)> {
    let steps: Vec<_> = STEPS.map(Some).into_iter().chain([None]).collect();
    let mut faults: Vec<_> = steps.iter().map(|step| (Victim::Process, *step)).collect();
    for victim in [Victim::Broker, Victim::Database] {
        let chosen = fastrand::choose_multiple(&steps, if is_long() { steps.len() } else { 1 });
        faults.extend(chosen.into_iter().map(|step| (victim, *step)));
    }
    fastrand::shuffle(&mut faults);
    faults
}

#[tokio::test]
async fn crashes_lose_no_committed_job_and_run_no_rolled_back_job() {
    let store = Store::<DB>::dedicated().await;
    let node = if is_long() { Some(Node::start().await) } else { None };
    let url = node.as_ref().map_or_else(shared_broker, |node| node.url().to_owned());
    rabbit(&url).await.close().await.unwrap();
    if let Some(node) = &node {
        node.flush().await;
    }
    let (proxy, faults) = (Proxy::start(&url).await, faults());
    let each = if is_long() { 1_000_usize.div_ceil(faults.len()) } else { 30 };
    let random_pause = || sleep(Duration::from_millis(fastrand::u64(0..if is_long() { 1_000 } else { 300 })));
    let shop = Orders::open(&store.pool, &store.url).await;
    for (round, &(victim, step)) in faults.iter().enumerate() {
        println!("killing {victim:?} at {step:?}");
        let strike = async {
            let mut process = Process::start(&store.url, proxy.url(), step.unwrap_or("taken"));
            process.reached().await;
            if step.is_none() {
                process.resume();
                random_pause().await;
            }
            match (victim, &node, store.server.clone()) {
                (Victim::Process, ..) | (Victim::Database, _, None) => return,
                (Victim::Database, _, Some(server)) => spawn_blocking(move || server.crash()).await.unwrap(),
                (Victim::Broker, None, _) => proxy.cut(),
                (Victim::Broker, Some(node), _) => {
                    node.kill9().await;
                    process.resume();
                    node.restart().await;
                }
            }
            process.resume();
            random_pause().await;
        };
        tokio::join!(place_orders(&shop, round * each..(round + 1) * each), strike);
    }
    let orders = store.facts("order").await;
    assert!(orders.len() >= faults.len() * each * 2 / 3);
    // Each fact has the job id, so a copy under another id would be an extra effect.
    assert_eq!(drain(&store, &url).await, orders);
}

/// Runs one transaction per order, and rolls back every third. Repeats a transaction that fails.
async fn place_orders(shop: &Orders<DB>, orders: Range<usize>) {
    for order in orders {
        eventually("the transaction ends", async || shop.place(order, order % 3 != 2).await.is_ok()).await;
    }
}

#[tokio::test]
async fn duplicates_and_killed_workers_leave_each_effect_once() {
    let store = Store::<DB>::dedicated().await;
    let url = shared_broker();
    let jobs: Vec<_> = (0..if is_long() { 400 } else { 150 }).map(envelope).collect();
    let mut copies: Vec<_> = jobs.iter().flat_map(|job| vec![job.clone(); fastrand::usize(1..=4)]).collect();
    // Some copies run at the same time, and others after their job has finished.
    copies.chunks_mut(100).for_each(fastrand::shuffle);
    rabbit(&url).await.publish_many(&copies).await.into_iter().for_each(Result::unwrap);

    let admin = Admin::new(&url);
    let kill = async || {
        for _ in 0..if is_long() { 100 } else { 8 } {
            if admin.ready(Work.name()).await <= 40 {
                break;
            }
            let mut process = Process::start(&store.url, &url, "marked");
            // The other worker may take all remaining jobs.
            let _ = timeout(Duration::from_secs(2), process.reached()).await;
            process.resume();
            sleep(Duration::from_millis(if is_long() { 1_000 } else { 300 })).await;
        }
    };
    tokio::join!(kill(), kill());

    let mut expected: Vec<_> = jobs.iter().map(|job| format!("{} {}", job.payload, job.job_id)).collect();
    expected.sort();
    assert_eq!(drain(&store, &url).await, expected);
}

/// Runs all remaining jobs and duplicates, deletes the queue, and returns the effects.
async fn drain(store: &Store<DB>, url: &str) -> Vec<String> {
    let admin = Admin::new(url);
    let is_empty =
        || async { store.count("queuey_outbox").await == 0 && admin.ready(Work.name()).await == 0 };
    eventually("no job is left", || async {
        let mut process = Process::start(&store.url, url, "taken");
        process.resume();
        // The time limit applies to each step of progress, so a large backlog may take longer.
        while !is_empty().await {
            let before = store.count("facts").await;
            sleep(MOMENT * 20).await;
            eventually("jobs finish", || async { is_empty().await || store.count("facts").await > before })
                .await;
        }
        sleep(MOMENT * 60).await;
        // Unacknowledged jobs become visible only without a consumer.
        drop(process);
        eventually("the consumer is gone", || async {
            admin.queue(Work.name()).await.unwrap().consumers == 0
        })
        .await;
        is_empty().await
    })
    .await;
    admin.delete_all(Work.name(), &[]).await;
    store.facts("effect").await
}
