//! The check that a running job keeps its place beside an open transaction.

use std::time::Duration;

use queuey::prelude::*;
use queuey_sqlx::{JobState, Tracker};
use sqlx::pool::PoolOptions;
use tokio::time::sleep;

use crate::{
    DB,
    all::concurrency::{App, run_all, sync},
    jobs::MOMENT,
    test_database::{Db, Store},
};

pub(crate) const LEASE: Duration = Duration::from_secs(9);

/// Keeps a transaction open on the pool of a running job for longer than its lease.
pub(crate) async fn check_place_is_kept(store: Store<DB>, connections: u32) {
    let app = App::new(store).await;
    let pool = PoolOptions::<DB>::new().max_connections(connections).connect_lazy(&app.url).unwrap();
    let builder =
        Worker::builder(app.store.producer.backend().clone()).layer(Tracker::new(pool.clone()).lease(LEASE));
    let (mut worker, _relay) = (App::worker_of(builder).await, app.relay());
    let ids = app.commit([sync("a", 0), sync("a", 1)]).await;
    let (long, mut open) = (worker.next().await, pool.begin().await.unwrap());
    app.store.on(&mut open).enqueue_with(&sync("a", 0), EnqueueOptions::now().job_id(ids[0])).await.unwrap();
    sleep(LEASE + MOMENT).await;
    assert_eq!(Vec::from_iter(app.survey().await.keys.iter().map(|key| (key.running, key.held))), [(1, 1)]);
    if DB::KIND != "mysql" {
        assert_eq!(app.state(ids[0]).await, JobState::Running);
    }
    open.rollback().await.unwrap();
    worker.end(long, Ok(())).await;
    assert_eq!(run_all(&mut worker, 1).await, [1]);
}
