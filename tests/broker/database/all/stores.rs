//! A store passes its layers and its health to its own workers, and leaves other stores alone.

use queuey::{WorkerHandle, error_details::BuildError, prelude::*, worker_monitoring::CheckState};
use queuey_broker_tests::{Admin, Proxy, Running, eventually, shared_broker, until};
use queuey_sqlx::{Error, JobFilter, Relay, Result, Unique, UniqueJob};

use crate::{
    DB,
    jobs::{HOUR, MOMENT, Order, Work, memory, worker},
    test_database::Store,
    tracked_application::{Export, Shop, broker, link},
};

pub(crate) type Application<DB> = queuey_sqlx::Store<Work, DB>;

fn outbox_checks(worker: &WorkerHandle) -> Vec<CheckState> {
    worker.health().checks.iter().filter(|check| check.name == "outbox").map(|check| check.state).collect()
}

async fn enqueue(store: &Application<DB>) -> Result<UniqueJob> {
    let mut tx = store.pool.begin().await?;
    store.on(&mut tx).enqueue_unique(&Order(1), Unique::key(1)).await
}

/// Starts a store whose relay takes two rows at once, has finished its first batch, and then polls only after an enqueue.
pub(crate) async fn start_idle(database: &Store<DB>, backend: Arc<dyn Backend>) -> Application<DB> {
    start_idle_in("", database, backend).await
}

/// Starts an idle store that has enqueued, and whose relay still takes no row before the stop.
pub(crate) async fn start_idle_until_stop(
    database: &Store<DB>,
    backend: Arc<dyn Backend>,
) -> Application<DB> {
    // An enqueue in the relay's own scope would start its polls.
    let store = start_idle_in("elsewhere", database, backend).await;
    let mut tx = store.begin().await.unwrap();
    store.on(&mut tx).enqueue(&Order(0)).await.unwrap();
    tx.rollback().await.unwrap();
    store
}

/// The store enqueues in `scope`, and its relay takes the rows without a scope.
async fn start_idle_in(scope: &str, database: &Store<DB>, backend: Arc<dyn Backend>) -> Application<DB> {
    database.enqueue(&Order(0), EnqueueOptions::now()).await;
    let builder = Application::builder(database.pool.clone(), backend).scope(scope);
    let builder = builder.relay(|relay| relay.scope("").batch_size(2).poll_interval(HOUR).listen(false));
    let store = builder.start().await.unwrap();
    eventually("the first batch ends", async || database.count("queuey_outbox").await == 0).await;
    store
}

#[tokio::test]
async fn only_a_store_on_a_memory_address_refuses_the_tables_of_a_broker() {
    let database = Store::<DB>::shared().await;
    let start = async |url: &str| {
        Application::without_relay(database.pool.clone(), queuey::connect(url).await.unwrap()).await
    };
    let url = shared_broker();
    for url in ["memory://stores", "memory://stores", &url, &url] {
        start(url).await.unwrap();
    }
    let refusal = start("memory://stores").await.unwrap_err().to_string();
    assert!(refusal.contains("`memory://`"), "{refusal}");
    Application::without_relay(database.pool.clone(), memory().await).await.unwrap();

    // So does each batch of a relay, which may have no store, or have started first.
    database.enqueue(&Order(0), EnqueueOptions::now()).await;
    let in_memory = Relay::new(database.pool.clone(), queuey::connect("memory://stores").await.unwrap());
    assert!(matches!(in_memory.run_once().await, Err(Error::TablesOfBroker)));
    assert_eq!(Relay::new(database.pool.clone(), memory().await).run_once().await.unwrap(), 1);

    // The printed statement frees a copy of the database.
    database.sql(refusal.rsplit('`').nth(1).unwrap()).await;
    start("memory://stores").await.unwrap();

    // An earlier release leaves only the row of its last relay.
    let relay = Relay::new(database.pool.clone(), queuey::connect(&url).await.unwrap()).spawn();
    eventually("the relay has registered", async || database.count("queuey_once").await == 1).await;
    relay.stop().await;
    database.sql("update queuey_once set expires_at = 1").await;
    start("memory://stores").await.unwrap_err();
    Admin::new(&url).delete_all(Work.name(), &[]).await;
}

#[tokio::test]
async fn a_stop_publishes_the_jobs_that_its_store_has_enqueued() {
    let database = Store::<DB>::shared().await;
    let store = start_idle_until_stop(&database, memory().await).await;
    database.enqueuer::<Work>().await.enqueue_many(&[1, 2, 3].map(Order)).await.unwrap();
    store.stop().await;
    assert_eq!(database.count("queuey_outbox").await, 0);
}

#[tokio::test]
async fn a_relay_polls_after_an_enqueue_in_a_transaction_of_its_store() {
    let database = Store::<DB>::shared().await;
    let backend = memory().await;
    let store = start_idle(&database, backend.clone()).await;
    // The polls of the relay's start may find the first jobs.
    for _ in 0..3 {
        let published = backend.pending(Work).len();
        let mut tx = store.begin().await.unwrap();
        store.on(&mut tx).enqueue(&Order(1)).await.unwrap();
        tx.commit().await.unwrap();
        until("the job is published", || backend.pending(Work).len() > published).await;
    }
    store.stop().await;
}

