//! An action does what its dialog has shown, beside a second operator and through a reload.

use std::time::Duration;

use queuey::{ops::QueueAccess, prelude::*, status::JobState};
use queuey_broker_tests::{Browser, Running, eventually, until};
use queuey_sqlx::Group;
use serde_json::Value;

use super::{
    dashboard::post,
    desk::{Desk, Desks, Does, Import, Note, call},
};
use crate::{command_line::get, jobs::HOUR};

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Desks::Calls, name = "audit", tracked, cron = "0 3 1 1 *")]
struct Audit;

struct Scene {
    desk: Desk,
    browser: Browser,
    colleague: Browser,
    url: String,
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dialog_asks_again_after_a_change_and_its_action_outlives_the_page() {
    let mut desk = Desk::open().await;
    desk.store.tracker = desk.store.tracker.clone().lease(Duration::from_secs(15));
    let audit = FnHandler::<Audit, _>::new(async |_, _| Err(JobError::fatal_msg("the books are wrong")));
    let worker = Running::start(desk.builder().handler(audit)).await;
    let (_server, url) = desk.dashboard(" --write");
    let scene = Scene { desk, browser: Browser::start(), colleague: Browser::start(), url };
    scene.colleague.open(&scene.url);
    scene.run_a_schedule(&worker).await;
    scene.replay_and_delete(&worker).await;
    scene.follow_a_dead_follow_up().await;
    scene.change_a_limit().await;
    scene.pause().await;
    scene.page_through_delayed_jobs().await;
    scene.filter_by_due_time();
    scene.change_delayed_jobs();
    scene.lose_a_worker(worker).await;
    scene.browser.assert_no_errors();
}

impl Scene {
    fn open(&self, path: &str) {
        self.browser.open(&format!("{}{path}", self.url));
    }

    /// Acts as a script, which compares no state.
    fn post(&self, route: &str, form: &str) -> u16 {
        post(&format!("{}api/{route}", self.url), form)
    }

    fn json(&self, route: &str) -> Value {
        serde_json::from_str(&get(&format!("{}api/{route}", self.url))).unwrap()
    }

    async fn run_a_schedule(&self, worker: &Running) {
        self.open("schedules");
        self.browser.click("td button", "Run now");
        assert_eq!(self.post("schedules/run", "queue=desk.calls&name=audit"), 200);
        self.browser.confirm_in_vain("has run this schedule");
        until("the colleague's job has run", || worker.stats().dead_total() == 1).await;
        self.browser.confirm_and_reload();
        until("the second job has run", || worker.stats().dead_total() == 2).await;
        self.browser.click("td a", "Run by");
        self.browser.sees("#job .badge", "Dead");
        assert_eq!(worker.stats().started, 2);
        assert_eq!(self.post("schedules/run", "queue=desk.calls&name=other"), 404);
    }

    async fn replay_and_delete(&self, worker: &Running) {
        self.open("dead?queue=desk.calls");
        self.browser.confirm_before(&self.colleague, "button", "Replay all 2");
        self.browser.sees("#operations", "Replayed 2 of 2");
        until("both jobs have died again", || worker.stats().dead_total() == 4).await;
        self.colleague.confirm();
        self.browser.sees("#operations", "Replayed 0 of 2");

        self.browser.confirm_before(&self.colleague, "button", "Delete all 2");
        self.browser.sees("#operations", "Deleted 2 of 2");
        self.colleague.confirm();
        self.browser.sees("#operations", "Deleted 0 of 2");
        assert_eq!(worker.stats().started, 4);
    }

    async fn follow_a_dead_follow_up(&self) {
        let group = Group::new().jobs_from([Note(Does::Succeed)]);
        let group = group.then(&call(Does::Die)).on_failure(&Note(Does::Succeed)).finally(&Note(Does::Die));
        let id = self.desk.store.enqueue_group(group).await.unwrap();
        self.open(&format!("groups?id={id}"));
        for (follow_up, state) in
            [("then", "Dead"), ("on_failure", "Not enqueued"), ("finally", "Not finished")]
        {
            self.browser.sees(&format!("#follow-ups [data-key={follow_up}] [data-label=State]"), state);
        }
        self.browser.click("h1 a", "Groups");
        self.browser.sees("tbody tr:not(:has(.good))", "Follow-up not finished");
    }

