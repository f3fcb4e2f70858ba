//! Each state that the dashboard shows in red is a finding of the doctor, and the printed advice ends it.
//!
//! `outages` has the queues without a worker, and the failing types.

use std::{future::pending, time::Duration};

use queuey::{Envelope, Next, prelude::*, recurring::Schedule};
use queuey_broker_tests::{Browser, Node, Running, Starts, eventually, until};
use sqlx::Sqlite;

use crate::{
    command_line::{Cli, Service, assert_has, insert_late, set_all_aside},
    test_database::Store,
};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    Deserted,
    Reports,
    Mails,
    Blocked,
    Deaf,
    Rows,
}

macro_rules! jobs {
    ($($job:ident, $name:literal, $queue:ident;)+) => {$(
        #[derive(Clone, Serialize, Deserialize, Job)]
        #[job(queue = Shop::$queue, name = $name)]
        struct $job;
    )+};
}

jobs! {
    Sweep, "sweep", Deserted;
    Report, "report", Reports;
    Mail, "mail", Mails;
    Broken, "broken", Mails;
    Call, "call", Blocked;
    Note, "note", Deaf;
    Row, "row", Rows;
}

/// The page, the selector and the text of a red element, and two parts of the doctor's finding.
const RED_STATES: [(&str, &str, &str, [&str; 2]); 10] = [
    ("schedules", "[data-key$=sweeps] .bad", "Stopped", ["`sweeps` of `shop.deserted`", "no worker fires"]),
    ("schedules", "[data-key$=removed] .bad", "Stopped", ["`removed` of `shop.reports`", "lacks it"]),
    ("queues", ".bad", "Stands still", ["`shop.blocked` stands still", "layer"]),
    ("queues", ".bad", "Paused on 0 of 1", ["`shop.deaf` is paused on only 0 of 1", "control(false)"]),
    ("queues", ".failed", "1 silent", ["`shop.deaf`", "workers"]),
    ("queues", "td a.bad", "1", ["1 dead letter waits", "`shop.mails`"]),
    ("workers", ".failed", "no job starts", ["`shop.blocked`", "in worker "]),
    ("outbox", "[data-label=Late] .bad", "1", ["`shop.rows`", "late"]),
    ("outbox", "[data-label='Set aside'] .bad", "1", ["`shop.rows`", "set aside"]),
    ("health", ".bad", "Problem", ["problem", "`shop.blocked`"]),
];

/// Two parts of each finding that no other page shows.
const SILENT_STATES: [[&str; 2]; 2] = [
    ["doesn't forward the due jobs of `shop.mails` (jobs: 3)", "stop_app"],
    ["`shop.mails.parked` has ready jobs", "--rate"],
];

struct Scene {
    node: Node,
    cli: Cli,
    producer: Producer<Shop>,
    mails: Starts,
    reports: Starts,
}

impl Scene {
    async fn builder(&self, queue: Shop) -> WorkerBuilder<Shop> {
        Worker::<Shop>::builder(queuey::connect(self.node.url()).await.unwrap())
            .control(true)
            .queues(&[queue])
    }

    fn with_api(&self, arguments: &str) -> String {
        format!("{arguments} --mgmt-url {}", self.node.management_url())
    }

