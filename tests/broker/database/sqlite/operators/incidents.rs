//! A waiting job says why it waits, and an operator can act on that.

use std::{ffi::OsString, fs, process::ExitCode, sync::Arc, time::Duration};

use queuey::{Envelope, job_handling::Breaker, prelude::*, status::JobState};
use queuey_broker_tests::{Admin, Browser, Proxy, Running, eventually, until};
use serde_json::json;
use tokio::sync::Notify;
use uuid::Uuid;

use super::{
    dashboard::post,
    desk::{Desk, Desks, Does, Hook, Import, Note, call},
};
use crate::{
    command_line::{Cli, assert_has, get},
    jobs::{Work, envelope, rabbit, worker},
};

#[tokio::test(flavor = "multi_thread")]
async fn a_held_job_names_its_key_and_its_blockers_and_the_page_raises_the_limit() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let import = |does, customer: &str| Import { does, customer: customer.to_owned() };
    let hung = desk.add(&import(Does::Hang, "acme"), JobState::Running).await.to_string();
    let held = desk.add(&import(Does::Succeed, "acme"), JobState::Held).await;
    assert_has(&desk.run(&format!("job {held}"), 0).await.out, &["acme", &hung]);
    let row = &desk.json("outbox ls --key acme", 0).await[0]["row"];
    assert_has(&desk.run(&format!("outbox show {row}"), 0).await.out, &["acme", &hung]);
    assert!(desk.json("outbox ls --key other", 0).await.is_empty());
    desk.database.sql("update queuey_outbox set envelope = json_set(envelope, '$.enqueued_at_ms', 1)").await;
    assert!(desk.json("outbox limits", 0).await[0]["waited_s"].as_u64() > Some(3_600));
    assert!(!desk.run("doctor", 0).await.out.contains("for a place"), "a job of the key has just started");
    desk.database.sql("update queuey_jobs set started_at = 1 where state = 'running'").await;
    assert_has(&desk.run("doctor", 0).await.out, &["for a place"]);

    let (_reader, hidden) = desk.dashboard(" --hide-payloads");
    for page in ["api/outbox", "api/health", "api/workers", &format!("jobs?id={held}")] {
        assert!(!get(&format!("{hidden}{page}")).contains("acme"), "{page}");
    }
    assert_eq!(post(&format!("{hidden}api/outbox/limit"), "name=1&limit=2"), 403);
    let (_writer, url) = desk.dashboard(" --write");
    let browser = Browser::start();
    browser.open(&format!("{url}jobs?id={held}"));
    browser.sees("#held-by a", &hung);
    browser.click("#held-by button", "Change limit");
    browser.fill("dialog [name=limit]", "2\n");
    desk.succeeds(&[held]).await;
    browser.assert_no_errors();

    assert_has(&desk.run("outbox limit import idle --to 0 --yes", 1).await.err, &["--idle"]);
    desk.run("outbox limit import idle --to 0 --idle --set desk --yes", 0).await;
    let paused = desk.add(&import(Does::Succeed, "idle"), JobState::Held).await;
    desk.run("outbox limit import idle --reset --yes", 0).await;
    desk.succeeds(&[paused]).await;
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_paused_key_is_listed_and_resumed_also_across_restarts() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let hook = |does| Hook { does, host: "acme.example".to_owned() };
    let has_reason = async |id, text| desk.status(id).await["wait_reason"].to_string().contains(text);
    let listed = async |count| desk.json("rate-keys", 0).await.len() == count;
    let first = desk.store.producer.enqueue(&hook(Does::PauseKey)).await.unwrap();
    desk.run("rate-keys", 0).await;
    eventually("the status has the reason", async || has_reason(first, "status 429").await).await;
    worker.stop().await;

    let worker = desk.worker().await;
    let second = desk.store.producer.enqueue(&hook(Does::Succeed)).await.unwrap();
    eventually("the next job knows of the pause", async || has_reason(second, "paused").await).await;
    let key = &desk.json("rate-keys", 0).await[0];
    assert_eq!(
        json!([key["type"], key["key"], key["reason"]]),
        json!(["hook", "acme.example", "status 429"])
    );
    assert_has(&desk.run("doctor", 0).await.out, &["paused rate keys"]);
    let (_reader, hidden) = desk.dashboard(" --hide-payloads");
    for page in ["queues", "api/queues", "api/workers", "api/health"] {
        assert!(!get(&format!("{hidden}{page}")).contains("acme"), "{page}");
    }
    desk.run("rate-keys resume hook other --yes", 1).await;
    desk.run("rate-keys resume hook acme.example --yes", 0).await;
    worker.stop().await;

    let worker = desk.worker().await;
    desk.run(&format!("delayed run desk.calls {second} --yes"), 0).await;
    desk.succeeds(&[second]).await;
    desk.store.producer.enqueue(&hook(Does::PauseKey)).await.unwrap();
    desk.store.producer.enqueue(&Note(Does::PauseKey)).await.unwrap();
    eventually("the key pauses again, and so does a type without a rate", async || listed(2).await).await;
    desk.run("rate-keys resume note --yes", 0).await;
    let (_writer, url) = desk.dashboard(" --write");
    let browser = Browser::start();
    browser.open(&url);
    browser.sees("#paused-keys td", "acme.example");
    let colleague = Browser::start();
    colleague.open(&url);
    browser.confirm_before(&colleague, "#paused-keys button", "Resume");
    eventually("no key is paused", async || listed(0).await).await;
    colleague.confirm_in_vain("no longer paused");
    let done = desk.add(&hook(Does::Succeed), JobState::Succeeded).await;

    let held = pause_concurrency_keys(&desk).await;
    for page in ["queues", "api/queues", "api/outbox", "api/health", &format!("jobs?id={}", held[0])] {
        let page = get(&format!("{hidden}{page}"));
        assert!(!page.contains("acme") && !page.contains("status 429"), "{page}");
    }
    assert_eq!(post(&format!("{hidden}api/outbox/resume"), "name=1"), 403);
    browser.open(&format!("{url}jobs?id={}", held[0]));
    browser.sees("#job p", "a handler has paused its key");
    browser.sees("#held-by tr:has([data-route='outbox/resume'])", "status 429");
    browser.open(&format!("{url}outbox?key=acme"));
    browser.click("#limits button", "Resume");
    desk.run("rate-keys resume import acme --yes", 0).await;
    eventually("the first job pauses the key again", async || {
        desk.status(held[0]).await["runs"] == 2 && listed(2).await
    })
    .await;
    browser.confirm_in_vain("paused again: status 429");

    desk.repair();
    browser.open(&url);
    browser.sees("#paused-keys tbody tr:first-child", "2 held jobs");
    browser.confirm_before(&colleague, "#paused-keys tbody tr:first-child button", "Resume");
    desk.succeeds(&[done, held[0], held[1]]).await;
    colleague.confirm_in_vain("no longer paused");
    browser.assert_no_errors();
    worker.stop().await;

    let offline = Cli::new(&desk.database.url);
    assert_eq!(offline.json("rate-keys", 4).await[0]["key"], "zenith");
    assert_has(&offline.run("rate-keys resume import zenith --yes", 0).await.out, &["held jobs start now"]);
    assert!(desk.json("outbox ls --state held", 0).await.is_empty());
}

