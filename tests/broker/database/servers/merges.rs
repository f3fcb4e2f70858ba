//! A plain enqueue of a key that lasts until a start waits for nobody, and its duplicates merge later.

use std::{
    collections::BTreeSet,
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use futures_util::future::join_all;
use queuey::prelude::*;
use queuey_broker_tests::{Running, is_long, until};
use queuey_sqlx::{JobState, Store as Jobs};
use sqlx::{AssertSqlSafe, Pool, Transaction};
use tokio::time::sleep;
use uuid::Uuid;

use crate::{
    DB,
    all::extra::bad_days::{Refresh, TrackedRefresh, jobs, site_with_store},
    jobs::{HOUR, MOMENT},
    test_database::{Db, Store, add_fact, connect, is_blind},
    tracked_application::{Shop, Site},
};

pub(crate) const LEVELS: [&str; 2] = ["read committed", "repeatable read"];

/// The payloads and ids of the jobs that have run.
type Runs = Arc<Mutex<Vec<(u64, Uuid)>>>;

/// Begins a transaction that has its snapshot, and that fails instead of waiting for a lock for long.
pub(crate) async fn begin(pool: &Pool<DB>, level: &str) -> Transaction<'static, DB> {
    let sql = match DB::KIND {
        "postgres" => format!("begin isolation level {level}; set local lock_timeout = '5s'"),
        _ => format!("set innodb_lock_wait_timeout = 5; set transaction isolation level {level}; begin"),
    };
    let mut tx = pool.begin_with(AssertSqlSafe(sql)).await.unwrap();
    DB::run(&mut *tx, "select fact from facts limit 1").await.unwrap();
    tx
}

async fn enqueue<J: Job<Queue = Shop>>(
    store: &Jobs<Shop, DB>,
    tx: &mut Transaction<'static, DB>,
    jobs: &[J],
    delay: Duration,
) -> Vec<Uuid> {
    store.on(tx).enqueue_many_with(jobs, EnqueueOptions::after(delay)).await.unwrap()
}

/// Returns the ids of two jobs with one key, whose transactions were open at once.
async fn enqueue_twins<J: Job<Queue = Shop>>(store: &Jobs<Shop, DB>, job: J, delay: Duration) -> [Uuid; 2] {
    let job = [job];
    let [mut one, mut other] = [begin(&store.pool, LEVELS[0]).await, begin(&store.pool, LEVELS[0]).await];
    let ids =
        [enqueue(store, &mut one, &job, delay).await[0], enqueue(store, &mut other, &job, delay).await[0]];
    one.commit().await.unwrap();
    other.commit().await.unwrap();
    ids
}

async fn start_worker(store: &Jobs<Shop, DB>, runs: &Runs) -> Running {
    let record = |runs: Runs, user, ctx: JobContext| async move {
        runs.lock().unwrap().push((user, ctx.job_id));
        Ok(())
    };
    let worker = store
        .worker()
        .queues(&[Shop::Work])
        .control(true)
        .handler(FnHandler::<Refresh, _>::with(runs.clone(), move |runs, job, ctx| record(runs, job.0, ctx)))
        .handler(FnHandler::<TrackedRefresh, _>::with(runs.clone(), move |runs, job, ctx| {
            record(runs, job.0, ctx)
        }));
    Running::start(worker).await
}

/// Publishes the jobs once they are due, and returns the runs of four workers with their own stores.
async fn run_all(site: &Site<DB>, url: &str) -> Vec<(u64, Uuid)> {
    let runs = Runs::default();
    let mut workers = Vec::new();
    for _ in 0..4 {
        let store = Jobs::without_relay(connect::<DB>(url), site.backend.clone()).await.unwrap();
        workers.push(start_worker(&store, &runs).await);
    }
    sleep(MOMENT * 2).await;
    site.publish().await;
    site.until_idle().await;
    join_all(workers.into_iter().map(Running::stop)).await;
    let mut runs = runs.lock().unwrap().clone();
    runs.sort_unstable();
    runs
}

