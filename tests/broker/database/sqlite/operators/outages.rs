//! Six outages at once, each on a queue of its own, with two workers and a store.

use std::time::Duration;

use queuey::{Pause, QueueSet, prelude::*};
use queuey_broker_tests::{Browser, Node, Running, eventually, until};
use queuey_core::{
    control::{Change, ControlState, Member},
    store::now_ms,
};
use serde_json::json;
use sqlx::Sqlite;
use tokio::sync::watch;

use crate::{
    command_line::{Cli, HOSTILE, Service, get},
    test_database::Store,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "shop")]
enum Shop {
    Unserved,
    Failing,
    Mixed,
    #[queue(start_within = "3s", prefetch = 1)]
    Hanging,
    #[queue(start_within = "3s", concurrency = 1)]
    Flooded,
    Paused,
    Limited,
}

type Jobs = queuey_sqlx::Store<Shop, Sqlite>;

/// The course of a job until the application is repaired.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum Does {
    Succeed,
    Fail,
    Take(u64),
}

/// Declares jobs, and a function that adds their handlers.
macro_rules! jobs {
    ($(#[$keys:meta] $job:ident;)+) => {
        $(
            #[derive(Clone, Serialize, Deserialize, Job)]
            #[$keys]
            struct $job(Does);
        )+

        fn with_handlers(builder: WorkerBuilder<Shop>, repair: &watch::Sender<bool>) -> WorkerBuilder<Shop> {
            builder$(.handler(FnHandler::<$job, _>::with(repair.subscribe(), |repair, job, _| act(job.0, repair))))+
        }
    };
}

jobs! {
    #[job(queue = Shop::Failing, name = "charge")] Charge;
    #[job(queue = Shop::Mixed, name = "mail")] Mail;
    #[job(queue = Shop::Mixed, name = "invoice", tracked)] Invoice;
    #[job(queue = Shop::Hanging, name = "fetch")] Fetch;
    #[job(queue = Shop::Flooded, name = "report")] Report;
    #[job(queue = Shop::Flooded, name = "reset")] Reset;
    #[job(queue = Shop::Paused, name = "note")] Note;
    #[job(queue = Shop::Limited, name = "import", concurrency = 1)] Import;
}

#[derive(Clone, Serialize, Deserialize, Job)]
#[job(queue = Shop::Unserved, name = "sweep")]
struct Sweep;

/// Two parts of the finding of each outage.
const OUTAGES: [[&str; 2]; 6] = [
    ["`shop.unserved`", "no worker"],
    ["`charge` on `shop.failing`", "<img"],
    ["`invoice` on `shop.mixed`", "<img"],
    ["`shop.hanging` is behind", "`fetch`"],
    ["`shop.flooded` is behind", "`report`"],
    ["pause of `shop.paused`", "2h ago"],
];

#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_and_the_page_name_each_outage_until_it_is_over() {
    let node = Node::options().management().start().await;
    let database = Store::<Sqlite>::shared().await;
    let store = Jobs::start(database.pool.clone(), queuey::connect(node.url()).await.unwrap()).await.unwrap();
    let cli = Cli { broker: Some(node.url().to_owned()), ..Cli::new(&database.url) };
    let with_api = |arguments: &str| format!("{arguments} --mgmt-url {}", node.management_url());
    let repair = watch::Sender::new(false);
    let workers = stage(&store, &repair).await;

    let findings = async || {
        let output = tokio::task::block_in_place(|| cli.command(&with_api("doctor")).output().unwrap());
        String::from_utf8(output.stdout).unwrap()
    };
    let count = |text: &str| {
        OUTAGES
            .iter()
            .filter(|parts| text.lines().any(|line| parts.iter().all(|part| line.contains(part))))
            .count()
    };
    eventually("the doctor names each outage", async || count(&findings().await) == OUTAGES.len()).await;
    let printed = cli.run(&with_api("doctor"), 0).await.out;
    assert!(!["shop.limited", "`mail`", "\u{1b}"].iter().any(|text| printed.contains(text)), "{printed}");
    cli.run(&with_api("doctor --strict"), 3).await;

    // A command omits a worker that replies late.
    let expected = json!([["import", 2, 0.0], ["invoice", 3, 100.0], ["mail", 57, 0.0]]);
    eventually("the figures agree with the jobs", async || {
        let rows = cli.json(&with_api("stats --types"), 0).await;
        assert!(rows.iter().all(|row| row["max_wait_ms"].as_u64() < Some(3_600_000)), "{rows:?}");
        let figures = |name: &str| {
            let row = rows.iter().find(|row| row["type"] == name && row["wait_ms"].is_u64())?;
            Some(json!([name, row["runs"], row["failed_percent"]]))
        };
        json!(["import", "invoice", "mail"].map(figures)) == expected
    })
    .await;

    let (_server, report) = Service::start(&cli, &with_api("dashboard --listen 127.0.0.1:0"));
    let url = &queuey_broker_tests::dashboard_url(&report);
    let on_page = || get(&format!("{url}api/health")).replace("},", "\n");
    eventually("the page names each outage", async || count(&on_page()) == OUTAGES.len()).await;
    look_at_pages(url);

    repair.send_replace(true);
    let sweeper = store.worker().control(true).queues(&[Shop::Unserved]);
    let sweeper = Running::start(sweeper.handler(FnHandler::<Sweep, _>::new(async |_, _| Ok(())))).await;
    cli.run("queue resume shop.paused --yes", 0).await;
    add(&store, Charge(Does::Succeed), 40).await;
    add(&store, Invoice(Does::Succeed), 40).await;
    eventually("the findings clear", async || count(&findings().await) == 0).await;
    for worker in workers.into_iter().chain([sweeper]) {
        worker.stop().await;
    }
}

