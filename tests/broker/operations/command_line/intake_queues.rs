//! Tests of the command line for intake queues and their bindings.

use std::{ffi::OsString, process::ExitCode};

use lapin::BasicProperties;
use queuey::{
    Backend, Job, Producer, QueueSet, Queues, RabbitMqBackend,
    events::{Binding, ExchangeKind},
    ops::{Management, QueueAccess},
};
use queuey_broker_tests::{Admin, ClosedPort, Node, Running, Starts, eventually, shared_broker, unique};
use queuey_core::backend::Intake;
use queuey_ops::{Retired, Standing, clean_up, plan_with_jobs, retire};
use queuey_tests::simple_queue;
use serde::{Deserialize, Serialize};

use crate::command_line::{run, run_for};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "intake-commands")]
enum Shop {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "intake-commands.welcome", on(exchange = "users", key = "created"))]
struct Welcome;

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_create_check_and_count_intake_queues() {
    let node = Node::options().management().start().await;
    let (backend, admin) = (RabbitMqBackend::connect(node.url()).await.unwrap(), Admin::new(node.url()));
    let (transport, api_url) = (backend.intake_transport(), node.management_url());
    let (known, api) = ([Shop::Mails.config()], Management::new(node.url(), Some(&api_url)).unwrap());
    let welcome = Intake::of_job(Welcome::NAME, Shop::Mails.config(), &[Binding::new("users", "former")]);
    let topology = async |command: &str| {
        let words =
            ["ops", "topology", command, "--yes", "--url", node.url(), "--mgmt-url", api_url.as_str()];
        queuey::ops::run::<Shop>(words.map(OsString::from)).await
    };

    // The exchange is missing, so only the binding fails.
    assert_eq!(topology("declare").await, ExitCode::from(4));
    assert!(admin.exists(&welcome.name).await);
    assert_eq!(topology("verify").await, ExitCode::from(3));
    transport.declare_exchange("users", ExchangeKind::Topic).await.unwrap();
    assert_eq!(topology("declare").await, ExitCode::SUCCESS);

    let removed = Intake::of_job("removed", Shop::Mails.config(), &[]);
    for intake in [&welcome, &removed] {
        transport.try_bindings(intake).await.unwrap();
    }
    assert_eq!(topology("verify").await, ExitCode::SUCCESS);
    let plan = plan_with_jobs(&backend, &known, Some(&api)).await.unwrap();
    let others = plan.queues.into_iter().filter(|one| one.state != Standing::Fine);
    assert_eq!(
        Vec::from_iter(others.map(|one| (one.state, one.queue, one.binding))),
        [
            (Standing::Stale, welcome.name.clone(), Some(Binding::new("users", "former"))),
            (Standing::Stale, removed.name.clone(), None),
        ]
    );
    let ran = run_for(&node, &known, &["topology", "plan", "--json"]).await;
    assert!(ran.code == 0 && !ran.data.contains(".intake."), "{}{}", ran.data, ran.talk);

    for code in [0, 5] {
        let ran =
            run_for(&node, &known, &["queue", "unbind", &welcome.name, "users", "former", "--yes"]).await;
        assert_eq!(ran.code, code, "{}", ran.talk);
    }
    assert_eq!(api.bindings(&welcome.name).await.unwrap(), [Binding::new("users", "created")]);

    admin.publish(&welcome.name, b"{}", BasicProperties::default()).await;
    eventually("the message is ready", async || admin.ready(&welcome.name).await == 1).await;
    let rows = run_for(&node, &known, &["stats", "--json"]).await.objects();
    assert_eq!((rows.len(), &rows[0]["ready"]), (1, &1.into()), "{rows:?}");
    let wait = ["queue", "wait", &known[0].name, "--empty", "--timeout", "1s", "--json"];
    let ran = run_for(&node, &known, &wait).await;
    assert_eq!((ran.code, &ran.objects()[0]["ready"]), (3, &1.into()), "{}", ran.talk);
    let ran = run_for(&node, &known, &["doctor", "--json"]).await;
    assert!(ran.code == 3 && ran.data.contains(&format!("`{}` has 1 ready", welcome.name)), "{}", ran.data);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_is_retired_only_after_its_intake_queues() {
    let node = Node::options().management().start().await;
    let (backend, admin) = (RabbitMqBackend::connect(node.url()).await.unwrap(), Admin::new(node.url()));
    let (api, mails) =
        (Management::new(node.url(), Some(&node.management_url())).unwrap(), Shop::Mails.config());
    backend.declare(std::slice::from_ref(&mails)).await.unwrap();
    let intakes = [Welcome::NAME, "daily", "daily.cron", "daily.dead"]
        .map(|job| Intake::of_job(job, mails.clone(), &[Binding::new("amq.topic", job)]));
    for intake in &intakes {
        backend.intake_transport().try_bindings(intake).await.unwrap();
    }
    let [welcome, daily, cron, dead] = intakes.map(|intake| intake.name);
    admin.publish(&welcome, b"{}", BasicProperties::default()).await;
    eventually("the message is ready", async || admin.ready(&welcome).await == 1).await;
    let refusal = async |api, queue: &str| match retire(&backend, api, queue, true).await.unwrap() {
        Retired::Refused(why) => why.join("\n"),
        other => panic!("{queue}: {other:?}"),
    };

    let why = refusal(Some(&api), &mails.name).await;
    assert!([&welcome, &daily, &cron, &dead].iter().all(|name| why.contains(&format!("`{name}`"))), "{why}");
    assert!(refusal(None, &mails.name).await.contains(&welcome));
    assert!(refusal(Some(&api), &welcome).await.contains("(1): unbind it"));

    // The first attempts are refused until the broker has counted the messages of the new queue.
    eventually("the intake queue is retired", async || {
        retire(&backend, Some(&api), &daily, true).await.unwrap() == Retired::Deleted { dead_letters: 0 }
    })
    .await;
    assert!(!admin.exists(&daily).await && admin.exists(&cron).await && admin.exists(&dead).await);
    assert_eq!(admin.ready(&welcome).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn retire_warns_of_intake_queues_if_it_lacks_the_management_api() {
    let url = shared_broker();
    let (queue, closed) = (unique("retire", "unlisted"), ClosedPort::new());
    queuey::connect(&url).await.unwrap().declare(&[simple_queue(&queue)]).await.unwrap();
    let api = format!("http://{}", closed.address());
    let ran = run(&url, &["queue", "retire", &queue, "--blind", "--yes", "--mgmt-url", &api]).await;
    assert!(ran.code == 0 && ran.talk.contains(&format!("`{queue}.intake.*`")), "{}", ran.talk);
}

#[tokio::test(flavor = "multi_thread")]
async fn prune_keeps_intake_queues_that_are_named_like_schedule_queues() {
    let node = Node::options().management().start().await;
    let backend = RabbitMqBackend::connect(node.url()).await.unwrap();
    let api = Management::new(node.url(), Some(&node.management_url())).unwrap();
    backend.declare(&[simple_queue("kept")]).await.unwrap();
    let bound = [Binding::new("amq.topic", "key")];
    // Without a binding, the last queue is the same as the schedule queue of a deleted `gone.intake.orders`.
    for (queue, job, bindings) in [
        ("kept", "daily", &bound[..]),
        ("kept", "daily.cron", &[]),
        ("gone", "daily.cron", &bound),
        ("gone", "orders.cron", &[]),
    ] {
        let intake = Intake::of_job(job, simple_queue(queue), bindings);
        backend.intake_transport().try_bindings(&intake).await.unwrap();
    }
    eventually("the broker has counted all messages", async || {
        api.queues().await.unwrap().iter().all(|queue| queue.messages_unacknowledged.is_some())
    })
    .await;
    assert_eq!(clean_up(&backend, &api, true).await.unwrap().deleted, ["gone.intake.orders"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_reports_a_policy_and_a_permission_that_break_a_subscription() {
    let node = Node::options().management().start().await;
    let (backend, known) = (RabbitMqBackend::connect(node.url()).await.unwrap(), [simple_queue("work")]);
    backend.declare(&known).await.unwrap();
    node.ctl(&["set_policy", "short", "intake", r#"{"max-length":9}"#]).await;
    let intake = Intake::of_job("welcome", known[0].clone(), &[Binding::new("amq.topic", "key")]);
    backend.intake_transport().try_bindings(&intake).await.unwrap();
    node.ctl(&["set_permissions", "guest", ".*", ".*", "^work"]).await;
    let ran = run_for(&node, &known, &["doctor", "--json"]).await;
    node.ctl(&["set_permissions", "guest", ".*", ".*", ".*"]).await;
    for expected in ["lacks `read` on `amq.topic`", "sets max-length 9 on 1 intake queues"] {
        assert!(ran.code == 3 && ran.data.contains(expected), "{}{}", ran.data, ran.talk);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn stats_count_the_queue_of_a_source_and_a_clear_names_it() {
    let node = Node::options().management().start().await;
    let (admin, backend) = (Admin::new(node.url()), queuey::connect(node.url()).await.unwrap());
    // The broker delivers only to the first consumer, which takes one message.
    let single = [("x-single-active-consumer".into(), lapin::types::AMQPValue::Boolean(true))];
    admin.declare("legacy", std::collections::BTreeMap::from(single).into()).await.unwrap();
    let channel = admin.channel().await;
    channel.basic_qos(1, Default::default()).await.unwrap();
    let _first = channel
        .basic_consume("legacy".into(), "".into(), Default::default(), Default::default())
        .await
        .unwrap();
    for _ in 0..4 {
        admin.publish("legacy", b"null", BasicProperties::default()).await;
    }
    backend.intake_transport().declare_exchange("users", ExchangeKind::Topic).await.unwrap();
    let builder = queuey::Worker::<Shop>::builder(backend)
        .control(true)
        .handler(Starts::default().handler::<Welcome>());
    let worker = Running::start(builder.source(queuey::Source::queue("legacy").json::<Welcome>())).await;
    let ready = async || {
        run_for(&node, &[Shop::Mails.config()], &["stats", "--json"]).await.objects()[0]["ready"].clone()
    };
    eventually("the source counts", async || ready().await == 3).await;
    let queue =
        Producer::<Shop>::new(queuey::connect(node.url()).await.unwrap()).await.unwrap().queue(Shop::Mails);
    let report = queue.clear().await.unwrap();
    assert!(report.gaps.iter().any(|gap| gap.misses_jobs && gap.text.contains("`legacy`")), "{report:?}");
    channel.queue_purge("legacy".into(), Default::default()).await.unwrap();
    assert!(queue.clear().await.unwrap().is_complete());
    worker.stop().await;
}

mod each_version {
    use std::collections::BTreeMap;

    use lapin::types::AMQPValue;
    use queuey::{Source, Worker};
    use queuey_broker_tests::{broker_version, until};

    use super::*;

    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    #[queues(prefix = "limited-sources")]
    enum Counts {
        #[queue(kind = "classic")]
        Full,
    }

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Counts::Full, name = "count")]
    struct Count(u32);

    const SOURCES: [&str; 2] = ["plain", "single"];

    /// Starts a worker, and waits until it has the messages of both sources.
    async fn start(node: &Node) -> Running {
        let builder = Worker::<Counts>::builder(queuey::connect(node.url()).await.unwrap());
        let mut builder = builder.control(true).handler(Starts::default().handler::<Count>());
        for name in SOURCES {
            builder = builder.source(Source::queue(name).json::<Count>());
        }
        let worker = Running::start(builder.close_backend_on_shutdown(true)).await;
        let failures = || format!("{:?}", worker.handle.health());
        let is_stuck = |name: &&str| failures().contains(&format!("move a message from queue `{name}`"));
        until("the job's queue refuses the messages", || SOURCES.iter().all(is_stuck)).await;
        worker
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn stops_use_up_no_delivery_of_a_source_or_the_doctor_reports_it() {
        let node = Node::options().management().start().await;
        let admin = Admin::new(node.url());
        let full = r#"{"max-length": 0, "overflow": "reject-publish"}"#;
        node.ctl(&["set_policy", "full", "full$", full, "--apply-to", "queues"]).await;
        let bodies = Vec::from_iter((0..40).map(|number| number.to_string().into_bytes()));
        for name in SOURCES {
            let arguments = BTreeMap::from([
                ("x-queue-type".into(), AMQPValue::LongString("quorum".into())),
                ("x-delivery-limit".into(), AMQPValue::LongInt(2)),
                ("x-single-active-consumer".into(), AMQPValue::Boolean(name == "single")),
            ]);
            admin.declare(name, arguments.into()).await.unwrap();
            for body in &bodies {
                admin.publish(name, body, BasicProperties::default()).await;
            }
        }

        let worker = start(&node).await;
        let ran = run_for(&node, &[Counts::Full.config()], &["doctor"]).await;
        let is_reported =
            ran.data.lines().any(|line| line.contains("`plain`") && line.contains("delivery-limit"));
        let counts_returns = broker_version(node.url()) < (4, 3);
        assert_eq!(is_reported, counts_returns, "{}", ran.data);
        worker.stop().await;
        if counts_returns {
            return;
        }
        for _ in 0..2 {
            start(&node).await.stop().await;
        }
        // The broker refuses `basic.get` on a queue with a single active consumer.
        eventually("the messages are back", async || admin.ready("single").await == 40).await;
        let left = Vec::from_iter(admin.take_all("plain").await.into_iter().map(|message| message.body));
        assert_eq!(left, bodies);
    }
}