/// Lets comments notify the users of an open import, through the pool with this address.
pub(crate) async fn assert_one_digest_beside_an_import(site: &Site<DB>, url: &str) {
    async fn check<J: Job<Queue = Shop>>(site: &Site<DB>, url: &str, level: &str, digest: fn(u64) -> J) {
        let store = Jobs::without_relay(connect::<DB>(url), site.backend.clone()).await.unwrap();
        let users = if is_long() { 1_000 } else { 30 };
        let mut import = begin(&store.pool, level).await;
        let imported = enqueue(&store, &mut import, &jobs(0..users, digest), MOMENT).await;
        let mut commented = Vec::new();
        // The last users are not in the import, and each user gets a second comment.
        for first in (0..=users).step_by(5).flat_map(|first| [first; 2]) {
            let mut comment = begin(&store.pool, level).await;
            let mut ids = enqueue(&store, &mut comment, &jobs(first..first + 4, digest), MOMENT).await;
            ids.extend(enqueue(&store, &mut comment, &[digest(first + 4)], MOMENT).await);
            commented.extend((first..).zip(ids));
            comment.commit().await.unwrap();
        }
        import.commit().await.unwrap();
        let commented = BTreeSet::from_iter(commented);
        let is_blind = is_blind(&store.pool).await;
        assert_eq!(commented.len() as u64, (users + 5) * if is_blind { 2 } else { 1 }, "{level}");

        let runs = run_all(site, url).await;
        assert_eq!(Vec::from_iter(runs.iter().map(|run| run.0)), Vec::from_iter(0..users + 5), "{level}");
        for (user, id) in (0..).zip(imported).chain(commented) {
            let (_, survivor) = runs[user as usize];
            if id != survivor
                && let Some(status) = site.tracker.raw_status(id).await.unwrap()
            {
                assert_eq!(status.state, JobState::Cancelled);
                assert!(format!("{status:?}").contains(&survivor.to_string()), "{status:?}");
            }
        }
    }

    for level in LEVELS {
        check(site, url, level, Refresh).await;
        check(site, url, level, TrackedRefresh).await;
    }
}

#[tokio::test]
async fn requests_wait_for_no_open_import_and_each_user_gets_one_digest() {
    let site = Site::new(Store::<DB>::shared().await).await;
    assert_one_digest_beside_an_import(&site, &site.url).await;
}

#[tokio::test]
async fn requests_that_take_free_or_held_keys_in_opposite_orders_wait_for_no_lock() {
    let (site, store) = site_with_store(Store::<DB>::shared().await).await;
    let is_blind = is_blind(&site.pool).await;
    let mut first = 0;
    let mut rows = 0;
    for level in LEVELS {
        for (count, delay) in [(1, Duration::ZERO), (1, HOUR), (3, Duration::ZERO), (3, HOUR)] {
            let [one, other] = [first, first + count].map(|first| jobs(first..first + count, Refresh));
            first += 2 * count;
            for keys in ["free", "held"] {
                let [mut left, mut right] = [begin(&site.pool, level).await, begin(&site.pool, level).await];
                enqueue(&store, &mut left, &one, delay).await;
                enqueue(&store, &mut right, &other, delay).await;
                enqueue(&store, &mut left, &other, delay).await;
                enqueue(&store, &mut right, &one, delay).await;
                left.rollback().await.unwrap();
                right.commit().await.unwrap();
                if keys == "free" || is_blind {
                    rows += 2 * count;
                }
                assert_eq!(site.count("queuey_outbox").await as u64, rows, "{level} {count} {delay:?}");
            }
        }
    }
}

