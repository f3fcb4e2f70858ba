//! Requests whose snapshot is older than the rows of queuey. MariaDB 11.8 refuses to lock such rows by default.

use queuey::{Chain, prelude::*};
use queuey_sqlx::{Begun, Group, Unique};
use sqlx::{MySql, Transaction};
use uuid::Uuid;

use crate::{
    all::until_started::worker,
    jobs::{HOUR, MOMENT},
    test_database::{Db, Store},
    tracked_application::{Export, Plain, Shop, Site},
};

type Jobs = queuey_sqlx::Store<Shop, MySql>;
type Request = Transaction<'static, MySql>;

const KINDS: [&str; 10] =
    ["key", "until_started", "debounce", "replace", "period", "tracked", "id", "chain", "group", "release"];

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
    for (tx, begun) in
        [(&mut site.pool.begin().await.unwrap(), Begun::First), (&mut late, Begun::AlreadyDone)]
    {
        assert_eq!(jobs.once.begin(tx, &run.ctx).await.unwrap(), begun);
        run.progress.save_in(tx, &format!("{begun:?}")).await.unwrap();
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
    let outbox = &jobs.outbox;
    let key = Unique::key(kind);
    let chosen = EnqueueOptions::now().job_id(id);
    match kind {
        "key" => outbox.enqueue_unique(tx, &Plain(0), key).await.map(drop),
        "until_started" => outbox.enqueue_unique(tx, &Plain(0), key.until_started()).await.map(drop),
        "debounce" => outbox.enqueue_unique(tx, &Plain(0), key.debounce(MOMENT, HOUR)).await.map(drop),
        "replace" => outbox.enqueue_unique(tx, &Plain(0), key.replace()).await.map(drop),
        "period" => outbox.enqueue_unique(tx, &Plain(0), key.for_(HOUR)).await.map(drop),
        "tracked" => outbox.enqueue_unique(tx, &Export(0), key).await.map(drop),
        "id" => outbox.enqueue_with(tx, &Export(0), chosen.tag(kind)).await.map(drop),
        "chain" => outbox.enqueue_chain(tx, Chain::of_with(&Export(0), chosen)).await.map(drop),
        "group" => Group::new().job_with(&Plain(0), chosen).enqueue(outbox, tx).await.map(drop),
        _ => {
            outbox.release_unique::<Plain, _>(tx, key.clone()).await?;
            outbox.enqueue_unique(tx, &Plain(0), key).await.map(drop)
        }
    }
}
