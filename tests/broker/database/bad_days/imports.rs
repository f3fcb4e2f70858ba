//! Unique jobs beside a transaction that stays open, and many of them in one call.

use std::{
    collections::BTreeSet,
    ops::Range,
    time::{Instant, UNIX_EPOCH},
};

use queuey::{BoxFuture, prelude::*};
use queuey_broker_tests::{Running, captured, eventually, until};
use queuey_sqlx::{
    Store as Jobs, Unique,
    connection::{Connection, Rows, Statement},
};
use sqlx::{Postgres, Transaction};

use super::{Rebuild, Refresh, TrackedRebuild, TrackedRefresh, site_with_store};
use crate::{
    jobs::HOUR,
    test_database::{Db, Store, connect},
    tracked_application::{Plain, Shop},
};

on_each_database!(shared:
    a_holder_serves_only_an_enqueue_that_is_due_no_earlier,
    one_call_treats_free_held_and_repeated_keys_like_single_calls,
);

/// On SQLite, an open transaction blocks all writers.
mod servers {
    use super::{
        an_ended_job_frees_its_key_although_its_worker_stops_during_an_import,
        an_import_holds_up_only_the_jobs_that_must_follow_its_commit,
    };

    on_each_database!(@ postgres Postgres shared
        an_ended_job_frees_its_key_although_its_worker_stops_during_an_import
        an_import_holds_up_only_the_jobs_that_must_follow_its_commit);
    on_each_database!(@ mysql MySql shared
        an_ended_job_frees_its_key_although_its_worker_stops_during_an_import
        an_import_holds_up_only_the_jobs_that_must_follow_its_commit);
}

fn jobs<J>(numbers: Range<u64>, job: fn(u64) -> J) -> Vec<J> {
    numbers.map(job).collect()
}

fn succeed<J: Job>() -> impl JobHandler<Job = J> {
    FnHandler::<J, _>::new(async |_, _| Ok(()))
}

async fn worker<DB: Db>(store: &Jobs<Shop, DB>) -> Running {
    let builder = store.worker().queues(&[Shop::Work]).concurrency(4).handler(succeed::<Plain>());
    let builder = builder.handler(succeed::<Refresh>()).handler(succeed::<Rebuild>());
    Running::start(builder.handler(succeed::<TrackedRefresh>()).handler(succeed::<TrackedRebuild>())).await
}

async fn an_import_holds_up_only_the_jobs_that_must_follow_its_commit<DB: Db>(database: Store<DB>) {
    const KEYS: u64 = 50;
    let (site, store) = site_with_store(database).await;
    let (log, _guard) = captured();
    let import = async || {
        let mut tx = site.pool.begin().await.unwrap();
        store.outbox.enqueue_many(&mut tx, &jobs(0..KEYS, Rebuild)).await.unwrap();
        store.outbox.enqueue_many(&mut tx, &jobs(0..KEYS, Refresh)).await.unwrap();
        store.outbox.enqueue_many(&mut tx, &jobs(0..KEYS, TrackedRebuild)).await.unwrap();
        store.outbox.enqueue_many(&mut tx, &jobs(0..KEYS, TrackedRefresh)).await.unwrap();
        tx
    };
    import().await.commit().await.unwrap();
    site.publish().await;
    let open = import().await;
    store.producer.enqueue(&Plain(0)).await.unwrap();

    let began = Instant::now();
    let worker = worker(&store).await;
    worker.until_ended(2 * KEYS + 1).await;
    until("each other job has left the queue", || worker.stats().requeued >= 2 * KEYS).await;
    let text = log.text();
    let waits = Vec::from_iter(text.lines().filter(|line| line.contains("an open transaction has locked")));
    assert!((1..KEYS as usize).contains(&waits.len()), "{waits:#?}");
    // The tracked jobs come after the first failed wait, so they only probe.
    let probes = waits.iter().filter(|line| line.contains("tracked_")).count() as u64;
    assert!(probes <= began.elapsed().as_secs() / 5, "{waits:#?}");
    assert_eq!(worker.stats().succeeded, 2 * KEYS + 1);
    // Only the ended jobs without a status have a copy, and their worker keeps postponing it.
    assert_eq!(site.count("queuey_outbox").await as u64, KEYS);
    let due = site.sql("select concat(max(due_at), '') from queuey_outbox").await.concat();
    let unrenewed = format!("queuey_outbox where due_at <= {due}");
    eventually("the copies are postponed", async || site.count(&unrenewed).await < KEYS as usize / 2).await;

    open.commit().await.unwrap();
    worker.until_ended(4 * KEYS + 1).await;
    assert_eq!((worker.stats().succeeded, worker.stats().retried), (4 * KEYS + 1, 0));
    let held = "queuey_once where name like 'un%' and expires_at > 0";
    eventually("all keys are free", async || site.count(held).await == 0).await;
    eventually("no copy is left", async || site.count("queuey_outbox").await == 0).await;
}