#[tokio::test]
async fn the_enqueues_of_a_key_behind_a_backlog_run_at_most_twice() {
    async fn check<J: Job<Queue = Shop>>(job: fn(u64) -> J) {
        let (site, store) = site_with_store(Store::<DB>::shared().await).await;
        for _ in 0..if is_long() { 1_000 } else { 100 } {
            let mut tx = site.pool.begin().await.unwrap();
            enqueue(&store, &mut tx, &[job(0)], Duration::ZERO).await;
            tx.commit().await.unwrap();
        }
        let runs = run_all(&site, &site.url).await.len();
        assert!((1..=2).contains(&runs), "{}: {runs} runs", J::NAME);
    }

    tokio::join!(check(Refresh), check(TrackedRefresh));
}

#[tokio::test]
async fn a_job_merges_only_with_those_that_its_run_serves() {
    async fn check<J: Job<Queue = Shop>>(job: fn(u64) -> J) {
        let (site, store) = site_with_store(Store::<DB>::shared().await).await;
        site.allow_cancelling().await;
        let mut wanted = Vec::new();

        // A cancelled job leaves the other's run.
        for cancelled in [0, 1] {
            let twins = enqueue_twins(&store, job(cancelled as u64), MOMENT).await;
            store.cancel(twins[cancelled]).await.unwrap();
            wanted.push(twins[1 - cancelled]);
        }

        // Callers may await a job without a delay, so it merges only if its enqueue was blind.
        let twins = enqueue_twins(&store, job(2), Duration::ZERO).await;
        if is_blind(&site.pool).await {
            assert_eq!(run_all(&site, &site.url).await.len(), wanted.len() + 1);
            wanted.clear();
        } else {
            wanted.extend(twins);
        }

        // A job that was to run later keeps its time. One that is enqueued meanwhile may run as early as with `Exists`.
        let mut tx = begin(&site.pool, LEVELS[0]).await;
        let tomorrow = enqueue(&store, &mut tx, &[job(3)], 24 * HOUR).await[0];
        let today = enqueue(&store, &mut tx, &[job(3)], 23 * HOUR).await[0];
        tx.commit().await.unwrap();
        site.sql(&format!("update queuey_once set due_at = due_at - 82800000 where job_id = '{tomorrow}'"))
            .await;
        let [first, second] = enqueue_twins(&store, job(4), HOUR).await;
        for id in [today, first] {
            site.sql(&format!("update queuey_outbox set due_at = 1 where envelope like '%{id}%'")).await;
            wanted.push(id);
        }
        let ids = async || Vec::from_iter(run_all(&site, &site.url).await.into_iter().map(|run| run.1));
        assert_eq!(ids().await, wanted, "{}", J::NAME);
        site.sql("update queuey_outbox set due_at = 1").await;
        assert_eq!(ids().await, [tomorrow], "{} {second}", J::NAME);

        // An import that outlasts the delay gets a run after its commit.
        let mut import = begin(&site.pool, LEVELS[1]).await;
        let imported = enqueue(&store, &mut import, &[job(5)], MOMENT).await;
        let commented = store.enqueue_after(&job(5), MOMENT).await.unwrap();
        assert_eq!(ids().await, [commented]);
        import.commit().await.unwrap();
        assert_eq!(ids().await, imported);
    }

    tokio::join!(check(Refresh), check(TrackedRefresh));
}

#[tokio::test]
async fn a_job_on_which_an_open_transaction_relies_runs_after_it_and_still_merges() {
    for level in LEVELS {
        let (site, store) = site_with_store(Store::<DB>::never_blind().await).await;
        let twins = enqueue_twins(&store, Refresh(0), MOMENT).await;
        let mut open = begin(&site.pool, level).await;
        let shared = enqueue(&store, &mut open, &[Refresh(0)], MOMENT).await[0];
        assert!(twins.contains(&shared));
        let runs = Runs::default();
        let worker = start_worker(&store, &runs).await;
        sleep(MOMENT * 2).await;
        site.publish().await;
        until("one job runs, and one waits", || worker.ended() == 1 && worker.stats().requeued > 0).await;
        assert!(runs.lock().unwrap().iter().all(|run| run.1 != shared));
        // A start takes over only the siblings that were committed when it began.
        worker.stop().await;

        let later = store.enqueue_after(&Refresh(0), MOMENT).await.unwrap();
        assert_ne!(later, shared);
        open.commit().await.unwrap();
        let worker = start_worker(&store, &runs).await;
        worker.until_ended(1).await;
        sleep(MOMENT * 2).await;
        site.publish().await;
        worker.until_ended(2).await;
        assert_eq!(runs.lock().unwrap()[1..], [(0, shared)]);
    }
}

