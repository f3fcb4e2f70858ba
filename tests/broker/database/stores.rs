//! A store passes its layers and its health to its own workers, and leaves other stores alone.

use futures_util::future::try_join_all;
use queuey::{BuildError, CheckState, WorkerHandle, prelude::*};
use queuey_broker_tests::{Admin, Proxy, Running, eventually, shared_broker, until};
use queuey_sqlx::{Error, JobFilter, Relay, Result, Unique, UniqueJob};
use sqlx::{Postgres, postgres::PgListener};

use crate::{
    jobs::{HOUR, MOMENT, Order, Work, memory, worker},
    test_database::{Db, Store, connect},
    tracked_application::{Export, Plain, Shop, broker, link},
};

on_each_database!(shared:
    a_relays_failure_shows_in_workers_on_other_connections,
    two_stores_leave_each_others_workers_alone,
    the_builder_gives_all_parts_its_scope_and_the_producer_its_tracker,
);

type Application<DB> = queuey_sqlx::Store<Work, DB>;

fn outbox_checks(worker: &WorkerHandle) -> Vec<CheckState> {
    worker.health().checks.iter().filter(|check| check.name == "outbox").map(|check| check.state).collect()
}

async fn enqueue<DB: Db>(store: &Application<DB>) -> Result<UniqueJob> {
    let mut tx = store.pool.begin().await?;
    store.outbox.enqueue_unique(&mut tx, &Order(1), Unique::key(1)).await
}

