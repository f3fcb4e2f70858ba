//! The number of round trips to the database. Each figure is the lowest of several tries, because a connection prepares its
//! statements once, and a sweep may run meanwhile.

use queuey::prelude::*;
use queuey_broker_tests::{DatabaseProxy, eventually, until};
use queuey_sqlx::{Group, Once, Relay, Unique, UniqueJob};
use sqlx::{PgPool, Postgres, Transaction};
use uuid::Uuid;

use crate::{
    jobs::{HOUR, MOMENT},
    servers::round_trips::{TRIES, of_free_key},
    test_database::Store,
    tracked_application::{AWKWARD, Export, Plain, Remote, Shop, Site},
};

type Jobs = queuey_sqlx::Store<Shop, Postgres>;

struct Counted {
    site: Site<Postgres>,
    proxy: DatabaseProxy,
    pool: PgPool,
    store: Jobs,
}

impl Counted {
    async fn new() -> Self {
        let site = Site::new(Store::<Postgres>::shared().await).await;
        let proxy = DatabaseProxy::start(site.server.as_ref().unwrap()).await;
        let pool = Jobs::open_pool_with_size(&proxy.url(&site.url), 1).await.unwrap();
        let store = Jobs::without_relay(pool.clone(), site.backend.clone()).await.unwrap();
        Counted { site, proxy, pool, store }
    }

    async fn of_enqueue<T>(
        &self,
        enqueue: impl AsyncFn(&mut Transaction<'static, Postgres>) -> queuey_sqlx::Result<T>,
    ) -> usize {
        let mut fewest = usize::MAX;
        for _ in 0..TRIES {
            let mut tx = self.pool.begin().await.unwrap();
            let before = self.proxy.round_trips();
            enqueue(&mut tx).await.unwrap();
            fewest = fewest.min(self.proxy.round_trips() - before);
            tx.commit().await.unwrap();
        }
        fewest
    }

    async fn of_free_key(
        &self,
        job: &impl Job<Queue = Shop>,
        mode: fn(Unique) -> Unique,
        options: fn() -> EnqueueOptions,
    ) -> usize {
        self.of_enqueue(async |tx| {
            let key = mode(Unique::key(format!("{AWKWARD} {}", Uuid::now_v7())));
            let result = self.store.on(tx).enqueue_unique_with(job, key, options()).await;
            result.inspect(|job| assert!(matches!(job, UniqueJob::Enqueued(_))))
        })
        .await
    }

    /// Returns the round trips and the pings of the relay's batches for one job.
    async fn of_batches<T>(&self, enqueue: impl AsyncFn(u64) -> T) -> [usize; 2] {
        let relay = Relay::new(self.pool.clone(), self.site.backend.clone());
        let counts = async || {
            until("the connection is back", || self.pool.num_idle() == 1).await;
            [self.proxy.round_trips(), self.proxy.pings()]
        };
        let mut fewest = [usize::MAX; 2];
        for number in 0..TRIES {
            enqueue(number as u64).await;
            let before = counts().await;
            assert_eq!(relay.run_once().await.unwrap(), 1);
            let after = counts().await;
            fewest = [0, 1].map(|it| fewest[it].min(after[it] - before[it]));
        }
        fewest
    }

    /// Returns the round trips of a start and of an end.
    async fn of_run<T>(&self, worker: &mut Remote, enqueue: impl AsyncFn() -> T) -> [usize; 2] {
        let mut fewest = [usize::MAX; 2];
        for _ in 0..TRIES {
            let before = self.proxy.round_trips();
            enqueue().await;
            self.site.publish().await;
            let run = worker.next().await;
            let started = self.proxy.round_trips();
            worker.end(run, Ok(())).await;
            fewest = [fewest[0].min(started - before), fewest[1].min(self.proxy.round_trips() - started)];
        }
        fewest
    }
}

const OPTIONS: [fn() -> EnqueueOptions; 3] = [
    EnqueueOptions::now,
    || EnqueueOptions::after(HOUR).tag("a").tag("b"),
    || EnqueueOptions::now().job_id(Uuid::from_u128(fastrand::u128(..))),
];

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "index", tracked)]
struct Index(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "counted", concurrency = 100)]
struct Limited(u64);

