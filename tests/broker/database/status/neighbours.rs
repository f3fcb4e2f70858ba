//! One locked or faulty row leaves the other rows of its batch, and the application's statements, alone.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::{Group, GroupState, JobFilter, JobState::*, Outbox, Progress, migrate};
use sqlx::{Connection, MySql, Postgres, pool::PoolOptions};
use uuid::Uuid;

use crate::jobs::MOMENT;
use crate::{
    test_database::{Db, Store, connect},
    tracked_application::{Export, Link, Plain, Remote, Shop, Site, link},
};

#[tokio::test]
async fn a_row_of_an_open_transaction_holds_up_only_its_own_job_on_postgres() {
    check_locked_row(Store::<Postgres>::shared().await).await;
}

#[tokio::test]
async fn a_row_of_an_open_transaction_holds_up_only_its_own_job_on_mysql() {
    check_locked_row(Store::<MySql>::shared().await).await;
}

async fn check_locked_row<DB: Db>(store: Store<DB>) {
    let (site, id) = (Site::new(store).await, Uuid::now_v7());
    let (mut open, options) = (site.pool.begin().await.unwrap(), EnqueueOptions::now().job_id(id));
    site.outbox.enqueue_with(&mut open, &Export(99), options.clone()).await.unwrap();
    let mut worker = site.worker().await;
    let others = async {
        let results = site.producer.enqueue_many(&Vec::from_iter((0..8).map(Export))).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        for run in worker.take::<8>().await {
            worker.answer(run, &link(0)).await;
        }
        open.commit().await.unwrap();
    };
    let _ = tokio::join!(site.producer.enqueue_with(&Export(99), options), others);
    assert_eq!(worker.next().await.ctx.job_id, id);
}

on_each_database!(shared: a_faulty_row_leaves_deadlines_deletions_and_lists_alone);

async fn a_faulty_row_leaves_deadlines_deletions_and_lists_alone<DB: Db>(store: Store<DB>) {
    let (site, members) = (Site::new(store).await, [Plain(0)]);
    let never = Group::of(&members).then_with(&Plain(1), EnqueueOptions::after(Duration::MAX));
    let refused = never.enqueue(&site.outbox, &mut site.pool.begin().await.unwrap()).await;
    assert!(refused.unwrap_err().to_string().contains("100 years"));

    let faulty = site.commit(Group::of(&members)).await;
    site.sql(
        "update queuey_groups set state = 'faulty', check_at = 0; update queuey_jobs set state = 'faulty'",
    )
    .await;
    let (healthy, old) =
        (site.commit(Group::of(&members).deadline(MOMENT)).await, site.export(0).await.job_id);
    assert_eq!(site.tracker.raw_list(JobFilter::new()).await.unwrap().jobs.len(), 2);
    site.sql(&format!("update queuey_jobs set expires_at = 0 where id = '{old}'")).await;
    let relay = site.relay();
    eventually("the deadline applies", async || site.group(healthy).await.state == GroupState::Failed).await;
    eventually("the old status is deleted", async || site.state(old).await.is_none()).await;
    let worker =
        Remote::start(&site.backend, |it| it.layer(site.tracker.clone()).health_check(relay.health_check()))
            .await;
    let names_group =
        || worker.running.handle.health().checks.iter().any(|it| it.detail.contains(&faulty.to_string()));
    until("health names the group", names_group).await;
}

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
async fn batches_of_many_sizes_leave_room_for_the_statements_of_the_application_on_mysql() {
    let store = Store::<MySql>::shared().await;
    let pool = PoolOptions::<MySql>::new().max_connections(1).connect_lazy(&store.url).unwrap();
    let mut tx = pool.begin().await.unwrap();
    for size in 1..=40 {
        Outbox::<Shop>::new().enqueue_many(&mut tx, &Vec::from_iter((0..size).map(Export))).await.unwrap();
    }
    assert!(tx.cached_statements_size() <= 20, "{} statements", tx.cached_statements_size());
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
            run.progress.save_in(&mut tx, &page).await.unwrap();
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
