//! Runs the code of the manual's pages.

use diesel::result::{DatabaseErrorKind, Error::DatabaseError};

use crate::{
    jobs::{Order, Work, memory, worker},
    orders::diesel_pool,
    test_database,
};

include!(concat!(env!("OUT_DIR"), "/database-libraries.rs"));
include!(concat!(env!("OUT_DIR"), "/sentry.rs"));

#[tokio::test]
async fn both_libraries_enqueue_and_a_handler_uses_a_pooled_connection() {
    let database = test_database::Store::<Postgres>::without_tables().await;
    let backend = Arc::new(MemoryBackend::new());
    let sea = sea_orm::Database::connect(&database.url).await.unwrap();
    let store = start_on(&sea, backend.clone()).await.unwrap();
    let pool = diesel_pool(&database.url);
    publish(&store, &mut pool.get().await.unwrap(), "a".to_owned()).await.unwrap();
    for package in ["a", "b"] {
        yank(&store, &sea, package.to_owned()).await.unwrap();
    }
    let stats = store.run_all(&backend, store.worker().discover_handlers().state(pool)).await.unwrap();
    assert_eq!((stats.succeeded, stats.retried), (2, 0));
}

#[tokio::test]
async fn a_call_outside_a_transaction_is_atomic_or_refused_and_a_failed_statement_keeps_its_error() {
    let database = test_database::Store::<Postgres>::without_tables().await;
    let store = start(&database.url, "memory://libraries").await.unwrap();
    store.stop().await;
    let job = SyncIndex { package: "a".to_owned() };
    let mut connection = diesel_pool(&database.url).get().await.unwrap();
    let mut own = store.pool.acquire().await.unwrap();
    assert!(matches!(store.on(&mut *own).enqueue(&job).await, Err(queuey_sqlx::Error::NoTransaction)));

    database.sql("alter table queuey_outbox add constraint closed check (false)").await;
    store.on(&mut connection).enqueue(&job).await.unwrap_err();
    let refused = publish(&store, &mut connection, "a".to_owned()).await;
    assert!(matches!(refused, Err(DatabaseError(DatabaseErrorKind::CheckViolation, _))), "{refused:?}");
    let sea = sea_orm::Database::connect(&database.url).await.unwrap();
    assert!(matches!(yank(&store, &sea, "a".to_owned()).await, Err(DbErr::Exec(_) | DbErr::Query(_))));
    assert_eq!(database.count("queuey_once where name like 'un%'").await, 0);

    database.sql("alter table queuey_outbox drop constraint closed").await;
    store.on(&mut connection).enqueue(&job).await.unwrap();
    assert_eq!(database.count("queuey_outbox").await, 1);
}

#[tokio::test]
async fn an_executor_and_a_hook_join_their_transaction() {
    let database = test_database::Store::<Postgres>::shared().await;
    let store = Jobs::without_relay(database.pool.clone(), memory().await).await.unwrap();
    let sea = sea_orm::Database::connect(&database.url).await.unwrap();
    // The function drops an owned transaction, which rolls it back.
    restore(&store, sea.begin().await.unwrap(), "a".to_owned()).await.unwrap();
    let transaction = sea.begin().await.unwrap();
    restore(&store, &transaction, "b".to_owned()).await.unwrap();
    enqueue_in_hook(&transaction, &Order(0)).await.unwrap();
    assert_eq!(database.count("queuey_outbox").await, 0);
    transaction.commit().await.unwrap();
    assert_eq!(database.count("queuey_outbox").await, 2);
}

#[tokio::test]
async fn an_executor_on_a_pool_commits_all_statements_of_a_call_or_none() {
    let database = test_database::Store::<Postgres>::shared().await;
    let store = Jobs::without_relay(database.pool.clone(), memory().await).await.unwrap();
    let sea = sea_orm::Database::connect(&database.url).await.unwrap();
    database.sql("alter table queuey_outbox add constraint closed check (false)").await;
    assert!(matches!(restore(&store, &sea, "a".to_owned()).await, Err(DbErr::Exec(_) | DbErr::Query(_))));
    assert_eq!(database.count("queuey_once where name like 'un%'").await, 0);

    database.sql("alter table queuey_outbox drop constraint closed").await;
    // A web handler needs a future that is `Send`, as this task does.
    tokio::spawn(async move { restore(&store, &sea, "a".to_owned()).await }).await.unwrap().unwrap();
    assert_eq!(database.count("queuey_outbox").await, 1);
}

#[tokio::test]
async fn a_wrong_address_gets_its_cause_without_its_password() {
    let socket = format!("host={}/missing", env!("CARGO_TARGET_TMPDIR"));
    for (address, cause) in [
        (format!("{socket} user=app password=secret"), "`postgres://`"),
        (format!("mysql://app:secret@localhost/shop?{socket}"), "`postgres://`"),
        (format!("postgres://app:secret#1@localhost/shop?{socket}"), "`%23`"),
        (format!("postgres://app:secret@/shop?{socket}"), "`localhost` for a socket"),
        (format!(" postgres://app:secret@localhost/shop?{socket}\n"), "No such file"),
    ] {
        let error = Jobs::open_pool(&address).await.unwrap_err().to_string();
        assert!(error.contains(cause) && !error.contains("secret"), "{error}");
    }
}

#[test]
fn sentry_gets_one_event_for_a_dead_letter_with_its_job() {
    let _logging = logging().set_default();
    let failing = async {
        tracing::error!(target: "lapin::io_loop", "the connection is broken");
        let backend = memory().await;
        Producer::<Work>::new_undeclared(backend.clone()).enqueue(&Order(0)).await.unwrap();
        let worker = worker(backend.clone(), async |_, _| Err(JobError::retryable_msg("down")));
        queuey::testing::drain(&backend, worker.build().await.unwrap()).await.unwrap();
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let events = sentry::test::with_captured_events_options(|| runtime.block_on(failing), options());
    assert_eq!(
        Vec::from_iter(events.iter().map(|event| event.fingerprint.join(" "))),
        ["{{ default }} order"]
    );
}
