//! Jobs with a concurrency for each key.

use queuey_broker_tests::until;
use queuey_sqlx::{Group, Unique};
use sqlx::MySql;

use crate::{
    all::concurrency::{App, Sync, Tenants, sync},
    jobs::MOMENT,
    servers::concurrency::check_place_is_kept,
    test_database::{Db, Store},
};

#[tokio::test]
async fn a_job_keeps_its_place_while_an_enqueue_of_its_id_locks_its_status() {
    check_place_is_kept(Store::<MySql>::shared().await, 4).await;
}

#[tokio::test]
async fn a_batch_with_a_key_waits_for_no_status_or_group() {
    let app = App::new(Store::<MySql>::dedicated().await).await;
    app.store.set_concurrency::<Sync>("a", Some(2)).await.unwrap();
    let mut worker = app.worker().await;
    for table in ["queuey_jobs", "queuey_groups"] {
        let mut tx = app.pool.begin().await.unwrap();
        app.store.on(&mut tx).enqueue_unique(&sync("a", 0), Unique::key(table)).await.unwrap();
        app.store.on(&mut tx).enqueue_group(Group::new().job(&sync("a", 1))).await.unwrap();
        tx.commit().await.unwrap();
        app.publish().await;
        let runs = worker.take::<2>().await;

        let mut open = app.pool.begin().await.unwrap();
        MySql::run(&mut open, &format!("select state from {table} for update")).await.unwrap();
        runs.into_iter().for_each(|run| run.end(Ok(())));
        tokio::time::sleep(MOMENT * 30).await;
        app.store.on(&mut open).enqueue_unique(&sync("a", 0), Unique::key(table)).await.unwrap();
        open.rollback().await.unwrap();
        until("both jobs have ended", || app.backend.is_idle(&[Tenants::Work])).await;
        let deadlocks = "information_schema.innodb_metrics where name = 'lock_deadlocks' and count > 0";
        assert_eq!(app.count(deadlocks).await, 0, "{table}");
    }
}