    async fn change_a_limit(&self) {
        for customer in ["zenith", "zenith", "acme", "acme", "acme"] {
            self.desk.store.enqueue(&Import { does: Does::Hang, customer: customer.into() }).await.unwrap();
        }
        let key = || self.json("outbox?key=acme")["limits"][0].clone();
        eventually("one job runs", async || key()["running"] == 1 && key()["held"] == 2).await;
        self.open("outbox");
        self.browser.fill("main [name=key]", "acme\n");
        sees_only_key(&self.browser, "acme");
        self.browser.reload();
        sees_only_key(&self.browser, "acme");
        self.browser.click("#limits button", "Change limit");
        let form = format!("name={}&limit=", key()["name"].as_str().unwrap());
        assert_eq!([50_000, 0].map(|limit| self.post("outbox/limit", &format!("{form}{limit}"))), [400, 204]);
        self.browser.fill("dialog [name=limit]", "5\n");
        self.browser.sees("#refusal", "the limit of this key was set to 0");
        self.browser.click("#cancel", "");

        self.colleague.open(&format!("{}outbox", self.url));
        self.colleague.sees("main:has([name=key][value='']) #limits tbody:has(tr + tr)", "zenith");
        self.colleague.fill("main [name=key]", "zenith\n");
        sees_only_key(&self.colleague, "zenith");
        self.browser.sees("#limits tbody tr:only-child .badge", "paused");
        self.browser.click("#limits button", "Change limit");
        self.browser.press("\n");
        self.browser.sees("body:not(:has(dialog[open]))", "");
        assert_eq!(key()["limit"], 0);
        self.browser.click("#limits button", "Change limit");
        self.browser.fill("dialog [name=limit]", "2");
        self.browser.confirm_and_reload();
        eventually("two jobs run", async || key()["running"] == 2).await;
        sees_only_key(&self.browser, "acme");
    }

    async fn pause(&self) {
        let queue = self.desk.store.queue(Desks::Calls);
        let reason = async || queue.counts().await.unwrap().pause.map(|pause| pause.why);
        self.open("queues");
        self.browser.click("button", "Pause");
        queue.pause("do not resume").await.unwrap();
        self.browser.fill("dialog [name=why]", "lunch\n");
        self.browser.sees("#refusal", "do not resume");
        self.browser.click("#cancel", "");

        self.browser.click("button", "Resume");
        self.browser.sees("#effect", "do not resume");
        assert_eq!(self.post("pause", "queue=desk.calls&why=migration"), 204);
        self.browser.confirm_in_vain("Nothing was changed");
        assert_eq!(reason().await.unwrap(), "migration");
        self.browser.confirm_and_reload();
        eventually("the queue is resumed", async || reason().await.is_none()).await;
        self.browser.click("button", "Pause");
        self.browser.confirm_and_reload();
        eventually("the queue is paused", async || reason().await.is_some()).await;
    }

    async fn page_through_delayed_jobs(&self) {
        let notes = Vec::from_iter((0..120).map(|_| Note(Does::Succeed)));
        self.desk.store.enqueue_many_with(&notes, EnqueueOptions::after(HOUR)).await.unwrap();
        self.desk.store.enqueue_after(&call(Does::Succeed), 5 * HOUR).await.unwrap();
        self.desk.store.enqueue_after(&call(Does::Die), 7 * HOUR).await.unwrap();
        self.open("delayed?queue=desk.calls");
        self.browser.click("button", "Read the jobs");
        self.browser.sees("#delayed-jobs", "Jobs 1 to 100 of 122");
        self.browser.click("a", "Read the next page");
        self.browser.sees("#delayed-jobs", "Jobs 101 to 122 of 122");
        self.browser.reload();
        self.browser.sees("#delayed-jobs tr:last-child summary", "s3cret");
    }