async fn a_relays_failure_shows_in_workers_on_other_connections<DB: Db>(database: Store<DB>) {
    let (of_store, of_relay, other) = (memory().await, memory().await, memory().await);
    let relay = Relay::new(database.pool.clone(), of_relay.clone()).poll_interval(MOMENT);
    let store = Application::without_relay(database.pool.clone(), of_store).await.unwrap().with_relay(&relay);
    let mut workers = Vec::new();
    for builder in [store.worker(), store.worker_on(other.clone()), store.worker_on(of_relay)] {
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

async fn two_stores_leave_each_others_workers_alone<DB: Db>(database: Store<DB>) {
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

async fn the_builder_gives_all_parts_its_scope_and_the_producer_its_tracker<DB: Db>(database: Store<DB>) {
    let id = uuid::Uuid::from_u128(7);
    for (number, scope) in [(0, "staging"), (1, "test")] {
        let builder =
            queuey_sqlx::Store::<Shop, DB>::builder(database.pool.clone(), broker().await).scope(scope);
        let store = builder.relay(|relay| relay.poll_interval(MOMENT)).start().await.unwrap();
        store.producer.enqueue_with(&Export(number), EnqueueOptions::now().job_id(id)).await.unwrap();
        let mut tx = store.pool.begin().await.unwrap();
        store
            .outbox
            .enqueue_unique(&mut tx, &Export(number), Unique::key(1).for_(MOMENT * 100_000))
            .await
            .unwrap();
        tx.commit().await.unwrap();
        assert_eq!(store.tracker.list::<Export>(JobFilter::new()).await.unwrap().jobs.len(), 2);
        let handler = FnHandler::<Export, _>::answering(async |job, _| Ok(link(job.0)));
        Running::start(store.worker().queues(&[Shop::Work]).handler(handler)).await.until_ended(2).await;
        assert_eq!(store.tracker.status::<Export>(id).await.unwrap().unwrap().answer, Some(link(number)));
        store.stop().await;
    }
}

#[tokio::test]
async fn a_store_enqueues_before_its_broker_is_up_or_waits_for_it() {
    let (database, url) = (Store::<sqlx::Sqlite>::shared().await, shared_broker());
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
    store.outbox.enqueue(&mut tx, &Order(1)).await.unwrap();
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

#[tokio::test]
async fn a_store_behind_a_pooler_leaves_no_listener_on_its_connections() {
    let database = Store::<Postgres>::shared().await;
    let pool = connect::<Postgres>(&format!("{}&port=6432&statement-cache-capacity=0", database.url));
    let builder = queuey_sqlx::Store::<Shop, _>::builder(pool, broker().await);
    let store = builder.relay(|relay| relay.listen(false).poll_interval(MOMENT)).start().await.unwrap();
    let mut tx = store.pool.begin().await.unwrap();
    store.outbox.enqueue_many(&mut tx, &[0, 1, 2].map(Export)).await.unwrap();
    tx.commit().await.unwrap();
    let handler = FnHandler::<Export, _>::answering(async |job, _| Ok(link(job.0)));
    Running::start(store.worker().queues(&[Shop::Work]).handler(handler)).await.until_ended(3).await;
    assert_eq!(store.tracker.list::<Export>(JobFilter::new()).await.unwrap().jobs.len(), 3);
    // The open transactions take all of the pooler's sessions.
    let sessions = futures_util::future::try_join_all([(); 4].map(|()| store.pool.begin())).await.unwrap();
    for mut session in sessions {
        assert_eq!(Postgres::run(&mut session, "select pg_listening_channels()").await.unwrap(), [""; 0]);
    }
    store.stop().await;
}

#[tokio::test]
async fn a_stream_of_enqueues_notifies_seldom_and_its_late_commits_are_published() {
    let (tables, backend) = (Store::<Postgres>::shared().await, broker().await);
    let builder = queuey_sqlx::Store::<Shop, _>::builder(tables.pool.clone(), backend.clone());
    let store = builder.relay(|relay| relay.poll_interval(HOUR)).start().await.unwrap();
    let mut listener = PgListener::connect(&tables.url).await.unwrap();
    listener.listen_all(["queuey_outbox", "end"]).await.unwrap();
    let (mut jobs, mut silent) = (0, 0);
    // A stall of the machine can end a stream.
    while silent == 0 {
        assert!(jobs < 200, "each commit notifies");
        let [mut early, mut late] = [tables.pool.begin().await.unwrap(), tables.pool.begin().await.unwrap()];
        tokio::try_join!(
            store.outbox.enqueue(&mut early, &Plain(0)),
            store.outbox.enqueue(&mut late, &Plain(1))
        )
        .unwrap();
        for tx in [early, late] {
            tx.commit().await.unwrap();
            jobs += 1;
            until("the job is published", || backend.pending(Shop::Work).len() == jobs).await;
        }
        tables.sql(r#"notify "end""#).await;
        silent = 2;
        while listener.recv().await.unwrap().channel() != "end" {
            silent -= 1;
        }
    }
}

#[tokio::test]
async fn a_relay_that_stops_after_a_stream_wakes_the_other_relays() {
    let tables = Store::<Postgres>::shared().await;
    let store = queuey_sqlx::Store::<Shop, _>::start(tables.pool.clone(), broker().await).await.unwrap();
    let mut listener = PgListener::connect(&tables.url).await.unwrap();
    listener.listen_all(["queuey_outbox", "end"]).await.unwrap();
    // On a busy machine, enqueues may be too far apart for a stream. Only a commit without a notification proves one.
    let mut silent = 0;
    while silent <= 0 {
        let mut open = Vec::new();
        for _ in 0..6 {
            open.push(tables.pool.begin().await.unwrap());
        }
        try_join_all(open.iter_mut().map(|tx| store.outbox.enqueue(tx, &Plain(0)))).await.unwrap();
        try_join_all(open.into_iter().map(|tx| tx.commit())).await.unwrap();
        tables.sql(r#"notify "end""#).await;
        silent = 6;
        while listener.recv().await.unwrap().channel() != "end" {
            silent -= 1;
        }
    }
    store.stop().await;
    tables.sql(r#"notify "end""#).await;
    assert_eq!(listener.recv().await.unwrap().channel(), "queuey_outbox");
}

#[tokio::test]
async fn a_transaction_under_a_role_without_access_to_tags_can_enqueue() {
    let database = Store::<Postgres>::shared().await;
    let store = Application::without_relay(database.pool.clone(), memory().await).await.unwrap();
    database.sql("create role without_tags; grant all on queuey_outbox, queuey_once to without_tags").await;
    for role in ["none", "without_tags"] {
        let mut tx = store.pool.begin().await.unwrap();
        Postgres::run(&mut tx, &format!("set local role {role}")).await.unwrap();
        let options = EnqueueOptions::now().tag("tenant");
        store.outbox.enqueue_unique_with(&mut tx, &Order(0), Unique::key(role), options).await.unwrap();
        tx.commit().await.unwrap();
    }
    assert_eq!(database.count("queuey_outbox").await, 2);
}

#[tokio::test]
async fn health_says_that_the_application_holds_the_whole_pool() {
    let database = Store::<Postgres>::shared().await;
    let options = sqlx::postgres::PgPoolOptions::new().max_connections(1).acquire_timeout(MOMENT * 300);
    let pool = options.connect_lazy(&database.url).unwrap();
    let _connection = pool.acquire().await.unwrap();
    let backend = memory().await;
    let _relay = Relay::new(pool, backend.clone()).spawn();
    let running = Running::start(worker(backend, |_, _| async { Ok(()) })).await;
    let is_reported =
        async || format!("{:?}", running.handle.health()).contains("all connections of the pool are in use");
    eventually("health names the pool", is_reported).await;
}
