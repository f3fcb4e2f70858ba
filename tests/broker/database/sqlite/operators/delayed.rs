//! Operators list delayed jobs and run them now, in a terminal and in a browser.

use queuey::{prelude::*, status::JobState};
use queuey_broker_tests::{Browser, Running, until};
use queuey_core::store::now_ms;
use queuey_sqlx::Unique;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    dashboard::post,
    desk::{Desk, Does, Note, call},
};
use crate::{
    command_line::{Cli, assert_has, get},
    jobs::HOUR,
};

/// The delayed jobs after an outage.
struct Outage {
    desk: Desk,
    worker: Running,
    /// A tracked and an untracked job.
    retries: [Uuid; 2],
    deferral: Uuid,
    scheduled: Uuid,
    /// A scheduled and a debounced job.
    rows: [Uuid; 2],
}

impl Outage {
    async fn stage() -> Self {
        let desk = Desk::open().await;
        let worker = desk.worker().await;
        let (enqueuer, producer) = (&desk.store, &desk.store.producer);
        let tagged = EnqueueOptions::now().tag("customer-17");
        let retries = [
            desk.add(&call(Does::Fail), JobState::Retrying).await,
            producer.enqueue_with(&Note(Does::Fail), tagged).await.unwrap(),
        ];
        let deferral = producer.enqueue(&call(Does::Defer)).await.unwrap();
        let later = || EnqueueOptions::after(HOUR);
        let scheduled = producer.enqueue_with(&Note(Does::Succeed), later()).await.unwrap();
        let mut tx = desk.database.pool.begin().await.unwrap();
        let key = Unique::key(1).debounce(HOUR, HOUR);
        let row = enqueuer.on(&mut tx).enqueue_with(&call(Does::Succeed), later()).await.unwrap();
        let rows = [row, enqueuer.on(&mut tx).enqueue_unique(&Note(Does::Succeed), key).await.unwrap().id()];
        tx.commit().await.unwrap();
        until("the jobs are delayed", || worker.stats().retried + worker.stats().deferred == 3).await;
        desk.repair();
        Outage { desk, worker, retries, deferral, scheduled, rows }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_starts_the_selected_jobs_and_a_scheduled_one_only_on_request() {
    let Outage { desk, worker, retries, deferral, scheduled, rows } = Outage::stage().await;
    let all = desk.json("delayed ls desk.calls", 0).await;
    let field =
        |id: Uuid, name: &str| all.iter().find(|job| job["id"] == id.to_string()).unwrap()[name].clone();
    let kinds = [retries[0], retries[1], deferral, scheduled, rows[0], rows[1]].map(|id| field(id, "kind"));
    assert_eq!(kinds, ["retry", "retry", "deferral", "scheduled", "scheduled", "scheduled"]);
    assert_eq!(field(deferral, "reason"), "the report is not ready");
    assert!(!json!(all).to_string().contains("s3cret"));
    assert!(!desk.run("delayed ls desk.calls", 0).await.out.contains('\u{1b}'));
    assert_eq!(desk.json("delayed ls desk.calls --tag customer-17", 0).await.len(), 1);
    assert_eq!(desk.json("delayed ls desk.calls --retries --search card=s3cret", 0).await.len(), 1);
    let shown = desk.run(&format!("delayed show desk.calls {} --payload", retries[0]), 0).await.out;
    assert_has(&shown, &["s3cret", "due_at: ", "Connection refused"]);
    let blind = Cli { broker: Some(desk.node.url().to_owned()), ..Cli::without_database() };
    let partial = blind.run("delayed ls desk.calls --no-headers", 0).await;
    assert_eq!(partial.out.lines().count(), 4);
    assert_has(&partial.err, &["--database", "management API"]);

    desk.run("delayed ls desk.cals", 1).await;
    desk.run("delayed run desk.calls --retries --yes", 2).await;
    desk.run("delayed run desk.calls --all", 5).await;
    assert_eq!(desk.json("delayed run desk.calls --all --dry-run", 0).await[0]["released"], 3);
    worker.stop().await;
    assert_eq!(desk.json("delayed run desk.calls --retries --all --yes", 0).await[0]["released"], 2);
    assert!(desk.status(retries[0]).await["due_at_ms"].as_u64().unwrap() <= now_ms() + 1_000);
    let worker = desk.worker().await;
    desk.succeeds(&retries).await;
    desk.reaches(retries[0], JobState::Succeeded).await;

    assert_has(&desk.run("delayed run desk.calls --all --yes", 0).await.err, &["3 scheduled jobs"]);
    desk.succeeds(&[deferral]).await;
    desk.run(&format!("delayed run desk.calls {scheduled} --yes"), 0).await;
    desk.succeeds(&[scheduled]).await;
    desk.run(&format!("delayed run desk.calls {scheduled} --yes"), 1).await;
    desk.run("delayed run desk.calls --scheduled --all --rate 50/s --yes", 0).await;
    desk.succeeds(&rows).await;
    assert!(desk.json("delayed ls desk.calls", 0).await.is_empty());
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn other_commands_leave_a_delay_queue_alone() {
    let Outage { desk, worker, .. } = Outage::stage().await;
    for (command, code) in
        [("move desk.calls.delay.11 desk.calls --yes", 5), ("peek desk.calls.delay.11 --count-a-delivery", 1)]
    {
        assert_has(&desk.run(&format!("queue {command}"), code).await.err, &["queuey delayed"]);
    }
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_reads_on_request_hides_fields_and_runs_what_it_has_counted() {
    let Outage { desk, worker, retries, scheduled, .. } = Outage::stage().await;
    let (_reader, hidden) = desk.dashboard(" --hide-field card");
    let view = |query: &str| get(&format!("{hidden}api/delayed?queue=desk.calls{query}"));
    assert!(view("").contains(r#""scan":null"#), "no request reads by itself");
    view("&read_after=0");
    until("the scan ends", || view("").contains(r#""matched":6"#)).await;
    assert!(!view("").contains("s3cret") && !view("").contains("customer-17"));
    for filter in ["&payload=card%3Ds3cret", "&tag=customer-17"] {
        assert_has(&view(filter), &["can't be searched"]);
    }
    let guess = || view("&payload=s3cret&read_after=0");
    until("a guess finds nothing", || guess().contains(r#""matched":0"#)).await;
    let scan = serde_json::from_str::<Value>(&view("")).unwrap()["scan"]["id"].take();
    let form = format!("queue=desk.calls&scan={scan}&kind=retry");
    assert_eq!(post(&format!("{hidden}api/delayed/run"), &form), 403);
    assert!(!get(&format!("{hidden}delayed?queue=desk.calls")).contains("data-route"));

    let (_writer, url) = desk.dashboard(" --write");
    let browser = Browser::start();
    browser.open(&url);
    browser.click("nav a", "Delayed");
    browser.click("td a", "desk.calls");
    browser.click("button", "Read the jobs");
    browser.sees("#delayed-jobs", "<img src=x");
    assert_eq!(browser.evaluate("document.querySelectorAll('main img').length"), 0);
    browser.click("button", "Run 2 retries now");
    browser.click("#confirm", "Run");
    desk.succeeds(&retries).await;
    browser.sees("#operations", "Released 2 of 2");
    browser.click(&format!("[data-key='{scheduled}'] button"), "Run now");
    browser.click("#confirm", "Run");
    desk.succeeds(&[scheduled]).await;
    browser.assert_no_errors();
    worker.stop().await;
}
