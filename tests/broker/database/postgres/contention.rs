//! Unique keys and marks with strict isolation, and behind a pooler.

use queuey_broker_tests::{Running, is_long};
use queuey_sqlx::{Once, Relay, Unique, UniqueJob};
use sqlx::Postgres;

use crate::{
    all::contention::enqueue,
    jobs::{MOMENT, Order, memory, worker},
    test_database::{Store, connect},
};

#[tokio::test]
async fn serializable_transactions_with_distinct_keys_do_not_conflict() {
    let store = Store::<Postgres>::shared().await;
    let begin = || store.pool.begin_with("begin isolation level serializable");
    let mut both = [begin().await.unwrap(), begin().await.unwrap()];
    for order in 0..4 {
        enqueue(&store, &mut both[order % 2], order, Unique::key(order).for_(MOMENT)).await;
    }
    for tx in both {
        tx.commit().await.unwrap();
    }
    assert_eq!(store.count("queuey_outbox").await, 4);
}

#[tokio::test]
async fn repeatable_transactions_that_meet_one_held_key_do_not_conflict() {
    let store = Store::<Postgres>::shared().await;
    let id = store.enqueue_unique(&Order(0), Unique::key(0).until_started()).await.id();
    let begin = || store.pool.begin_with("begin isolation level repeatable read; select 1");
    for mut tx in [begin().await.unwrap(), begin().await.unwrap()] {
        assert_eq!(enqueue(&store, &mut tx, 0, Unique::key(0).until_started()).await, UniqueJob::Exists(id));
        tx.commit().await.unwrap();
    }
}

mod extra {
    use super::*;

    #[tokio::test]
    async fn each_job_runs_once_through_a_pooler_in_transaction_mode() {
        let store = Store::<Postgres>::shared().await;
        let pool = connect::<Postgres>(&store.pooler_url());
        let (backend, jobs) = (memory().await, if is_long() { 1_000 } else { 200 });
        let running =
            Running::start(worker(backend.clone(), async |_, _| Ok(())).layer(Once::new(pool.clone()))).await;
        let relay = Relay::new(pool.clone(), backend).poll_interval(MOMENT).spawn();
        for first in (0..jobs).step_by(50) {
            let mut tx = pool.begin().await.unwrap();
            for order in first..first + 50 {
                enqueue(&store, &mut tx, order, Unique::key(order)).await;
            }
            tx.commit().await.unwrap();
        }
        running.until_ended(jobs as u64).await;
        relay.stop().await;
        let stats = running.stats();
        assert_eq!((stats.succeeded, stats.retried, stats.requeued), (jobs as u64, 0, 0));
    }
}