#[tokio::test]
async fn a_plain_enqueue_takes_one_round_trip_and_a_tracked_one_two() {
    let counted = Counted::new().await;
    let scoped = queuey_sqlx::Store::builder(counted.store.pool.clone(), Arc::new(MemoryBackend::new()));
    for enqueuer in [&counted.store, &scoped.scope("eu").without_relay().start().await.unwrap()] {
        for options in OPTIONS {
            assert_eq!(
                counted.of_enqueue(async |tx| enqueuer.on(tx).enqueue_with(&Plain(0), options()).await).await,
                1
            );
            assert_eq!(
                counted
                    .of_enqueue(async |tx| enqueuer.on(tx).enqueue_with(&Export(0), options()).await)
                    .await,
                2
            );
        }
        assert_eq!(
            counted.of_enqueue(async |tx| enqueuer.on(tx).enqueue_many(&[0; 7].map(Plain)).await).await,
            1
        );
        assert_eq!(
            counted.of_enqueue(async |tx| enqueuer.on(tx).enqueue_many(&[0; 7].map(Export)).await).await,
            2
        );
    }
}

#[tokio::test]
async fn a_unique_enqueue_takes_two_round_trips() {
    let counted = Counted::new().await;
    let modes: [fn(Unique) -> Unique; 6] = [
        |key| key,
        Unique::until_started,
        |key| key.for_(HOUR),
        |key| key.debounce(HOUR, HOUR),
        Unique::replace,
        Unique::replace_retries,
    ];
    for (number, mode) in modes.into_iter().enumerate() {
        for options in OPTIONS {
            assert_eq!(counted.of_free_key(&Plain(0), mode, options).await, 2, "mode {number}");
            assert_eq!(counted.of_free_key(&Export(0), mode, options).await, 2, "mode {number}");
        }
    }
    let enqueuer = &counted.store;
    for key in [Unique::key("held"), Unique::key("held").until_started()] {
        counted.site.enqueue_keyed(&Plain(0), key.clone(), EnqueueOptions::now()).await;
        assert_eq!(
            counted.of_enqueue(async |tx| enqueuer.on(tx).enqueue_unique(&Plain(0), key.clone()).await).await,
            2
        );
    }
}

#[tokio::test]
async fn a_stricter_isolation_level_costs_no_probe_of_the_schema() {
    let counted = Counted::new().await;
    for level in ["repeatable read", "serializable"] {
        let sql = "select set_config('default_transaction_isolation', $1, false)";
        sqlx::query(sql).bind(level).execute(&counted.pool).await.unwrap();
        assert_eq!(of_free_key(&counted.proxy, &counted.pool, |key| key).await, 4, "{level}");
    }
}

#[tokio::test]
async fn the_keys_of_a_large_transaction_are_found_by_their_index() {
    let counted = Counted::new().await;
    counted.site.sql("vacuum analyze queuey_once").await;
    let mut tx = counted.pool.begin().await.unwrap();
    let mut scans = Vec::new();
    for keys in [0..600, 600..610] {
        for key in keys {
            counted
                .store
                .on(&mut tx)
                .enqueue_unique(&Plain(0), Unique::key(key).until_started())
                .await
                .unwrap();
        }
        let sql = "select pg_stat_get_xact_numscans('queuey_once'::regclass)";
        scans.push(sqlx::query_scalar::<_, i64>(sql).fetch_one(&mut *tx).await.unwrap());
    }
    assert_eq!(scans[0], scans[1]);
}

#[tokio::test]
async fn the_start_and_the_end_of_a_plain_job_take_one_round_trip_each() {
    let counted = Counted::new().await;
    let Counted { site, store, .. } = &counted;
    let worker = &mut Remote::of(|sender| {
        let pass = crate::tracked_application::pass;
        store
            .worker()
            .queues(&[Shop::Work])
            .handler(FnHandler::<Index, _>::with(sender.clone(), move |to, job, ctx| pass(to, job.0, ctx)))
            .handler(FnHandler::<Limited, _>::with(sender.clone(), move |to, job, ctx| pass(to, job.0, ctx)))
            .handler(FnHandler::<Plain, _>::with(sender, move |to, job, ctx| pass(to, job.0, ctx)))
    })
    .await;
    let now = EnqueueOptions::now;
    let untracked = counted.of_run(worker, async || site.enqueue(&Plain(0), now()).await).await;
    let tracked = counted.of_run(worker, async || site.enqueue(&Index(0), now()).await).await;
    let unique =
        counted.of_run(worker, async || site.enqueue_keyed(&Plain(0), Unique::key(0), now()).await).await;
    let member = counted.of_run(worker, async || site.commit(Group::new().job(&Index(0))).await).await;
    let limited = counted.of_run(worker, async || site.enqueue(&Limited(0), now()).await).await;
    assert_eq!([untracked, tracked, unique, member, limited], [[1, 1], [1, 1], [1, 3], [5, 7], [4, 4]]);
}

