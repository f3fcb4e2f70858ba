//! Tables in other schemas or from other tools, and the settings of the session that migrates them.

use std::fs;

use futures_util::future::try_join_all;
use queuey::prelude::*;
use queuey_broker_tests::{captured, eventually, until};
use queuey_sqlx::{Relay, Schema, Unique, UniqueJob, migrate};
use sqlx::{Pool, Postgres};
use uuid::Uuid;

use crate::{
    all::{
        concurrency::{Sync, Tenants, sync},
        extra::{
            migration::{check_migrated, scripts},
            schemas::{check_start, with_version},
        },
    },
    command_line::Cli,
    jobs::{HOUR, Order, Work, memory},
    servers::extra::{
        migration::check_refused_store,
        schemas::{USE_ROWS, connect_with, migrate_behind_a_reader},
    },
    test_database::{Store, connect},
    tracked_application::{Remote, pass},
};

/// Puts the new schema `app` before `public` in the search path.
async fn add_schema(store: &mut Store<Postgres>) {
    store.sql("create schema app; grant usage on schema app to public").await;
    store.url += "&options[search_path]=app,public";
    store.pool = connect(&store.url);
}

/// Creates a second outbox, as the start of commit 6f2723ef does.
async fn split(store: &mut Store<Postgres>) {
    add_schema(store).await;
    store.sql(Schema::postgres()).await;
    store.sql(Schema::postgres_v2()).await;
    store.sql("insert into queuey_schema values (3)").await;
    store.sql(Schema::postgres_v4()).await;
}

async fn count_tables(store: &Store<Postgres>, schema: &str) -> usize {
    store.count(&format!("pg_tables where schemaname = '{schema}' and tablename like 'queuey%'")).await
}

/// Returns the pool of a role that may only use the rows in `public`.
async fn connect_limited(store: &Store<Postgres>) -> Pool<Postgres> {
    let user = format!("user_{}", Uuid::now_v7().simple());
    store
        .sql(&format!("create role {user} login; {USE_ROWS} on all tables in schema public to {user}"))
        .await;
    store.sql("revoke create on schema public from public").await;
    connect(&store.url.replace("postgres@", &format!("{user}@")))
}

#[tokio::test]
async fn the_first_tables_are_created_in_the_current_schema() {
    let mut store = with_version(0).await;
    add_schema(&mut store).await;
    check_start(&store, store.pool.clone()).await;
    assert_eq!(count_tables(&store, "app").await, 10);
    assert_eq!(count_tables(&store, "public").await, 0);
}

#[tokio::test]
async fn the_tables_of_a_later_schema_are_used_and_updated_there() {
    for version in 1..=5 {
        let mut store = with_version(version).await;
        add_schema(&mut store).await;
        try_join_all([&store.pool; 3].map(migrate)).await.unwrap();
        assert_eq!(count_tables(&store, "app").await, 0);
        assert_eq!(count_tables(&store, "public").await, 10);
        assert_eq!(store.sql("show search_path").await, ["app,public"]);
        check_migrated(&store).await;
        check_start(&store, store.pool.clone()).await;
    }
}

#[tokio::test]
async fn a_role_without_ddl_rights_starts_only_after_the_migration_and_its_grants() {
    for version in 0..6 {
        let mut store = with_version(version).await;
        if version > 0 {
            add_schema(&mut store).await;
        }
        let with_earlier_grants = connect_limited(&store).await;
        check_refused_store(with_earlier_grants.clone()).await;
        migrate(&store.pool).await.unwrap();
        check_refused_store(with_earlier_grants).await;
        check_start(&store, connect_limited(&store).await).await;
    }
}

