//! The row of a key while others want it too.

use queuey::prelude::*;
use queuey_broker_tests::eventually;
use queuey_sqlx::Group;
use sqlx::Transaction;

use crate::{
    DB,
    all::concurrency::{App, sync},
    test_database::{Db, Store},
};

/// More jobs than one page has, and than one transaction dismisses.
pub(crate) const BACKLOG: usize = 1_200;

impl App {
    /// Enqueues a group with the tag `import` on a key whose first job runs or is on the broker.
    pub(crate) async fn import(&self, jobs: usize) -> uuid::Uuid {
        self.commit([sync("a", 0)]).await;
        let tagged = EnqueueOptions::now().tag("import");
        let members = (0..jobs).fold(Group::new(), |group, _| group.job_with(&sync("a", 1), tagged.clone()));
        let mut tx = self.pool.begin().await.unwrap();
        let group = self.store.on(&mut tx).enqueue_group(members).await.unwrap();
        tx.commit().await.unwrap();
        self.publish().await;
        group
    }

    pub(crate) async fn lock(&self, query: &str) -> Transaction<'static, DB> {
        let mut tx = self.pool.begin().await.unwrap();
        DB::run(&mut *tx, &format!("{query} for update")).await.unwrap();
        tx
    }

    pub(crate) async fn until_cancelled(&self, jobs: usize) {
        let has_count = async || self.count("queuey_jobs where state = 'cancelled'").await == jobs;
        eventually(&format!("{jobs} jobs are cancelled"), has_count).await;
    }
}

#[tokio::test]
async fn a_cancelled_backlog_is_marked_without_the_lock_of_its_key() {
    let app = App::new(Store::<DB>::shared().await).await;
    let group = app.import(BACKLOG).await;
    let mut worker = app.worker().await;
    let first = worker.next().await;
    let key = app.lock("select id from queuey_limits").await;
    let (cancelled, ()) = tokio::join!(app.store.tracker.cancel_group(group), async {
        app.until_cancelled(BACKLOG).await;
        key.rollback().await.unwrap();
    });
    assert!(cancelled.unwrap());
    app.commit([sync("a", 2)]).await;
    let _relay = app.relay();
    worker.end(first, Ok(())).await;
    assert_eq!(worker.next().await.number, 2);
}

#[tokio::test]
async fn a_locked_status_delays_the_cancellation_of_no_other_job() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.import(BACKLOG).await;
    let mut worker = App::worker_of(app.store.worker().control(true)).await;
    let _first = worker.next().await;
    let member = app.sql("select min(id) from queuey_jobs where group_id > ''").await.concat();
    let status = app.lock(&format!("select id from queuey_jobs where id = '{member}'")).await;
    app.store.cancel_tag("import").await.unwrap();
    app.until_cancelled(BACKLOG - 1).await;
    status.rollback().await.unwrap();
    app.until_cancelled(BACKLOG).await;
}
