//! Unique keys and marks in a database that others use too: open transactions, strict isolation, and a
//! pooler.

use std::{
    sync::atomic::{AtomicUsize, Ordering::SeqCst},
    time::Duration,
};

use futures_util::future::join_all;
use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{Running, captured, eventually, is_long, until};
use queuey_sqlx::{Once, Outbox, Relay, Unique, UniqueJob};
use sqlx::{MySql, Pool, Postgres, Transaction, pool::PoolOptions};
use tokio::time::{sleep, timeout};

use crate::{
    jobs::{HOUR, MOMENT, Order, Work, envelope, memory, worker},
    test_database::{Db, Store, add_fact, connect},
};

on_each_database!(shared:
    a_key_until_the_start_misses_no_change,
    a_handler_can_enqueue_its_successor_under_its_own_key,
    a_successor_that_meets_the_key_of_its_running_job_is_reported,
);

/// On SQLite, an open transaction blocks all writers.
mod servers {
    use super::{
        a_key_is_released_after_the_time_limit_of_a_hook, an_open_transaction_holds_up_only_its_own_keys,
        locked_keys_leave_the_pool_to_other_jobs,
    };

    on_each_database!(@ postgres Postgres shared
        a_key_is_released_after_the_time_limit_of_a_hook
        locked_keys_leave_the_pool_to_other_jobs an_open_transaction_holds_up_only_its_own_keys);
    on_each_database!(@ mysql MySql shared
        a_key_is_released_after_the_time_limit_of_a_hook
        locked_keys_leave_the_pool_to_other_jobs an_open_transaction_holds_up_only_its_own_keys);
}

/// The unique keys, without the rows that only serve as locks.
const HELD: &str = "queuey_once where name like 'un%' and expires_at > 0";

const OUTBOX: Outbox<Work> = Outbox::new();

async fn enqueue<DB: Db>(tx: &mut Transaction<'_, DB>, order: usize, unique: Unique) -> UniqueJob {
    OUTBOX.enqueue_unique(tx, &Order(order), unique).await.unwrap()
}

/// Returns a published unique job, and an open transaction that has locked its key.
async fn job_with_locked_key<DB: Db>(store: &Store<DB>) -> (Envelope, Transaction<'static, DB>) {
    let (backend, mut tx) = (memory().await, store.pool.begin().await.unwrap());
    enqueue(&mut tx, 0, Unique::key(0)).await;
    tx.commit().await.unwrap();
    Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap();
    let mut open = store.pool.begin().await.unwrap();
    enqueue(&mut open, 0, Unique::key(0)).await;
    (backend.pending(Work).remove(0), open)
}

async fn a_key_until_the_start_misses_no_change<DB: Db>(store: Store<DB>) {
    let (backend, pool, shops) =
        (memory().await, connect::<DB>(&store.url), if is_long() { 1_000 } else { 40 });
    // The index of a shop is the highest number of its updates that a job has seen.
    let indexes = Arc::new(Vec::from_iter((0..shops).map(|_| AtomicUsize::new(0))));
    let (once, relay) = (Once::new(pool.clone()), Relay::new(pool.clone(), backend.clone()));
    let written = indexes.clone();
    let worker = worker(backend.clone(), move |Order(shop), _| {
        let (pool, written) = (pool.clone(), written.clone());
        async move {
            let sql = format!("select fact from facts where kind = '{shop}'");
            let updates = DB::run(&mut *pool.acquire().await?, &sql).await?.len();
            sleep(MOMENT * 5).await;
            written[shop].fetch_max(updates, SeqCst);
            Ok(())
        }
    });
    let (_running, relay) = (Running::start(worker.layer(once)).await, relay.poll_interval(MOMENT).spawn());
    let update = async |shop: usize| {
        let mut tx = store.pool.begin().await?;
        OUTBOX.enqueue_unique(&mut tx, &Order(shop), Unique::key(shop).until_started()).await?;
        add_fact::<DB>(&mut tx, &shop.to_string(), "").await?;
        if DB::KIND != "sqlite" {
            sleep(MOMENT / 2).await;
        }
        anyhow::Ok(tx.commit().await?)
    };
    join_all((0..8).map(async |first| {
        for shop in (first..shops).step_by(8).flat_map(|shop| [shop; 5]) {
            // SQLite can time out on its lock, and MySQL can report a deadlock.
            eventually("the update commits", async || update(shop).await.is_ok()).await;
            sleep(MOMENT).await;
        }
    }))
    .await;
    eventually("the outbox is empty", async || store.count("queuey_outbox").await == 0).await;
    until("all jobs have run", || backend.is_idle(&[Work])).await;
    relay.stop().await;
    assert_eq!(indexes.iter().filter(|index| index.load(SeqCst) != 5).count(), 0);
}

