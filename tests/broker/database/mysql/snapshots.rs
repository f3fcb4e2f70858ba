//! The snapshots of requests. By default, MariaDB 11.8 refuses to lock a row that has changed since a transaction's first read.

use futures_util::future::join_all;
use queuey::{Chain, prelude::*};
use queuey_sqlx::{Begun, Group, Unique, UniqueJob};
use sqlx::{AssertSqlSafe, MySql, Transaction};
use uuid::Uuid;

use crate::{
    all::{
        extra::bad_days::{Rebuild, Refresh, TrackedRebuild, TrackedRefresh, jobs as many},
        unique_endings,
        until_started::worker,
    },
    jobs::{HOUR, MOMENT},
    test_database::{Db, Store, is_blind},
    tracked_application::{Export, Plain, Shop, Site},
};

type Jobs = queuey_sqlx::Store<Shop, MySql>;
type Request = Transaction<'static, MySql>;

const KINDS: [&str; 10] =
    ["key", "until_started", "debounce", "replace", "period", "tracked", "id", "chain", "group", "release"];

/// The kinds whose jobs the worker of these tests doesn't run, or only later.
const FURTHER_KINDS: [&str; 13] = [
    "signal",
    "delayed replace",
    "replace_retries",
    "tracked until_started",
    "tracked debounce",
    "tracked replace",
    "key with id",
    "until_started with id",
    "replace with id",
    "limited",
    "group with id",
    "many",
    "release until_started",
];

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "one_at_a_time", tracked, concurrency = 1)]
struct Limited;

#[derive(Serialize, Deserialize)]
struct Approved;

impl Job for Approved {
    type Queue = Shop;
    const NAME: &'static str = "approved";
    const QUEUE: Shop = Shop::Work;
}

impl queuey::Signalled for Approved {
    type Signal = bool;
}

