//! Tables of version 1: the work on them, and their migration.

use std::{
    cell::Cell,
    time::{Duration, Instant, UNIX_EPOCH},
};

use futures_util::future::{join_all, try_join_all};
use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{Running, eventually, until};
use queuey_sqlx::{Begun, Error, Group, Once, Outbox, Relay, Schema, Unique, UniqueJob, migrate};
use sqlx::{MySql, Postgres};
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use crate::{
    jobs::{HOUR, MOMENT, Order, Work, envelope, memory, worker},
    test_database::{Db, Store, add_fact, connect, is_mariadb, mariadb_grant_tables, numbers},
};

on_each_database!(without_tables:
    concurrent_and_repeated_migrations_keep_all_rows_keys_and_marks,
    the_scripts_keep_all_rows_keys_and_marks,
    the_same_connections_work_before_and_after_the_migration,
    a_scope_and_a_debounce_ask_for_the_migration,
    a_running_relay_leaves_scoped_rows_after_the_migration,
);

/// Rows that version 1 wrote. Each job has the number of its order as its id.
///
/// | order | state |
/// |---|---|
/// | 1, 3 | done, by id and by key |
/// | 2, 4 | failed after the commit of its effect, by id and by key |
/// | 5, 6, 7 | set aside, due, and delayed by an hour |
/// | 8, 9, 10 | due, with a key until its end, a key for an hour, and an expired key |
const ROWS: &str = include_str!("../../wire/golden/tables_1_rows.sql");

const POSTGRES: &str = include_str!("../../wire/golden/tables_1_postgres.sql");
const SQLITE: &str = include_str!("../../wire/golden/tables_1_sqlite.sql");
const MYSQL: &str = include_str!("../../wire/golden/tables_1_mysql.sql");

/// Unix time in milliseconds just after [`ROWS`] were written.
const WRITTEN_AT: i64 = 1_798_276_986_507;

/// Time after which a test treats a writer or a migration as stuck.
const STUCK: Duration = Duration::from_secs(100);

/// Returns the script of version 1 as users have it, and the present scripts of all versions.
pub(crate) fn scripts<DB: Db>() -> [&'static str; 5] {
    match DB::KIND {
        "postgres" => [
            POSTGRES,
            Schema::postgres(),
            Schema::postgres_v2(),
            Schema::postgres_v3(),
            Schema::postgres_v4(),
        ],
        "sqlite" => [SQLITE, Schema::sqlite(), Schema::sqlite_v2(), Schema::sqlite_v3(), Schema::sqlite_v4()],
        _ => [MYSQL, Schema::mysql(), Schema::mysql_v2(), Schema::mysql_v3(), Schema::mysql_v4()],
    }
}

/// Creates the tables of version 1 with [`ROWS`], as if these were written just now.
pub(crate) async fn restore<DB: Db>(store: &Store<DB>) {
    store.sql(scripts::<DB>()[0]).await;
    store.sql(&ROWS.replace("shop.orders", Work.name())).await;
    let age = UNIX_EPOCH.elapsed().unwrap().as_millis() as i64 - WRITTEN_AT;
    store.sql(&format!("update queuey_outbox set due_at = due_at + {age}")).await;
    store.sql(&format!("update queuey_once set expires_at = expires_at + {age}")).await;
}

/// Returns all columns of version 1.
pub(crate) async fn dump<DB: Db>(store: &Store<DB>) -> [Vec<String>; 2] {
    let row = "concat_ws(' ', id, due_at, tries, envelope, error)";
    let key = "concat_ws(' ', name, token, job_id, expires_at)";
    [
        store.sql(&format!("select {row} from queuey_outbox order by id")).await,
        store.sql(&format!("select {key} from queuey_once order by name")).await,
    ]
}

fn id(order: usize) -> Uuid {
    Uuid::from_u128(order as u128)
}

async fn enqueue_unique<DB: Db>(store: &Store<DB>, order: usize, unique: Unique) -> UniqueJob {
    let mut tx = store.pool.begin().await.unwrap();
    let job = Outbox::<Work>::new().enqueue_unique(&mut tx, &Order(order), unique).await.unwrap();
    tx.commit().await.unwrap();
    job
}

