//! Tests of topology plans, and of moving, retiring and pruning queues that are in use.

use std::time::Duration;

use futures_util::future::join_all;
use lapin::{
    Connection, ConnectionProperties,
    options::BasicGetOptions,
    types::{AMQPValue, FieldTable},
};
use queuey::ops::{Management, OperationProgress};
use queuey::{
    RabbitMqBackend,
    operate::Operate,
    prelude::*,
    queue_settings::{QueueConfig, QueueKind},
};
use queuey_broker_tests::{Admin, Ledger, Node, Running, eventually, queue_set, until, with_hold_queues};
use queuey_ops::{Move, Plan, Retired, Standing, clean_up, declare, examine_all, plan, relocate, retire};
use queuey_tests::simple_queue;
use tokio::task::spawn_blocking;
use uuid::Uuid;

use crate::{
    command_line::program,
    fixtures::backend_and_jobs::{SECOND, next, table},
};

/// Returns the state and name of each plan entry that is not `Fine`.
fn told(plan: &Plan) -> Vec<(Standing, &str)> {
    let wrong = plan.queues.iter().filter(|one| one.state != Standing::Fine);
    wrong.map(|one| (one.state, one.queue.as_str())).collect()
}

/// Returns the declared queues, each named after the change that `drift` makes to it.
fn queues() -> Vec<QueueConfig> {
    let quorum = |name: &str| simple_queue(name).kind(QueueKind::Quorum);
    vec![
        simple_queue("drift.fine"),
        quorum("drift.fine2"),
        simple_queue("drift.missing"),
        simple_queue("drift.undead"),
        simple_queue("drift.priority"),
        simple_queue("drift.kind"),
        simple_queue("drift.durable"),
        simple_queue("drift.ttl").message_ttl(60 * SECOND),
        simple_queue("drift.expired").dead_letter_expired(true),
        quorum("drift.limit"),
        simple_queue("drift.letters"),
    ]
}