#[tokio::test]
async fn a_tenant_gets_its_own_tables_from_a_path_with_only_its_schema() {
    let mut store = with_version(4).await;
    store.sql(r#"create schema "A, b?""#).await;
    migrate(&connect_with(&store.url, r#"set search_path = "A, b?""#)).await.unwrap();
    assert_eq!(count_tables(&store, "A, b?").await, 10);
    store.pool = connect_with(&store.url, r#"set search_path = "A, b?", public"#);
    let (log, _guard) = captured();
    check_start(&store, store.pool.clone()).await;
    assert!(!log.text().contains("split"), "{}", log.text());
}

#[tokio::test]
async fn the_relay_of_a_tenant_follows_no_leader_of_other_tables() {
    let mut store = with_version(7).await;
    store.sql("create schema app").await;
    let tenant = connect_with(&store.url, "set search_path = app");
    sqlx::raw_sql(sqlx::AssertSqlSafe(scripts()[1..5].concat())).execute(&tenant).await.unwrap();
    let _other = Relay::new(store.pool.clone(), memory().await).spawn();
    eventually("the other relay leads", async || store.count("queuey_leaders").await == 1).await;

    store.pool = connect_with(&store.url, "set search_path = app, public");
    store.sql("insert into queuey_once (name, token, job_id, expires_at) values ('old', '', '', 1)").await;
    let _own = queuey_sqlx::Store::<Work, _>::start(store.pool.clone(), memory().await).await.unwrap();
    assert_eq!(count_tables(&store, "app").await, 10);
    eventually("the tenant's old row is deleted", async || store.count("queuey_once").await == 0).await;
}

#[tokio::test]
async fn an_enqueue_with_another_search_path_names_the_remedy_and_keeps_the_error_of_the_server() {
    let database = with_version(4).await;
    let store = queuey_sqlx::Store::<Work, Postgres>::without_relay(database.pool.clone(), memory().await);
    let store = store.await.unwrap();
    let elsewhere = connect_with(&database.url, "set search_path = elsewhere");
    for is_unique in [false, true] {
        let mut tx = elsewhere.begin().await.unwrap();
        let error = if is_unique {
            store.on(&mut tx).enqueue_unique(&Order(0), Unique::key(0)).await.unwrap_err()
        } else {
            store.on(&mut tx).enqueue(&Order(0)).await.unwrap_err()
        };
        let text = error.to_string();
        assert!(text.contains("does not exist") && text.contains("search path"), "{text}");
        let queuey_sqlx::Error::Database(sqlx::Error::Database(refusal)) = error else { panic!("{error:?}") };
        assert_eq!(refusal.downcast::<sqlx::postgres::PgDatabaseError>().code(), "42P01");
    }
}

#[tokio::test]
async fn a_mixture_that_is_no_set_is_refused_with_both_schemas() {
    let version_3 = scripts()[1..4].concat();
    for (version, mixing) in [
        (2, "alter table queuey_once set schema app"),
        (4, "create table app.queuey_outbox (like public.queuey_outbox)"),
        (4, &version_3),
    ] {
        let mut store = with_version(version).await;
        add_schema(&mut store).await;
        store.sql(mixing).await;
        let before = count_tables(&store, "app").await;
        let error = migrate(&store.pool).await.unwrap_err().to_string();
        assert!(error.contains("`app`") && error.contains("`public`"), "{error}");
        assert_eq!(count_tables(&store, "app").await, before);
    }
}

#[tokio::test]
async fn split_tables_keep_working_with_a_warning() {
    for (version, tables) in [(3, 7), (4, 5)] {
        let mut store = with_version(version).await;
        split(&mut store).await;
        let (log, _guard) = captured();
        check_start(&store, store.pool.clone()).await;
        check_migrated(&store).await;
        assert_eq!(count_tables(&store, "app").await, tables);
        assert!(names_the_split(&log.text()), "{}", log.text());

        store.sql(&repair_script()).await;
        assert_eq!(count_tables(&store, "public").await, 10);
        check_start(&store, store.pool.clone()).await;
        assert_eq!(count_tables(&store, "app").await, 0);
    }
}

fn names_the_split(text: &str) -> bool {
    ["`app`", "`public`", "Repair split tables"].iter().all(|part| text.contains(part))
}

fn repair_script() -> String {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operating/runbook.md");
    let page = fs::read_to_string(page).unwrap();
    let (_, section) = page.split_once("## Repair split tables").unwrap();
    let (_, script) = section.split_once("```sql").unwrap();
    script.split_once("```").unwrap().0.to_owned()
}

#[tokio::test]
async fn the_repair_in_the_manual_keeps_the_held_jobs_and_the_keys_of_both_schemas() {
    let mut database = with_version(4).await;
    let backend = Arc::new(MemoryBackend::new());
    Producer::<Tenants>::new(backend.clone()).await.unwrap();
    let mut holders = Vec::new();
    for (first, key) in [(0, "hidden"), (6, "visible")] {
        if key == "visible" {
            split(&mut database).await;
            migrate(&database.pool).await.unwrap();
            // A sweep deletes the keys whose held jobs are hidden.
            database.sql("delete from queuey_limits").await;
        }
        for (number, key) in (first..).zip([key, "both"].repeat(3)) {
            database.enqueue(&sync(key, number), EnqueueOptions::now()).await;
        }
        let relay = Relay::new(database.pool.clone(), backend.clone());
        while relay.run_once().await.unwrap() > 0 {}
        assert_eq!(database.count("queuey_outbox").await, 4);
        holders.push((key, database.enqueue_unique(&Order(0), Unique::key(key)).await.id()));
        database.enqueue_unique(&Order(0), Unique::key("both")).await;
        database.enqueue(&sync(key, 99), EnqueueOptions::after(HOUR)).await;
    }

    database.sql(&repair_script()).await;
    let put_back = "outbox put-back --queue tenants.work --all --state held --to tenants.work --yes";
    Cli::new(&database.url).run(put_back, 0).await;
    for (key, holder) in holders {
        assert_eq!(database.enqueue_unique(&Order(0), Unique::key(key)).await, UniqueJob::Exists(holder));
    }
    Producer::<Work>::new(backend.clone()).await.unwrap();
    let store = queuey_sqlx::Store::<Tenants, _>::start(database.pool.clone(), backend).await.unwrap();
    assert_eq!(count_tables(&database, "app").await, 0);
    let mut worker = Remote::of(|sender| {
        let handler = FnHandler::<Sync, _>::with(sender, |to, job, ctx| pass(to, job.1, ctx));
        store.worker().queues(&[Tenants::Work]).handler(handler)
    })
    .await;
    let mut numbers = Vec::new();
    for _ in 0..12 {
        let run = worker.next().await;
        numbers.push(run.number);
        run.end(Ok(()));
    }
    numbers.sort_unstable();
    assert_eq!(numbers, Vec::from_iter(0..12));
    let remaining = "queuey_outbox where envelope like '%tenants%'";
    eventually("only the delayed jobs remain", async || database.count(remaining).await == 2).await;
    store.stop().await;
}

#[tokio::test]
async fn a_role_without_ddl_rights_starts_on_tables_without_recorded_versions() {
    let store = with_version(7).await;
    store.sql("delete from queuey_schema").await;
    let limited = connect_limited(&store).await;
    check_start(&store, limited.clone()).await;
    check_migrated(&store).await;

    store.sql("drop table queuey_schema").await;
    check_start(&store, limited.clone()).await;
    migrate(&store.pool).await.unwrap();
    check_migrated(&store).await;
    // The role has no right on the new table.
    check_start(&store, limited).await;
}

#[tokio::test]
async fn a_migration_outlasts_the_statement_timeout() {
    let store = migrate_behind_a_reader("set statement_timeout = '1s'").await;
    assert_eq!(store.sql("show statement_timeout").await, ["1s"]);
}

#[tokio::test]
async fn health_and_the_command_line_report_split_tables() {
    let mut database = with_version(4).await;
    split(&mut database).await;
    migrate(&database.pool).await.unwrap();
    let (cli, _) = Cli::with_broker(&database.url);
    let counted = cli.run("outbox", 0).await;
    assert!(names_the_split(&counted.err), "{counted:?}");
    let findings = cli.json("doctor", 3).await;
    let finding = findings.iter().find(|finding| finding["about"] == "outbox").unwrap();
    assert!(names_the_split(finding["detail"].as_str().unwrap()), "{finding}");

    let backend = memory().await;
    let probe = queuey::worker_monitoring::BackendProbe::new(&backend);
    let relay = Relay::new(database.pool.clone(), backend).spawn();
    let check = || probe.health().checks.into_iter().find(|check| check.name == "outbox");
    until("health names the split", || check().is_some_and(|check| names_the_split(&check.detail))).await;
    assert_eq!(check().unwrap().state, queuey::worker_monitoring::CheckState::Degraded);
    assert!(probe.health().ready);
    relay.stop().await;
}
