//! The outbox and the relay.

use std::{
    future::poll_fn,
    task::Poll,
    time::{Duration, Instant},
};

use queuey::{
    Chain, Envelope,
    observe::{Observation, Observer},
    prelude::*,
    propagator::{Propagator, Starting},
    worker_monitoring::TraceContext,
};
use queuey_broker_tests::{Admin, Proxy, Scraped, eventually, shared_broker, until};
use queuey_core::outbox::{OutboxTables, RowFilter, RowState};
use queuey_sqlx::Tables;
use queuey_sqlx::{Error, Relay, Unique, migrate};
use sqlx::pool::PoolOptions;
use tracing::Span;
use uuid::Uuid;

use crate::{
    DB,
    gate::Gate,
    jobs::{HOUR, MOMENT, Order, Work, memory, rabbit},
    test_database::{Db, Store, add_fact},
};

const TRACE: &str = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01";

struct FixedTrace;

impl Observer for FixedTrace {
    fn observe(&self, _: &Observation<'_>) {}
}

impl Propagator for FixedTrace {
    fn enqueue(&self, jobs: &[Envelope]) -> (Span, Option<TraceContext>) {
        assert_eq!(jobs.len(), 1, "in the propagator");
        (Span::none(), TraceContext::new(TRACE, None))
    }

