//! Tests of the texts in errors, health reports and logs during broker failures.

use queuey::{
    Error,
    prelude::*,
    rabbitmq_settings::{BackoffPolicy, ConnectionEvent},
};
use queuey_broker_tests::{
    Admin, ClosedPort, Node, Proxy, Running, captured, captured_at, eventually, queue_set, shared_broker,
    unique, until,
};
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{Events, SECOND, clear, connect};

queue_set!(Set { Off, GivenUp, Lost, Orderly, Stuck });

/// Defines one job type per queue, so that the tests can run concurrently.
macro_rules! jobs {
    ($($queue:ident = $name:literal),+) => { $(
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = Set::$queue, name = $name)]
        struct $queue;
    )+ };
}
jobs!(Off = "off", GivenUp = "given_up", Lost = "lost", Orderly = "orderly", Stuck = "stuck");

/// A worker behind a proxy, with jobs that run until they are cancelled.
struct Busy {
    proxy: Proxy,
    backend: Arc<RabbitMqBackend>,
    events: Events,
    worker: Running,
}

impl Busy {
    async fn start<J: Job<Queue = Set>>(url: &str, options: RabbitMqOptions, jobs: &[J]) -> Self {
        let proxy = Proxy::start(url).await;
        let (backend, events) = connect(proxy.url(), options).await;
        let handler = FnHandler::<J, _>::new(async |_job, ctx: JobContext| {
            ctx.cancelled().await;
            Ok(())
        });
        let builder = Worker::<Set>::builder(backend.clone()).handler(handler).queues(&[J::QUEUE]);
        let worker = Running::start(builder).await;
        let producer = Producer::<Set>::new_undeclared(backend.clone());
        for job in jobs {
            producer.enqueue(job).await.unwrap();
        }
        until("they run", || worker.stats().in_flight == jobs.len() as u64).await;
        Busy { proxy, backend, events, worker }
    }
}