    fn filter_by_due_time(&self) {
        self.browser.fill("[name=due_after]", "2h\n");
        self.browser.sees("button", "Run 2 scheduled jobs now");
        self.browser.reload();
        self.browser.sees("main:has([name=due_after][value='2h']) button", "Run 2 scheduled jobs now");

        self.colleague.open(&format!("{}delayed?queue=desk.calls", self.url));
        self.colleague.fill("[name=due_after][value='']", "6h\n");
        self.colleague.click("main:has([value='6h']) #delayed-jobs tbody tr:only-child button", "Remove");
        self.colleague.confirm();
        self.colleague.sees("#operations", "Removed 1 of 1");
        self.browser.sees("main:has([value='2h']) #delayed-jobs tbody tr:only-child", "Succeed");

        self.browser.click(
            "button[data-effect*='Due after: 2h'][data-effect*='is paused']",
            "Run 1 scheduled job now",
        );
        self.browser.click("#cancel", "");
        self.browser.click("#delayed-jobs button", "Run now");
        self.browser.sees("#effect", "s3cret");
        self.browser.confirm_and_reload();
        self.browser.sees("#operations", "Released 1 of 1");
        assert_eq!(self.post("resume", "queue=desk.calls"), 204);
    }

    fn change_delayed_jobs(&self) {
        // The page's own refresh removes the mark, and doesn't bring the expired list back.
        self.open(&format!("delayed?queue=desk.calls&newer_than={}", queuey_core::backend::now_ms()));
        self.browser.evaluate("document.querySelector('main').append(document.createElement('mark'))");
        self.browser.sees("main:not(:has(mark))", "not read yet");
        self.browser.click("button", "Read the jobs");
        self.browser.sees("button", "Run 120 scheduled jobs now");
        for (label, result) in [("Remove", "Removed 1 of 1"), ("Run now", "Released 1 of 1")] {
            // The colleague's new page would hide a list that is 30 seconds old.
            self.open(&format!("delayed?queue=desk.calls&read_after={}", queuey_core::backend::now_ms()));
            self.browser.confirm_before(&self.colleague, "#delayed-jobs button", label);
            self.browser.sees("#operations:not(:has(progress))", result);
            self.colleague.confirm_in_vain("outdated");
        }
        self.open("delayed?queue=desk.calls&newer_than=0");
        self.browser.click("button", "Run 118 scheduled jobs now");
        self.browser.evaluate("document.querySelector('[name=rate]').value = '1/s'");
        self.browser.confirm();
        self.browser.confirm_before(&self.colleague, "#operations button", "Stop");
        self.browser.sees("#operations:not(:has(progress))", " of 118");
        self.colleague.confirm();
    }

    async fn lose_a_worker(&self, killed: Running) {
        let stopped = self.desk.worker().await;
        self.open("workers");
        self.browser.sees("#answering tbody tr:nth-child(2)", "");
        let running = self.json("outbox?key=acme")["limits"][0]["blockers"][0]["id"].take();
        let running = running.as_str().unwrap().parse().unwrap();
        let drain = "#answering tr:has(progress[value='0']) button";
        self.browser.confirm_before(&self.colleague, drain, "Drain");
        self.browser.sees("#answering tbody tr:only-child", "");
        self.colleague.confirm_in_vain("there is no worker");
        stopped.join().await.unwrap();
        let database = &self.desk.database;
        for table in ["jobs", "limits"] {
            database.sql(&format!("create table kept_{table} as select * from queuey_{table}")).await;
        }
        killed.cut_off().await;
        self.browser.sees("main:has(#answering .empty) #vanished tbody tr:only-child", "Vanished");

        // A killed process leaves its rows as they were, and takes its relay with it.
        self.desk.store.stop().await;
        for table in ["jobs", "limits"] {
            database.sql(&format!("replace into queuey_{table} select * from kept_{table}")).await;
        }
        self.desk.reaches(running, JobState::Interrupted).await;
        self.open("outbox?key=acme");
        self.browser.sees("#limits [data-label=Running]", "0+ 2 interrupted");
        self.open(&format!("jobs?id={running}"));
        self.browser.click("#job button", "Cancel job");
        self.browser.confirm_and_reload();
        self.browser.sees("#job .badge", "Cancelled");
    }
}

/// Waits until the page of the outbox has `key` in its search field, and lists no other key of a concurrency.
#[track_caller]
fn sees_only_key(browser: &Browser, key: &str) {
    browser.sees(&format!("main:has([name=key][value={key}]) #limits tbody tr:only-child"), key);
}