    fn process(&self, _: &Starting<'_>) -> Span {
        Span::none()
    }
}

#[tokio::test]
async fn options_arrive_and_mistakes_fail_at_the_call() {
    let store = Store::<DB>::shared().await;
    let backend = memory().await;
    let enqueuer = store.enqueuer_with::<Work>(|outbox| outbox.with_propagator(FixedTrace)).await;
    let mut tx = store.pool.begin().await.unwrap();
    for mistake in [
        EnqueueOptions::deferred(HOUR).priority(1),
        EnqueueOptions::now().correlation_id("x".repeat(256)),
        EnqueueOptions::after(Duration::MAX),
    ] {
        let result = enqueuer.on(&mut tx).enqueue_with(&Order(0), mistake).await;
        assert!(matches!(result, Err(Error::Queue(queuey::Error::InvalidOption { .. }))));
    }
    let text = "🦀 ? NOW_MS ' \\ \0".repeat(5_000);
    let options = EnqueueOptions::now().priority(3).metadata("text", &text);
    let id = enqueuer.on(&mut tx).enqueue_with(&Order(1), options).await.unwrap();
    tx.commit().await.unwrap();
    migrate(&store.pool).await.unwrap();
    assert_eq!(
        (store.count("queuey_outbox").await, store.count("queuey_schema where version = 1").await),
        (1, 1)
    );

    Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap();
    let job = backend.pending(Work).remove(0);
    assert_eq!((job.job_id, job.priority, &job.metadata["text"]), (id, 3, &text));
    assert_eq!(job.trace.unwrap().traceparent(), TRACE);
}

#[tokio::test]
async fn many_jobs_arrive_in_order_although_the_propagator_panics() {
    let store = Store::<DB>::shared().await;
    let backend = memory().await;
    let enqueuer = store.enqueuer_with::<Work>(|outbox| outbox.with_propagator(FixedTrace)).await;
    let mut tx = store.pool.begin().await.unwrap();
    assert!(enqueuer.on(&mut tx).enqueue_many::<Order>(&[]).await.unwrap().is_empty());
    let ids = enqueuer.on(&mut tx).enqueue_many(&Vec::from_iter((0..1_001).map(Order))).await.unwrap();
    tx.commit().await.unwrap();
    let relay = Relay::new(store.pool.clone(), backend.clone());
    while relay.run_once().await.unwrap() > 0 {}
    let jobs = backend.pending(Work).into_iter().map(|job| (job.decode::<Order>().unwrap().0, job.job_id));
    assert!(ids.len() == 1_001 && jobs.eq(ids.into_iter().enumerate()));
}

#[tokio::test]
async fn a_hook_changes_or_refuses_the_jobs_of_every_enqueue() {
    let store = Store::<DB>::shared().await;
    let enqueuer = store
        .enqueuer_with::<Work>(|outbox| {
            outbox.with_hook(|job| {
                job.set_metadata("tenant", "acme");
                if job.decode::<Order>()?.0 == 13 { Err("the order is blocked".into()) } else { Ok(()) }
            })
        })
        .await;
    let mut tx = store.pool.begin().await.unwrap();
    for order in [13, 1] {
        let mut joined = enqueuer.on(&mut tx);
        for result in [
            joined.enqueue(&Order(order)).await.map(drop),
            joined.enqueue_many(&[Order(0), Order(order)]).await.map(drop),
            joined.enqueue_chain(Chain::of(&Order(0)).then(&Order(order))).await.map(drop),
            joined.enqueue_unique(&Order(order), Unique::key("one")).await.map(drop),
        ] {
            match (order, result) {
                (13, Err(Error::Queue(queuey::Error::Vetoed { source, .. }))) => {
                    assert_eq!(source.to_string(), "the order is blocked");
                }
                (1, Ok(())) => {}
                other => panic!("{other:?}"),
            }
        }
    }
    tx.commit().await.unwrap();
    let backend = memory().await;
    Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap();
    let mut jobs = backend.pending(Work);
    jobs.extend(jobs[3].rest_of_chain().unwrap());
    // A refused enqueue has left neither a row nor its unique key.
    assert_eq!(Vec::from_iter(jobs.iter().map(|job| job.decode::<Order>().unwrap().0)), [1, 0, 1, 0, 1, 1]);
    assert!(jobs.iter().all(|job| job.metadata["tenant"] == "acme"));
}

#[tokio::test]
async fn many_jobs_share_their_options_except_an_id() {
    let store = Store::<DB>::shared().await;
    let (backend, enqueuer) = (memory().await, store.enqueuer::<Work>().await);
    let (orders, options) = ([0, 1, 2].map(Order), EnqueueOptions::after(HOUR).priority(3));
    let mut tx = store.pool.begin().await.unwrap();
    for mistake in [options.clone().priority(200), options.clone().job_id(Uuid::now_v7())] {
        let result = enqueuer.on(&mut tx).enqueue_many_with(&orders, mistake).await;
        assert!(matches!(result, Err(Error::Queue(queuey::Error::InvalidOption { .. }))));
    }
    let ids = enqueuer.on(&mut tx).enqueue_many_with(&orders, options).await.unwrap();
    tx.commit().await.unwrap();

    let relay = Relay::new(store.pool.clone(), backend.clone());
    assert_eq!(relay.run_once().await.unwrap(), 0);
    store.sql("update queuey_outbox set due_at = due_at - 7200000").await;
    assert_eq!(relay.run_once().await.unwrap(), 3);
    let jobs = Vec::from_iter(backend.pending(Work).iter().map(|job| (job.job_id, job.priority)));
    assert_eq!(jobs, Vec::from_iter(ids.iter().map(|id| (*id, 3))));
}

#[tokio::test]
async fn a_migration_accepts_restored_tables_without_a_version() {
    let store = Store::<DB>::shared().await;
    store.sql("delete from queuey_schema").await;
    migrate(&store.pool).await.unwrap();
    assert_eq!(store.count("queuey_schema where version = 1").await, 1);
}

#[tokio::test]
async fn a_delay_counts_from_the_enqueue() {
    let store = Store::<DB>::shared().await;
    let (backend, start, delay) = (memory().await, Instant::now(), MOMENT * 30);
    let relay = Relay::new(store.pool.clone(), backend.clone());
    store.enqueue(&Order(0), EnqueueOptions::after(HOUR)).await;
    store.enqueue(&Order(1), EnqueueOptions::deferred(delay)).await;
    eventually("the job is due", || async { relay.run_once().await.unwrap() == 1 }).await;
    assert!(start.elapsed() >= delay);
    assert_eq!(backend.pending(Work)[0].priority, Work.config().deferral_priority());
    let lag = async || Tables::new(store.pool.clone()).survey().await.unwrap().queues[0].lag;
    assert_eq!(lag().await, Duration::ZERO);

    store.sql("update queuey_outbox set due_at = due_at - 7200000").await;
    assert!(lag().await >= HOUR);
    relay.run_once().await.unwrap();
    assert_eq!(backend.pending(Work).len(), 2);
}

#[tokio::test]
async fn refused_rows_are_set_aside_after_ten_tries_and_can_be_put_back() {
    let store = Store::<DB>::shared().await;
    let url = shared_broker();
    Scraped::begin();
    let relay =
        Relay::new(store.pool.clone(), queuey::connect(&url).await.unwrap()).retry_pause(Duration::ZERO);
    let id = store.enqueue(&Order(1), EnqueueOptions::now()).await;
    store.sql("insert into queuey_outbox (due_at, envelope) values (0, '{')").await;
    for _ in 0..10 {
        assert_eq!(store.count("queuey_outbox where due_at is null").await, 0);
        assert_eq!(relay.run_once().await.unwrap(), 0);
    }
    let tables = Tables::new(store.pool.clone());
    let rows = tables.rows(&RowFilter::default()).await.unwrap();
    let [unroutable, malformed] = &rows[..] else { panic!("not two rows") };
    assert!(rows.iter().all(|row| row.state == RowState::SetAside), "{rows:?}");
    assert_eq!((unroutable.envelope.as_ref().unwrap().job_id, &malformed.envelope), (id, &None));
    assert!(unroutable.error.as_ref().unwrap().contains("there is no queue"), "{unroutable:?}");
    assert!(Scraped::now().sum("queuey_outbox_errors_total", &["unroutable"]) >= 10.0);
    // The relays of other tests set the same gauge.
    eventually("the gauge shows both rows", || async {
        let running = relay.spawn();
        tokio::time::sleep(MOMENT * 10).await;
        running.stop().await;
        Scraped::now().sum("queuey_outbox_set_aside", &[]) == 2.0
    })
    .await;

    rabbit(&url).await;
    assert_eq!(relay.run_once().await.unwrap(), 0);
    assert!(tables.put_back(unroutable.row, None).await.unwrap());
    assert!(!tables.put_back(unroutable.row, None).await.unwrap());
    assert_eq!(relay.run_once().await.unwrap(), 1);
    Admin::new(&url).delete_all(Work.name(), &[]).await;
}

#[tokio::test]
async fn a_stalled_broker_costs_no_try_and_keeps_no_lock() {
    let store = Store::<DB>::shared().await;
    let url = shared_broker();
    let (healthy, proxy) = (rabbit(&url).await, Proxy::start(&url).await);
    let options = RabbitMqOptions::default().publish_timeout(Duration::from_secs(1));
    let stalled: Arc<dyn Backend> =
        Arc::new(RabbitMqBackend::with_options(proxy.url(), options).await.unwrap());
    let relay = |backend| Relay::new(store.pool.clone(), backend).retry_pause(Duration::ZERO);
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    proxy.stall();
    assert_eq!(relay(stalled).run_once().await.unwrap(), 0);
    assert_eq!(store.count("queuey_outbox where tries = 0").await, 1);
    assert_eq!(relay(healthy.clone()).run_once().await.unwrap(), 1);

    healthy.close().await.unwrap();
    store.enqueue(&Order(2), EnqueueOptions::now()).await;
    let running = relay(healthy).spawn();
    until("a closed backend ends the relay", || running.is_finished()).await;
    assert_eq!(store.count("queuey_outbox where tries = 0").await, 1);
    Admin::new(&url).delete_all(Work.name(), &[]).await;
}

#[tokio::test]
async fn a_batch_neither_deletes_nor_blocks_other_rows() {
    let store = Store::<DB>::shared().await;
    let (backend, gate) = (memory().await, Gate::at("taken"));
    let relay = Relay::new(store.pool.clone(), gate.around(backend.clone()));
    // This row has the lowest id, and commits last. SQLite allows only one writer and one relay.
    let mut slow = None;
    if DB::KIND != "sqlite" {
        store
            .enqueuer::<Work>()
            .await
            .on(slow.insert(store.pool.begin().await.unwrap()))
            .enqueue(&Order(0))
            .await
            .unwrap();
    }
    store.enqueue(&Order(1), EnqueueOptions::now()).await;
    let meanwhile = async {
        gate.reached().await;
        store.enqueue(&Order(2), EnqueueOptions::now()).await;
        if let Some(slow) = slow {
            store.enqueue(&Order(3), EnqueueOptions::now()).await;
            assert_eq!(relay.run_once().await.unwrap(), 2);
            slow.commit().await.unwrap();
        }
        gate.open();
    };
    assert_eq!(tokio::join!(relay.run_once(), meanwhile).0.unwrap(), 1);
    assert_eq!(relay.run_once().await.unwrap(), 1);
    assert_eq!(store.count("queuey_outbox").await, 0);
}

#[tokio::test]
async fn the_relay_deletes_only_expired_keys() {
    let store = Store::<DB>::shared().await;
    let expired: Vec<_> = (0..2_500).map(|key| format!("('{key}', '', '', 1)")).collect();
    store
        .sql(&format!(
            "insert into queuey_once (name, token, job_id, expires_at) values ('live', '', '', {}), {}",
            i64::MAX,
            expired.join(",")
        ))
        .await;
    let relay = Relay::new(store.pool.clone(), memory().await).spawn();
    eventually("one key is left", || async { store.count("queuey_once").await <= 1 }).await;
    relay.stop().await;
    assert_eq!(store.sql("select name from queuey_once").await, ["live"]);
}

#[tokio::test]
async fn a_cancelled_survey_leaves_no_open_transaction_in_the_pool() {
    let store = Store::<DB>::shared().await;
    let pool = PoolOptions::<DB>::new().max_connections(1).connect_lazy(&store.url).unwrap();
    let tables = Tables::new(pool.clone());
    tables.survey().await.unwrap();
    // `stop()` can cancel the relay's own survey after any poll.
    for round in 1..=100 {
        let (mut survey, mut polls) = (tables.survey(), 0);
        poll_fn(move |context| {
            polls += 1;
            if survey.as_mut().poll(context).is_ready() || polls > round % 5 {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
        add_fact::<DB>(&mut pool.acquire().await.unwrap(), "write", "").await.unwrap();
        assert_eq!(store.count("facts").await, round);
    }
}