async fn an_ended_job_frees_its_key_although_its_worker_stops_during_an_import<DB: Db>(database: Store<DB>) {
    let (site, store) = site_with_store(database).await;
    let enqueue = async |numbers| {
        let mut tx = site.pool.begin().await.unwrap();
        let ids = store.outbox.enqueue_many(&mut tx, &jobs(numbers, Rebuild)).await.unwrap();
        (tx, ids)
    };
    let (tx, ended) = enqueue(0..4).await;
    tx.commit().await.unwrap();
    site.publish().await;
    let (open, _) = enqueue(0..4).await;
    let stopping = Jobs::without_relay(connect::<DB>(&site.url), site.backend.clone()).await.unwrap();
    let first = worker(&stopping).await;
    first.until_ended(4).await;
    first.stop().await;
    stopping.stop().await;
    let now = || UNIX_EPOCH.elapsed().unwrap().as_millis();
    eventually("the copies are due at the stop", async || {
        site.count(&format!("queuey_outbox where due_at <= {}", now())).await == 4
    })
    .await;
    // A closed pool writes nothing, like a process that has exited.
    stopping.pool.close().await;
    open.commit().await.unwrap();

    for numbers in [0..1, 1..3] {
        let (tx, new) = enqueue(numbers.clone()).await;
        tx.commit().await.unwrap();
        assert!(new.iter().all(|id| !ended.contains(id)));
        let (tx, again) = enqueue(numbers).await;
        tx.commit().await.unwrap();
        assert_eq!(again, new);
    }
    // Earlier releases see only the key and the copies of the jobs.
    let _relay = site.relay();
    let held = "queuey_once where name like 'un%' and expires_at > 0";
    eventually("a relay frees the last key", async || site.count(held).await == 3).await;
    let next = worker(&store).await;
    next.until_ended(3 + 4).await;
    assert_eq!((next.stats().succeeded, next.stats().discarded), (3, 4));
}

#[tokio::test]
async fn enqueues_of_free_keys_in_opposite_orders_wait_for_no_lock() {
    let (site, store) = site_with_store(Store::<Postgres>::shared().await).await;
    let enqueue = async |tx: &mut Transaction<'_, Postgres>, numbers| {
        store.outbox.enqueue_many(tx, &jobs(numbers, Refresh)).await.unwrap();
    };
    let mut first = 0;
    for level in ["read committed", "repeatable read"] {
        for (count, was_released) in [(1, false), (1, true), (3, false), (3, true)] {
            let [one, other] = [first..first + count, first + count..first + 2 * count];
            first = other.end;
            if was_released {
                let mut tx = site.pool.begin().await.unwrap();
                for job in jobs(one.start..other.end, Refresh) {
                    let key = Unique::of_job(&job).unwrap();
                    store.outbox.release_unique::<Refresh, _>(&mut tx, key).await.unwrap();
                }
                tx.commit().await.unwrap();
            }
            let begin = format!("begin isolation level {level}; set local lock_timeout = '1s'");
            let mut left = site.pool.begin_with(sqlx::AssertSqlSafe(begin.clone())).await.unwrap();
            let mut right = site.pool.begin_with(sqlx::AssertSqlSafe(begin)).await.unwrap();
            enqueue(&mut left, one.clone()).await;
            enqueue(&mut right, other.clone()).await;
            enqueue(&mut left, other).await;
            enqueue(&mut right, one).await;
            left.rollback().await.unwrap();
            right.commit().await.unwrap();
            assert_eq!(site.count("queuey_outbox").await as u64, first, "{level} {count} {was_released}");
        }
    }
}

#[tokio::test]
async fn a_large_import_takes_a_bounded_number_of_locks_and_a_connection_beside_it_adds_one_job() {
    let (site, store) = site_with_store(Store::<Postgres>::shared().await).await;
    let mut import = site.pool.begin().await.unwrap();
    store.outbox.enqueue_many(&mut import, &jobs(0..3_000, Refresh)).await.unwrap();
    let locks = "pg_locks where locktype = 'advisory' \
        and database = (select oid from pg_database where datname = current_database())";
    assert!((1..=1_024).contains(&site.count(locks).await));

    let mut request = site.pool.begin().await.unwrap();
    let ids = store.outbox.enqueue_many(&mut request, &jobs(0..2, Refresh)).await.unwrap();
    assert_eq!(store.outbox.enqueue_many(&mut request, &jobs(0..2, Refresh)).await.unwrap(), ids);
    assert_eq!(store.outbox.enqueue(&mut request, &Refresh(0)).await.unwrap(), ids[0]);
}

