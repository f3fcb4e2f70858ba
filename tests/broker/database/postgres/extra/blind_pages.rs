//! Every page and JSON route, while one source of the dashboard is gone, and after its return.

use std::time::Instant;

use queuey::prelude::*;
use queuey_broker_tests::{Node, Running, dashboard_url, eventually, http_client, until};
use queuey_sqlx::Group;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
};

use crate::{
    command_line::{Cli, Service},
    jobs::HOUR,
    test_database::Store,
};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "blind")]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail", tracked)]
struct Mail;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "note")]
struct Note;

#[derive(Default, Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "audit", cron = "0 3 1 1 *")]
struct Audit;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Api,
    Database,
    Workers,
}

/// A route, its text while all is well, and its text while the source that it needs is gone.
type Expectation = (String, &'static str, Option<(Source, &'static str)>);

const NO_DATABASE: Option<(Source, &str)> = Some((Source::Database, "database"));

/// Texts that deny things which exist.
const DENIALS: [&str; 6] =
    ["No queues", "No dead letters", "No schedules<", "No groups", "No jobs<", "No rows"];

#[tokio::test(flavor = "multi_thread")]
async fn no_page_takes_a_failed_read_for_an_answer_and_each_recovers() {
    let node = Node::options().management().start().await;
    let database = Store::<sqlx::Postgres>::dedicated().await;
    let backend = queuey::connect(node.url()).await.unwrap();
    let store = queuey_sqlx::Store::<Shop, _>::start(database.pool.clone(), backend).await.unwrap();
    let start_worker = || {
        let builder = store.worker().control(true);
        let builder =
            builder.handler(FnHandler::<Mail, _>::new(async |_, _| Err(JobError::fatal_msg("broken"))));
        let builder = builder.handler(FnHandler::<Note, _>::new(async |_, _| Ok(())));
        Running::start(builder.handler(FnHandler::<Audit, _>::new(async |_, _| Ok(()))))
    };
    let worker = start_worker().await;
    let group = store.enqueue_group(Group::new().jobs_from([Mail, Mail, Mail])).await.unwrap();
    store.enqueue_after(&Mail, HOUR).await.unwrap();
    store.producer.enqueue_after(&Note, HOUR).await.unwrap();
    let finished = store.enqueue(&Note).await.unwrap();
    until("the jobs have ended", || worker.ended() == 4).await;
    // Only the mark in the database remembers the job after this restart.
    worker.stop().await;
    let worker = start_worker().await;

    let has_api = watch::Sender::new(true);
    let api = forward(&node.management_url(), has_api.subscribe()).await;
    let cli = Cli { broker: Some(node.url().to_owned()), ..Cli::new(&database.url) };
    let (_server, report) = Service::start(&cli, &format!("dashboard --listen 127.0.0.1:0 --mgmt-url {api}"));
    let url = dashboard_url(&report);
    let expectations = expectations(group, finished);
    let server = database.server.as_ref().unwrap();
    eventually("the schedule has begun", async || read(format!("{url}schedules")).await.contains("audit"))
        .await;

    visit_all(&url, &expectations, None).await;
    has_api.send_replace(false);
    visit_all(&url, &expectations, Some(Source::Api)).await;
    has_api.send_replace(true);
    visit_all(&url, &expectations, None).await;
    server.kill();
    visit_all(&url, &expectations, Some(Source::Database)).await;
    server.crash();
    visit_all(&url, &expectations, None).await;
    worker.cut_off().await;
    visit_all(&url, &expectations, Some(Source::Workers)).await;
    let worker = start_worker().await;
    visit_all(&url, &expectations, None).await;
    worker.stop().await;
}

