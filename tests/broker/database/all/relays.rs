//! Relays beside each other, beside a full queue, and across a change of queues.

use std::time::{Duration, Instant};

use lapin::types::{AMQPValue, FieldTable};
use queuey::{
    Chain, Envelope,
    prelude::*,
    queue_settings::QueueKind,
    worker_monitoring::{BackendProbe, CheckState},
};
use queuey_broker_tests::{Admin, Running, Scraped, eventually, shared_broker, until};
use queuey_sqlx::{Error, Relay};
use serde_json::value::to_raw_value;
use tokio::time::sleep;

use crate::{
    DB,
    gate::Gate,
    jobs::{HOUR, MOMENT, Order, Work, memory, rabbit, worker},
    test_database::{Db, Store},
};

fn ordered(queue: QueueConfig, shards: u16) -> QueueConfig {
    queue.kind(QueueKind::Quorum).shards(shards)
}

reindex_on!(Ledger Book "ledger", |queue| ordered(queue, 1));
reindex_on!(Wider WiderBook "ledger", |queue| ordered(queue, 4));
reindex_on!(Later LaterBook "later", |queue| ordered(queue, 4).drains("ledger"));

/// Returns the numbers of the jobs of one key, in the order of the queue.
pub(crate) fn numbers(backend: &MemoryBackend, key: usize) -> Vec<usize> {
    let jobs = backend.pending(Ledger).into_iter().map(|job| job.decode::<Book>().unwrap());
    jobs.filter(|job| job.0 == key).map(|job| job.1).collect()
}

#[tokio::test]
async fn a_missing_queue_keeps_the_order_of_a_key() {
    let store = Store::<DB>::shared().await;
    let backend = memory().await;
    let relay = || Relay::new(store.pool.clone(), backend.clone()).retry_pause(HOUR);
    store.enqueue(&Book(0, 1), EnqueueOptions::now()).await;
    for _ in 0..12 {
        assert_eq!(relay().run_once().await.unwrap(), 0);
    }
    backend.declare(&[Ledger.config()]).await.unwrap();
    store.enqueue(&Book(0, 2), EnqueueOptions::now()).await;
    relay().run_once().await.unwrap();
    assert_eq!(numbers(&backend, 0), [1, 2]);
}

#[tokio::test]
async fn a_full_queue_keeps_its_order_and_holds_up_no_other_queue() {
    let store = Store::<DB>::shared().await;
    let url = shared_broker();
    let (admin, backend, full) = (Admin::new(&url), rabbit(&url).await, format!("{}.full", Work.name()));
    let mut limited = FieldTable::default();
    limited.insert("x-max-length".into(), AMQPValue::LongInt(3));
    limited.insert("x-overflow".into(), AMQPValue::LongString("reject-publish".into()));
    let shard = format!("{full}.s1.0");
    for queue in [&full, &shard] {
        admin.declare(queue, limited.clone()).await.unwrap();
    }
    let row = |number: usize, field: &str| {
        let job = Envelope::raw("job", &full, to_raw_value(&number).unwrap());
        let body = String::from_utf8(job.to_bytes()).unwrap();
        format!("(1, '{}{field}}}')", &body[..body.len() - 1])
    };
    let key = r#","order_key":{"key":"k","shards":1}"#;
    let rows = Vec::from_iter((0..5_000).map(|number| row(number, if number < 30 { key } else { "" })));
    store.sql(&format!("insert into queuey_outbox (due_at, envelope) values {}", rows.join(","))).await;
    let relay =
        Relay::new(store.pool.clone(), backend.clone()).poll_interval(MOMENT).retry_pause(MOMENT * 5).spawn();
    eventually("a row has the error", async || {
        store.count("queuey_outbox where error is not null").await > 0
    })
    .await;
    assert_eq!(store.count("queuey_outbox where error like '%again%'").await, 0);

    let mut longest = Duration::ZERO;
    for jobs in 1..=5 {
        let start = Instant::now();
        store.enqueue(&Order(0), EnqueueOptions::now()).await;
        eventually("the other job arrives", async || admin.ready(Work.name()).await == jobs).await;
        longest = longest.max(start.elapsed());
    }
    println!("{}: a job of another queue took up to {longest:?}", DB::KIND);
    let mut arrived = Vec::new();
    while arrived.len() < 30 {
        let jobs =
            admin.take_all(&shard).await.into_iter().map(|job| Envelope::from_bytes(&job.body).unwrap());
        arrived.extend(jobs.map(|job| job.payload.get().parse::<usize>().unwrap()));
        assert!(!relay.is_finished());
        sleep(MOMENT).await;
    }
    relay.stop().await;
    assert_eq!(arrived, Vec::from_iter(0..30));
    assert_eq!(store.count("queuey_outbox where due_at = 1 and tries = 0").await, 5_000 - 33);
    for queue in [&full, &shard] {
        admin.delete(queue).await;
    }
    admin.delete_all(Work.name(), &[]).await;
}

