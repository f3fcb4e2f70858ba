//! Running jobs whose renewals fail or wait.

use queuey::prelude::*;
use queuey_broker_tests::eventually;
use queuey_sqlx::JobState;
use sqlx::Postgres;
use tokio::time::sleep;

use crate::{
    all::concurrency::{App, Sync, sync},
    jobs::MOMENT,
    servers::concurrency::{LEASE, check_place_is_kept},
    test_database::{Db, Store},
};

#[tokio::test]
async fn a_failed_renewal_is_repeated_before_the_lease_ends() {
    let app = App::with_lease(Store::<Postgres>::shared().await, LEASE * 2).await;
    app.commit([sync("a", 0)]).await;
    app.publish().await;
    // A tracked job has a claim only if its fields identify it.
    let once = app.store.once.clone().lease(LEASE * 2).key(|_: &Sync| 0);
    let builder = Worker::builder(app.store.producer.backend().clone()).layer(once);
    let mut worker = App::worker_of(builder.layer(app.store.tracker.clone())).await;
    let _run = worker.next().await;
    for (table, end) in [("queuey_jobs", "due_at"), ("queuey_once", "expires_at")] {
        app.sql(&format!(
            "create sequence tries_{end};
            create function flaky_{end}() returns trigger language plpgsql as $$ begin
                if nextval('tries_{end}') <= 3 then raise io_error; end if;
                insert into facts values ('{table}', old.{end} > extract(epoch from now()) * 1000);
                return new;
            end $$;
            create trigger flaky before update on {table} for each row execute function flaky_{end}()"
        ))
        .await;
    }
    eventually("both are renewed", async || app.sql("select distinct kind from facts").await.len() == 2)
        .await;
    assert_eq!(app.sql("select kind from facts where fact <> 'true'").await, [""; 0]);
}

#[tokio::test]
async fn a_job_keeps_its_place_while_handlers_use_the_whole_pool() {
    check_place_is_kept(Store::<Postgres>::shared().await, 1).await;
}

#[tokio::test]
async fn a_stop_that_gives_up_waiting_still_ends_the_leases() {
    let app = App::new(Store::<Postgres>::shared().await).await;
    let id = app.store.producer.enqueue(&sync("a", 0)).await.unwrap();
    let mut worker = App::worker_of(app.store.worker().shutdown_timeout(MOMENT)).await;
    drop(worker.next().await);
    let mut open = app.pool.begin().await.unwrap();
    Postgres::run(&mut open, "select id from queuey_jobs for update").await.unwrap();
    worker.running.stop().await;
    app.store.stop().await;
    sleep(MOMENT * 30).await;
    open.rollback().await.unwrap();
    eventually("the lease has ended", async || app.state(id).await == JobState::Interrupted).await;
}