fn expectations(group: uuid::Uuid, finished: uuid::Uuid) -> Vec<Expectation> {
    let no_api = |text| Some((Source::Api, text));
    let no_workers = |text| Some((Source::Workers, text));
    let all = [
        ("queues", "Delayed<strong>2<", no_api("Delayed<strong>≥ 1<")),
        ("queues", "1 of them in the outbox", Some((Source::Database, "The jobs in the outbox are missing"))),
        ("queues", "Show the dead letters\">3<", None),
        (
            "queues?queue=blind.mails",
            "Job types in the last five minutes",
            no_workers("no worker reports them"),
        ),
        ("dead", "Show the dead letters\">3<", None),
        ("dead", "</small><div></div>", no_api("Only the queues that were named or listed earlier")),
        ("dead?queue=blind.mails", "3 dead letters", None),
        ("delayed", "data-label=\"Delayed\">2<", no_api("data-label=\"Delayed\">≥ 1<")),
        ("delayed?queue=blind.mails", "not read yet", None),
        ("workers", "Slots in use", no_workers("Vanished")),
        ("schedules", "audit", None),
        ("jobs", "broken", NO_DATABASE),
        ("jobs", "Running now", no_workers("No worker reports")),
        (
            &format!("jobs?id={finished}"),
            "has succeeded or was discarded",
            Some((Source::Database, "was not read")),
        ),
        ("groups", "Failed", NO_DATABASE),
        (&format!("groups?id={group}"), "Show the dead members", NO_DATABASE),
        ("outbox", "blind.mails", NO_DATABASE),
        ("health", "Checks read", None),
        ("api/queues", "\"delayed\":1,\"consumers\"", no_api("\"delayed\":null")),
        ("api/queues", "\"dead\":3", None),
        ("api/workers", "\"workers\":[{", no_workers("\"workers\":[],\"vanished\":[{")),
        ("api/running", "\"missing\":[]", no_api("Only the queues")),
        (
            &format!("api/job?id={finished}"),
            "\"state\":\"finished\"",
            Some((Source::Database, "was not read")),
        ),
        ("api/jobs", "broken", NO_DATABASE),
        ("api/jobs/counts", "\"counts\"", NO_DATABASE),
        ("api/groups", "\"dead\":3", NO_DATABASE),
        (&format!("api/group?id={group}"), "\"dead\":3", NO_DATABASE),
        ("api/schedules", "audit", None),
        ("api/health", "\"read_ms\"", None),
        ("api/operations", "\"operations\":[]", None),
        ("api/dead?queue=blind.mails", "\"matched\":3", None),
        ("api/delayed?queue=blind.mails", "\"scan\":null", None),
        ("api/outbox", "\"delayed\":1", NO_DATABASE),
    ];
    all.into_iter().map(|(path, text, outage)| (path.to_owned(), text, outage)).collect()
}

/// Waits until each route has the text that it should have while a source is `gone`. No response on the way may deny anything.
async fn visit_all(url: &str, expectations: &[Expectation], gone: Option<Source>) {
    let began = Instant::now();
    let visits = expectations.iter().map(async |(path, well, outage)| {
        let wanted = outage.filter(|(source, _)| Some(*source) == gone).map_or(*well, |(_, text)| text);
        eventually(&format!("{path} has {wanted:?} without {gone:?}"), async || {
            let text = read(format!("{url}{path}")).await;
            assert!(!DENIALS.iter().any(|denial| text.contains(denial)), "{path} without {gone:?}: {text}");
            text.contains(wanted)
        })
        .await;
    });
    futures_util::future::join_all(visits).await;
    println!("all pages follow {gone:?} after {:.1?}", began.elapsed());
}

async fn read(address: String) -> String {
    let reading = move || http_client().get(address).call().unwrap().body_mut().read_to_string().unwrap();
    tokio::task::spawn_blocking(reading).await.unwrap()
}

/// Forwards connections to an HTTP server while `is_open` is true, and returns the URL that leads through it.
async fn forward(url: &str, is_open: watch::Receiver<bool>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = url.rsplit(['@', '/']).find(|part| !part.is_empty()).unwrap().to_owned();
    let own = url.replace(&target, &listener.local_addr().unwrap().to_string());
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect(&target).await.unwrap();
            let mut is_open = is_open.clone();
            tokio::spawn(async move {
                tokio::select! {
                    biased;
                    _ = is_open.wait_for(|is_open| !is_open) => {}
                    _ = copy_bidirectional(&mut client, &mut server) => {}
                }
            });
        }
    });
    own
}
