//! One locked or faulty row leaves the other rows of its batch, and the application's statements, alone.

use queuey::prelude::*;
use queuey_sqlx::{JobState::*, Outbox, Progress, migrate};
use sqlx::{Connection, MySql, Postgres, pool::PoolOptions};
use uuid::Uuid;

use crate::{
    test_database::{Db, Store, connect},
    tracked_application::{Export, Link, Shop, Site, link},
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
async fn batches_of_many_sizes_leave_room_for_the_statements_of_the_application() {
    let store = Store::<MySql>::shared().await;
    let pool = PoolOptions::<MySql>::new().max_connections(1).connect_lazy(&store.url).unwrap();
    let mut tx = pool.begin().await.unwrap();
    for size in 1..=40 {
        Outbox::<Shop>::new().enqueue_many(&mut tx, &Vec::from_iter((0..size).map(Export))).await.unwrap();
    }
    assert!(tx.cached_statements_size() <= 20, "{} statements", tx.cached_statements_size());
}