async fn a_handler_can_enqueue_its_successor_under_its_own_key<DB: Db>(store: Store<DB>) {
    let enqueue_page = async |pool: Pool<DB>, page| {
        let mut tx = pool.begin().await.unwrap();
        assert!(matches!(
            enqueue(&mut tx, page, Unique::key("poll").until_started()).await,
            UniqueJob::Enqueued(_)
        ));
        tx.commit().await.unwrap();
    };
    let (backend, pool) = (memory().await, store.pool.clone());
    let worker = worker(backend.clone(), move |Order(page), _| {
        let enqueuing = enqueue_page(pool.clone(), page + 1);
        async move {
            enqueuing.await;
            Ok(())
        }
    });
    let running = Running::start(worker.layer(Once::new(store.pool.clone()))).await;
    // A key of another mode says nothing about a later run.
    let mut tx = store.pool.begin().await.unwrap();
    enqueue(&mut tx, 0, Unique::key("poll").for_(HOUR)).await;
    DB::run(&mut *tx, "delete from queuey_outbox").await.unwrap();
    tx.commit().await.unwrap();
    enqueue_page(store.pool.clone(), 0).await;
    for pages in 1..=3 {
        assert_eq!(Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap(), 1);
        running.until_ended(pages).await;
    }
    assert_eq!((running.stats().succeeded, running.stats().retried), (3, 0));
}

async fn a_successor_that_meets_the_key_of_its_running_job_is_reported<DB: Db>(store: Store<DB>) {
    let enqueue_page = async |pool: Pool<DB>| {
        let mut tx = pool.begin().await.unwrap();
        enqueue(&mut tx, 0, Unique::key("poll")).await;
        tx.commit().await.unwrap();
        Ok(())
    };
    let (backend, pool, (log, _guard)) = (memory().await, store.pool.clone(), captured());
    let worker = worker(backend.clone(), move |_, _| enqueue_page(pool.clone()));
    let running = Running::start(worker.layer(Once::new(store.pool.clone()))).await;
    for _ in 0..2 {
        enqueue_page(store.pool.clone()).await.unwrap();
    }
    Relay::new(store.pool.clone(), backend).run_once().await.unwrap();
    running.until_ended(1).await;
    assert_eq!(log.text().matches("use `Unique::until_started`").count(), 1);
}

async fn locked_keys_leave_the_pool_to_other_jobs<DB: Db>(store: Store<DB>) {
    let (backend, (log, _guard)) = (memory().await, captured());
    let key = |order: usize| if order < 4 { Unique::key(order) } else { Unique::key(order).until_started() };
    let mut open = store.pool.begin().await.unwrap();
    for order in 0..8 {
        let mut tx = store.pool.begin().await.unwrap();
        enqueue(&mut tx, order, key(order)).await;
        tx.commit().await.unwrap();
    }
    for order in 0..8 {
        assert!(matches!(enqueue(&mut open, order, key(order)).await, UniqueJob::Exists(_)));
    }
    Relay::new(store.pool.clone(), backend.clone()).run_once().await.unwrap();
    let (pool, runs) = (PoolOptions::<DB>::new().max_connections(2), Arc::new(AtomicUsize::new(0)));
    let counted = runs.clone();
    let worker = worker(backend.clone(), move |_, _| {
        counted.fetch_add(1, SeqCst);
        async { Ok(()) }
    });
    let running = Running::start(worker.layer(Once::new(pool.connect_lazy(&store.url).unwrap()))).await;
    until("the jobs wait", || running.ended() == 4 && running.stats().requeued >= 8).await;
    assert!(log.text().contains("an open transaction has locked"));
    if is_long() {
        sleep(Duration::from_secs(180)).await;
    }
    backend.publish(&envelope(9), None).await.unwrap();
    running.until_ended(5).await;
    assert_eq!((running.ended(), runs.load(SeqCst)), (5, 5));
    open.commit().await.unwrap();
    running.until_ended(9).await;
    assert_eq!(runs.load(SeqCst), 9);
    eventually("all keys are free", async || store.count(HELD).await == 0).await;
}