#[tokio::test]
async fn an_enqueue_as_the_first_statement_leaves_the_request_without_a_snapshot() {
    let (site, jobs) = start().await;
    site.sql("insert into facts values ('stock', '')").await;
    unique_endings::worker(&site).await.running.stop().await;
    let mut failures = Vec::new();
    for kind in KINDS.into_iter().chain(FURTHER_KINDS) {
        let ids = [Uuid::new_v5(&Uuid::nil(), kind.as_bytes()), Uuid::new_v5(&Uuid::max(), kind.as_bytes())];
        for (key, id) in [("free", ids[0]), ("taken", ids[1]), ("repeated", ids[1])] {
            let mut request = site.pool.begin().await.unwrap();
            let enqueued = enqueue(&jobs, &mut request, kind, id).await;
            assert_eq!(
                enqueued.is_err(),
                key == "repeated" && kind.starts_with("group"),
                "{kind}: {enqueued:?}"
            );
            site.sql("update facts set fact = uuid()").await;
            let update = MySql::run(&mut request, "update facts set fact = 'sold'").await;
            failures.extend(update.err().map(|error| format!("{kind}, {key}: {error}")));
            request.commit().await.unwrap();
            // The store then compares the tags of each holder.
            jobs.producer.cancel_tag("other").await.unwrap();
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[tokio::test]
async fn concurrent_requests_enqueue_and_then_update_one_row() {
    let (site, jobs) = start().await;
    site.sql("insert into facts values ('stock', '0')").await;
    let request = async |user: usize, number: usize| {
        let key = Unique::key(format!("{user}/{}", number % 3));
        let key = match number % 3 {
            0 => key.until_started(),
            1 => key.replace(),
            _ => key.debounce(HOUR, HOUR),
        };
        let mut tx = site.pool.begin().await?;
        jobs.on(&mut tx).enqueue_unique(&Plain(0), key).await?;
        MySql::run(&mut tx, "update facts set fact = fact + 1").await?;
        Ok::<_, queuey_sqlx::Error>(tx.commit().await?)
    };
    join_all((0..8).map(async |user| {
        for number in 0..25 {
            let _ = request(user, number).await;
        }
    }))
    .await;
    assert_eq!(site.facts("stock").await, ["200"]);
}

#[tokio::test]
async fn each_tracked_holder_ends_beside_a_request_that_has_its_key_and_serves_no_later_enqueue() {
    let (site, jobs) = start().await;
    let mut worker = unique_endings::worker(&site).await;
    jobs.producer.cancel_tag("other").await.unwrap();
    let mut request = site.pool.begin().await.unwrap();
    let enqueue =
        async |tx: &mut Request| jobs.on(tx).enqueue_unique(&Export(0), Unique::key(0)).await.unwrap();
    let mut holder = enqueue(&mut request).await;
    // The second holder finds the knock of the first.
    for _ in 0..2 {
        request.commit().await.unwrap();
        site.publish().await;
        let run = worker.next().await;
        request = site.pool.begin().await.unwrap();
        assert_eq!(enqueue(&mut request).await, UniqueJob::Exists(holder.id()));
        // The request has locked no gap, into which a tag or the knock would have to go.
        jobs.enqueue_with(&Export(1), EnqueueOptions::after(HOUR).tag("new")).await.unwrap();
        worker.end(run, Ok(())).await;
        request.commit().await.unwrap();
        request = site.pool.begin().await.unwrap();
        holder = enqueue(&mut request).await;
        assert!(matches!(holder, UniqueJob::Enqueued(_)));
    }
}

#[tokio::test]
async fn a_release_frees_a_key_from_the_jobs_of_other_requests() {
    let (site, jobs) = start().await;
    let key = || Unique::key(0).until_started();
    for _ in 0..2 {
        site.enqueue_keyed(&Plain(0), key(), EnqueueOptions::now()).await;
    }
    assert!(matches!(jobs.enqueue_unique(&Plain(0), key()).await.unwrap(), UniqueJob::Exists(_)));
    let mut request = site.pool.begin().await.unwrap();
    assert!(jobs.on(&mut request).release_unique::<Plain>(key()).await.unwrap());
    request.commit().await.unwrap();
    assert!(matches!(jobs.enqueue_unique(&Plain(0), key()).await.unwrap(), UniqueJob::Enqueued(_)));
}

#[tokio::test]
async fn serializable_requests_wait_for_no_other_key() {
    let (site, jobs) = start().await;
    // Only a blind enqueue needn't know the level, which the server hides if it is set for one transaction.
    let reach = if is_blind(&site.pool).await { "" } else { "session" };
    let mut open = Vec::new();
    for key in 0..2 {
        let sql = format!("set {reach} transaction isolation level serializable; begin");
        let mut request = site.pool.begin_with(AssertSqlSafe(sql)).await.unwrap();
        jobs.on(&mut request).enqueue(&Refresh(key)).await.unwrap();
        open.push(request);
    }
}

#[tokio::test]
async fn a_request_enqueues_after_a_worker_has_changed_rows_behind_its_snapshot() {
    let (site, jobs) = start().await;
    let mut worker = worker(&site).await;
    let _relay = site.relay();
    let mut failures = Vec::new();
    for kind in KINDS {
        let id = Uuid::now_v7();
        let mut request = begin_and_read(&site).await;
        let mut other = site.pool.begin().await.unwrap();
        enqueue(&jobs, &mut other, kind, id).await.unwrap();
        other.commit().await.unwrap();
        let run = worker.next().await;
        worker.end(run, Ok(())).await;
        if let Err(error) = enqueue(&jobs, &mut request, kind, id).await {
            failures.push(format!("{kind}: {error}"));
        }
        // An error may have ended the transaction.
        let _ = request.rollback().await;
    }
    // A group refuses a used id on every database.
    assert!(matches!(&failures[..], [only] if only.contains("needs a new id")), "{failures:#?}");
}

#[tokio::test]
async fn a_mark_and_a_cursor_pass_the_snapshot_but_the_statements_of_the_handler_do_not() {
    let (site, jobs) = start().await;
    let mut worker = worker(&site).await;
    site.sql("insert into facts values ('stock', 'full')").await;
    site.producer.enqueue(&Export(1)).await.unwrap();
    let run = worker.next().await;
    let mut late = begin_and_read(&site).await;
    let other_run = JobContext::new::<Export>(1, 1).with_job_id(run.ctx.job_id);
    let mut early = site.pool.begin().await.unwrap();
    for (tx, ctx, begun) in
        [(&mut early, &other_run, Begun::First), (&mut late, &run.ctx, Begun::AlreadyDone)]
    {
        assert_eq!(jobs.on(tx).begin_once(ctx).await.unwrap(), begun);
        jobs.on(tx).save_cursor(&run.progress, &format!("{begun:?}")).await.unwrap();
        if begun == Begun::First {
            MySql::run(tx, "update facts set fact = 'sold'; commit").await.unwrap();
        }
    }
    let sql = "select concat(0 /*M!110602 + @@global.innodb_snapshot_isolation */)";
    let is_isolated = site.sql(sql).await == ["1"];
    let update = MySql::run(&mut late, "update facts set fact = 'lost'").await;
    assert_eq!(update.is_err_and(|error| error.to_string().contains("1020")), is_isolated);
}

async fn start() -> (Site<MySql>, Jobs) {
    let site = Site::new(Store::shared().await).await;
    let jobs = Jobs::without_relay(site.pool.clone(), site.backend.clone()).await.unwrap();
    (site, jobs)
}

async fn begin_and_read(site: &Site<MySql>) -> Request {
    let mut request = site.pool.begin().await.unwrap();
    MySql::run(&mut request, "select fact from facts").await.unwrap();
    request
}

async fn enqueue(jobs: &Jobs, tx: &mut Request, kind: &str, id: Uuid) -> queuey_sqlx::Result<()> {
    let enqueuer = &jobs;
    let key = Unique::key(kind);
    let chosen = EnqueueOptions::now().job_id(id);
    let later = EnqueueOptions::after(HOUR).tag(kind);
    match kind {
        "key" => enqueuer.on(tx).enqueue_unique(&Plain(0), key).await.map(drop),
        "until_started" => enqueuer.on(tx).enqueue_unique(&Plain(0), key.until_started()).await.map(drop),
        "debounce" => enqueuer.on(tx).enqueue_unique(&Plain(0), key.debounce(MOMENT, HOUR)).await.map(drop),
        "replace" => enqueuer.on(tx).enqueue_unique(&Plain(0), key.replace()).await.map(drop),
        "period" => enqueuer.on(tx).enqueue_unique(&Plain(0), key.for_(HOUR)).await.map(drop),
        "tracked" => enqueuer.on(tx).enqueue_unique(&Export(0), key).await.map(drop),
        "id" => enqueuer.on(tx).enqueue_with(&Export(0), chosen.tag(kind)).await.map(drop),
        "chain" => enqueuer.on(tx).enqueue_chain(Chain::of_with(&Export(0), chosen)).await.map(drop),
        "group" => enqueuer.on(tx).enqueue_group(Group::new().job_with(&Plain(0), chosen)).await.map(drop),
        "delayed replace" => {
            enqueuer.on(tx).enqueue_unique_with(&Plain(0), key.replace(), later).await.map(drop)
        }
        "replace_retries" => enqueuer.on(tx).enqueue_unique(&Plain(0), key.replace_retries()).await.map(drop),
        "tracked until_started" => enqueuer.on(tx).enqueue_with(&TrackedRefresh(0), later).await.map(drop),
        "tracked debounce" => {
            enqueuer.on(tx).enqueue_unique(&Export(0), key.debounce(HOUR, HOUR)).await.map(drop)
        }
        "tracked replace" => {
            enqueuer.on(tx).enqueue_unique_with(&Export(0), key.replace(), later).await.map(drop)
        }
        "key with id" => enqueuer.on(tx).enqueue_unique_with(&Export(0), key, chosen).await.map(drop),
        "until_started with id" => enqueuer.on(tx).enqueue_with(&TrackedRefresh(9), chosen).await.map(drop),
        "replace with id" => {
            enqueuer.on(tx).enqueue_unique_with(&Export(0), key.replace(), chosen).await.map(drop)
        }
        "signal" => enqueuer.on(tx).signal::<Approved>(id, kind, &true).await.map(drop),
        "limited" => enqueuer.on(tx).enqueue(&Limited).await.map(drop),
        "group with id" => {
            enqueuer.on(tx).enqueue_group(Group::new().id(id).then(&Export(0))).await.map(drop)
        }
        "many" => {
            enqueuer.on(tx).enqueue_many(&many(1..4, Refresh)).await?;
            enqueuer.on(tx).enqueue_many(&many(1..4, TrackedRefresh)).await?;
            enqueuer.on(tx).enqueue_many(&many(1..4, Rebuild)).await?;
            enqueuer.on(tx).enqueue_many_with(&many(1..4, TrackedRebuild), later).await.map(drop)
        }
        "release until_started" => {
            enqueuer.on(tx).release_unique::<Plain>(key.clone().until_started()).await?;
            enqueuer.on(tx).enqueue_unique(&Plain(0), key.until_started()).await.map(drop)
        }
        _ => {
            enqueuer.on(tx).release_unique::<Plain>(key.clone()).await?;
            enqueuer.on(tx).enqueue_unique(&Plain(0), key).await.map(drop)
        }
    }
}