/// Each transaction adds a fact for its keys, and each run counts the facts of its key. After each round, the last run of
/// each key must have counted all.
#[tokio::test]
async fn a_run_follows_each_commit_among_rollbacks_kills_and_priorities() {
    const KEYS: usize = 4;
    let (site, store) = site_with_store(Store::<DB>::shared().await).await;
    let counted = Arc::new([const { AtomicU64::new(0) }; 2 * KEYS]);
    let start_worker = async || {
        let store = Jobs::<Shop, DB>::builder(connect::<DB>(&site.url), site.backend.clone());
        let store = store.once(|it| it.lease(20 * MOMENT)).without_relay().start().await.unwrap();
        let count = async |(pool, counted): (Pool<DB>, Arc<[AtomicU64; 2 * KEYS]>), key: u64| {
            let sql = format!("select fact from facts where kind = '{key}'");
            let facts = DB::run(&mut *pool.acquire().await?, &sql).await?;
            counted[key as usize].fetch_max(facts.len() as u64, SeqCst);
            Ok(())
        };
        let state = (store.pool.clone(), counted.clone());
        let worker = store
            .worker()
            .queues(&[Shop::Work])
            .handler(FnHandler::<Refresh, _>::with(state.clone(), move |state, job, _| count(state, job.0)))
            .handler(FnHandler::<TrackedRefresh, _>::with(state, move |state, job, _| count(state, job.0)));
        Running::start(worker).await
    };
    let write = async |seed: u64| {
        let mut random = fastrand::Rng::with_seed(seed);
        for _ in 0..3 {
            let mut tx = begin(&site.pool, LEVELS[random.usize(..2)]).await;
            for _ in 0..random.usize(1..4) {
                let key = random.usize(..2 * KEYS);
                let options = EnqueueOptions::after(MOMENT * random.u32(..4)).priority(random.u8(..3));
                add_fact::<DB>(&mut tx, &key.to_string(), "").await.unwrap();
                let mut outbox = store.on(&mut tx);
                if key < KEYS {
                    outbox.enqueue_with(&Refresh(key as u64), options).await.unwrap();
                } else {
                    outbox.enqueue_with(&TrackedRefresh(key as u64), options).await.unwrap();
                }
            }
            sleep(MOMENT * random.u32(..8)).await;
            if random.u8(..5) > 0 { tx.commit().await } else { tx.rollback().await }.unwrap();
        }
    };
    let relay = site.relay();
    let _steady = start_worker().await;
    for round in 0..if is_long() { 200 } else { 12 } {
        let doomed = start_worker().await;
        let kill = async {
            sleep(MOMENT * fastrand::Rng::with_seed(round).u32(..16)).await;
            doomed.cut_off().await;
        };
        tokio::join!(join_all((0..8).map(|writer| write(8 * round + writer))), kill);
        queuey_broker_tests::eventually("the outbox is empty", async || {
            site.count("queuey_outbox").await == 0
        })
        .await;
        site.until_idle().await;
        for (key, counted) in counted.iter().enumerate() {
            let facts = site.facts(&key.to_string()).await.len() as u64;
            assert_eq!(counted.load(SeqCst), facts, "round {round}, key {key}");
        }
    }
    relay.stop().await;
}
