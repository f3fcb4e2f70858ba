//! Tables of version 2, and their migration to version 3.

use futures_util::future::try_join_all;
use queuey::{outbox::OutboxTables, prelude::*};
use queuey_broker_tests::{captured, eventually, until};
use queuey_sqlx::{Error, Group, Tables, migrate};
use uuid::Uuid;

use crate::{
    jobs::MOMENT,
    migration::{check_migrated, check_restored, dump, restore, scripts},
    test_database::{Db, Store, connect},
    tracked_application::{Export, Plain, Remote, Shop, Site, link},
};

on_each_database!(without_tables:
    concurrent_migrations_from_version_2_keep_all_data_and_repeat_safely,
    version_2_serves_untracked_jobs_and_asks_for_the_migration_for_tracked_ones,
);

async fn concurrent_migrations_from_version_2_keep_all_data_and_repeat_safely<DB: Db>(store: Store<DB>) {
    let ([_, _, second, third], site) = (scripts::<DB>(), Site::new(store).await);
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

async fn version_2_serves_untracked_jobs_and_asks_for_the_migration_for_tracked_ones<DB: Db>(
    store: Store<DB>,
) {
    let ([_, first, second, _], site, id) = (scripts::<DB>(), Site::new(store).await, Uuid::now_v7());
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

#[test]
fn the_scripts_of_version_3_never_change() {
    assert_eq!(
        queuey_sqlx::Schema::postgres_v3(),
        include_str!("../../../wire/golden/tables_3_postgres.sql")
    );
    assert_eq!(queuey_sqlx::Schema::sqlite_v3(), include_str!("../../../wire/golden/tables_3_sqlite.sql"));
    assert_eq!(queuey_sqlx::Schema::mysql_v3(), include_str!("../../../wire/golden/tables_3_mysql.sql"));
}