/// Pauses the keys `acme` and `zenith`, and checks what the commands show. Returns the two jobs of `acme`.
async fn pause_concurrency_keys(desk: &Desk) -> [Uuid; 2] {
    let import = |does, customer: &str| Import { does, customer: customer.to_owned() };
    let refused = desk.add(&import(Does::PauseKey, "acme"), JobState::Held).await;
    let next = desk.add(&import(Does::Succeed, "acme"), JobState::Held).await;
    desk.add(&import(Does::PauseKey, "zenith"), JobState::Held).await;
    let keys = desk.json("rate-keys --queue desk.calls", 0).await;
    assert_eq!(
        json!([keys[0]["type"], keys[0]["key"], keys[0]["reason"], keys[0]["held"], keys[1]["key"]]),
        json!(["import", "acme", "status 429", 2, "zenith"])
    );
    let until = keys[0]["until"].as_str().unwrap();
    assert_has(&desk.run("outbox limits", 0).await.out, &["PAUSED UNTIL", until]);
    assert_has(&desk.run(&format!("job {next}"), 0).await.out, &["has paused its key", "status 429", until]);
    assert_has(&desk.run("doctor", 0).await.out, &["paused concurrency keys (keys: 2, jobs: 3)"]);
    let blind = Cli { broker: Some(desk.node.url().to_owned()), ..Cli::without_database() };
    assert!(blind.json("rate-keys --queue desk.calls", 0).await.is_empty());
    [refused, next]
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_page_shows_the_waits_behind_breakers_and_tells_their_keys_apart() {
    let desk = Desk::open().await;
    let breaker = Breaker::new().failures(2).at_once(true);
    let failure = || Err(JobError::retryable_msg("status 503"));
    let worker = desk.store.worker().control(true).allow_missing_handlers();
    let worker =
        worker.handler(FnHandler::<Hook, _>::new(move |_, _| async move { failure() }).breaker(breaker));
    let worker =
        worker.handler(FnHandler::<Note, _>::new(move |_, _| async move { failure() }).breaker(breaker));
    let worker = Running::start(worker).await;
    for host in ["a.example", "b.example"].repeat(20) {
        desk.store.producer.enqueue(&Hook { does: Does::Fail, host: host.to_owned() }).await.unwrap();
        desk.store.producer.enqueue(&Note(Does::Fail)).await.unwrap();
    }
    let waiting = async || {
        let rows = desk.json("rate-keys", 0).await;
        rows.iter().filter(|row| row["wait_ms"].is_u64()).count()
    };
    eventually("jobs wait behind three breakers", async || waiting().await == 3).await;

    let (_writer, url) = desk.dashboard(" --write");
    let browser = Browser::start();
    browser.open(&url);
    browser.sees("[data-label='Oldest job']", "behind a breaker");
    browser.sees("#paused-keys small", "jobs have waited");
    let overview: serde_json::Value = serde_json::from_str(&get(&format!("{url}api/queues"))).unwrap();
    let [first, second] = [0, 1].map(|row| overview["paused_keys"][row]["name"].as_str().unwrap());
    assert_ne!(first, second, "the button of one key would close the breaker of another");
    browser.assert_no_errors();
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_reports_failing_runs_and_advertises_no_option() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    desk.run("doctor", 0).await;
    for (failures, code) in [(3, 0), (20, 3)] {
        for _ in worker.stats().dead_total()..failures {
            desk.add(&call(Does::Die), JobState::Dead).await;
        }
        until("the jobs are dead letters", || worker.stats().dead_total() == failures).await;
        let findings = desk.run("doctor", code).await.out;
        assert_has(
            &findings,
            &[&format!("of its last {failures} jobs"), &format!("{failures} dead letters wait")],
        );
        assert_eq!(
            findings.lines().filter(|line| !line.starts_with("fine")).count(),
            2,
            "a heading and one finding: {findings}"
        );
    }
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_status_keeps_the_cause_at_the_end_of_a_long_error() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let id = desk.add(&call(Does::Fail), JobState::Retrying).await;
    assert_has(&desk.status(id).await["errors"].to_string(), &["<img", "Connection refused"]);
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_finished_untracked_job_is_known_after_its_worker_has_ended() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let id = desk.store.producer.enqueue(&Note(Does::Succeed)).await.unwrap();
    desk.succeeds(&[id]).await;
    worker.stop().await;
    let job = &desk.json(&format!("job {id}"), 0).await[0];
    assert_eq!(json!([job["state"], job["type"], job["queue"]]), json!(["finished", "note", "desk.calls"]));
    let (_server, url) = desk.dashboard("");
    assert_has(&get(&format!("{url}jobs?id={id}")), &["has succeeded or was discarded"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_import_runs_a_tracked_job_again() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let id = desk.add(&call(Does::Die), JobState::Dead).await;
    until("the job is a dead letter", || worker.stats().dead_total() == 1).await;
    let file = desk.node.folder().join("export.jsonl");
    fs::write(&file, desk.run("dead export desk.calls", 0).await.out).unwrap();
    let import = format!("dead import {} --yes", file.display());
    desk.run(&import, 0).await;
    until("the job dies again", || worker.stats().dead_total() == 2).await;
    desk.repair();
    desk.run(&import, 0).await;
    until("the job ends", || worker.stats().dead_total() + worker.stats().succeeded == 3).await;
    assert_eq!(desk.status(id).await["state"], "succeeded");
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_replay_and_import_runs_once_whatever_the_operators_clock_says() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let backend = rabbit(desk.node.url()).await;
    let mut job = Envelope::new(&call(Does::Die)).unwrap().replayed();
    job.job_id = desk.add(&call(Does::Die), JobState::Dead).await;
    let now = job.due_at_ms.unwrap();
    let mut letters = 1;
    for (at, is_import, runs) in [
        (now + 600_000, false, "2"),
        (now - 600_000, true, "3"),
        (now + 600_000, true, "4"),
        (now - 600_000, true, "4"),
    ] {
        job.due_at_ms = Some(at);
        if is_import {
            let mut fields = serde_json::to_value(&job).unwrap();
            fields["imported_at_ms"] = at.into();
            job = Envelope::from_bytes(fields.to_string().as_bytes()).unwrap();
        }
        for _copy in 0..2 {
            backend.publish(&job, None).await.unwrap();
            letters += 1;
            until("the job dies again", || worker.stats().dead_total() == letters).await;
        }
        assert_eq!(desk.database.sql("select '' || run from queuey_jobs").await, [runs]);
    }
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dry_run_of_an_import_warns_of_a_job_that_brokers_refuse() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    desk.add(&call(Does::Die), JobState::Dead).await;
    until("the job is a dead letter", || worker.stats().dead_total() == 1).await;
    let file = desk.node.folder().join("large.jsonl");
    let line = desk.run("dead export desk.calls", 0).await.out;
    fs::write(&file, line.replace("s3cret", &"x".repeat(17 << 20))).unwrap();
    let checked = desk.run(&format!("dead import {} --edited --dry-run", file.display()), 0).await;
    assert_has(&checked.err, &["line 1", "max_message_size"]);
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_management_address_may_end_in_api() {
    let desk = Desk::open().await;
    let cli = Cli { broker: Some(desk.node.url().to_owned()), ..Cli::without_database() };
    cli.run(&format!("dead --mgmt-url {}/api/", desk.node.management_url().trim_end_matches('/')), 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_application_enqueues_a_job_from_its_command_line() {
    let desk = Desk::open().await;
    let worker = desk.worker().await;
    let enqueue = async |arguments: &str| {
        let line = format!("ops enqueue {arguments} --yes --url {}", desk.node.url());
        queuey::ops::run::<Desks>(line.split(' ').map(OsString::from)).await
    };
    for wrong in ["cal {}", "call {}", "call {", r#"call {"does":"Fly"}"#, r#"call {"does":"Die","crd":""}"#]
    {
        assert_eq!(enqueue(wrong).await, ExitCode::from(2), "{wrong}");
    }
    for (field, code) in [("crd", 2), ("card", 0)] {
        let nested = format!(r#"round {{"calls":[{{"does":"Die","{field}":""}}]}} --dry-run"#);
        assert_eq!(enqueue(&nested).await, ExitCode::from(code), "{field}");
    }
    assert_eq!(enqueue("digest null").await, ExitCode::from(5));
    assert_eq!(enqueue(r#"call {"does":"Die"} --dry-run"#).await, ExitCode::SUCCESS);
    let file = desk.node.folder().join("payload.json");
    std::fs::write(&file, "\u{feff}{\"does\":\"Succeed\",\r\n\"customer\":\"acme\"}\r\n").unwrap();
    assert_eq!(enqueue(&format!("import --file {} --tag acme", file.display())).await, ExitCode::SUCCESS);
    until("the job runs", || worker.stats().succeeded == 1).await;
    assert_eq!(desk.json("jobs --tag acme", 0).await.len(), 1);
    assert_eq!(desk.database.sql("select job_type || (limit_id <> '') from queuey_jobs").await, ["import1"]);
    assert_has(&desk.run("enqueue call {} --yes", 2).await.err, &["queuey::ops::main"]);
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_worker_is_no_proof_of_an_empty_queue_or_of_its_own_end() {
    freeze_a_paused_worker(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_freezes_during_its_shutdown_keeps_a_paused_queue_busy() {
    freeze_a_paused_worker(true).await;
}

async fn freeze_a_paused_worker(is_shutting_down: bool) {
    let url = queuey_broker_tests::shared_broker();
    let cli = Cli { broker: Some(url.clone()), ..Cli::without_database() };
    let proxy = Proxy::start(&url).await;
    let connect = async |url: &str| {
        let options = RabbitMqOptions::default().visible_while_paused(true);
        Arc::new(RabbitMqBackend::with_options(url, options).await.unwrap())
    };
    let backend = connect(proxy.url()).await;
    backend.declare(&[Work.config()]).await.unwrap();
    let queue = Work.name();
    backend.publish(&envelope(0), None).await.unwrap();
    let may_end = Arc::new(Notify::new());
    let ending = may_end.clone();
    let hang = move |_, _| {
        let ending = ending.clone();
        async move {
            ending.notified().await;
            Ok(())
        }
    };
    let busy = worker(backend, hang.clone()).control(true).shutdown_timeout(Duration::from_secs(300));
    let running = Running::start(busy).await;
    until("the job runs", || running.stats().in_flight == 1).await;
    let id = cli.json(&format!("workers {queue}"), 0).await[0]["id"].as_str().unwrap().to_owned();
    let observer = queuey::RabbitMqBackend::connect(&url).await.unwrap();
    let idle = Running::start(worker(connect(&url).await, hang).control(true)).await;
    until("the second worker is ready", || idle.handle.health().ready).await;
    if is_shutting_down {
        running.handle.shutdown();
    }
    cli.run(&format!("queue pause {queue} --yes"), 0).await;
    eventually("the busy worker has a stand-in", async || observer.has_stand_in(queue).await.unwrap()).await;
    proxy.stall();
    let log = queuey_core::control::control_name([queue]);
    assert_has(&cli.run(&format!("worker drain {id} --log {log} --yes"), 1).await.err, &["frozen"]);
    let wait = async |seconds: u32, code| {
        cli.run(&format!("queue wait {queue} --empty --timeout {seconds}s"), code).await
    };
    assert_has(&wait(1, 3).await.err, &["frozen"]);
    proxy.resume();
    // The worker's last report has a job.
    let (waited, _) = tokio::join!(wait(60, 0), async {
        tokio::time::sleep(Duration::from_secs(5)).await;
        may_end.notify_one();
        running.stop().await
    });
    assert_has(&waited.out, &["is empty"]);
    idle.stop().await;
    let without_workers = wait(60, 0).await.err;
    assert!(!without_workers.contains("frozen"), "{without_workers}");
    let admin = Admin::new(&url);
    admin.delete_all(queue, &[]).await;
    for suffix in ["", ".cancel", ".packs"] {
        admin.delete(&format!("{log}{suffix}")).await;
    }
}
