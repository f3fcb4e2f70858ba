//! Tables of version 1, and their migration.

use std::time::UNIX_EPOCH;

use futures_util::future::try_join_all;
use queuey::{Envelope, outbox::OutboxTables, prelude::*};
use queuey_broker_tests::Running;
use queuey_sqlx::{Begun, Once, Relay, Schema, Tables, Unique, UniqueJob, migrate};
use uuid::Uuid;

use crate::{
    DB,
    jobs::{HOUR, Order, Work, envelope, memory},
    test_database::{Db, Store, add_fact},
};

/// Rows that version 1 wrote. Each job has the number of its order as its id.
///
/// | order | state |
/// |---|---|
/// | 1, 3 | done, by id and by key |
/// | 2, 4 | failed after the commit of its effect, by id and by key |
/// | 5, 6, 7 | set aside, due, and delayed by an hour |
/// | 8, 9, 10 | due, with a key until its end, a key for an hour, and an expired key |
const ROWS: &str = include_str!("../../../../wire/golden/tables_1_rows.sql");

const POSTGRES: &str = include_str!("../../../../wire/golden/tables_1_postgres.sql");
const SQLITE: &str = include_str!("../../../../wire/golden/tables_1_sqlite.sql");
const MYSQL: &str = include_str!("../../../../wire/golden/tables_1_mysql.sql");

/// Unix time in milliseconds just after [`ROWS`] were written.
const WRITTEN_AT: i64 = 1_798_276_986_507;

/// Returns the script of version 1 as users have it, and the present scripts of all versions.
pub(crate) fn scripts() -> [&'static str; 8] {
    match DB::KIND {
        "postgres" => [
            POSTGRES,
            Schema::postgres(),
            Schema::postgres_v2(),
            Schema::postgres_v3(),
            Schema::postgres_v4(),
            Schema::postgres_v5(),
            Schema::postgres_v6(),
            Schema::postgres_v7(),
        ],
        "sqlite" => [
            SQLITE,
            Schema::sqlite(),
            Schema::sqlite_v2(),
            Schema::sqlite_v3(),
            Schema::sqlite_v4(),
            Schema::sqlite_v5(),
            Schema::sqlite_v6(),
            Schema::sqlite_v7(),
        ],
        _ => [
            MYSQL,
            Schema::mysql(),
            Schema::mysql_v2(),
            Schema::mysql_v3(),
            Schema::mysql_v4(),
            Schema::mysql_v5(),
            Schema::mysql_v6(),
            Schema::mysql_v7(),
        ],
    }
}

/// Creates the tables of version 1 with [`ROWS`], as if these were written just now.
pub(crate) async fn restore(store: &Store<DB>) {
    store.sql(scripts()[0]).await;
    store.sql(&ROWS.replace("shop.orders", Work.name())).await;
    let age = UNIX_EPOCH.elapsed().unwrap().as_millis() as i64 - WRITTEN_AT;
    store.sql(&format!("update queuey_outbox set due_at = due_at + {age}")).await;
    store.sql(&format!("update queuey_once set expires_at = expires_at + {age}")).await;
}

/// Returns all columns of version 1.
pub(crate) async fn dump(store: &Store<DB>) -> [Vec<String>; 2] {
    let row = "concat_ws(' ', id, due_at, tries, envelope, error)";
    let key = "concat_ws(' ', name, token, job_id, expires_at)";
    [
        store.sql(&format!("select {row} from queuey_outbox order by id")).await,
        store.sql(&format!("select {key} from queuey_once order by name")).await,
    ]
}

pub(crate) fn id(order: usize) -> Uuid {
    Uuid::from_u128(order as u128)
}

async fn enqueue_unique(store: &Store<DB>, order: usize, unique: Unique) -> UniqueJob {
    store.enqueue_unique(&Order(order), unique).await
}

/// Runs jobs one after the other, and returns the handler's runs, each as its order and the result of `begin_once`.
async fn run(store: &Store<DB>, once: fn(Once<DB>) -> Once<DB>, jobs: &[Envelope]) -> Vec<String> {
    let application = store.builder::<Work>().once(once).start().await.unwrap();
    let handler =
        FnHandler::<Order, _>::with(application.clone(), |application, Order(order), ctx| async move {
            let mut tx = application.begin().await?;
            let begun = if application.on(&mut tx).begin_once(&ctx).await? == Begun::First {
                "first"
            } else {
                "again"
            };
            add_fact::<DB>(&mut tx, "run", &format!("{order} {begun}")).await?;
            Ok(tx.commit().await?)
        });
    store.sql("delete from facts").await;
    let running = Running::start(application.worker().handler(handler)).await;
    for (count, job) in (1..).zip(jobs) {
        application.producer.backend().publish(job, None).await.unwrap();
        running.until_ended(count).await;
    }
    running.stop().await;
    store.facts("run").await
}

