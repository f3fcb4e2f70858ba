//! Tables of versions 2 and 3, and their migration.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use futures_util::future::try_join_all;
use queuey::{outbox::OutboxTables, prelude::*};
use queuey_broker_tests::{captured, eventually, until};
use queuey_sqlx::{Error, Group, JobFilter, Tables, migrate};
use uuid::Uuid;

use super::migration::{check_migrated, check_restored, dump, restore, scripts};
use crate::{
    DB,
    all::status::listing::{ids, insert_many},
    jobs::MOMENT,
    test_database::{Db, Store, connect},
    tracked_application::{Export, Plain, Remote, Shop, Site, link},
};

#[tokio::test]
async fn concurrent_migrations_from_version_2_keep_all_data_and_repeat_safely() {
    let store = Store::<DB>::without_tables().await;
    let ([_, _, second, third, ..], site) = (scripts(), Site::new(store).await);
    restore(&site).await;
    site.sql(second).await;
    let (before, other) = (dump(&site).await, connect::<DB>(&site.url));
    try_join_all([&site.pool, &other, &site.pool, &other].map(migrate)).await.unwrap();
    check_migrated(&site).await;
    assert_eq!(dump(&site).await, before);
    check_restored(&site).await;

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
async fn version_2_serves_untracked_jobs_and_asks_for_the_migration_for_tracked_ones() {
    let store = Store::<DB>::without_tables().await;
    let ([_, first, second, ..], site, id) = (scripts(), Site::new(store).await, Uuid::now_v7());
    site.sql(first).await;
    site.sql(second).await;
    let (log, _guard) = captured();
    let (relay, tracker) = (site.relay(), &site.tracker);
    let mut worker = Remote::start(&site.backend, |it| it.layer(tracker.clone())).await;
    // The delay outlasts the relay's first search for deadlines.
    site.enqueue(&Plain(0), EnqueueOptions::after(MOMENT * 30)).await;
    let run = worker.next().await;
    worker.end(run, Ok(())).await;
    assert!(!log.text().contains("deadlines"), "{}", log.text());

    let mut errors = vec![
        tracker.status::<Export>(id).await.err(),
        tracker.group(id).await.err(),
        tracker.cancel_group(id).await.err(),
        tracker.answers::<Export>(id).next().await.err(),
    ];
    for case in 0..3 {
        let mut tx = site.pool.begin().await.unwrap();
        errors.push(match case {
            0 => site.outbox.enqueue(&mut tx, &Export(0)).await.err(),
            1 => Group::of(&[Plain(0)]).enqueue(&site.outbox, &mut tx).await.err(),
            _ => Group::<Shop>::new().enqueue(&site.outbox, &mut tx).await.err(),
        });
        tx.rollback().await.unwrap();
    }
    assert!(errors.iter().all(|error| matches!(error, Some(Error::NoStatusTables))), "{errors:?}");
    let tables = Tables::new(site.pool.clone());
    assert!(
        tables.job_status(id).await.unwrap().is_none() && tables.group_status(id).await.unwrap().is_none()
    );
    assert!(tables.groups(10).await.unwrap().is_empty() && !tables.survey().await.unwrap().needs_migration);

    // The worker and the relay notice the migration without a restart.
    site.producer.enqueue(&Export(0)).await.unwrap_err();
    until("health names the fix", || worker.problem().is_some_and(|text| text.contains("outbox migrate")))
        .await;
    migrate(&site.pool).await.unwrap();
    let run = worker.next().await;
    worker.answer(run, &link(0)).await;
    let group = site.commit(Group::of(&[Plain(0)]).deadline(MOMENT * 30)).await;
    eventually("the deadline applies", async || site.counts(group).await.starts_with("failed")).await;
    relay.stop().await;
}

pub(crate) async fn with_version_3(store: Store<DB>) -> Site<DB> {
    for script in &scripts()[1..4] {
        store.sql(script).await;
    }
    Site::new(store).await
}

#[tokio::test]
async fn version_3_serves_statuses_and_groups_which_continue_after_the_migration() {
    let store = Store::<DB>::without_tables().await;
    let (site, by_tag) = (with_version_3(store).await, JobFilter::new().tag("a"));
    let group = site
        .start_group(Group::new().job(&Export(0)).job_with(&Export(1), EnqueueOptions::now().tag("a")))
        .await;
    let mut worker = site.worker().await;
    let [ended, open] = worker.take().await;
    let members = [open.ctx.job_id, ended.ctx.job_id];
    worker.answer(ended, &link(0)).await;
    open.progress.save(&7).await.unwrap();
    assert_eq!(ids(&site.tracker, JobFilter::new()).await, members);
    assert!(matches!(site.tracker.raw_list(by_tag.clone()).await, Err(Error::NoTagTable)));
    let before = site.status(members[1]).await;

    migrate(&site.pool).await.unwrap();
    assert_eq!(
        (site.status(members[1]).await, ids(&site.tracker, JobFilter::new()).await),
        (before, members.to_vec())
    );
    worker.end(open, Err(JobError::retryable_msg("again"))).await;
    let run = worker.next().await;
    assert_eq!(run.progress.cursor().unwrap(), Some(7));
    worker.answer(run, &link(1)).await;
    assert_eq!(
        (site.counts(group).await.as_str(), site.mails().await.len()),
        ("succeeded of 2: 2 succeeded", 2)
    );
    let id = site.producer.enqueue_with(&Export(2), EnqueueOptions::now().tag("a")).await.unwrap();
    assert_eq!(ids(&site.tracker, by_tag).await, [id]);
}

#[tokio::test]
async fn writers_pass_a_migration_that_waits_for_an_open_status() {
    let store = Store::<DB>::without_tables().await;
    // SQLite has one writer at a time.
    let (site, writers) = (with_version_3(store).await, if DB::KIND == "sqlite" { 0 } else { 5 });
    let mut open = site.pool.begin().await.unwrap();
    site.outbox.enqueue(&mut open, &Export(0)).await.unwrap();
    let writing = async {
        for _ in 0..writers {
            tokio::time::sleep(MOMENT * 10).await;
            site.producer.enqueue(&Export(0)).await.unwrap();
        }
        open.commit().await.unwrap();
    };
    tokio::join!(migrate(&site.pool), writing).0.unwrap();
    check_migrated(&site).await;
    assert_eq!(site.count("queuey_jobs").await, 1 + writers);
}

#[test]
fn the_scripts_of_versions_3_to_5_never_change() {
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
    ] {
        assert_eq!(script, released);
    }
}

mod alone {
    use super::*;

    #[tokio::test]
    #[ignore = "long: scripts/test --all"]
    async fn a_million_statuses_migrate_beside_a_writer() {
        let store = Store::<DB>::without_tables().await;
        let (site, writes, is_over) = (with_version_3(store).await, Cell::new(0), Cell::new(false));
        insert_many(&site, 1..1_000_001).await;
        let writing = async {
            let mut longest = Duration::ZERO;
            while !is_over.get() {
                let started = Instant::now();
                site.enqueue(&Export(0), EnqueueOptions::now().tag("a")).await;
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
