//! The tools show the jobs that wait for a signal, and an operator sends one.

use std::{fs, sync::Mutex, time::Duration};

use queuey::{ops::QueueAccess, prelude::*, status::JobState};
use queuey_broker_tests::{Browser, Running, data_folder, eventually, until};
use queuey_sqlx::Signals;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    dashboard::post,
    desk::{Desk, Desks},
};
use crate::{
    command_line::{HOSTILE, assert_has, get},
    jobs::HOUR,
};

/// A job that waits under the name in its payload, and dies of an unreadable value.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Desks::Calls, name = "refund", signal = Approval)]
struct Refund(String);

#[derive(Serialize, Deserialize)]
struct Approval {
    by: String,
}

struct Scene {
    desk: Desk,
    /// The approver that each finished job has seen. `None` after a deadline.
    approvers: Arc<Mutex<Vec<Option<String>>>>,
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_sees_what_a_job_waits_for_and_sends_its_signal() {
    let scene = Scene { desk: Desk::open().await, approvers: Arc::default() };
    let handler = FnHandler::<Refund, _>::with(scene.approvers.clone(), async |approvers, job, ctx| {
        let approval = Signals::<Refund>::of(&ctx).wait(&job.0, HOUR).await?;
        approvers.lock().unwrap().push(approval.map(|approval| approval.by));
        Ok(())
    });
    let worker = Running::start(scene.desk.builder().wait_for_handler(Duration::ZERO).handler(handler)).await;
    let id = scene.add(HOSTILE).await;
    scene.list_and_count(id).await;
    scene.park_and_return().await;
    scene.send_by_command(id).await;
    scene.send_too_late().await;
    scene.send_in_the_browser().await;
    worker.stop().await;
}

impl Scene {
    /// Enqueues a job, and waits until it sleeps.
    async fn add(&self, name: &str) -> Uuid {
        let id = self.desk.store.enqueue(&Refund(name.to_owned())).await.unwrap();
        eventually("the job sleeps", async || self.desk.status(id).await["awaited_signal"] == name).await;
        id
    }

    /// Waits for the one job that finishes next.
    async fn finishes(&self, approver: Option<&str>) {
        until("a job finishes", || !self.approvers.lock().unwrap().is_empty()).await;
        assert_eq!(std::mem::take(&mut *self.approvers.lock().unwrap()), [approver.map(str::to_owned)]);
    }

    async fn receipt(&self, arguments: &str, code: i32) -> Value {
        let mut report = self.desk.json(&format!("signal {arguments} --yes"), code).await.remove(0);
        assert_eq!(report["counted"], code == 0);
        report["receipt"].take()
    }

    async fn list_and_count(&self, id: Uuid) {
        let desk = &self.desk;
        let job = desk.json(&format!("job {id}"), 0).await.remove(0);
        let deadline = job["status"]["due"].as_str().unwrap();
        assert_eq!(job["state"], "in_outbox");
        assert_eq!(job["waits"], json!([{ "name": HOSTILE, "outcome": "open", "deadline": deadline }]));
        assert_has(&desk.run(&format!("job {id}"), 0).await.out, &["waits for a signal; the deadline is in"]);
        for list in ["outbox ls --state asleep", "jobs"] {
            assert_has(&desk.run(list, 0).await.out, &[&id.to_string(), "<img src=x", deadline]);
        }
        assert_eq!(desk.json("outbox ls", 0).await[0]["state"], "asleep");
        assert!(desk.json("outbox ls --state delayed", 0).await.is_empty());

        assert_eq!(desk.json("outbox", 0).await[0]["asleep"], 1);
        assert_eq!(desk.json("stats desk.calls", 0).await[0]["outbox_asleep"], 1);
        let counts = desk.store.queue(Desks::Calls).counts().await.unwrap();
        assert_eq!((counts.asleep, counts.delayed_in_outbox), (Some(1), Some(0)));
        assert_has(&desk.run("queue clear desk.calls --dry-run", 0).await.out, &["1 asleep"]);
        assert_has(&desk.run("queue retire desk.calls --yes", 5).await.err, &["the outbox has 1 row"]);
    }

    async fn park_and_return(&self) {
        let moved = async |arguments: &str| {
            self.desk.json(&format!("queue move {arguments} --yes"), 0).await[0]["outbox_moved"].take()
        };
        assert_eq!(moved("desk.calls desk.calls.parked").await, 0);
        assert_eq!(moved("desk.calls desk.calls.parked --holds").await, 1);
        assert_has(&self.desk.run("doctor", 0).await.out, &["parked in the outbox", "(jobs: 1)"]);
        assert_eq!(moved("desk.calls.parked desk.calls --holds").await, 1);
        assert_eq!(self.desk.json("outbox ls --state asleep", 0).await[0]["queue"], "desk.calls");
    }

