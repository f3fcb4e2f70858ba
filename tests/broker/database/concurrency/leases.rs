//! Running jobs whose renewals fail or wait.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::eventually;
use queuey_sqlx::{JobState, Tracker};
use sqlx::{MySql, Postgres, pool::PoolOptions};
use tokio::time::sleep;

use super::{App, run_all, sync};
use crate::{
    jobs::MOMENT,
    test_database::{Db, Store},
};

const LEASE: Duration = Duration::from_secs(9);

#[tokio::test]
async fn a_failed_renewal_is_repeated_before_the_lease_ends() {
    let app = App::with_lease(Store::<Postgres>::shared().await, LEASE * 2).await;
    app.commit([sync("a", 0)]).await;
    app.publish().await;
    // A tracked job has a claim only if its fields identify it.
    let once = app.store.once.clone().lease(LEASE * 2).key(|_: &super::Sync| 0);
    let builder = Worker::builder(app.store.producer.backend().clone()).layer(once);
    let mut worker = App::<Postgres>::worker_of(builder.layer(app.store.tracker.clone())).await;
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
async fn a_job_keeps_its_place_while_an_enqueue_of_its_id_locks_its_status_on_mysql() {
    check_place_is_kept(Store::<MySql>::shared().await, 4).await;
}

/// Keeps a transaction open on the pool of a running job for longer than its lease.
async fn check_place_is_kept<DB: Db>(store: Store<DB>, connections: u32) {
    let app = App::new(store).await;
    let pool = PoolOptions::<DB>::new().max_connections(connections).connect_lazy(&app.url).unwrap();
    let builder =
        Worker::builder(app.store.producer.backend().clone()).layer(Tracker::new(pool.clone()).lease(LEASE));
    let (mut worker, _relay) = (App::<DB>::worker_of(builder).await, app.relay());
    let ids = app.commit([sync("a", 0), sync("a", 1)]).await;
    let (long, mut open) = (worker.next().await, pool.begin().await.unwrap());
    app.store
        .outbox
        .enqueue_with(&mut open, &sync("a", 0), EnqueueOptions::now().job_id(ids[0]))
        .await
        .unwrap();
    sleep(LEASE + MOMENT).await;
    assert_eq!(Vec::from_iter(app.survey().await.keys.iter().map(|key| (key.running, key.held))), [(1, 1)]);
    if DB::KIND != "mysql" {
        assert_eq!(app.state(ids[0]).await, JobState::Running);
    }
    open.rollback().await.unwrap();
    worker.end(long, Ok(())).await;
    assert_eq!(run_all(&mut worker, 1).await, [1]);
}

#[tokio::test]
async fn a_stop_that_gives_up_waiting_still_ends_the_leases() {
    let app = App::new(Store::<Postgres>::shared().await).await;
    let id = app.store.producer.enqueue(&sync("a", 0)).await.unwrap();
    let mut worker = App::<Postgres>::worker_of(app.store.worker().shutdown_timeout(MOMENT)).await;
    drop(worker.next().await);
    let mut open = app.pool.begin().await.unwrap();
    Postgres::run(&mut open, "select id from queuey_jobs for update").await.unwrap();
    worker.running.stop().await;
    app.store.stop().await;
    sleep(MOMENT * 30).await;
    open.rollback().await.unwrap();
    eventually("the lease has ended", async || app.state(id).await == JobState::Interrupted).await;
}