#[tokio::test]
async fn a_batch_takes_two_round_trips_and_a_limited_job_seven() {
    let counted = Counted::new().await;
    let site = &counted.site;
    let plain = counted.of_batches(async |it| site.enqueue(&Plain(it), EnqueueOptions::now()).await).await;
    let limited =
        counted.of_batches(async |it| site.enqueue(&Limited(it), EnqueueOptions::now()).await).await;
    // Each transaction has a ping at its release. The search of a single call has a long time limit, and so a further one.
    assert_eq!([plain, limited], [[2, 2], [7, 5]]);
}

#[tokio::test]
async fn an_idle_leader_locks_no_rows_and_still_finds_an_unannounced_one() {
    let Counted { site, proxy, pool, .. } = Counted::new().await;
    site.sql("drop trigger queuey_outbox_notify on queuey_outbox").await;
    let relay = Relay::new(pool, site.backend.clone()).listen(false).poll_interval(MOMENT).spawn();
    eventually("the relay leads", async || site.count("queuey_leaders").await == 1).await;
    let polls = async |count| {
        let before = proxy.round_trips();
        let has_polled = async || {
            let waits = "pg_stat_activity where datname = current_database() and wait_event = 'relation'";
            assert_eq!(site.count(waits).await, 0);
            proxy.round_trips() >= before + count
        };
        eventually("the relay has polled", has_polled).await;
    };
    polls(50).await;

    // A search that locks rows would wait for this lock.
    let mut tx = site.pool.begin().await.unwrap();
    sqlx::query("lock table queuey_outbox in exclusive mode").execute(&mut *tx).await.unwrap();
    polls(30).await;
    tx.commit().await.unwrap();
    site.enqueue(&Plain(0), EnqueueOptions::now()).await;
    until("the relay publishes the job", || site.backend.pending(Shop::Work).len() == 1).await;
    relay.stop().await;
}

#[tokio::test]
async fn a_start_waits_behind_no_end() {
    let site = Site::new(Store::<Postgres>::shared().await).await;
    site.sql(
        "create function linger() returns trigger language plpgsql as $$ begin \
           while not exists (select from facts) loop perform pg_sleep(0.05); end loop; return new; end $$; \
         create trigger marks before insert on queuey_once for each row \
           when (new.name like 'done:%') execute function linger(); \
         create trigger ends before update on queuey_jobs for each row \
           when (new.state = 'succeeded') execute function linger()",
    )
    .await;
    let once = Once::new(site.pool.clone());
    let mut worker = Remote::start(&site.backend, |it| it.layer(once).layer(site.tracker.clone())).await;
    for round in 0..6 {
        site.enqueue(&Plain(round), EnqueueOptions::now()).await;
        site.enqueue(&Export(round), EnqueueOptions::now()).await;
        site.publish().await;
        worker.take::<2>().await.into_iter().for_each(|run| run.end(Ok(())));
        let ends = "pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'";
        eventually("two ends linger", async || site.count(ends).await >= 2).await;
        assert!(site.count(ends).await <= 2, "an end has timed out, or has taken the writer of the starts");
    }
    site.sql("insert into facts values ('', '')").await;
    worker.running.until_ended(12).await;
}

#[tokio::test]
async fn a_free_key_stays_free_if_the_chosen_id_of_its_replacement_has_ended() {
    let site = Site::new(Store::<Postgres>::shared().await).await;
    let id = site.enqueue(&Export(0), EnqueueOptions::now()).await;
    site.sql("update queuey_jobs set state = 'succeeded'; delete from queuey_outbox").await;
    let job =
        site.enqueue_keyed(&Export(0), Unique::key(0).replace(), EnqueueOptions::now().job_id(id)).await;
    assert_eq!(job, UniqueJob::Exists(id));
    assert_eq!(site.count("queuey_outbox").await, 0);
    assert_eq!(site.count("queuey_once where name like 'un%' and expires_at > 0").await, 0);
}

#[tokio::test]
async fn a_held_key_wakes_no_relay_at_any_isolation_level() {
    let Counted { site, store, proxy: _proxy, .. } = Counted::new().await;
    site.enqueue_keyed(&Plain(0), Unique::key(0), EnqueueOptions::now()).await;
    site.sql("create or replace function queuey_outbox_notify() returns trigger language plpgsql as $$ begin raise 'woken'; end $$").await;
    for begin in ["begin", "begin isolation level repeatable read", "begin isolation level serializable"] {
        let mut tx = site.pool.begin_with(begin).await.unwrap();
        let job = store.on(&mut tx).enqueue_unique(&Plain(0), Unique::key(0)).await;
        assert!(matches!(job, Ok(UniqueJob::Exists(_))), "{begin}: {job:?}");
        tx.commit().await.unwrap();
    }
}