    async fn send_by_command(&self, id: Uuid) {
        let desk = &self.desk;
        let file = data_folder().join(format!("{id}.json"));
        let from_file = format!("--file {}", file.display());
        let longest = "n".repeat(200);
        desk.run(&format!("signal {id} true"), 5).await;
        assert_has(&desk.run(&format!("signal {id} yes --yes"), 2).await.err, &["not valid JSON"]);
        assert_has(&desk.run(&format!("signal {id} 1 --name {longest}n --yes"), 2).await.err, &["200 bytes"]);
        assert_has(&desk.run(&format!("signal {} 1 --yes", Uuid::now_v7()), 1).await.err, &["has no status"]);
        fs::write(&file, json!("v".repeat(65_535)).to_string()).unwrap();
        assert_has(&desk.run(&format!("signal {id} {from_file} --yes"), 2).await.err, &["65537 bytes"]);
        fs::write(&file, json!("v".repeat(65_534)).to_string()).unwrap();
        let early = desk.run(&format!("signal {id} {from_file} --name {longest} --yes"), 0).await;
        assert_has(&(early.out + &early.err), &["it is kept", "warning: the job waits for `<img"]);

        assert_eq!(self.receipt(&format!("{id} -7"), 0).await, "woken");
        desk.reaches(id, JobState::Dead).await;
        let described = desk.run(&format!("job {id} --payload"), 0).await.out;
        assert_has(&described, &["wait.1.outcome: unreadable", "wait.1.value: -7", "wait.2.outcome: signal"]);
        let replace = format!(r#"signal {id} {{"by":"ada"}} --yes --audit-log {}"#, file.display());
        assert_has(&desk.run(&replace, 0).await.out, &["has counted: it replaces"]);
        let log = fs::read_to_string(&file).unwrap();
        assert!(log.contains("has counted") && !log.contains(r#""by"#) && !log.contains("by\\"), "{log}");
        fs::remove_file(file).unwrap();
        assert_eq!(self.receipt(&format!("{id} 1 --name {longest}"), 1).await, "already_signalled");
        assert_has(&desk.run(&format!("signal {id} 1 --yes"), 1).await.err, &["no open wait", "--name"]);
        desk.run("dead replay desk.calls --all --yes", 0).await;
        self.finishes(Some("ada")).await;
    }

    async fn send_too_late(&self) {
        let id = self.add("approval").await;
        let queue = self.desk.store.queue(Desks::Calls);
        queue.pause("keep the woken job").await.unwrap();
        eventually("the worker has paused", async || {
            self.desk.json("stats desk.calls", 0).await[0]["paused"] == 1
        })
        .await;
        assert!(self.desk.store.pass_deadline::<Refund>(id, "approval").await.unwrap());
        assert_eq!(self.receipt(&format!("{id} 1 --name approval"), 1).await, "timed_out");
        queue.resume().await.unwrap();
        self.finishes(None).await;

        let id = self.add("approval").await;
        self.desk.run("outbox rm --queue desk.calls --all --state asleep --yes", 0).await;
        assert_eq!(self.receipt(&format!("{id} 1 --name approval"), 1).await, "ended");
    }

    async fn send_in_the_browser(&self) {
        let id = self.add(HOSTILE).await;
        let (_writer, url) = self.desk.dashboard(" --write");
        let (browser, colleague) = (Browser::start(), Browser::start());
        colleague.open(&url);
        browser.open(&url);
        browser.click("td a", "1 asleep");
        browser.sees("#counts [data-label=Asleep]", "1");
        browser.sees("#asleep tr:has(time)", "<img src=x");
        browser.click("nav a", "Jobs");
        browser.sees("#tracked small", "for the signal <img src=x");
        browser.click("#tracked a", &id.to_string());
        browser.sees("#job:not(:has(a[href^=delayed])) p", "waits for a signal; the deadline is in");
        browser.click("#waits button", "Send signal");
        browser.fill("dialog [name=value]", "yes");
        browser.confirm_in_vain("not valid JSON");

        // A script sends a value that doesn't fit, while the dialog is open.
        assert_eq!(post(&format!("{url}api/signal"), &format!(r#"id={id}&value={{"pin":"s3cret"}}"#)), 200);
        self.desk.reaches(id, JobState::Dead).await;
        browser.fill("dialog [name=value]", r#"{"by":"eve"}"#);
        browser.confirm_in_vain("another signal has arrived");
        colleague.open(&format!("{url}jobs?id={id}"));
        colleague.sees("#waits tr:has(.bad) pre", "s3cret");
        colleague.click("#waits button", "Send signal");
        browser.confirm_and_reload();
        browser.sees("#waits tr:has(.good):not(:has(button)) pre", "eve");
        colleague.confirm_in_vain("an earlier signal stands");
        assert_eq!(browser.evaluate("document.querySelectorAll('main img').length"), 0);
        self.desk.run("dead replay desk.calls --all --yes", 0).await;
        self.finishes(Some("eve")).await;

        let id = self.add("for-acme").await;
        let (_hiding, url) = self.desk.dashboard(" --write --hide-field by");
        for page in ["api/outbox", "api/jobs", &format!("jobs?id={id}"), &format!("api/job?id={id}")] {
            assert!(!get(&format!("{url}{page}")).contains("acme"), "{page}");
        }
        browser.open(&format!("{url}jobs?id={id}"));
        browser.click("#waits button", "Send signal");
        browser.fill("dialog [name=value]", r#"{"by":"joe"}"#);
        browser.confirm();
        self.finishes(Some("joe")).await;
        browser.sees("#waits pre", r#""by": "[hidden]""#);
        browser.assert_no_errors();
    }
}