async fn a_holder_serves_only_an_enqueue_that_is_due_no_earlier<DB: Db>(database: Store<DB>) {
    let (site, store) = site_with_store(database).await;
    for (numbers, has_due_times) in [(0..1, true), (1..4, true), (4..5, false)] {
        let mut holders = BTreeSet::new();
        let mut added = Vec::new();
        for hours in [2, 3, 2, 1, 0, 0, 1] {
            let mut tx = site.pool.begin().await.unwrap();
            let refreshes = jobs(numbers.clone(), Refresh);
            let enqueuing =
                store.outbox.enqueue_many_with(&mut tx, &refreshes, EnqueueOptions::after(HOUR * hours));
            if holders.insert(enqueuing.await.unwrap()) {
                added.push(hours);
            }
            tx.commit().await.unwrap();
            if !has_due_times {
                // As an earlier release writes the key.
                site.sql("update queuey_once set due_at = null").await;
            }
        }
        assert_eq!(added, [2, 1, 0]);
    }
}

async fn one_call_treats_free_held_and_repeated_keys_like_single_calls<DB: Db>(database: Store<DB>) {
    async fn check<DB: Db, J: Job<Queue = Shop>>(store: &Jobs<Shop, DB>, job: fn(u64) -> J) {
        let enqueue = async |numbers: &[u64]| {
            let mut tx = store.pool.begin().await.unwrap();
            let jobs = Vec::from_iter(numbers.iter().copied().map(job));
            let options = EnqueueOptions::now().tag(format!("{} {}", J::NAME, numbers[0]));
            let ids = store.outbox.enqueue_many_with(&mut tx, &jobs, options).await.unwrap();
            tx.commit().await.unwrap();
            ids
        };
        let held = enqueue(&[1]).await[0];
        let cancelled = enqueue(&[4, 5]).await;
        store.producer.cancel_tag(format!("{} 4", J::NAME)).await.unwrap();
        let ids = enqueue(&[3, 1, 2, 3, 1, 4]).await;
        assert_eq!([ids[1], ids[3], ids[4]], [held, ids[0], held], "{}", J::NAME);
        assert_eq!(BTreeSet::from_iter(ids.iter().chain(&cancelled)).len(), 6, "{}", J::NAME);
        assert_eq!(enqueue(&[2]).await, [ids[2]], "{}", J::NAME);
    }

    let (site, store) = site_with_store(database).await;
    site.allow_cancelling().await;
    check(&store, Refresh).await;
    check(&store, Rebuild).await;
    check(&store, TrackedRefresh).await;
    check(&store, TrackedRebuild).await;
    assert_eq!(site.count("queuey_outbox").await, 4 * 6);
    assert_eq!(site.count("queuey_jobs").await, 2 * 6);
}

/// A transaction with the number of its statements.
struct Counted(Transaction<'static, Postgres>, usize);

impl Connection for Counted {
    fn has_transaction(&mut self) -> bool {
        true
    }

    fn script(&mut self, sql: String) -> BoxFuture<'_, queuey_sqlx::Result<()>> {
        self.1 += sql.split_terminator(';').count();
        self.0.script(sql)
    }

    fn execute<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, queuey_sqlx::Result<u64>> {
        self.1 += 1;
        self.0.execute(statement)
    }

    fn query<'a>(
        &'a mut self,
        statement: Statement<'a>,
    ) -> BoxFuture<'a, queuey_sqlx::Result<Box<dyn Rows>>> {
        self.1 += 1;
        self.0.query(statement)
    }
}

#[tokio::test]
async fn a_thousand_unique_jobs_take_at_most_ten_statements() {
    /// Returns the statements for free keys, and for held keys.
    async fn count<J: Job<Queue = Shop>>(store: &Jobs<Shop, Postgres>, job: fn(u64) -> J) -> [usize; 2] {
        let mut counts = [0; 2];
        for count in &mut counts {
            let mut tx = Counted(store.pool.begin().await.unwrap(), 0);
            let options = EnqueueOptions::now().tag("import");
            store.on(&mut tx).enqueue_many_with(&jobs(0..1_000, job), options).await.unwrap();
            *count = tx.1;
            tx.0.commit().await.unwrap();
        }
        counts
    }

    let (site, store) = site_with_store(Store::<Postgres>::shared().await).await;
    site.allow_cancelling().await;
    store.producer.cancel_tag("another import").await.unwrap();
    let statements = [
        count(&store, Rebuild).await,
        count(&store, Refresh).await,
        count(&store, TrackedRebuild).await,
        count(&store, TrackedRefresh).await,
    ];
    println!("free and held keys: {statements:?}");
    assert!(statements.as_flattened().iter().all(|count| *count <= 10), "{statements:?}");
    assert_eq!(site.count("queuey_outbox").await, 4_000);
}
