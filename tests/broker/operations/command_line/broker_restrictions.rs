//! Tests of the `queuey` binary with unusual broker settings, alarms and restricted users.

use std::{net::TcpListener, path::Path, process::Stdio, sync::Arc, time::Duration};

use queuey::{
    Backend, Envelope, Error,
    operate::Operate,
    ops::{Fleet, Management, OperationProgress},
    queue_settings::{QueueConfig, QueueKind},
};
use queuey_broker_tests::{Graveyard, Node, eventually, shared_broker, unique};
use queuey_core::control::control_names;
use queuey_ops::{Move, plan, relocate, retire};
use queuey_tests::simple_queue;
use serde_json::Value;
use tokio::task::spawn_blocking;

use crate::command_line::{
    prompts::Terminal,
    {Ran, program, run},
};

async fn ended(mut program: std::process::Command) -> Ran {
    Ran::of(spawn_blocking(move || program.output().unwrap()).await.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_management_client_uses_system_certificates_and_ignores_http_proxies() {
    let options = Node::options()
        .tls(include_str!("../../fixtures/tls/broker.pem"), include_str!("../../fixtures/tls/broker.key"));
    let node = options.management().start().await;
    let authority = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/tls/authority.pem");
    let api = node.management_tls_url();
    let ask = |api: &str, is_trusted: bool| {
        let mut asking = program(node.url(), &["dead", "--mgmt-url", api]);
        asking.env_remove("SSL_CERT_DIR").env_remove("SSL_CERT_FILE");
        if is_trusted {
            asking.env("SSL_CERT_FILE", &authority);
        }
        asking
    };
    let ran = ended(ask(&api, true)).await;
    assert_eq!((ran.code, ran.talk.trim()), (0, "no dead letters"));
    let ran = ended(ask(&api, false)).await;
    assert!(ran.code == 6 && ran.talk.contains("$SSL_CERT_FILE"), "{}", ran.talk);
    let proxy = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    proxy.set_nonblocking(true).unwrap();
    let proxy_url = format!("http://{}", proxy.local_addr().unwrap());
    let mut proxied = ask(&node.management_url(), true);
    for variable in ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "http_proxy", "https_proxy", "all_proxy"] {
        proxied.env(variable, &proxy_url);
    }
    let ran = ended(proxied).await;
    assert_eq!(ran.code, 0, "{}", ran.talk);
    assert!(proxy.accept().is_err(), "the login went to the proxy");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_that_is_stopped_in_an_alarm_names_what_may_run_and_stats_still_answer() {
    let node = Node::options().management().start().await;
    let yard = Graveyard::dig(node.url(), "alarm", QueueKind::Classic, 3).await;
    let (queue, api) = (yard.queue.clone(), node.management_url());
    // Create the control log, so that `stats` tries to query the workers.
    Fleet::join(&yard.backend, &control_names(&queue)[0], "ana").await.unwrap();
    node.memory_alarm(true).await;
    let mut replay = program(node.url(), &["dead", "replay", &queue, "--all", "--yes", "--json"]);
    let replay = replay.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The replay holds all dead letters unacknowledged.
    eventually("it has begun", async || yard.admin.ready(&yard.dead_queue()).await == 0).await;

    let stats = run(node.url(), &["stats", &queue, "--json", "--mgmt-url", &api]).await;
    let row = &stats.objects()[0];
    assert_eq!((stats.code, &row["ready"], &row["workers"]), (0, &0.into(), &Value::Null), "{}", stats.talk);
    assert!(stats.talk.contains("blocks publishers"), "{}", stats.talk);

    let signal = std::process::Command::new("kill").args(["-INT", &replay.id().to_string()]).status();
    assert!(signal.unwrap().success());
    let ran = Ran::of(spawn_blocking(move || replay.wait_with_output().unwrap()).await.unwrap());
    let report = &ran.objects()[0];
    assert_eq!(
        (ran.code, &report["replayed"], &report["unconfirmed"]),
        (4, &0.into(), &3.into()),
        "{}",
        ran.talk
    );
    assert_eq!(ran.talk.matches("it may run").count(), 3, "{}", ran.talk);
    node.memory_alarm(false).await;
    // The broker may still read the publishes, depending on how the connection closed. The dead letters
    // remain in either case.
    eventually("the dead letters stay", async || yard.admin.ready(&yard.dead_queue()).await == 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_handle_delayed_jobs_active_consumers_and_restricted_users() {
    let node = Node::options().management().start().await;
    let (url, api) = (node.url(), node.management_url());
    let backend = queuey::RabbitMqBackend::connect(url).await.unwrap();
    let (from, to) = (simple_queue("see.from"), simple_queue("see.to"));
    backend.declare(&[from.clone(), to.clone()]).await.unwrap();
    let job = || Envelope::raw("job", &from.name, Default::default());
    backend.publish(&job(), Some(Duration::from_secs(600))).await.unwrap();
    eventually("a delayed job is counted in a rehearsal", async || {
        let wish =
            ["queue", "move", &from.name, &to.name, "--holds", "--dry-run", "--json", "--mgmt-url", &api];
        run(url, &wish).await.objects()[0]["held"] == 1
    })
    .await;

    // Peek while a consumer holds the first job.
    let stream = backend.consume(&from.clone().prefetch(1)).await.unwrap();
    for _ in 0..3 {
        backend.publish(&job(), None).await.unwrap();
    }
    let peeked =
        run(url, &["queue", "peek", &from.name, "--count-a-delivery", "--json", "--mgmt-url", &api]).await;
    assert_eq!(peeked.code, 0, "{}", peeked.talk);
    assert!(peeked.objects().iter().all(|job| job["type"] == "job"), "{}", peeked.data);
    // The AMQP port stands in for an unavailable management API.
    let no_api = url.replace("amqp://", "http://").replace("/%2f", "");
    let unseen = run(url, &["queue", "peek", &from.name, "--count-a-delivery", "--mgmt-url", &no_api]).await;
    assert!(unseen.code == 1 && unseen.talk.contains("has consumers"), "{}", unseen.talk);
    drop(stream);

    node.ctl(&["add_user", "limited", "secret"]).await;
    node.ctl(&["set_permissions", "limited", ".*", ".*", ".*"]).await;
    // Comparing a queue with its declaration needs the `configure` permission.
    node.ctl(&["add_user", "reader", "secret"]).await;
    node.ctl(&["set_permissions", "reader", "^$", ".*", ".*"]).await;
    let reader = url.replace("guest:guest", "reader:secret");
    let reader_backend = queuey::RabbitMqBackend::connect(&reader).await.unwrap();
    let refused = plan(&reader_backend, &[from.clone().max_priority(3)], None).await;
    assert!(matches!(refused, Err(Error::AccessRefused { .. })), "{refused:?}");
    let moved = run(&reader, &["queue", "move", &from.name, &to.name, "--yes"]).await;
    assert_eq!(moved.code, 0, "{}", moved.talk);

    for (login, why) in
        [("limited:secret", "needs the tag `monitoring`"), ("limited:wrong", "refuses the login")]
    {
        let api = api.replace("http://", &format!("http://{login}@"));
        let stats = run(url, &["stats", "--mgmt-url", &api]).await;
        assert!(stats.code == 6 && stats.talk.contains(why), "{}", stats.talk);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn schedules_of_a_queue_that_is_gone_are_pruned() {
    let node = Node::options().management().start().await;
    let admin = queuey_broker_tests::Admin::new(node.url());
    let alone = [("x-single-active-consumer", lapin::types::AMQPValue::Boolean(true))];
    admin.declare("denied.cron", crate::fixtures::backend_and_jobs::table(&alone)).await.unwrap();
    admin.declare("pruned.cron", crate::fixtures::backend_and_jobs::table(&alone)).await.unwrap();
    let quorum = ("x-queue-type", lapin::types::AMQPValue::LongString("quorum".into()));
    admin
        .declare("replicated.cron", crate::fixtures::backend_and_jobs::table(&[alone[0].clone(), quorum]))
        .await
        .unwrap();
    admin.declare("other.cron", crate::fixtures::backend_and_jobs::table(&alone)).await.unwrap();
    let headers = crate::fixtures::backend_and_jobs::table(&[(
        "x-schedule",
        lapin::types::AMQPValue::LongString("daily".into()),
    )]);
    let note = lapin::BasicProperties::default().with_headers(headers);
    for queue in ["denied.cron", "pruned.cron", "replicated.cron"] {
        admin.publish(queue, b"{}", note.clone()).await;
    }
    admin.publish("other.cron", b"somebody else's", Default::default()).await;
    let api = Management::new(node.url(), Some(&node.management_url())).unwrap();
    eventually("all are seen", async || {
        api.queues().await.unwrap().iter().all(|one| one.messages == Some(1))
    })
    .await;
    node.ctl(&["add_user", "limited", "secret"]).await;
    node.ctl(&["set_permissions", "limited", "^(?!denied)", ".*", ".*"]).await;
    let limited = node.url().replace("guest:guest", "limited:secret");
    let api = node.management_url().replace("http://", "http://guest:guest@");
    let terminal = Terminal::prompt(&limited, &format!("topology prune --mgmt-url {api}"));
    admin.declare("uncounted.cron", crate::fixtures::backend_and_jobs::table(&alone)).await.unwrap();
    let (code, talk) = terminal.answer("y").end();
    assert!(code == 4 && talk.contains("the leftover queues of pruned, replicated were deleted"), "{talk}");
    assert!(admin.exists("uncounted.cron").await);
    admin.delete("uncounted.cron").await;
    assert!(talk.contains("queues of other were kept: it has messages or consumers"), "{talk}");
    assert!(talk.contains("queues of denied were kept") && talk.contains("refused"), "{talk}");
    let mut left = node.queues().await;
    left.sort_unstable();
    assert_eq!(left, ["denied.cron", "other.cron"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_counts_unread_delayed_jobs_as_remaining() {
    let node = Node::options().management().start().await;
    let backend: Arc<dyn Operate> = Arc::new(queuey::RabbitMqBackend::connect(node.url()).await.unwrap());
    let api = Management::new(node.url(), Some(&node.management_url())).unwrap();
    let (from, to) = (simple_queue("unread.from"), simple_queue("unread.to"));
    backend.declare(&[from.clone(), to.clone()]).await.unwrap();
    let job = Envelope::raw("job", &from.name, Default::default());
    backend.publish(&job, Some(Duration::from_secs(600))).await.unwrap();
    let progress = OperationProgress::default();
    progress.stop();
    let report = relocate(&backend, Some(&api), &Move::new(&from.name, to), &progress).await.unwrap();
    assert_eq!((report.held, report.remaining), (0, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn retire_keeps_a_queue_whose_dead_letters_cannot_be_counted() {
    let url = shared_broker();
    let (admin, queue) = (queuey_broker_tests::Admin::new(&url), unique("retire", "uncounted"));
    admin.declare(&queue, Default::default()).await.unwrap();
    // The broker refuses to count an exclusive queue of another connection.
    let owner = lapin::Connection::connect(&url, Default::default()).await.unwrap();
    let channel = owner.create_channel().await.unwrap();
    let exclusive = lapin::options::QueueDeclareOptions { exclusive: true, ..Default::default() };
    channel.queue_declare(format!("{queue}.dead").into(), exclusive, Default::default()).await.unwrap();
    let backend = queuey::RabbitMqBackend::connect(&url).await.unwrap();
    let error = retire(&backend, None, &queue, true).await.unwrap_err();
    assert!(error.to_string().contains(&format!("{queue}.dead")), "{error}");
    backend.level(&queue).await.unwrap();
    admin.delete(&queue).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn listing_the_schedules_of_an_overlong_queue_name_is_an_error() {
    let url = shared_broker();
    let ran = run(&url, &["schedules", &"q".repeat(251)]).await;
    assert!(ran.code == 1 && ran.talk.contains("at most 255 bytes"), "{}: {}", ran.code, ran.talk);
}

#[tokio::test(flavor = "multi_thread")]
async fn pause_and_resume_report_that_the_broker_blocks_publishers() {
    let node = Node::options().management().start().await;
    let backend = Arc::new(queuey::RabbitMqBackend::connect(node.url()).await.unwrap());
    backend.declare(&[simple_queue("alarm.work")]).await.unwrap();
    let log = "alarm.control";
    Fleet::join(&backend, log, "ana").await.unwrap();
    node.memory_alarm(true).await;
    let change =
        async |verb, log| run(node.url(), &["queue", verb, "alarm.work", "--log", log, "--yes"]).await;
    // During an alarm, joining succeeds only for a log that has messages.
    let (paused, resumed) = tokio::join!(change("pause", log), change("resume", "empty.control"));
    node.memory_alarm(false).await;
    for ran in [paused, resumed] {
        assert!(ran.code == 6 && ran.talk.contains("blocks publishers"), "{}: {}", ran.code, ran.talk);
    }
}

mod each_version {
    use queuey_broker_tests::{Admin, broker_version};

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn repeated_peeks_and_filtered_moves_stop_at_the_first_endangered_job() {
        let node = Node::options().management().start().await;
        let (url, api) = (node.url(), node.management_url());
        let backend = queuey::RabbitMqBackend::connect(url).await.unwrap();
        for (queue, command, refusal) in [
            ("peeked", "queue peek peeked --count-a-delivery", 1),
            ("moved", "queue move moved moved.parked --type other --yes", 5),
        ] {
            backend.declare(&[QueueConfig::new(queue).redelivery_limit(8)]).await.unwrap();
            let jobs = Vec::from_iter((0..8).map(|_| Envelope::raw("job", queue, Default::default())));
            assert!(backend.publish_many(&jobs).await.iter().all(Result::is_ok));
            let (codes, redeliveries) = match broker_version(url) {
                (..4, _) => ([refusal; 4], 0..=0),
                // Two commands read all jobs, and each further one reads a single job.
                (4, ..3) => ([0, 0, 4, 4], 18..=18),
                _ => ([0; 4], 0..=8),
            };
            let admin = Admin::new(url);
            for code in codes {
                let ran = run(url, &Vec::from_iter(command.split(' ').chain(["--mgmt-url", &api]))).await;
                assert_eq!((ran.code, ran.talk.contains("don't repeat")), (code, code == 4), "{}", ran.talk);
                eventually("the jobs are back", async || admin.ready(queue).await == 8).await;
            }
            let count = |job: &queuey_broker_tests::Message| {
                job.properties.headers().as_ref()?.inner().get("x-delivery-count")?.as_long_long_int()
            };
            let counts = Vec::from_iter(admin.take_all(queue).await.iter().filter_map(count));
            assert!(redeliveries.contains(&counts.iter().sum::<i64>()), "{queue}: {counts:?}");
        }
    }
}