async fn a_key_is_released_after_the_time_limit_of_a_hook<DB: Db>(store: Store<DB>) {
    let (job, open) = job_with_locked_key(&store).await;
    let once = Once::new(store.pool.clone());
    timeout(MOMENT, once.before_cancel(&job)).await.unwrap_err();
    open.commit().await.unwrap();
    eventually("the key is free", async || store.count(HELD).await == 0).await;
}

async fn an_open_transaction_holds_up_only_its_own_keys<DB: Db>(store: Store<DB>) {
    let expired = |order| Unique::key(order).for_(Duration::from_nanos(1));
    let mut tx = store.pool.begin().await.unwrap();
    for order in 0..10 {
        enqueue(&mut tx, order, expired(order)).await;
    }
    tx.commit().await.unwrap();
    sleep(MOMENT).await;
    let mut open = store.pool.begin().await.unwrap();
    enqueue(&mut open, 0, expired(0)).await;
    assert!(!OUTBOX.release_unique::<Order, _>(&mut open, Unique::key("missing")).await.unwrap());
    let relay = Relay::new(store.pool.clone(), memory().await).spawn();
    eventually("the other keys are deleted", async || store.count(HELD).await == 1).await;
    relay.stop().await;
    let mut tx = store.pool.begin().await.unwrap();
    for order in 10..50 {
        enqueue(&mut tx, order, expired(order)).await;
    }
    tx.commit().await.unwrap();
    open.commit().await.unwrap();
}

#[tokio::test]
async fn serializable_transactions_with_distinct_keys_do_not_conflict() {
    let store = Store::<Postgres>::shared().await;
    let begin = || store.pool.begin_with("begin isolation level serializable");
    let mut both = [begin().await.unwrap(), begin().await.unwrap()];
    for order in 0..4 {
        enqueue(&mut both[order % 2], order, Unique::key(order).for_(MOMENT)).await;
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
        assert_eq!(enqueue(&mut tx, 0, Unique::key(0).until_started()).await, UniqueJob::Exists(id));
        tx.commit().await.unwrap();
    }
}

#[tokio::test]
async fn each_job_runs_once_through_a_pooler_in_transaction_mode() {
    let store = Store::<Postgres>::shared().await;
    let pool = connect::<Postgres>(&format!("{}&port=6432&statement-cache-capacity=0", store.url));
    let (backend, jobs) = (memory().await, if is_long() { 1_000 } else { 200 });
    let running =
        Running::start(worker(backend.clone(), async |_, _| Ok(())).layer(Once::new(pool.clone()))).await;
    let relay = Relay::new(pool.clone(), backend).poll_interval(MOMENT).spawn();
    for first in (0..jobs).step_by(50) {
        let mut tx = pool.begin().await.unwrap();
        for order in first..first + 50 {
            enqueue(&mut tx, order, Unique::key(order)).await;
        }
        tx.commit().await.unwrap();
    }
    running.until_ended(jobs as u64).await;
    relay.stop().await;
    let stats = running.stats();
    assert_eq!((stats.succeeded, stats.retried, stats.requeued), (jobs as u64, 0, 0));
}

#[tokio::test]
async fn a_wait_for_a_key_leaves_the_lock_timeout_of_a_mysql_session_unchanged() {
    let store = Store::<MySql>::shared().await;
    let (job, open) = job_with_locked_key(&store).await;
    let pool = PoolOptions::<MySql>::new().max_connections(1).connect_lazy(&store.url).unwrap();
    let once = Once::new(pool.clone());
    let read = async |name| {
        let sql = format!("select cast(coalesce({name}, 0) as char)");
        MySql::run(&mut pool.acquire().await.unwrap(), &sql).await.unwrap().remove(0)
    };
    tokio::join!(once.before_cancel(&job), async {
        eventually("a release has waited", async || read("@queuey_lock_wait").await == "50").await;
        open.commit().await.unwrap();
    });
    assert_eq!(read("@@innodb_lock_wait_timeout").await, "50");
}