#[tokio::test]
async fn a_batch_locks_no_row_that_it_reads_past() {
    let store = Store::<DB>::shared().await;
    let (backend, gate) = (memory().await, Gate::at("taken"));
    backend.declare(&[Ledger.config()]).await.unwrap();
    store.enqueue(&Book(0, 1), EnqueueOptions::now()).await;
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    let slow = Relay::new(store.pool.clone(), gate.around(backend.clone())).queues::<Work>();
    let meanwhile = async {
        gate.reached().await;
        let moved = Relay::new(store.pool.clone(), backend).queues::<Ledger>().run_once().await;
        gate.open();
        moved.unwrap()
    };
    assert_eq!(tokio::join!(slow.run_once(), meanwhile).1, 1);
}

#[tokio::test]
async fn a_queue_that_stalls_after_a_failure_holds_up_no_other_queue() {
    let store = Store::<DB>::shared().await;
    let (backend, gate) = (memory().await, Gate::at("retried"));
    store.enqueue(&Book(0, 1), EnqueueOptions::now()).await;
    let relay = Relay::new(store.pool.clone(), gate.around(backend.clone())).retry_pause(MOMENT).spawn();
    gate.reached().await;
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    until("the other job arrives", || backend.pending(Work).len() == 1).await;
    gate.open();
    relay.stop().await;
}

#[tokio::test]
async fn a_stored_job_follows_a_rename_and_a_change_of_shards() {
    let store = Store::<DB>::shared().await;
    let backend = memory().await;
    backend.declare(&[Ledger.config()]).await.unwrap();
    backend.declare(&[Later.config()]).await.unwrap();
    // The wrapper hides the declared queues.
    let hidden = Relay::new(store.pool.clone(), Gate::at("").around(backend.clone()));
    for relay in
        [Relay::new(store.pool.clone(), backend.clone() as Arc<dyn Backend>), hidden.queues::<Later>()]
    {
        store.enqueue(&Book(7, 0), EnqueueOptions::after(HOUR)).await;
        store.sql("update queuey_outbox set due_at = 0").await;
        relay.run_once().await.unwrap();
    }
    let shard = Envelope::new(&LaterBook(7, 0)).unwrap().shard();
    assert_eq!(Vec::from_iter(backend.pending(Later).iter().map(Envelope::shard)), [shard.clone(), shard]);
}

#[tokio::test]
async fn an_undelayed_job_keeps_its_shard_unless_that_is_missing() {
    let store = Store::<DB>::shared().await;
    let backend = memory().await;
    backend.declare(&[Ledger.config()]).await.unwrap();
    let relay = Relay::new(store.pool.clone(), backend.clone()).retry_pause(Duration::ZERO);
    store.enqueue(&WiderBook(7, 0), EnqueueOptions::now()).await;
    assert_eq!([relay.run_once().await.unwrap(), relay.run_once().await.unwrap()], [0, 1]);

    backend.declare(&[Wider.config()]).await.unwrap();
    store.enqueue(&Book(7, 1), EnqueueOptions::now()).await;
    store.enqueue(&Book(7, 2), EnqueueOptions::after(HOUR)).await;
    store.sql("update queuey_outbox set due_at = 0").await;
    relay.run_once().await.unwrap();
    let [former, present] =
        [Envelope::new(&Book(7, 0)), Envelope::new(&WiderBook(7, 0))].map(|job| job.unwrap().shard());
    assert_eq!(
        Vec::from_iter(backend.pending(Ledger).iter().map(Envelope::shard)),
        [former.clone(), former, present]
    );
}