#[tokio::test]
async fn a_connect_error_names_every_address_that_was_tried() {
    let closed = [ClosedPort::new(), ClosedPort::new()].map(|port| (port.address(), port));
    let [(first, _), (second, _)] = &closed;
    let options = RabbitMqOptions::default().with_addresses([format!("amqp://ada:hunter2@{second}")]);
    let url = format!("amqp://{first}");
    let error = RabbitMqBackend::with_options(&url, options).await.expect_err("connected");
    let text = error.to_string();
    for address in [first, second] {
        let refused = format!("could not connect to the broker at {address}: Connection refused");
        assert!(text.contains(&refused) && !text.contains("hunter2"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_timeout_error_names_the_queue() {
    let url = shared_broker();
    let proxy = Proxy::start(&url).await;
    let (backend, _) = connect(proxy.url(), RabbitMqOptions::default().publish_timeout(5 * SECOND)).await;
    let queues = ["a", "b"].map(|queue| simple_queue(unique("texts", queue)));
    backend.declare(&queues).await.unwrap();
    drop(backend.consume(&queues[0]).await.unwrap());
    proxy.stall();
    let declared = backend.declare(&queues).await.expect_err("declared");
    let consumed = backend.consume(&queues[1]).await.err().expect("consumed");
    for (error, named) in [(declared, &queues[..]), (consumed, &queues[1..])] {
        let text = error.to_string();
        assert!(matches!(error, Error::Backend(_)) && text.contains("did not answer in time"), "{text}");
        assert!(named.iter().all(|queue| text.contains(&queue.name)), "{text}");
    }
    proxy.resume();
    clear(&backend, &Admin::new(&url), &[&queues[0].name, &queues[1].name], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_mention_that_reconnecting_is_off() {
    let url = shared_broker();
    let busy = Busy::start(&url, RabbitMqOptions::default().reconnect(None), &[Off]).await;
    busy.proxy.cut();
    eventually("both are given up", || async { busy.events.count(|e| *e == ConnectionEvent::GaveUp) == 2 })
        .await;
    let at = format!("the connection to the broker at 127.0.0.1:{}", port(busy.proxy.url()));
    let off = format!("{at} was given up: reconnecting is off (`reconnect(None)`), and it was lost: ");
    let health = busy.backend.health().await;
    assert!(!health.connected && health.reconnecting.is_none(), "{health:?}");
    assert!(health.given_up.as_ref().is_some_and(|why| why.starts_with(&off)), "{health:?}");
    let config = Set::Off.config();
    let error = busy
        .backend
        .publish(&crate::fixtures::backend_and_jobs::job(&config, "x"), None)
        .await
        .expect_err("published");
    assert!(matches!(error, Error::GaveUp { .. }) && error.to_string().starts_with(&off), "{error}");
    assert!(error.to_string().ends_with("; connect again"), "{error}");
    let stopped = busy.worker.join().await.expect_err("it ended well").to_string();
    assert!(
        stopped.starts_with(&format!("the consumer of queue `{}` was given up: {off}", config.name)),
        "{stopped}"
    );
    clear(&busy.backend, &Admin::new(&url), &[&config.name], &[SECOND]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_whose_reconnecting_was_given_up_ends_with_the_reason() {
    let url = shared_broker();
    let twice = BackoffPolicy::new(Backoff::Fixed(SECOND / 100)).max_attempts(2);
    let busy = Busy::start(&url, RabbitMqOptions::default().reconnect(twice), &[GivenUp]).await;
    busy.proxy.refuse_new().await;
    busy.proxy.cut();
    let at = format!("the broker at 127.0.0.1:{}", port(busy.proxy.url()));
    let stopped = busy.worker.join().await.expect_err("it ended well").to_string();
    let queue = Set::GivenUp.name();
    assert!(
        stopped.starts_with(&format!(
            "the consumer of queue `{queue}` was given up: the connection to {at} was given up: \
             the reconnect policy ended it after 2 attempts: could not connect to {at}: "
        )),
        "{stopped}"
    );
    clear(&busy.backend, &Admin::new(&url), &[queue], &[SECOND]).await;
}

#[tokio::test]
async fn a_lost_connection_is_logged_once_with_the_number_of_unacked_deliveries() {
    let url = shared_broker();
    let (log, _guard) = captured();
    let busy = Busy::start(&url, RabbitMqOptions::default(), &[Lost, Lost, Lost]).await;
    busy.proxy.cut();
    eventually("they run again", || async { busy.worker.stats().started == 6 }).await;
    assert_eq!(log.lines_with(&["ERROR", "in_hand=3"]), 1, "{}", log.text());
    assert_eq!(log.lines_with(&["in_hand"]), 1, "{}", log.text());
    busy.worker.stop().await;
    clear(&busy.backend, &Admin::new(&url), &[Set::Lost.name()], &[SECOND]).await;
}

#[tokio::test]
async fn the_warning_for_a_blocked_settlement_names_the_job() {
    let node = Node::start().await;
    let full = r#"{"max-length": 0, "overflow": "reject-publish"}"#;
    node.ctl(&["set_policy", "full", r"\.dead$", full, "--apply-to", "queues"]).await;
    let (log, _guard) = captured_at("warn");
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let broken = FnHandler::<Stuck, _>::new(async |_job, _ctx| Err(JobError::fatal_msg("broken")));
    let builder = Worker::<Set>::builder(backend.clone()).handler(broken).queues(&[Stuck::QUEUE]);
    let worker = Running::start(builder).await;
    let id = Producer::<Set>::new_undeclared(backend.clone()).enqueue(&Stuck).await.unwrap();
    let (job, queue) = (format!("job_id={id} job_type=\"{}\"", Stuck::NAME), Set::Stuck.name());
    let said = ["WARN", &job, &format!("queue=\"{queue}\" attempt=1"), "can't be settled now; retrying"];
    eventually("it is told", || async { log.lines_with(&["settled now; retrying"]) == 1 }).await;
    assert_eq!(log.lines_with(&said), 1, "{}", log.text());
    node.ctl(&["clear_policy", "full"]).await;
    worker.until_ended(1).await;
    worker.stop().await;
}

/// lapin logs an error for any operation that is in flight when its connection closes.
#[tokio::test]
async fn a_graceful_shutdown_logs_no_error() {
    let url = shared_broker();
    let (log, _guard) = captured();
    for _ in 0..20 {
        let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
        let ok = FnHandler::<Orderly, _>::new(async |_job, _ctx| Ok(()));
        let builder = Worker::<Set>::builder(backend.clone()).handler(ok).queues(&[Set::Orderly]);
        let worker = Running::start(builder.close_backend_on_shutdown(true)).await;
        Producer::<Set>::new_undeclared(backend).enqueue(&Orderly).await.unwrap();
        worker.until_ended(1).await;
        worker.stop().await;
        // Also cover a producer that drops its backend without closing it.
        let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
        backend.declare(&[Set::Orderly.config()]).await.unwrap();
    }
    assert_eq!(log.lines_with(&["ERROR"]), 0, "{}", log.text());
    Admin::new(&url).delete_all(Set::Orderly.name(), &[SECOND]).await;
}

/// The documented filter hides lapin's log lines, which only repeat queuey's.
#[test]
fn a_refused_login_is_one_line_where_the_log_is_filtered_as_documented() {
    const FILTER: &str = "info,lapin=off";
    assert!(include_str!("../../../../docs/operating/observing.md").contains(FILTER));
    let url = shared_broker();
    let (login, place) = url.rsplit_once('@').unwrap();
    let url = format!("{}:hunter2@{place}", login.rsplit_once(':').unwrap().0);
    let mut program = std::process::Command::new(env!("CARGO_BIN_EXE_ends-in-an-error"));
    let output = program.args(["no broker", &url]).env("RUST_LOG", FILTER).output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(said.starts_with("Error: access refused: the broker at 127.0.0.1:"), "{said}");
    assert!(said.lines().count() == 1 && !said.contains("hunter2"), "{said}");
}

fn port(url: &str) -> &str {
    let (_, rest) = url.rsplit_once(':').unwrap();
    rest.split_once('/').unwrap().0
}
