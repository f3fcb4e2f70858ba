//! One set of filters selects ready, delayed and dead jobs, and the lists say what is cancelled.

use std::time::Duration;

use queuey::{prelude::*, status::JobState};
use queuey_broker_tests::{Admin, Browser, eventually, require_4_3, until};
use queuey_sqlx::{Group, Unique};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    dashboard::post,
    desk::{Desk, Does, Import, Note, call},
};
use crate::{
    all::extra::operators::later,
    command_line::{Cli, assert_has, get},
    jobs::HOUR,
};

impl Desk {
    async fn remind(&self, options: EnqueueOptions) -> Uuid {
        self.store.producer.enqueue_with(&Note(Does::Succeed), options).await.unwrap()
    }

    /// Returns the sorted ids that a command lists.
    async fn ids(&self, arguments: &str) -> Vec<Uuid> {
        let rows = self.json(arguments, 0).await;
        let mut ids =
            Vec::from_iter(rows.iter().map(|row| row["id"].as_str().unwrap().parse::<Uuid>().unwrap()));
        ids.sort();
        ids
    }

    fn without_database(&self) -> Cli {
        Cli { broker: Some(self.node.url().to_owned()), ..Cli::without_database() }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_jobs_are_counted_before_and_left_out_afterwards() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let kept = desk.remind(later("right")).await;
    let wrong = [desk.remind(later("wrong")).await, desk.remind(later("wrong")).await];
    let preview = desk.run("cancel --tag wrong --dry-run", 0).await.out;
    assert_has(&preview, &["2 delayed", "ready jobs"]);
    assert!(!preview.contains("spelling"), "{preview}");
    assert_eq!(desk.json("cancel --tag wrong --yes", 0).await[0]["delayed"], 2);
    desk.store.producer.enqueue_with(&call(Does::Succeed), later("tracked")).await.unwrap();
    let counts = desk.json("cancel --tag tracked --dry-run", 0).await.remove(0);
    assert_eq!([&counts["stored"], &counts["delayed"]], [1, 0]);
    desk.run("delayed rm desk.calls --tag tracked --yes", 0).await;

    let mut tx = desk.database.pool.begin().await.unwrap();
    let group = Uuid::now_v7();
    desk.store.on(&mut tx).enqueue_group(Group::of(&[call(Does::Fail)]).id(group)).await.unwrap();
    tx.commit().await.unwrap();
    until("the member fails", || worker.stats().retried == 1).await;
    desk.store.tracker.cancel_group(group).await.unwrap();
    worker.stop().await;

    assert_eq!(desk.ids("delayed ls desk.calls").await, [kept]);
    assert_has(&desk.run("delayed ls desk.calls", 0).await.err, &["3 cancelled jobs", "--cancelled"]);
    assert_eq!(desk.ids("delayed ls desk.calls --cancelled --scheduled").await, wrong);
    assert_eq!(desk.json("delayed run desk.calls --scheduled --all --dry-run", 0).await[0]["released"], 1);
    assert_eq!(desk.json(&format!("delayed show desk.calls {}", wrong[0]), 0).await[0]["cancelled"], true);
    for (id, state) in [(wrong[0], "cancelled"), (kept, "on_broker")] {
        assert_eq!(desk.json(&format!("job {id} --queue desk.calls"), 0).await[0]["state"], state);
    }
    assert_eq!(desk.json("delayed rm desk.calls --cancelled --yes", 0).await[0]["removed"], 3);
    assert_eq!(desk.ids("delayed ls desk.calls").await, [kept]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_ends_statuses_keys_and_groups_without_any_worker() {
    let desk = Desk::open().await;
    let kept = desk.remind(later("right")).await;
    assert_has(&desk.run("delayed rm desk.calls --all --yes", 5).await.err, &["control(true)"]);
    let worker = desk.worker().await;
    let first = desk.remind(later("wrong")).await;
    let import = |does| Import { does, customer: "acme".to_owned() };
    let retry = desk.add(&import(Does::Fail), JobState::Retrying).await;
    let enqueuer = &desk.store;
    let mut tx = desk.database.pool.begin().await.unwrap();
    let row = enqueuer.on(&mut tx).enqueue_with(&call(Does::Succeed), later("wrong")).await.unwrap();
    enqueuer.on(&mut tx).enqueue_unique(&Note(Does::Fail), Unique::key(1)).await.unwrap();
    let group = Uuid::now_v7();
    enqueuer.on(&mut tx).enqueue_group(Group::of(&[call(Does::Fail)]).id(group)).await.unwrap();
    tx.commit().await.unwrap();
    until("the jobs fail", || worker.stats().retried == 3).await;
    worker.stop().await;

    let deploy = desk.json(&format!("delayed ls desk.calls --id {first}"), 0).await[0]["enqueued_at"].take();
    let deploy = deploy.as_str().unwrap();
    assert_eq!(desk.ids(&format!("delayed ls desk.calls --enqueued-before {deploy}")).await, [kept]);
    let remove = format!("delayed rm desk.calls --enqueued-after {deploy}");
    desk.run("delayed rm desk.calls --yes", 2).await;
    desk.run(&remove, 5).await;
    let preview = desk.run(&format!("{remove} --dry-run"), 0).await;
    assert_has(&(preview.out + &preview.err), &["3 retries and 2 scheduled jobs", "on_failure"]);
    let partial = desk.without_database().json(&format!("{remove} --yes"), 4).await;
    assert_eq!([&partial[0]["removed"], &partial[0]["refused"]], [1, 3]);
    assert_eq!(desk.ids("delayed ls desk.calls").await.len(), 5, "refused jobs are not cancelled");
    assert_eq!(desk.json(&format!("{remove} --yes"), 0).await[0]["removed"], 4);

    assert_eq!(desk.ids("delayed ls desk.calls").await, [kept]);
    assert!(desk.ids("delayed ls desk.calls --cancelled").await.is_empty());
    for id in [retry, row] {
        assert_eq!(desk.status(id).await["state"], "cancelled");
    }
    assert!(desk.json("outbox keys", 0).await.is_empty());
    assert_eq!(desk.store.tracker.group(group).await.unwrap().unwrap().cancelled, 1);
    let worker = desk.worker().await;
    desk.remind(EnqueueOptions::now().job_id(first)).await;
    until("a duplicate is cancelled", || worker.stats().cancelled == 1).await;
    desk.add(&import(Does::Succeed), JobState::Succeeded).await;
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_spares_other_jobs_with_the_same_id() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let producer = &desk.store.producer;
    let shared = Uuid::now_v7();
    let chosen = Uuid::from_u128(17);
    desk.remind(later("right").job_id(shared)).await;
    producer.enqueue_with(&Note(Does::Die), later("wrong").job_id(shared)).await.unwrap();
    producer.enqueue_with(&call(Does::Die), later("wrong").job_id(chosen)).await.unwrap();
    assert_eq!(desk.json("delayed rm desk.calls --tag wrong --yes", 0).await[0]["removed"], 2);
    producer.enqueue_with(&call(Does::Succeed), later("right").job_id(chosen)).await.unwrap();
    desk.run("delayed run desk.calls --scheduled --all --yes", 0).await;
    desk.succeeds(&[shared, chosen]).await;
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_parks_one_type_and_the_other_jobs_pass() {
    let desk = Desk::open().await;
    require_4_3(desk.node.url());
    let producer = &desk.store.producer;
    let mut reports = Vec::new();
    let mut resets = Vec::new();
    for _ in 0..3 {
        reports.push(desk.remind(EnqueueOptions::now()).await);
        resets.push(producer.enqueue(&call(Does::Succeed)).await.unwrap());
    }
    let mut delayed_reports = vec![desk.remind(later("a")).await];
    let mut delayed_resets = vec![producer.enqueue_with(&call(Does::Succeed), later("a")).await.unwrap()];
    let mut tx = desk.database.pool.begin().await.unwrap();
    let enqueuer = &desk.store;
    delayed_reports.push(enqueuer.on(&mut tx).enqueue_with(&Note(Does::Succeed), later("a")).await.unwrap());
    delayed_resets.push(enqueuer.on(&mut tx).enqueue_with(&call(Does::Succeed), later("a")).await.unwrap());
    tx.commit().await.unwrap();

    let park = "queue move desk.calls desk.calls.parked --type note";
    assert_has(&desk.without_database().run(&format!("{park} --yes"), 5).await.err, &["without a filter"]);
    assert_has(&desk.run(&format!("{park} --dry-run"), 0).await.out, &["6 ready jobs", "gain a delivery"]);
    assert!(!Admin::new(desk.node.url()).exists("desk.calls.parked").await);
    let report = desk.json(&format!("{park} --holds --yes"), 0).await.remove(0);
    assert_eq!(["moved", "skipped", "held", "outbox_moved"].map(|key| &report[key]), [3, 3, 1, 1]);
    assert_eq!(desk.ids("delayed ls desk.calls").await, delayed_resets);
    assert_eq!(desk.ids("delayed ls desk.calls.parked").await, delayed_reports);
    let worker = desk.worker().await;
    desk.succeeds(&resets).await;
    assert_eq!(desk.status(resets[0]).await["attempt"], 1);
    desk.run("queue move desk.calls.parked desk.calls --yes", 0).await;
    desk.succeeds(&reports).await;
    worker.stop().await;

    desk.run("queue move desk.calls desk.calls.parked --type call --holds --yes", 0).await;
    desk.run("outbox rm --queue desk.calls.parked --all --yes", 0).await;
    assert_eq!(desk.status(delayed_resets[1]).await["state"], "cancelled");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limit_on_an_unknown_group_says_that_it_may_have_no_effect() {
    let desk = Desk::open().await;
    assert_has(&desk.run("outbox limit note --to 0 --yes", 1).await.err, &["`concurrency`", "queue move"]);
    let forced = desk.run("outbox limit note --to 0 --idle --set desk --yes", 0).await;
    assert_has(&forced.err, &["`concurrency`", "queue move"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_have_the_same_filters_and_an_empty_result_names_its_cause() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let tagged = EnqueueOptions::now().tag("customer-17");
    let id = desk.store.producer.enqueue_with(&Note(Does::Die), tagged).await.unwrap();
    desk.add(&call(Does::Die), JobState::Dead).await;
    let admin = Admin::new(desk.node.url());
    eventually("both jobs die", async || admin.ready("desk.calls.dead").await == 2).await;
    for filter in ["--tag customer-17", "--type note\u{a0} --enqueued-after 1h"] {
        assert_eq!(desk.ids(&format!("dead ls desk.calls {filter}")).await, [id]);
    }
    assert!(desk.ids("dead ls desk.calls --enqueued-before 1h").await.is_empty());
    for list in ["dead", "delayed"] {
        let none = desk.run(&format!("{list} ls desk.calls --search card:s3cret"), 0).await;
        assert_has(&none.err, &["card=s3cret", "letter case"]);
    }
    let (_server, url) = desk.dashboard("");
    let page = || get(&format!("{url}api/dead?queue=desk.calls&tag=customer-17&enqueued_after=1h"));
    until("the page finds the tag", || page().contains(r#""matched":1"#)).await;
    let (_server, url) = desk.dashboard(" --hide-field card");
    assert_has(&get(&format!("{url}api/dead?queue=desk.calls&tag=customer-17")), &["can't be searched"]);
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_have_a_summary_with_their_first_failure() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let first = desk.add(&call(Does::Fail), JobState::Retrying).await;
    desk.add(&call(Does::Fail), JobState::Retrying).await;
    desk.remind(later("a")).await;
    until("the jobs fail", || worker.stats().retried == 2).await;
    desk.run(&format!("delayed run desk.calls {first} --yes"), 0).await;
    until("the first job fails again", || worker.stats().retried == 3).await;
    let groups = desk.json("delayed ls desk.calls --summary", 0).await;
    let rows = Vec::from_iter(groups.iter().map(|it| json!([it["type"], it["kind"], it["jobs"]])));
    assert_eq!(rows, [json!(["call", "retry", 2]), json!(["note", "scheduled", 1])]);
    let shown = desk.json(&format!("delayed show desk.calls {first}"), 0).await;
    assert_eq!(groups[0]["first_failed_at"], shown[0]["earlier_errors"][0]["at"]);
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_listed_job_has_a_page_and_the_page_removes_what_it_has_counted() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let kept = desk.remind(later("right")).await;
    let retry = desk.add(&call(Does::Fail), JobState::Retrying).await;
    let wrong = desk.remind(later("wrong")).await;
    let mut tx = desk.database.pool.begin().await.unwrap();
    let row = desk.store.on(&mut tx).enqueue_with(&Note(Does::Succeed), later("wrong")).await.unwrap();
    tx.commit().await.unwrap();
    desk.store.cancel(desk.remind(later("wrong")).await).await.unwrap();
    worker.stop().await;

    let (_reader, hidden) = desk.dashboard(" --hide-field card");
    let view = || get(&format!("{hidden}api/delayed?queue=desk.calls&read_after=0"));
    until("the scan ends", || !view().contains(r#""matched":null"#)).await;
    let page = |id| get(&format!("{hidden}api/job?id={id}"));
    assert_has(&page(wrong), &["on_broker", "Succeed"]);
    assert!(!page(retry).contains("s3cret"));
    let scan = serde_json::from_str::<Value>(&view()).unwrap()["scan"]["id"].take();
    assert_eq!(
        post(&format!("{hidden}api/delayed/rm"), &format!("queue=desk.calls&scan={scan}&kind=retry")),
        403
    );

    let (_writer, url) = desk.dashboard(" --write");
    let browser = Browser::start();
    browser.open(&format!("{url}jobs?id={row}"));
    browser.sees("#job", "Succeed");
    browser.sees("#job button", "Cancel job");
    browser.open(&format!("{url}delayed?queue=desk.calls"));
    browser.click("button", "Read the jobs");
    browser.sees("#delayed-summary", "<img src=x");
    assert_eq!(browser.evaluate("document.querySelectorAll('main img').length"), 0);
    browser.fill("[name=tag]", "wrong");
    browser.click("button", "Read the jobs");
    browser.click("button", "Remove 2 scheduled jobs");
    let uncounted = desk.remind(later("wrong")).await;
    browser.click("#confirm", "Remove");
    browser.sees("#operations", "Removed 2 of 2");
    browser.sees("#operations time", "ago");
    browser.click("button", "Remove 1 cancelled job");
    browser.click("#confirm", "Remove");
    browser.sees("#operations", "Removed 1 of 1");
    browser.assert_no_errors();
    let other = get(&format!("{url}delayed?queue=desk.calls"));
    assert!(!other.contains("Removed") && !other.contains(&wrong.to_string()), "{other}");
    assert_eq!(desk.ids("delayed ls desk.calls").await, [kept, retry, uncounted]);

    let distant = desk.remind(EnqueueOptions::after(HOUR * 72 - Duration::from_secs(360))).await;
    let page = || get(&format!("{url}delayed?queue=desk.calls&id={distant}&read_after=0"));
    until("the days are rounded", || page().contains("in 3d")).await;
}