/// Runs jobs one after the other, and returns the handler's runs, each as its order and the result of `begin`.
async fn run<DB: Db>(store: &Store<DB>, once: Once<DB>, jobs: &[Envelope]) -> Vec<String> {
    let (backend, pool, layer) = (memory().await, store.pool.clone(), once.clone());
    let worker = worker(backend.clone(), move |Order(order), ctx| {
        let (pool, once) = (pool.clone(), once.clone());
        async move {
            let mut tx = pool.begin().await?;
            let begun = if once.begin(&mut tx, &ctx).await? == Begun::First { "first" } else { "again" };
            add_fact::<DB>(&mut tx, "run", &format!("{order} {begun}")).await?;
            Ok(tx.commit().await?)
        }
    });
    store.sql("delete from facts").await;
    let running = Running::start(worker.layer(layer)).await;
    for (count, job) in (1..).zip(jobs) {
        backend.publish(job, None).await.unwrap();
        running.until_ended(count).await;
    }
    running.stop().await;
    store.facts("run").await
}

async fn publish<DB: Db>(store: &Store<DB>) -> Vec<Envelope> {
    let backend = memory().await;
    Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap();
    backend.pending(Work)
}

/// Checks that each of [`ROWS`] has its effect.
pub(crate) async fn check_restored<DB: Db>(store: &Store<DB>) {
    let once = Once::new(store.pool.clone());
    let copies =
        [1, 2].map(|order| EnqueueOptions::now().job_id(id(order)).into_envelope(&Order(order)).unwrap().0);
    assert_eq!(run(store, once.clone(), &copies).await, ["2 again"]);
    assert_eq!(run(store, once.clone().key(|job: &Order| job.0), &[3, 4].map(envelope)).await, ["4 again"]);

    let published = publish(store).await;
    assert_eq!(Vec::from_iter(published.iter().map(|job| job.job_id)), [6, 8, 9, 10].map(id));
    assert_eq!(enqueue_unique(store, 0, Unique::key(8)).await, UniqueJob::Exists(id(8)));
    assert_eq!(run(store, once, &published).await, ["10 first", "6 first", "8 first", "9 first"]);
    assert_eq!(enqueue_unique(store, 0, Unique::key(9).for_(HOUR)).await, UniqueJob::Exists(id(9)));
    for free in [8, 10] {
        assert!(matches!(enqueue_unique(store, 0, Unique::key(free)).await, UniqueJob::Enqueued(_)));
    }
    assert_eq!(publish(store).await.len(), 2);

    let relay = Relay::new(store.pool.clone(), memory().await);
    let [aside] = &relay.set_aside(10).await.unwrap()[..] else { panic!("one row is set aside") };
    assert!(!aside.error.is_empty() && relay.put_back(aside.row).await.unwrap());
    assert_eq!(publish(store).await[0].job_id, id(5));
    assert_eq!(store.count("queuey_outbox").await, 1);
}

/// Checks each feature of version 1 with new jobs. `order` must differ between calls.
async fn check_features<DB: Db>(store: &Store<DB>, order: usize) {
    let (once, key) = (Once::new(store.pool.clone()), Unique::key(order));
    let first = enqueue_unique(store, order, key.clone()).await;
    assert_eq!(enqueue_unique(store, order, key.clone()).await, UniqueJob::Exists(first.id()));
    for was_held in [true, false] {
        let mut tx = store.pool.begin().await.unwrap();
        let released = Outbox::<Work>::new().release_unique::<Order, _>(&mut tx, key.clone()).await;
        tx.commit().await.unwrap();
        assert_eq!(released.unwrap(), was_held);
    }
    assert!(matches!(enqueue_unique(store, order, key.clone()).await, UniqueJob::Enqueued(_)));
    store.enqueue(&Order(order), EnqueueOptions::now()).await;
    let (jobs, ran) = (publish(store).await, format!("{order} first"));
    assert_eq!(run(store, once.clone(), &[&jobs[..], &jobs].concat()).await, [&*ran; 3]);
    assert!(matches!(enqueue_unique(store, order, key).await, UniqueJob::Enqueued(_)));
    let jobs = [publish(store).await, vec![envelope(order)]].concat();
    assert_eq!(run(store, once.key(|job: &Order| job.0), &jobs).await, [ran]);
}