#[tokio::test]
async fn a_relays_failure_shows_in_workers_on_other_connections() {
    let database = Store::<DB>::shared().await;
    let other = memory().await;
    let builder = Application::builder(database.pool.clone(), memory().await);
    let store = builder.relay(|relay| relay.poll_interval(MOMENT)).start().await.unwrap();
    let mut workers = Vec::new();
    for builder in [store.worker(), store.worker_on(other.clone())] {
        let handler = FnHandler::<Order, _>::new(async |_, _| Ok(()));
        workers.push(builder.handler(handler).build().await.unwrap().handle());
    }
    let stranger = worker(other, async |_, _| Ok(())).build().await.unwrap().handle();
    database.sql("alter table queuey_outbox rename to hidden").await;
    let is_shown = || workers.iter().all(|worker| outbox_checks(worker) == [CheckState::Degraded]);
    until("each worker of the store shows the failure once", is_shown).await;
    assert_eq!(outbox_checks(&stranger), []);
    store.stop().await;
    assert_eq!(outbox_checks(&workers[0]), []);
}

#[tokio::test]
async fn two_stores_leave_each_others_workers_alone() {
    let database = Store::<DB>::shared().await;
    let (one, other) = (memory().await, memory().await);
    let first = Application::without_relay(database.pool.clone(), one.clone()).await.unwrap();
    let second = Application::without_relay(database.pool.clone(), other.clone()).await.unwrap();
    let without_layer = |backend| worker(backend, async |_, _| Ok(())).build();
    enqueue(&first).await.unwrap();
    drop(without_layer(other).await.unwrap());
    enqueue(&first).await.unwrap();
    // A worker on the store's own backend would still keep the key.
    assert!(matches!(enqueue(&second).await, Err(Error::MissingLayer { job: "order" })));
    let Err(queuey::Error::Build(errors)) = without_layer(one).await else { panic!("the worker was built") };
    assert!(matches!(errors[..], [BuildError::MissingLayer { job: "order", .. }]));
}

#[tokio::test]
async fn the_builder_gives_all_parts_its_scope_and_the_producer_its_tracker() {
    let database = Store::<DB>::shared().await;
    let id = uuid::Uuid::from_u128(7);
    for (number, scope) in [(0, "staging"), (1, "test")] {
        let builder =
            queuey_sqlx::Store::<Shop, DB>::builder(database.pool.clone(), broker().await).scope(scope);
        let store = builder.relay(|relay| relay.poll_interval(MOMENT)).start().await.unwrap();
        store.producer.enqueue_with(&Export(number), EnqueueOptions::now().job_id(id)).await.unwrap();
        let mut tx = store.pool.begin().await.unwrap();
        store
            .on(&mut tx)
            .enqueue_unique(&Export(number), Unique::key(1).for_(MOMENT * 100_000))
            .await
            .unwrap();
        tx.commit().await.unwrap();
        assert_eq!(store.tracker.list::<Export>(JobFilter::new()).await.unwrap().jobs.len(), 2);
        let handler = FnHandler::<Export, _>::answering(async |job, _| Ok(link(job.0)));
        Running::start(store.worker().queues(&[Shop::Work]).handler(handler)).await.until_ended(2).await;
        assert_eq!(store.status::<Export>(id).await.unwrap().unwrap().answer, Some(link(number)));
        store.stop().await;
    }
}

#[tokio::test]
async fn a_store_enqueues_before_its_broker_is_up_or_waits_for_it() {
    let (database, url) = (Store::<DB>::shared().await, shared_broker());
    let (proxy, admin) = (Proxy::start(&url).await, Admin::new(&url));
    proxy.refuse_new().await;
    let options = queuey::RabbitMqOptions::default().retry_first_connect(true);
    let options = options.publish_timeout(std::time::Duration::from_secs(6));
    let (log, _guard) = queuey_broker_tests::captured();
    let backend = Arc::new(queuey::RabbitMqBackend::with_options(proxy.url(), options).await.unwrap());
    let store = Application::builder(database.pool.clone(), backend.clone())
        .wait_for_broker(false)
        .start()
        .await
        .unwrap();
    let mut tx = store.pool.begin().await.unwrap();
    store.on(&mut tx).enqueue(&Order(1)).await.unwrap();
    tx.commit().await.unwrap();
    let late_broker = async {
        until("the store warns", || log.lines_with(&["WARN", "jobs wait in the outbox"]) == 1).await;
        // The other store has now waited for longer than a publish may.
        assert!(store.producer.enqueue(&Order(2)).await.is_err());
        proxy.accept_new().await;
    };
    let (waiting, ()) = tokio::join!(Application::without_relay(database.pool.clone(), backend), late_broker);
    waiting.unwrap().stop().await;
    eventually("the row is published", async || database.count("queuey_outbox").await == 0).await;
    store.stop().await;
    assert_eq!(admin.ready(Work.name()).await, 1);
    admin.delete_all(Work.name(), &[]).await;
}
