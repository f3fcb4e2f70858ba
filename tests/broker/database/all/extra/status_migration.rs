//! Tables of versions 2 to 6, and their migration.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use futures_util::future::try_join_all;
use queuey::prelude::*;
use queuey_broker_tests::until;
use queuey_sqlx::{Group, Tracker, migrate};
use uuid::Uuid;

use super::{
    migration::{check_migrated, check_restored, dump, restore, scripts},
    schemas::with_version,
};
use crate::{
    DB,
    command_line::Cli,
    jobs::MOMENT,
    test_database::{Db, Store, connect, numbers},
    tracked_application::{Export, Remote, Shop, Site, broker, link},
};

#[tokio::test]
async fn concurrent_migrations_from_version_2_keep_all_data_and_repeat_safely() {
    let store = Store::<DB>::without_tables().await;
    let [_, _, second, third, ..] = scripts();
    restore(&store).await;
    store.sql(second).await;
    let (before, other) = (dump(&store).await, connect::<DB>(&store.url));
    try_join_all([&store.pool, &other, &store.pool, &other].map(migrate)).await.unwrap();
    check_migrated(&store).await;
    assert_eq!(dump(&store).await, before);
    check_restored(&store).await;

    let site = Site::new(store).await;
    let group = site.start_group(Group::of(&[Export(0)])).await;
    site.sql(third).await;
    migrate(&site.pool).await.unwrap();
    let mut worker = site.worker().await;
    let run = worker.next().await;
    run.progress.save(&1).await.unwrap();
    worker.answer(run, &link(0)).await;
    assert_eq!(site.counts(group).await, "succeeded of 1: 1 succeeded");
}

#[tokio::test]
async fn the_tools_refuse_tables_of_each_earlier_version_with_the_command_that_migrates_them() {
    for version in 0..7 {
        let store = with_version(version).await;
        let (cli, _) = Cli::with_broker(&store.url);
        for command in ["outbox", "outbox relay"] {
            let refusal = cli.run(command, 1).await;
            assert!(refusal.err.contains("`queuey outbox migrate`"), "{refusal:?}");
        }
        cli.run("outbox migrate --yes", 0).await;
        cli.run("outbox", 0).await;
    }
}

#[tokio::test]
async fn parts_without_a_store_name_the_migration_and_resume_after_it() {
    for version in [2, 3] {
        let store = with_version(version).await;
        let (backend, tracker) = (broker().await, Tracker::new(store.pool.clone()));
        let mut worker = Remote::start(&backend, |it| it.layer(tracker.clone())).await;
        let producer = Producer::<Shop>::new_undeclared(backend).with_tracker(tracker.clone());
        let error = tracker.status::<Export>(Uuid::now_v7()).await.unwrap_err().to_string();
        assert!(error.contains("`queuey outbox migrate`"), "{error}");
        producer.enqueue(&Export(0)).await.unwrap_err();
        until("health names the fix", || {
            worker.problem().is_some_and(|text| text.contains("outbox migrate"))
        })
        .await;

        migrate(&store.pool).await.unwrap();
        let run = worker.next().await;
        worker.answer(run, &link(0)).await;
    }
}

/// Returns the statement with which an earlier release stores a status.
fn insert_of_status() -> String {
    insert_of_statuses(&format!("'{}'", Uuid::now_v7()))
}

fn insert_of_statuses(id: &str) -> String {
    format!(
        "insert into queuey_jobs (id, group_id, job_type, queue, state, answer, errors, run, attempt, replays, cancelling, due_at, \
         done, total, updated_at, expires_at) select {id}, '', 'export', 'site.work', 'waiting', '', '', 0, 0, 0, 0, 1, -1, -1, 1, 1"
    )
}

#[tokio::test]
async fn writers_pass_a_migration_that_waits_for_an_open_status() {
    let store = with_version(3).await;
    // SQLite has one writer at a time.
    let writers = if DB::KIND == "sqlite" { 0 } else { 5 };
    let mut open = store.pool.begin().await.unwrap();
    DB::run(&mut open, &insert_of_status()).await.unwrap();
    let writing = async {
        for _ in 0..writers {
            tokio::time::sleep(MOMENT * 10).await;
            store.sql(&insert_of_status()).await;
        }
        open.commit().await.unwrap();
    };
    tokio::join!(migrate(&store.pool), writing).0.unwrap();
    check_migrated(&store).await;
    assert_eq!(store.count("queuey_jobs").await, 1 + writers);
}

#[test]
fn the_scripts_of_versions_3_to_6_never_change() {
    use queuey_sqlx::Schema;
    for (script, released) in [
        (Schema::postgres_v3(), include_str!("../../../../wire/golden/tables_3_postgres.sql")),
        (Schema::sqlite_v3(), include_str!("../../../../wire/golden/tables_3_sqlite.sql")),
        (Schema::mysql_v3(), include_str!("../../../../wire/golden/tables_3_mysql.sql")),
        (Schema::postgres_v4(), include_str!("../../../../wire/golden/tables_4_postgres.sql")),
        (Schema::sqlite_v4(), include_str!("../../../../wire/golden/tables_4_sqlite.sql")),
        (Schema::mysql_v4(), include_str!("../../../../wire/golden/tables_4_mysql.sql")),
        (Schema::postgres_v5(), include_str!("../../../../wire/golden/tables_5_postgres.sql")),
        (Schema::sqlite_v5(), include_str!("../../../../wire/golden/tables_5_sqlite.sql")),
        (Schema::mysql_v5(), include_str!("../../../../wire/golden/tables_5_mysql.sql")),
        (Schema::postgres_v6(), include_str!("../../../../wire/golden/tables_6_postgres.sql")),
        (Schema::sqlite_v6(), include_str!("../../../../wire/golden/tables_6_sqlite.sql")),
        (Schema::mysql_v6(), include_str!("../../../../wire/golden/tables_6_mysql.sql")),
    ] {
        assert_eq!(script, released);
    }
}

mod alone {
    use super::*;

    #[tokio::test]
    #[ignore = "long: scripts/test --all"]
    async fn a_million_statuses_migrate_beside_a_writer() {
        let (site, writes, is_over) = (with_version(3).await, Cell::new(0), Cell::new(false));
        let id = "substr(concat(1000000000, 1000000000, 1000000, 1000000000 + seq), 2)";
        site.sql(&format!("{} from {}", insert_of_statuses(id), numbers::<DB>(1, 1_000_000))).await;
        let writing = async {
            let mut longest = Duration::ZERO;
            while !is_over.get() {
                let started = Instant::now();
                site.sql(&insert_of_status()).await;
                longest = longest.max(started.elapsed());
                writes.set(writes.get() + 1);
                tokio::time::sleep(MOMENT).await;
            }
            longest
        };
        let migrating = async {
            until("the writer runs", || writes.get() > 10).await;
            migrate(&site.pool).await.unwrap();
            is_over.set(true);
        };
        println!("{}: the longest write took {:?}", DB::KIND, tokio::join!(writing, migrating).0);
        assert_eq!(site.count("queuey_jobs where owner = ''").await, 1_000_000 + writes.get());
    }
}