/// Starts two workers, and causes the outages.
async fn stage(store: &Jobs, repair: &watch::Sender<bool>) -> [Running; 2] {
    let pause = Change::Pause(vec!["shop.paused".to_owned()], Pause::new("ana", "maintenance"));
    let paused = ControlState::default().changed(&pause, "ana", now_ms() - 2 * 3_600_000);
    Member::join(&**store.producer.backend(), "shop.control", paused).await.unwrap();
    let served = Vec::from_iter(Shop::all().iter().copied().filter(|queue| *queue != Shop::Unserved));
    let worker = || Running::start(with_handlers(store.worker().control(true).queues(&served), repair));
    let workers = [worker().await, worker().await];
    until("the workers are ready", || workers.iter().all(|worker| worker.handle.health().ready)).await;
    add(store, Sweep, 2).await;
    add(store, Charge(Does::Fail), 8).await;
    add(store, Mail(Does::Succeed), 57).await;
    add(store, Invoice(Does::Fail), 3).await;
    add(store, Fetch(Does::Take(3_600)), 3).await;
    add(store, Report(Does::Take(4)), 150).await;
    add(store, Reset(Does::Succeed), 2).await;
    add(store, Note(Does::Succeed), 2).await;

    // These jobs seem to have been held for decades.
    let mut tx = store.pool.begin().await.unwrap();
    store.on(&mut tx).enqueue_many(&[Import(Does::Succeed), Import(Does::Succeed)]).await.unwrap();
    let backdating = "update queuey_outbox set envelope = json_set(envelope, '$.enqueued_at_ms', 1) where envelope like '%import%'";
    sqlx::query(backdating).execute(&mut *tx).await.unwrap();
    tx.commit().await.unwrap();
    workers
}

async fn add<J: Job<Queue = Shop> + Clone>(store: &Jobs, job: J, count: usize) {
    let mut tx = store.pool.begin().await.unwrap();
    store.on(&mut tx).enqueue_many(&vec![job; count]).await.unwrap();
    tx.commit().await.unwrap();
}

async fn act(does: Does, mut repair: watch::Receiver<bool>) -> JobResult {
    match does {
        Does::Succeed => {}
        Does::Fail => return Err(JobError::fatal_msg(format!("503: check `it`; {HOSTILE}"))),
        Does::Take(seconds) => {
            let _ = tokio::time::timeout(Duration::from_secs(seconds), repair.wait_for(|it| *it)).await;
        }
    }
    Ok(())
}

fn look_at_pages(url: &str) {
    let browser = Browser::start();
    browser.open(&format!("{url}health"));
    browser.sees("td code", "queuey stats shop.flooded --types");
    browser.open(&format!("{url}queues"));
    browser.sees(".badge", "Behind");
    browser.click("td a", "shop.mixed");
    browser.sees("td", "<img src=x");
    browser.emulate(390, 800, "dark");
    assert_eq!(browser.evaluate("document.documentElement.scrollWidth <= innerWidth"), true);
    browser.assert_no_errors();
}