async fn publish(store: &Store<DB>) -> Vec<Envelope> {
    let backend = memory().await;
    Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap();
    backend.pending(Work)
}

/// Checks that each of [`ROWS`] has its effect.
pub(crate) async fn check_restored(store: &Store<DB>) {
    let copies =
        [1, 2].map(|order| EnqueueOptions::now().job_id(id(order)).into_envelope(&Order(order)).unwrap().0);
    assert_eq!(run(store, |once| once, &copies).await, ["2 again"]);
    assert_eq!(run(store, |once| once.key(|job: &Order| job.0), &[3, 4].map(envelope)).await, ["4 again"]);

    let published = publish(store).await;
    assert_eq!(Vec::from_iter(published.iter().map(|job| job.job_id)), [6, 8, 9, 10].map(id));
    assert_eq!(enqueue_unique(store, 0, Unique::key(8)).await, UniqueJob::Exists(id(8)));
    assert_eq!(run(store, |once| once, &published).await, ["10 first", "6 first", "8 first", "9 first"]);
    assert_eq!(enqueue_unique(store, 0, Unique::key(9).for_(HOUR)).await, UniqueJob::Exists(id(9)));
    for free in [8, 10] {
        assert!(matches!(enqueue_unique(store, 0, Unique::key(free)).await, UniqueJob::Enqueued(_)));
    }
    assert_eq!(publish(store).await.len(), 2);

    let aside = store.sql("select concat(id, '') from queuey_outbox where due_at is null").await.concat();
    assert!(Tables::new(store.pool.clone()).put_back(aside.parse().unwrap(), None).await.unwrap());
    assert_eq!(publish(store).await[0].job_id, id(5));
    assert_eq!(store.count("queuey_outbox").await, 1);
}

/// Checks that the tables have the columns of later versions, and that all versions are recorded.
pub(crate) async fn check_migrated(store: &Store<DB>) {
    let columns = [
        ("outbox", "scope"),
        ("once", "key_mode"),
        ("cursors", "id"),
        ("jobs", "successor"),
        ("limits", "places"),
        ("leaders", "relay"),
        ("limits", "paused_until"),
        ("signals", "by_operator"),
        ("jobs", "cancelled_up_to"),
        ("jobs", "cancelled_run"),
        ("once", "queue_set"),
    ];
    for (table, column) in columns {
        store.count(&format!("queuey_{table} where {column} is null")).await;
    }
    let versions = store.sql("select concat(version, '') from queuey_schema order by version").await;
    assert_eq!(versions, ["1", "2", "3", "4", "5", "6", "7"]);
}

#[tokio::test]
async fn concurrent_migrations_create_the_tables() {
    let store = Store::<DB>::without_tables().await;
    try_join_all([(); 4].map(|()| migrate(&store.pool))).await.unwrap();
    check_migrated(&store).await;
}

#[tokio::test]
async fn concurrent_and_repeated_migrations_keep_all_rows_keys_and_marks() {
    let store = Store::<DB>::without_tables().await;
    restore(&store).await;
    let before = dump(&store).await;
    // A restored schema has no version, both before and after its migration.
    for is_emptied in [true, false, true] {
        if is_emptied {
            store.sql("delete from queuey_schema").await;
        }
        try_join_all([(); 4].map(|()| migrate(&store.pool))).await.unwrap();
        check_migrated(&store).await;
        assert_eq!(dump(&store).await, before);
    }
    check_restored(&store).await;
}

#[tokio::test]
async fn the_scripts_keep_all_rows_keys_and_marks() {
    let store = Store::<DB>::without_tables().await;
    let [released, first, second, third, fourth, fifth, sixth, seventh] = scripts();
    assert_eq!(first, released, "migration tools compare checksums");
    restore(&store).await;
    let before = dump(&store).await;
    // An earlier release runs its script at each start.
    for script in [first, second, third, fourth, fifth, sixth, seventh, released] {
        store.sql(&format!("begin;\n{script}commit")).await;
    }
    check_migrated(&store).await;
    migrate(&store.pool).await.unwrap();
    assert_eq!(dump(&store).await, before);
    check_restored(&store).await;
}