    fn findings(&self) -> String {
        let output =
            tokio::task::block_in_place(|| self.cli.command(&self.with_api("doctor")).output().unwrap());
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs the first command of the finding that has `text`.
    async fn follow_advice(&self, findings: &str, text: &str) {
        let finding = findings.lines().find(|line| line.contains(text)).unwrap();
        let command = finding.split('`').find_map(|part| part.strip_prefix("queuey ")).unwrap();
        self.cli.run(&self.with_api(&format!("{command} --yes")), 0).await;
    }

    /// Stops the only worker of one schedule, and deploys a release without another one.
    async fn stop_schedules(&self) -> Running {
        let every_second = |name| Schedule::every(SECOND).named(name);
        let sweeps = Starts::default();
        let sweeper = self.builder(Shop::Deserted).await.handler(sweeps.handler::<Sweep>());
        let sweeper = Running::start(sweeper.schedule(every_second("sweeps").job(|_| Sweep))).await;
        let reporter = async || {
            let builder = self.builder(Shop::Reports).await.handler(self.reports.handler::<Report>());
            builder.schedule(Schedule::every(24 * 3_600 * SECOND).named("daily").job(|_| Report))
        };
        let former = Running::start(reporter().await.schedule(every_second("removed").job(|_| Report))).await;
        until("the schedules run", || sweeps.count() > 0 && self.reports.count() > 0).await;
        tokio::join!(sweeper.stop(), former.stop());
        // The stop may leave a run behind. With this job, the queue always lacks a worker.
        self.producer.enqueue(&Sweep).await.unwrap();
        Running::start(reporter().await).await
    }

    /// Parks two mails, makes a dead letter, and leaves three due mails in a delay level.
    async fn hold_mails(&self) -> Running {
        assert!(self.producer.enqueue_many(&[Mail, Mail]).await.iter().all(Result::is_ok));
        self.cli.run(&self.with_api("queue move shop.mails shop.mails.parked --yes"), 0).await;
        let broken = FnHandler::<Broken, _>::new(async |_, _| Err(JobError::fatal_msg("no address")));
        let worker = Running::start(
            self.builder(Shop::Mails).await.handler(self.mails.handler::<Mail>()).handler(broken),
        )
        .await;
        self.producer.enqueue(&Broken).await.unwrap();
        let stop = "supervisor:terminate_child(rabbit_sup, rabbit_fifo_dlx_sup).";
        assert_eq!(self.node.ctl(&["eval", stop]).await.trim(), "ok");
        for _ in 0..3 {
            self.producer.enqueue_after(&Mail, SECOND).await.unwrap();
        }
        worker
    }

    /// Starts a worker whose layer hangs, and one that ignores a pause.
    async fn spoil_workers(&self) -> [Running; 2] {
        let unused = Starts::default();
        let hanging = async |ctx: JobContext, next: Next| {
            pending::<()>().await;
            next.run(ctx).await
        };
        let blocked = self.builder(Shop::Blocked).await.handler(unused.handler::<Call>()).layer(hanging);
        let deaf = self.builder(Shop::Deaf).await.control(false).handler(unused.handler::<Note>());
        let workers = [Running::start(blocked).await, Running::start(deaf).await];
        self.producer.enqueue(&Call).await.unwrap();
        self.cli.run("queue pause shop.deaf --yes", 4).await;
        workers
    }
}

fn has_line(text: &str, parts: &[&str]) -> bool {
    text.lines().any(|line| parts.iter().all(|part| line.contains(part)))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_reports_each_red_state_and_its_advice_ends_the_silent_ones() {
    let node = Node::options().management().start().await;
    let database = Store::<Sqlite>::shared().await;
    let scene = Scene {
        cli: Cli { broker: Some(node.url().to_owned()), ..Cli::new(&database.url) },
        producer: Producer::new(queuey::connect(node.url()).await.unwrap()).await.unwrap(),
        node,
        mails: Starts::default(),
        reports: Starts::default(),
    };
    let reporter = scene.stop_schedules().await;
    let spoiled = scene.spoil_workers().await;
    // The broker declares no delay level after this step.
    let mailer = scene.hold_mails().await;
    let mut tx = database.pool.begin().await.unwrap();
    database.enqueuer::<Shop>().await.on(&mut tx).enqueue(&Row).await.unwrap();
    tx.commit().await.unwrap();
    set_all_aside(&database).await;
    insert_late(&database, &Envelope::new(&Row).unwrap()).await;

    let expected = Vec::from_iter(RED_STATES.iter().map(|(.., parts)| parts).chain(&SILENT_STATES));
    eventually("the doctor reports each state", async || {
        tokio::time::sleep(5 * SECOND).await;
        let findings = scene.findings();
        expected.iter().all(|parts| has_line(&findings, *parts))
    })
    .await;
    let workers = scene.cli.run(&scene.with_api("workers"), 0).await.out;
    let stalled = Vec::from_iter(workers.lines().filter(|row| row.contains("stands still")));
    let [row] = stalled[..] else { panic!("{workers}") };
    assert_has(row, &["shop.blocked stands still (layer)"]);
    assert_has(&scene.findings(), &[&format!("stands still in worker {}:", row.split('\t').next().unwrap())]);
    let logged = scene.node.log().await.len();
    look_at_pages(&scene);
    let log = scene.node.log().await.split_off(logged);
    assert!(!log.contains("not_found"), "the checks in the background are quiet: {log}");

    let findings = scene.findings();
    assert!(!findings.contains("`daily`"), "{findings}");
    let refusal = scene.cli.run("schedules dismiss shop.reports daily --yes", 5).await;
    assert_has(&refusal.err, &["still fires"]);
    scene.follow_advice(&findings, "`sweeps`").await;
    scene.follow_advice(&findings, "`removed`").await;
    scene.follow_advice(&findings, "set aside").await;
    assert_eq!(scene.mails.count(), 0);
    scene.follow_advice(&findings, "`shop.mails.parked`").await;
    until("the parked mails have run", || scene.mails.count() == 2).await;
    scene.node.ctl(&["stop_app"]).await;
    scene.node.ctl(&["start_app"]).await;
    until("the delayed mails have run", || scene.mails.count() == 5).await;
    eventually("the findings clear", async || {
        let findings = scene.findings();
        findings.contains("no schedule has stopped")
            && !SILENT_STATES.iter().any(|parts| has_line(&findings, parts))
    })
    .await;
    for worker in spoiled.into_iter().chain([reporter, mailer]) {
        worker.cut_off().await;
    }
}

fn look_at_pages(scene: &Scene) {
    let (_server, report) = Service::start(&scene.cli, &scene.with_api("dashboard --listen 127.0.0.1:0"));
    let url = &queuey_broker_tests::dashboard_url(&report);
    let browser = Browser::start();
    browser.open(&format!("{url}groups"));
    for (page, number) in [
        ("queues", "4"),
        ("dead", "1"),
        ("workers", "1"),
        ("schedules", "2"),
        ("outbox", "2"),
        ("health", ""),
    ] {
        browser.sees(&format!("nav a[href={page}] .bad"), number);
    }
    assert_eq!(
        browser.evaluate("document.querySelector('header').offsetHeight < 60"),
        true,
        "the header has one line"
    );
    for (page, selector, text, _) in RED_STATES {
        browser.open(&format!("{url}{page}"));
        browser.sees(&format!("main {selector}"), text);
    }
    browser.open(&format!("{url}queues?queue=shop.mails"));
    browser.sees("#chart .failed", "1 failed");
    browser.sees("#chart polyline.backlog", "");
    browser.emulate(390, 800, "dark");
    assert_eq!(browser.evaluate("document.documentElement.scrollWidth <= innerWidth"), true);
    browser.assert_no_errors();
}