/// Checks that the tables have the columns of later versions, and that all versions are recorded.
pub(crate) async fn check_migrated<DB: Db>(store: &Store<DB>) {
    let mut tx = store.pool.begin().await.unwrap();
    let unique = Unique::key(0).debounce(HOUR, HOUR);
    Outbox::<Work>::new().scope("eu").enqueue_unique(&mut tx, &Order(0), unique).await.unwrap();
    Group::of(&[Order(0)]).enqueue(&Outbox::new(), &mut tx).await.unwrap();
    tx.rollback().await.unwrap();
    let versions = store.sql("select concat(version, '') from queuey_schema order by version").await;
    assert_eq!(versions, ["1", "2", "3", "4"]);
}

async fn concurrent_and_repeated_migrations_keep_all_rows_keys_and_marks<DB: Db>(store: Store<DB>) {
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

async fn the_scripts_keep_all_rows_keys_and_marks<DB: Db>(store: Store<DB>) {
    let [released, first, second, third, fourth] = scripts::<DB>();
    assert_eq!(first, released, "migration tools compare checksums");
    restore(&store).await;
    let before = dump(&store).await;
    // An earlier release runs its script at each start.
    for script in [first, second, third, fourth, released] {
        store.sql(&format!("begin;\n{script}commit")).await;
    }
    check_migrated(&store).await;
    migrate(&store.pool).await.unwrap();
    assert_eq!(dump(&store).await, before);
    check_restored(&store).await;
}

async fn the_same_connections_work_before_and_after_the_migration<DB: Db>(mut store: Store<DB>) {
    restore(&store).await;
    // With one connection, each statement is in its cache at the time of the migration.
    let options = store.pool.options().clone().max_connections(1);
    let other = std::mem::replace(&mut store.pool, options.connect_lazy(&store.url).unwrap());
    check_restored(&store).await;
    check_features(&store, 100).await;
    migrate(&other).await.unwrap();
    check_features(&store, 101).await;
    check_migrated(&store).await;
}

async fn a_scope_and_a_debounce_ask_for_the_migration<DB: Db>(store: Store<DB>) {
    restore(&store).await;
    let (outbox, before) = (Outbox::<Work>::new(), dump(&store).await);
    let (scoped, debounce) = (outbox.clone().scope("eu"), Unique::key(0).debounce(HOUR, HOUR));
    for (case, expected) in ["a scope", "a scope", "a debounce", "a scope"].into_iter().enumerate() {
        let mut tx = store.pool.begin().await.unwrap();
        let error = match case {
            0 => scoped.enqueue(&mut tx, &Order(0)).await.err(),
            1 => scoped.enqueue_unique(&mut tx, &Order(0), Unique::key(0)).await.err(),
            2 => outbox.enqueue_unique(&mut tx, &Order(0), debounce.clone()).await.err(),
            _ => Relay::new(store.pool.clone(), memory().await).scope("eu").run_once().await.err(),
        };
        assert!(matches!(error, Some(Error::NotMigrated { feature }) if feature == expected), "{error:?}");
        tx.rollback().await.unwrap();
    }
    assert_eq!(dump(&store).await, before);
}

async fn a_running_relay_leaves_scoped_rows_after_the_migration<DB: Db>(store: Store<DB>) {
    restore(&store).await;
    let backend = memory().await;
    let relay = Relay::new(store.pool.clone(), backend.clone()).poll_interval(MOMENT).spawn();
    until("the relay runs", || backend.pending(Work).len() == 4).await;
    migrate(&store.pool).await.unwrap();
    let mut tx = store.pool.begin().await.unwrap();
    Outbox::<Work>::new().scope("eu").enqueue(&mut tx, &Order(0)).await.unwrap();
    let own = Outbox::<Work>::new().enqueue(&mut tx, &Order(0)).await.unwrap();
    tx.commit().await.unwrap();
    until("the later row is published", || backend.pending(Work).iter().any(|job| job.job_id == own)).await;
    relay.stop().await;
    assert_eq!((backend.pending(Work).len(), store.count("queuey_outbox where scope = 'eu'").await), (5, 1));
}

#[tokio::test]
async fn a_migration_that_ended_after_the_outbox_is_usable_and_continues() {
    async fn check<DB: Db>(store: Store<DB>, column: &str) {
        restore(&store).await;
        store.sql(&format!("alter table queuey_outbox add scope {column} not null default ''")).await;
        check_restored(&store).await;
        migrate(&store.pool).await.unwrap();
        check_migrated(&store).await;
        check_features(&store, 100).await;
    }
    check(Store::<MySql>::without_tables().await, "varchar(255) collate utf8mb4_bin").await;
    check(Store::<Postgres>::without_tables().await, "text").await;
}

#[tokio::test]
async fn the_grants_of_version_1_suffice_before_and_after_the_migration() {
    let mut store = Store::<Postgres>::without_tables().await;
    restore(&store).await;
    let user = format!("user_{}", Uuid::now_v7().simple());
    let grant = "grant select, insert, update, delete on queuey_outbox, queuey_once, facts";
    store.sql(&format!("create role {user} login; {grant} to {user}")).await;
    let limited = connect(&store.url.replace("postgres@", &format!("{user}@")));
    let owner = std::mem::replace(&mut store.pool, limited);
    check_restored(&store).await;
    check_features(&store, 100).await;
    migrate(&owner).await.unwrap();
    check_features(&store, 101).await;
}

#[tokio::test]
async fn a_user_who_may_only_create_tables_is_told_what_to_run() {
    let store = Store::<Postgres>::without_tables().await;
    restore(&store).await;
    let user = format!("user_{}", Uuid::now_v7().simple());
    let grants = format!("grant create on schema public to {user}; grant insert on queuey_schema to {user}");
    store.sql(&format!("create role {user} login; {grants}")).await;
    let limited = connect::<Postgres>(&store.url.replace("postgres@", &format!("{user}@")));
    assert!(matches!(migrate(&limited).await, Err(Error::MigrationDenied(_))));
    migrate(&store.pool).await.unwrap();
    migrate(&limited).await.unwrap();
}

#[tokio::test]
async fn a_migration_passes_through_a_pooler_in_transaction_mode() {
    let mut store = Store::<Postgres>::without_tables().await;
    store.pool = connect(&format!("{}&port=6432&statement-cache-capacity=0", store.url));
    restore(&store).await;
    try_join_all([(); 6].map(|()| migrate(&store.pool))).await.unwrap();
    check_migrated(&store).await;
    check_restored(&store).await;
    assert_eq!(join_all([(); 8].map(|()| store.sql("show lock_timeout"))).await.concat(), ["0"; 8]);
}

#[tokio::test]
async fn writers_pass_a_migration_that_waits_on_postgres() {
    let store = Store::<Postgres>::without_tables().await;
    let waiting = "pg_stat_activity where datname = current_database() and wait_event = 'relation' and query";
    writers_pass_a_migration_that_waits(&store, waiting).await;
}

#[tokio::test]
async fn writers_pass_a_migration_that_waits_on_mysql() {
    let store = Store::<MySql>::without_tables().await;
    let waiting =
        "information_schema.processlist where db = database() and state like '%metadata lock' and info";
    writers_pass_a_migration_that_waits(&store, waiting).await;
}

/// `waiting` selects the sessions that wait for a table, and ends with the column of their statement.
async fn writers_pass_a_migration_that_waits<DB: Db>(store: &Store<DB>, waiting: &str) {
    restore(store).await;
    let (mut on_rows, mut on_keys) = (store.pool.begin().await.unwrap(), store.pool.begin().await.unwrap());
    Outbox::<Work>::new().enqueue(&mut on_rows, &Order(0)).await.unwrap();
    Outbox::<Work>::new().release_unique::<Order, _>(&mut on_keys, Unique::key(0)).await.unwrap();
    let writing = async {
        for (table, open) in [("queuey_outbox", on_rows), ("queuey_once", on_keys)] {
            let waiting = format!("{waiting} like '%{table}%'");
            eventually("the migration waits", || async { store.count(&waiting).await > 0 }).await;
            timeout(STUCK, enqueue_unique(store, 0, Unique::key(table))).await.unwrap();
            open.commit().await.unwrap();
        }
    };
    tokio::join!(migrate(&store.pool), writing).0.unwrap();
    check_migrated(store).await;
    assert_eq!(store.count("queuey_outbox").await, 6 + 3);
}

#[tokio::test]
async fn a_migration_finishes_beside_transactions_that_use_the_tables_in_both_orders() {
    let store = Store::<Postgres>::without_tables().await;
    restore(&store).await;
    write_during(&store, &[true, false].repeat(4), async { migrate(&store.pool).await.unwrap() }).await;
    check_migrated(&store).await;
}

#[tokio::test]
async fn the_script_finishes_beside_transactions_that_use_the_outbox_first() {
    let store = Store::<Postgres>::without_tables().await;
    restore(&store).await;
    write_during(&store, &[true; 8], async { drop(store.sql(Schema::postgres_v2()).await) }).await;
    write_during(&store, &[true; 8], async { drop(store.sql(Schema::postgres_v3()).await) }).await;
    write_during(&store, &[true; 8], async { drop(store.sql(Schema::postgres_v4()).await) }).await;
    check_migrated(&store).await;
}

/// Runs writers before, during and after a migration, and returns the time of their longest transaction. A writer
/// with `true` uses the outbox before the keys, and the others use it afterwards.
async fn write_during<DB: Db>(
    store: &Store<DB>,
    writers: &[bool],
    migration: impl Future<Output = ()>,
) -> Duration {
    let (commits, longest, is_over) = (Cell::new(0), Cell::new(Duration::ZERO), Cell::new(false));
    let (outbox, before) = (Outbox::<Work>::new(), store.count("queuey_outbox").await);
    let write = async |(writer, is_outbox_first): (usize, &bool)| {
        let key = Unique::key(format!("writer {writer}"));
        while !is_over.get() {
            let (started, mut tx) = (Instant::now(), store.pool.begin().await.unwrap());
            for is_outbox in [*is_outbox_first, !is_outbox_first] {
                if is_outbox {
                    outbox.enqueue(&mut tx, &Order(0)).await.unwrap();
                } else {
                    outbox.release_unique::<Order, _>(&mut tx, key.clone()).await.unwrap();
                }
                sleep(MOMENT.mul_f64(fastrand::f64() * 2.0)).await;
            }
            tx.commit().await.unwrap();
            commits.set(commits.get() + 1);
            longest.set(longest.get().max(started.elapsed()));
        }
    };
    let migrating = async {
        until("the writers run", || commits.get() > 3 * writers.len()).await;
        longest.take();
        timeout(STUCK, migration).await.expect("the migration finishes");
        is_over.set(true);
    };
    tokio::join!(join_all(writers.iter().enumerate().map(write)), migrating);
    assert_eq!(store.count("queuey_outbox").await, before + commits.get());
    longest.get()
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn a_million_rows_and_keys_migrate_beside_writers_on_postgres() {
    migrate_a_million::<Postgres>().await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn a_million_rows_and_keys_migrate_beside_writers_on_mysql() {
    migrate_a_million::<MySql>().await;
}

async fn migrate_a_million<DB: Db>() {
    let numbers = numbers::<DB>(1, 1_000_000);
    let store = Store::<DB>::without_tables().await;
    restore(&store).await;
    let (later, job) = (4_000_000_000_000_u64, String::from_utf8(envelope(0).to_bytes().to_vec()).unwrap());
    let (row, key) = (
        format!("{later}, '{job}'"),
        format!("concat('done:', lpad(concat(seq), 36, '0')), '{0}', '{0}', {later}", id(0)),
    );
    store.sql(&format!("insert into queuey_outbox (due_at, envelope) select {row} from {numbers}")).await;
    store.sql(&format!("insert into queuey_once select {key} from {numbers}")).await;
    let migration = async {
        let started = Instant::now();
        migrate(&store.pool).await.unwrap();
        println!("{}: the migration took {:?}", DB::KIND, started.elapsed());
    };
    let longest = write_during(&store, &[true, false].repeat(2), migration).await;
    println!("{}: the longest transaction of a writer took {longest:?}", DB::KIND);
    assert_eq!(store.count(&format!("queuey_once where expires_at = {later}")).await, 1_000_000);
    check_migrated(&store).await;
}

#[tokio::test]
async fn grants_on_the_tables_suffice_for_a_store_on_postgres() {
    let store = Store::<Postgres>::shared().await;
    let user = format!("user_{}", Uuid::now_v7().simple());
    let grant = "grant select, insert, update, delete on all tables in schema public";
    store.sql(&format!("create role {user} login; {grant} to {user}")).await;
    store.sql("revoke create on schema public from public").await;
    check_limited_store::<Postgres>(&store.url.replace("postgres@", &format!("{user}@"))).await;
}

#[tokio::test]
async fn grants_on_the_tables_suffice_for_a_store_on_mysql() {
    let store = Store::<MySql>::dedicated().await;
    let set_up = if is_mariadb(&store.pool).await { mariadb_grant_tables() } else { String::new() };
    let database = &store.sql("select database()").await[0];
    let grants = String::from_iter(["outbox", "once", "schema", "jobs", "groups", "cursors"].map(|table| {
        format!("; grant select, insert, update, delete on {database}.queuey_{table} to app@localhost")
    }));
    store.sql(&format!("{set_up} create user app@localhost{grants}")).await;
    check_limited_store::<MySql>(&store.url.replace("root@", "app@")).await;
}

/// Checks that the user of `url` can't create a table, and still starts a store that publishes a job.
async fn check_limited_store<DB: Db>(url: &str) {
    let (pool, backend) = (connect::<DB>(url), memory().await);
    let created = DB::run(&mut pool.acquire().await.unwrap(), "create table own (id bigint)").await;
    assert!(created.unwrap_err().to_string().contains("denied"));
    let store = queuey_sqlx::Store::<Work, DB>::start(pool, backend.clone()).await.unwrap();
    let mut tx = store.pool.begin().await.unwrap();
    store.outbox.enqueue(&mut tx, &Order(0)).await.unwrap();
    tx.commit().await.unwrap();
    until("the row is published", || backend.pending(Work).len() == 1).await;
    store.stop().await;
}

#[tokio::test]
async fn the_state_index_outlasts_a_statement_timeout_and_leaves_no_invalid_index() {
    let store = Store::<Postgres>::shared().await;
    store
        .sql(
            "create index queuey_jobs_state on queuey_jobs (state); \
             create index queuey_jobs_state_ccnew on queuey_jobs (state); \
             update pg_index set indisvalid = false where indexrelid::regclass::text like 'queuey_jobs_state%'",
        )
        .await;
    let hasty =
        crate::test_database::connect::<Postgres>(&format!("{}&options[statement_timeout]=500", store.url));
    let writer = store.pool.begin_with("begin; delete from queuey_jobs").await.unwrap();
    let (added, ()) = tokio::join!(queuey_sqlx::add_state_index(&hasty), async {
        tokio::time::sleep(crate::jobs::MOMENT * 150).await;
        writer.commit().await.unwrap();
    });
    added.unwrap();
    let indexes = "select concat(indexrelid::regclass, ' ', indisvalid) from pg_index \
        where indexrelid::regclass::text like 'queuey_jobs_state%'";
    assert_eq!(store.sql(indexes).await, ["queuey_jobs_state t"]);
    assert_eq!(
        Postgres::run(&mut hasty.acquire().await.unwrap(), "show statement_timeout").await.unwrap(),
        ["500ms"]
    );
}
