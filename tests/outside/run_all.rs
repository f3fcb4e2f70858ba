//! `Store::run_all` skips the time for which jobs wait.

use std::{
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use queuey::prelude::*;
use queuey_sqlx::{Sqlite, Store};

const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "run-all")]
enum Set {
    Plain,
    #[queue(shards = 1)]
    Ordered,
}

/// A job that waits for the job with `true`.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Set::Plain, Set::Ordered], name = "step")]
struct Step(bool);

/// Shards need a job with a key.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Ordered, name = "keyed", key = 0)]
struct Keyed(u8);

#[tokio::test]
async fn a_job_that_defers_until_a_delayed_job_has_run_ends() {
    let waits: [fn(Duration) -> JobError; 3] = [
        JobError::deferred,
        |delay| JobError::rate_limited(delay, "busy"),
        |delay| JobError::key_limited(delay, "busy"),
    ];
    for (queue, wait) in
        waits.into_iter().flat_map(|wait| [(StepQueue::Plain, wait), (StepQueue::Ordered, wait)])
    {
        let backend = Arc::new(MemoryBackend::new());
        let store = Store::<Set, Sqlite>::connect("sqlite::memory:", backend.clone()).await.unwrap();
        let mut tx = store.pool.begin().await.unwrap();
        store.on(&mut tx).enqueue(&Step(false).on(queue)).await.unwrap();
        store.on(&mut tx).enqueue_with(&Step(true), EnqueueOptions::after(24 * HOUR)).await.unwrap();
        tx.commit().await.unwrap();
        let handler = FnHandler::<Step, _>::with(
            (Arc::new(AtomicBool::new(false)), wait),
            async |(is_open, wait), Step(opens), _| {
                if is_open.fetch_or(opens, SeqCst) || opens { Ok(()) } else { Err(wait(HOUR)) }
            },
        );
        let stats =
            store.run_all(&backend, store.worker().allow_missing_handlers().handler(handler)).await.unwrap();
        assert!(stats.succeeded == 2 && stats.deferred >= 24, "{stats:?}");
    }
}

/// `run_all` stops the relay, which may be waiting for the pool at that moment.
#[tokio::test]
async fn a_database_in_memory_outlasts_a_dropped_wait_for_its_connection() {
    let pool = Store::<Set, Sqlite>::open_pool("sqlite::memory:").await.unwrap();
    sqlx::query("create table kept (id integer)").execute(&pool).await.unwrap();
    for _ in 0..20 {
        queuey_tests::until("the connection is idle", || pool.num_idle() == 1).await;
        drop(futures_util::FutureExt::now_or_never(pool.acquire()));
        sqlx::query("select id from kept").execute(&pool).await.unwrap();
    }
}