/// Changes queues and policies on the broker so that they differ from the declaration.
async fn drift(node: &Node, backend: &RabbitMqBackend, admin: &Admin) {
    let other = |name: &str| simple_queue(name);
    for name in
        ["missing", "missing.dead", "undead.dead", "priority", "kind", "durable", "ttl", "expired", "limit"]
    {
        admin.delete(&format!("drift.{name}")).await;
    }
    for (name, config) in [
        ("priority", other("drift.priority").max_priority(3)),
        ("kind", other("drift.kind").kind(QueueKind::Quorum)),
        ("durable", other("drift.durable").durable(false)),
        ("ttl", other("drift.ttl").message_ttl(5 * SECOND)),
        ("expired", other("drift.expired")),
        ("limit", other("drift.limit").kind(QueueKind::Quorum).redelivery_limit(7)),
    ] {
        let another = RabbitMqBackend::with_options(node.url(), with_hold_queues()).await.unwrap();
        another.declare(&[config]).await.unwrap_or_else(|error| panic!("{name}: {error}"));
        another.close().await.unwrap();
    }
    admin.delete("drift.letters.dead").await;
    admin.declare("drift.letters.dead", table(&[("x-max-length", AMQPValue::LongInt(5))])).await.unwrap();
    admin.declare("drift.forgotten", FieldTable::default()).await.unwrap();
    let orphans = simple_queue("drift.gone");
    backend.declare(std::slice::from_ref(&orphans)).await.unwrap();
    let job = queuey::Envelope::raw("job", "drift.gone", Default::default());
    backend.publish(&job, Some(600 * SECOND)).await.unwrap();
    admin.delete("drift.gone").await;
    admin.delete("drift.gone.dead").await;
    for policy in [
        &["set_policy", "early", r"\.deferred\.", r#"{"message-ttl":60000}"#, "--apply-to", "queues"][..],
        &["set_policy", "short", r"^drift\.fine\.dead$", r#"{"max-length":3}"#, "--apply-to", "queues"],
        &["set_operator_policy", "over", r"^drift\.fine2$", r#"{"expires":3600000}"#, "--apply-to", "queues"],
    ] {
        node.ctl(policy).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_finds_each_drift_and_nothing_where_there_is_none() {
    let node = Node::options().management().start().await;
    let backend = RabbitMqBackend::with_options(node.url(), with_hold_queues()).await.unwrap();
    let api = Management::new(node.url(), Some(&node.management_url())).unwrap();
    let (queues, admin) = (queues(), Admin::new(node.url()));
    let missing = plan(&backend, &queues, Some(&api)).await.unwrap();
    assert_eq!(told(&missing).len(), 2 * queues.len(), "all are to be made");
    declare(&backend, &queues, Some(&api)).await.unwrap();
    for management in [None, Some(&api)] {
        let clean = plan(&backend, &queues, management).await.unwrap();
        assert_eq!((told(&clean), clean.unseen.is_some()), (vec![], management.is_none()));
    }

    drift(&node, &backend, &admin).await;
    let mut wrong = vec![
        (Standing::Create, "drift.missing"),
        (Standing::Create, "drift.missing.dead"),
        (Standing::Create, "drift.undead.dead"),
        (Standing::Change, "drift.priority"),
        (Standing::Change, "drift.kind"),
        (Standing::Change, "drift.durable"),
        (Standing::Change, "drift.ttl"),
        (Standing::Change, "drift.expired"),
        (Standing::Change, "drift.limit"),
        (Standing::Change, "drift.letters.dead"),
    ];
    let by_amqp = plan(&backend, &queues, None).await.unwrap();
    assert_eq!(told(&by_amqp), wrong);
    assert!(by_amqp.unseen.is_some());
    wrong.extend([
        (Standing::Unknown, "drift.forgotten"),
        (Standing::Problem, "drift.gone.deferred.600000"),
        (Standing::Problem, "early"),
        (Standing::Problem, "over"),
        (Standing::Problem, "short"),
    ]);
    // The broker updates its statistics only periodically.
    eventually("all is seen", async || {
        let all = plan(&backend, &queues, Some(&api)).await.unwrap();
        let mut told = told(&all);
        told[10..].sort_unstable();
        wrong[10..].iter().all(|one| told.contains(one)) && told.len() == wrong.len()
    })
    .await;
    // `declare` creates missing queues and leaves existing queues unchanged.
    declare(&backend, &queues, None).await.unwrap();
    let left = plan(&backend, &queues, None).await.unwrap();
    assert!(told(&left).iter().all(|(state, _)| *state == Standing::Change), "{left:?}");
    assert_eq!(told(&left).len(), 7);
}

/// Asserts that retiring `queue` is refused, and returns the reasons.
async fn refusal(backend: &RabbitMqBackend, api: Option<&Management>, queue: &str) -> String {
    match retire(backend, api, queue, false).await.unwrap() {
        Retired::Refused(why) => why.join("; "),
        deleted => panic!("{deleted:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_in_use_is_not_retired() {
    // A configuration of its own gets a new node. A reused node may be older than ten minutes.
    let node = Node::options().management().conf("# retire").start().await;
    let backend = RabbitMqBackend::with_options(node.url(), with_hold_queues()).await.unwrap();
    let api = Management::new(node.url(), Some(&node.management_url())).unwrap();
    let (api, admin) = (Some(&api), Admin::new(node.url()));
    // Run both kinds concurrently, because the broker updates its statistics only every few seconds.
    join_all([QueueKind::Classic, QueueKind::Quorum].map(async |kind| {
        let name = &format!("retire.{}", if kind == QueueKind::Quorum { "quorum" } else { "classic" });
        let config = simple_queue(name).kind(kind);
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        let job = || queuey::Envelope::raw("job", name, Default::default());

        assert!(refusal(&backend, None, name).await.contains("can't be seen"), "without the management API");
        backend.publish(&job(), None).await.unwrap();
        assert!(refusal(&backend, api, name).await.contains("jobs are ready"));
        let reader = Connection::connect(node.url(), ConnectionProperties::default()).await.unwrap();
        let channel = reader.create_channel().await.unwrap();
        let taken =
            channel.basic_get(name.as_str().into(), BasicGetOptions::default()).await.unwrap().unwrap();
        eventually("what is in hand is seen", async || {
            refusal(&backend, api, name).await.contains("jobs are in flight")
        })
        .await;
        taken.ack(Default::default()).await.unwrap();
        reader.close(200, "done".into()).await.unwrap();
        eventually("what came lately is seen", async || {
            let why = refusal(&backend, api, name).await;
            why.starts_with("jobs came within")
        })
        .await;
        let consumer = backend.consume(&config).await.unwrap();
        eventually("a consumer is seen", async || {
            refusal(&backend, api, name).await.contains("workers consume it")
        })
        .await;
        drop(consumer);
        backend.publish(&job(), Some(600 * SECOND)).await.unwrap();
        eventually("what is held is seen", async || {
            refusal(&backend, api, name).await.contains("delayed jobs are waiting")
        })
        .await;

        // The broker doesn't count a job from a delay queue as published.
        let delayed = simple_queue(format!("{name}.delayed")).kind(kind);
        backend.declare(std::slice::from_ref(&delayed)).await.unwrap();
        let mut jobs = backend.consume(&delayed).await.unwrap();
        let job_after_delay = queuey::Envelope::raw("job", &delayed.name, Default::default());
        backend.publish(&job_after_delay, Some(SECOND)).await.unwrap();
        next(&mut jobs).await.ack().await.unwrap();
        drop(jobs);
        eventually("a job that was delayed is seen", async || {
            refusal(&backend, api, &delayed.name).await.starts_with("jobs came within")
        })
        .await;

        let free = format!("{name}.free");
        backend.declare(&[simple_queue(&free).kind(kind)]).await.unwrap();
        backend.prepare_holds(&[simple_queue(&free).kind(kind)]).await.unwrap();
        // The broker has just started, so it has no statistics of earlier traffic.
        let unknown = refusal(&backend, api, &free).await;
        assert!(unknown.contains("in a restart") || unknown.contains("has no statistics"), "{unknown}");
        assert!(backend.level(&free).await.is_ok());
        assert_eq!(retire(&backend, api, &free, true).await.unwrap(), Retired::Deleted { dead_letters: 0 });
        let left = node.queues().await;
        let left: Vec<_> = left.iter().filter(|queue| queue.starts_with(&free)).collect();
        assert!(left.iter().all(|queue| queue.contains(".deferred.")), "{left:?}");
    }))
    .await;
    // Deleting the queue manually orphans its delay levels.
    admin.delete("retire.quorum").await;
    let api = api.unwrap();
    assert_eq!(clean_up(&backend, api, true).await.unwrap().deleted, [""; 0], "a job still waits there");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_queue_is_retired_on_a_broker_that_counts_no_messages() {
    for conf in ["management_agent.disable_metrics_collector = true", "management.rates_mode = none"] {
        let node = Node::options().management().conf(conf).start().await;
        let backend = RabbitMqBackend::with_options(node.url(), with_hold_queues()).await.unwrap();
        let api = Management::new(node.url(), Some(&node.management_url())).unwrap();
        backend.declare(&[simple_queue("uncounted")]).await.unwrap();
        let why = refusal(&backend, Some(&api), "uncounted").await;
        assert!(why.contains("it can't be seen whether jobs came"), "{conf}: {why}");
        assert!(backend.level("uncounted").await.is_ok(), "{conf}");
        let blind = retire(&backend, Some(&api), "uncounted", true).await.unwrap();
        assert_eq!(blind, Retired::Deleted { dead_letters: 0 }, "{conf}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_reports_the_policy_that_the_broker_applies() {
    let node = Node::options().management().start().await;
    let backend = RabbitMqBackend::with_options(node.url(), with_hold_queues()).await.unwrap();
    let api = Management::new(node.url(), Some(&node.management_url())).unwrap();
    backend.declare(&[simple_queue("applied.work")]).await.unwrap();
    // The broker skips the first policy, because classic queues have no `delivery-limit`.
    node.ctl(&["set_policy", "skipped", "work$", r#"{"delivery-limit":50}"#, "--priority", "9"]).await;
    node.ctl(&["set_policy", "applied", "work$", r#"{"message-ttl":1000}"#]).await;
    let findings = examine_all(&backend, Some(&api), &[], None).await;
    let is_reported =
        findings.iter().any(|one| one.detail.starts_with("policy `applied` (work$) sets message-ttl"));
    assert!(is_reported, "{findings:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_doctor_detects_an_alarm_on_an_idle_connection() {
    let node = Node::start().await;
    let about = async || {
        let backend = RabbitMqBackend::with_options(node.url(), with_hold_queues()).await.unwrap();
        let first = examine_all(&backend, None, &[], None).await.swap_remove(0);
        backend.close().await.unwrap();
        first.about
    };
    assert_eq!(about().await, "connection");
    node.memory_alarm(true).await;
    eventually("the alarm is found", async || about().await == "alarm").await;
}

/// The producer keeps enqueuing, some jobs are delayed, and `queue move` is killed repeatedly.
#[tokio::test(flavor = "multi_thread")]
async fn jobs_that_are_moved_under_load_are_neither_lost_nor_early() {
    queue_set!(From { Work });
    queue_set!(To { Work: |queue| queue.kind(QueueKind::Quorum) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = From::Work, name = "move")]
    struct OldTask(u32);
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = To::Work, name = "move")]
    struct Task(u32);
    let node = Node::options().management().start().await;
    let ledger = Arc::new(Ledger::default());
    let backend = Arc::new(RabbitMqBackend::with_options(node.url(), with_hold_queues()).await.unwrap());
    backend.declare(&[To::Work.config()]).await.unwrap();
    let producer = Producer::<From>::new(backend.clone()).await.unwrap();
    let enqueue = async |number: u32| {
        let delay = if number.is_multiple_of(10) { 8 * SECOND } else { Duration::ZERO };
        let id = Uuid::now_v7();
        ledger.delayed(id, delay);
        producer.enqueue_with(&OldTask(number), EnqueueOptions::after(delay).job_id(id)).await.unwrap();
        ledger.enqueued(id);
    };
    for number in 0..1_000 {
        enqueue(number).await;
    }
    let (url, api) = (node.url().to_owned(), node.management_url());
    let (from, to) = (From::Work.name(), To::Work.name());
    let moving =
        || program(&url, &["queue", "move", from, to, "--holds", "--yes", "--json", "--mgmt-url", &api]);
    for number in 1_000_u32..1_030 {
        if number.is_multiple_of(10) {
            let mut killed = moving().spawn().unwrap();
            tokio::time::sleep(Duration::from_millis(fastrand::u64(100..1_000))).await;
            killed.kill().unwrap();
            spawn_blocking(move || killed.wait()).await.unwrap().unwrap();
        }
        enqueue(number).await;
    }
    let admin = Admin::new(node.url());
    eventually("all is moved", async || {
        let mut last = moving();
        let output = spawn_blocking(move || last.output().unwrap()).await.unwrap();
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(matches!(output.status.code(), Some(0 | 4)), "{text}");
        admin.ready(from).await == 0 && !held(&node, from).await
    })
    .await;
    let handler = FnHandler::<Task, _>::with(ledger.clone(), async |ledger, _, run: JobContext| {
        ledger.began(&run);
        ledger.finished(run.job_id);
        Ok(())
    });
    let worker = Running::start(Worker::<To>::builder(backend.clone()).handler(handler)).await;
    until("all have run", || ledger.open() == 0).await;
    worker.stop().await;
    println!("{} done twice", ledger.assert_balanced(&[]));
}

/// Delayed jobs stay in delay levels, both after a move and after their queue is deleted.
#[tokio::test(flavor = "multi_thread")]
async fn jobs_that_wait_for_quorum_queues_are_moved_to_levels_and_never_pruned() {
    let node = Node::options().management().start().await;
    let backend = RabbitMqBackend::with_options(node.url(), with_hold_queues()).await.unwrap();
    let api = Management::new(node.url(), Some(&node.management_url())).unwrap();
    let quorum = |name: &str| simple_queue(name).kind(QueueKind::Quorum);
    let (from, to, gone) = (quorum("waits.from"), quorum("waits.to"), quorum("waits.gone"));
    backend.declare(&[from.clone(), to.clone(), gone.clone()]).await.unwrap();
    let job = |queue: &QueueConfig| queuey::Envelope::raw("job", &queue.name, Default::default());

    backend.publish(&job(&gone), Some(4 * SECOND)).await.unwrap();
    Admin::new(node.url()).delete(&gone.name).await;
    // This delay exceeds the maximum of a classic hold queue.
    backend.publish(&job(&from), Some(30 * 86_400 * SECOND)).await.unwrap();
    eventually("what waits is moved", async || {
        let wish = ["queue", "move", &from.name, &to.name, "--holds", "--yes", "--json", "--mgmt-url"];
        let mut moving = program(node.url(), &[&wish[..], &[&node.management_url()]].concat());
        let output = spawn_blocking(move || moving.output().unwrap()).await.unwrap();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(output.status.success(), "{text} {}", String::from_utf8_lossy(&output.stderr));
        text.contains(r#""held":1"#)
    })
    .await;
    // A move that ends inside a level warns where a repetition would endanger the rest.
    for seconds in [600, 601, 602] {
        backend.publish(&job(&from), Some(seconds * SECOND)).await.unwrap();
    }
    let operate: Arc<dyn Operate> =
        Arc::new(RabbitMqBackend::with_options(node.url(), with_hold_queues()).await.unwrap());
    let one = Move::new(&from.name, to.clone()).limit(1);
    api.refreshed().await.unwrap();
    let report = relocate(&operate, Some(&api), &one, &OperationProgress::default()).await.unwrap();
    assert_eq!((report.held, report.remaining), (1, 2), "{report:?}");
    let counts_reads = ["4.0", "4.1", "4.2"].contains(&&node.ctl(&["version"]).await[..3]);
    assert_eq!(report.refused.is_some_and(|why| why.contains("counts as a delivery")), counts_reads);
    let holds = node.queues().await;
    assert!(!holds.iter().any(|name| name.starts_with("waits.to.deferred.")), "{holds:?}");

    // A delay of five seconds passes through a level that has only an exchange.
    let passed = quorum("waits.passed");
    backend.declare(std::slice::from_ref(&passed)).await.unwrap();
    backend.publish(&job(&passed), Some(5 * SECOND)).await.unwrap();
    let admin = Admin::new(node.url());
    eventually("it has waited", async || admin.ready(&passed.name).await == 1).await;
    admin.delete(&passed.name).await;

    // The job for `gone` is due but unroutable.
    eventually("only what holds no job is pruned", async || {
        clean_up(&backend, &api, false).await.unwrap().deleted.contains(&passed.name)
    })
    .await;
    assert!(node.queues().await.iter().any(|name| name.starts_with("waits.gone.delay.")));
    let exchanges = node.ctl(&["-q", "list_exchanges", "name"]).await;
    assert!(exchanges.contains("waits.gone.delay.") && !exchanges.contains("waits.passed"), "{exchanges}");
}

/// Returns true if any hold queue of `queue` has messages.
async fn held(node: &Node, queue: &str) -> bool {
    let listed = node.ctl(&["list_queues", "name", "messages"]).await;
    let holds = listed.lines().filter(|line| line.starts_with(&format!("{queue}.deferred.")));
    holds.map(|line| line.rsplit('\t').next().unwrap_or_default()).any(|count| count != "0")
}