#[tokio::test]
async fn a_chain_runs_after_its_commit() {
    let store = Store::<DB>::shared().await;
    let (backend, mut tx) = (memory().await, store.pool.begin().await.unwrap());
    let chain = Chain::of_with(&Order(1), EnqueueOptions::after(HOUR)).then(&Order(2)).then(&Order(3));
    let ids = store.enqueuer().await.on(&mut tx).enqueue_chain(chain).await.unwrap();
    tx.commit().await.unwrap();
    let relay = Relay::new(store.pool.clone(), backend.clone());
    assert_eq!(relay.run_once().await.unwrap(), 0);
    store.sql("update queuey_outbox set due_at = 0").await;
    assert_eq!(relay.run_once().await.unwrap(), 1);
    Running::start(worker(backend.clone(), async |_, _| Ok(()))).await.until_ended(3).await;
    assert_eq!(Vec::from_iter(backend.acked(Work).iter().map(|job| job.job_id)), ids);
}

#[tokio::test]
async fn a_job_that_is_too_large_fails_at_the_call() {
    let store = Store::<DB>::shared().await;
    let (enqueuer, mut tx) = (store.enqueuer::<Work>().await, store.pool.begin().await.unwrap());
    let of_size = |bytes| EnqueueOptions::now().metadata("text", "x".repeat(bytes));
    let (small, key) = (
        store.enqueuer_with::<Work>(|outbox| outbox.max_job_size(1_000)).await,
        queuey_sqlx::Unique::key(1).for_(HOUR),
    );
    let mut errors = vec![small.on(&mut tx).enqueue_with(&Order(1), of_size(1_000)).await.err()];
    errors.push(small.on(&mut tx).enqueue_unique_with(&Order(1), key, of_size(1_000)).await.err());
    if DB::KIND == "sqlite" {
        errors.push(enqueuer.on(&mut tx).enqueue_with(&Order(1), of_size(17 << 20)).await.err());
    }
    assert!(errors.iter().all(|error| matches!(error, Some(Error::Queue(queuey::Error::TooLarge { .. })))));
    let error =
        small.on(&mut tx).enqueue_chain(Chain::of(&Order(1)).then_with(&Order(2), of_size(1_000))).await;
    assert!(matches!(error, Err(Error::Queue(queuey::Error::ChainTooLarge { .. }))));
    tx.commit().await.unwrap();
    assert_eq!((store.count("queuey_outbox").await, store.count("queuey_once").await), (0, 0));
}

#[tokio::test]
async fn health_and_metrics_show_the_rows_of_each_queue() {
    let store = Store::<DB>::shared().await;
    Scraped::begin();
    let backend = memory().await;
    let running = Running::start(worker(backend.clone(), async |_, _| Ok(()))).await;
    store.enqueue(&Book(0, 0), EnqueueOptions::now()).await;
    store.sql("update queuey_outbox set due_at = 1").await;
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    store.sql("update queuey_outbox set due_at = null, error = 'a\nreason' where due_at > 1").await;
    let relay = Relay::new(store.pool.clone(), backend.clone()).queues::<Work>().spawn();
    let check = || running.handle.health().checks.pop().unwrap();
    until("the check is degraded", || check().state == CheckState::Degraded).await;
    let own = format!("{}: 0 waiting, 0 late, 1 set aside (a reason)", Work.name());
    assert!(
        check().detail.contains(&own) && check().detail.contains("ledger: 1 waiting, 1 late"),
        "{:?}",
        check()
    );
    assert_eq!(Scraped::now().sum("queuey_outbox_rows", &[Work.name(), "set_aside"]), 1.0);
    assert!(check().name == "outbox" && running.handle.health().ready);
    relay.stop().await;
    assert_ne!(check().name, "outbox");

    store.sql("alter table queuey_outbox rename to hidden").await;
    let (probe, _relay) = (BackendProbe::new(&backend), Relay::new(store.pool.clone(), backend).spawn());
    until("the check names the table", || {
        probe.health().checks.pop().unwrap().detail.contains("queuey_outbox")
    })
    .await;
}
