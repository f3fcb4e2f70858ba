//! One locked or faulty row leaves the other rows of its batch alone.

use queuey::prelude::*;
use queuey_sqlx::{Group, JobState::*, Progress, migrate};
use sqlx::Postgres;
use uuid::Uuid;

use crate::{
    jobs::MOMENT,
    test_database::{Db, Store, connect},
    tracked_application::{Export, Link, Plain, Site},
};

#[tokio::test]
async fn a_locked_group_holds_up_only_its_members() {
    let site = Site::new(Store::<Postgres>::shared().await).await;
    site.start_group(Group::of(&[Plain(0), Plain(1), Plain(2), Plain(3)])).await;
    let mut open = site.pool.begin().await.unwrap();
    Postgres::run(&mut open, "select id from queuey_groups for update").await.unwrap();
    let (mut worker, mut longest) = (site.worker().await, 0);
    let waits = "select coalesce(max(extract(epoch from clock_timestamp() - waitstart)), 0)::int::text from pg_locks \
        join pg_stat_activity using (pid) where datname = current_database()";
    // The server's own measure of a wait doesn't depend on the speed of the worker.
    for _ in 0..40 {
        longest = longest.max(site.sql(waits).await[0].parse().unwrap());
        tokio::time::sleep(MOMENT * 10).await;
    }
    site.producer.enqueue(&Export(9)).await.unwrap();
    assert_eq!(worker.next().await.number, 9);
    assert!(longest < 3, "a batch has waited {longest} s");
}

#[tokio::test]
async fn a_row_that_the_database_refuses_fails_alone() {
    let (site, id) = (Site::new(Store::<Postgres>::shared().await).await, Uuid::now_v7());
    site.sql(&format!("alter table queuey_jobs add check (id <> '{id}')")).await;
    let many = Vec::from_iter((0..20).map(Export));
    let refused = site.producer.enqueue_with(&Export(99), EnqueueOptions::now().job_id(id));
    let (refused, others) = tokio::join!(refused, site.producer.enqueue_many(&many));
    assert!(refused.is_err() && others.iter().all(Result::is_ok), "{others:?}");
}

#[tokio::test]
async fn a_database_in_latin1_stores_any_text() {
    const TEXT: &str = r"5 € ä 🦀 \u20ac";
    let (mut store, name) =
        (Store::<Postgres>::without_tables().await, format!("latin_{}", Uuid::now_v7().simple()));
    store.sql(&format!("create database {name} encoding 'LATIN1' locale 'C' template template0")).await;
    store.pool = connect(&store.server.as_ref().unwrap().url(&name));
    migrate(&store.pool).await.unwrap();
    let site = Site::new(store).await;
    let id = site.producer.enqueue_with(&Export(0), EnqueueOptions::now().tag(TEXT)).await.unwrap();
    let mut worker = site.worker().await;
    let run = worker.next().await;
    run.progress.save(TEXT).await.unwrap();
    worker.end(run, Err(JobError::retryable_msg(TEXT))).await;
    let (run, answer) = (worker.next().await, Link(TEXT.to_owned(), 0));
    assert_eq!(Progress::of(&run.ctx).cursor::<String>().unwrap().unwrap(), TEXT);
    worker.answer(run, &answer).await;
    let status = site.tracker.raw_status(id).await.unwrap().unwrap();
    assert_eq!((status.state, &*status.errors[0].message), (Succeeded, TEXT));
    assert_eq!(status.answer.unwrap().get(), serde_json::to_string(&answer).unwrap());
}

#[tokio::test]
async fn serializable_transactions_that_save_the_cursors_of_distinct_jobs_do_not_conflict() {
    let site = Site::new(Store::<Postgres>::shared().await).await;
    site.export(0).await;
    site.export(1).await;
    let mut worker = site.worker().await;
    let runs = worker.take::<2>().await;
    for page in 0..3_u32 {
        let mut open = Vec::new();
        for run in &runs {
            assert_eq!(run.progress.cursor().unwrap(), page.checked_sub(1));
            let mut tx = site.pool.begin_with("begin isolation level serializable").await.unwrap();
            site.on(&mut tx).save_cursor(&run.progress, &page).await.unwrap();
            open.push(tx);
        }
        for tx in open {
            tx.commit().await.unwrap();
        }
        // The planner prefers a scan once it knows that the table is small.
        site.sql("analyze queuey_cursors").await;
    }
    assert_eq!(site.sql("select saved from queuey_cursors").await, ["2", "2"]);
}
