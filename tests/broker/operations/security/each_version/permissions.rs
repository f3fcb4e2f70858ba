//! Tests of missing broker permissions and of credential rotation.

use std::{collections::BTreeSet, sync::Mutex};

use queuey::{
    Error, Result,
    prelude::*,
    rabbitmq_settings::{Credentials, TopologyMode},
};
use queuey_broker_tests::{
    Admin, ClosedPort, Node, Running, eventually, queue_set, unique, until, with_hold_queues,
};
use queuey_core::DeliveryStream;
use queuey_ops::{Severity, examine_all};
use queuey_tests::simple_queue;
use tokio::sync::Notify;

use crate::{
    command_line::{run, run_for},
    fixtures::backend_and_jobs::{SECOND, connect, hold, job},
};

queue_set!(Set { Handled, Bare });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Handled, name = "task")]
struct Task;

/// Creates a user with these permission patterns, and returns a URL with its login.
async fn user(node: &Node, name: &str, [configure, write, read]: [&str; 3]) -> String {
    node.ctl(&["add_user", name, "secret"]).await;
    node.ctl(&["set_permissions", name, configure, write, read]).await;
    node.url().replace("guest:guest", &format!("{name}:secret"))
}

async fn build(backend: &Arc<RabbitMqBackend>) -> Result<Worker<Set>> {
    let handler = FnHandler::<Task, _>::new(async |_, ctx: JobContext| match ctx.deferrals {
        0 => Err(JobError::deferred(SECOND)),
        _ => Ok(()),
    });
    Worker::<Set>::builder(backend.clone()).handler(handler).build().await
}

async fn holds(node: &Node) -> BTreeSet<String> {
    node.queues().await.into_iter().filter(|name| name.contains(".deferred.")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn building_a_worker_fails_without_permission_to_declare_hold_queues() {
    let node = Node::start().await;
    // The user may declare only work queues and dead-letter queues.
    let limited = user(&node, "limited", [r"(Handled|Bare)(\.dead)?$", ".*", ".*"]).await;
    for mode in [TopologyMode::Declare, TopologyMode::Verify, TopologyMode::Assume] {
        let (backend, events) = connect(&limited, with_hold_queues().topology(mode)).await;
        let error = build(&backend).await.expect_err("built");
        let Error::AccessRefused { what } = &error else { panic!("{mode:?}: {error}") };
        for word in [Set::Handled.name(), ".deferred.*", "configure", "can't be delayed", "limited"] {
            assert!(what.contains(word), "{mode:?}: {what}");
        }
        // A plain enqueue still works, and a delayed enqueue returns an error.
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        producer.enqueue(&Task).await.unwrap();
        let error = producer.enqueue_after(&Task, SECOND).await.expect_err("held");
        assert!(matches!(error, Error::AccessRefused { .. }), "{mode:?}: {error}");
        assert_eq!(events.lost(), 0);
        backend.close().await.unwrap();
    }
    assert_eq!(holds(&node).await, BTreeSet::new());

    let free = user(&node, "free", [".*", ".*", ".*"]).await;
    let (backend, _) = connect(&free, with_hold_queues().topology(TopologyMode::Assume)).await;
    let worker = build(&backend).await.unwrap();
    assert!(holds(&node).await.is_subset(&BTreeSet::from([hold(Set::Handled.name(), SECOND)])));
    eventually("it is gone by itself", || async { holds(&node).await.is_empty() }).await;
    let worker = Running::start_built(worker);
    worker.until_ended(3).await;
    assert_eq!(worker.stats().deferred, 3);
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_documented_permissions_for_delay_levels_are_enough_and_the_doctor_checks_them() {
    let node = Node::options().management().start().await;
    let queues = [QueueKind::Classic, QueueKind::Quorum]
        .map(|kind| QueueConfig::new(format!("{kind:?}").to_lowercase()).kind(kind));
    let (configure, read) = (r"^(classic|quorum)(\.dead|\.delay\..*)?$", r"^(classic|quorum)(\.delay\..*)?$");
    let write = |bound: &str| format!(r"^(amq\.default|{bound}|(classic|quorum)\.delay\..*)$");
    // The doctor checks the user of the management API.
    let assert_doctor_says = async |code, expected: &str| {
        let with_spec = run_for(&node, &queues, &["doctor", "--json"]).await;
        let without = run(node.url(), &["doctor", "--json", "--mgmt-url", &node.management_url()]).await;
        for ran in [with_spec, without] {
            assert!(ran.code == code && ran.data.contains(expected), "{}{}", ran.data, ran.talk);
        }
    };
    let connect_with_write_on = async |bound: &str| {
        node.ctl(&["set_permissions", "guest", configure, &write(bound), read]).await;
        let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
        backend.declare(&queues).await.unwrap();
        backend
    };
    for (queue, other) in [(&queues[0], &queues[1]), (&queues[1], &queues[0])] {
        let backend = connect_with_write_on(&other.name).await;
        let error = backend.publish(&job(queue, "refused"), Some(SECOND)).await.expect_err("delayed");
        assert!(matches!(error, Error::AccessRefused { .. }), "{error}");
        assert_doctor_says(3, &format!("lacks `write` on `{}`:", queue.name)).await;
    }

    let (backend, admin) = (connect_with_write_on("classic|quorum").await, Admin::new(node.url()));
    assert_doctor_says(0, "has all required permissions").await;
    for queue in &queues {
        backend.publish(&job(queue, "delayed"), Some(SECOND)).await.unwrap();
    }
    for queue in &queues {
        eventually("the job is due", async || admin.ready(&queue.name).await == 1).await;
    }
    assert_doctor_says(0, "has all required permissions").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_may_not_bind_its_delay_levels_names_the_write_permission() {
    let node = Node::start().await;
    let url = user(&node, "unbound", [".*", r"^amq\.default$|\.delay\.", ".*"]).await;
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let error = build(&backend).await.expect_err("built").to_string();
    assert!(error.contains(&format!("write to `{}`", Set::Handled.name())), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ordered_queue_is_declared_even_if_its_shard_count_cannot_be_recorded() {
    let node = Node::start().await;
    let queue = simple_queue(unique("permissions", "counts")).kind(QueueKind::Quorum);
    let declare = async |url: &str, shards| {
        let (backend, events) = connect(url, RabbitMqOptions::default()).await;
        backend.declare(&[queue.clone().shards(shards)]).await.unwrap();
        assert_eq!(events.lost(), 0);
        backend
    };
    let counts =
        async |backend: &RabbitMqBackend| backend.shard_transport().shard_counts(&queue.name).await.unwrap();
    let all_but_the_record = "^(?!.*shard-counts$)";
    let limited = user(&node, "no-record", [all_but_the_record; 3]).await;
    assert_eq!(counts(&*declare(&limited, 1).await).await, [1]);
    let first = declare(node.url(), 2).await;
    // This user can still publish to the record.
    declare(&limited, 1).await;
    eventually("both are recorded", async || counts(&first).await == [2, 1]).await;

    node.memory_alarm(true).await;
    let blocked = declare(node.url(), 3).await;
    assert!(blocked.health().await.blocked.is_none());
    assert_eq!(counts(&blocked).await, [2, 1, 3]);
    node.memory_alarm(false).await;
    eventually("the count is recorded", async || counts(&blocked).await == counts(&first).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forbidden_operation_returns_access_refused() {
    let node = Node::start().await;
    let (work, other) =
        (simple_queue(unique("permissions", "work")), simple_queue(unique("permissions", "x")));
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    backend.declare(&[work.clone(), other.clone()]).await.unwrap();
    let may = |queue: &QueueConfig| format!("^({}|amq.default)", queue.name);
    let refused =
        |error: &Error| matches!(error, Error::AccessRefused { what } if what.contains("refused for user"));

    let mute = user(&node, "mute", [".*", "^$", ".*"]).await;
    let (backend, _) = connect(&mute, RabbitMqOptions::default()).await;
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    let error = backend.publish(&job(&work, "a"), None).await.expect_err("published");
    assert!(refused(&error), "{error}");

    let deaf = user(&node, "deaf", [".*", ".*", &may(&other)]).await;
    let (backend, events) = connect(&deaf, RabbitMqOptions::default()).await;
    backend.declare(&[work.clone(), other.clone()]).await.unwrap();
    let consumed: Result<DeliveryStream> = backend.consume(&work).await;
    let error = consumed.err().expect("consumed");
    assert!(refused(&error), "{error}");
    drop(backend.consume(&other).await.unwrap());

    let idle = user(&node, "idle", ["^$", ".*", ".*"]).await;
    let (backend, _) = connect(&idle, RabbitMqOptions::default()).await;
    let error = backend.declare(std::slice::from_ref(&work)).await.expect_err("declared");
    assert!(refused(&error), "{error}");
    assert_eq!(events.lost(), 0);
    assert_eq!(Admin::new(node.url()).ready(&work.name).await, 0);
}

/// A producer needs no permission on a queue: it publishes to the default exchange.
#[tokio::test(flavor = "multi_thread")]
async fn a_producer_in_verify_mode_needs_no_permission_on_its_queue() {
    let node = Node::start().await;
    let work = simple_queue(unique("permissions", "verified"));
    let (owner, _) = connect(node.url(), RabbitMqOptions::default()).await;
    owner.declare(std::slice::from_ref(&work)).await.unwrap();
    let producer = user(&node, "producer", ["^$", r"^amq\.default$", "^$"]).await;
    let verify = RabbitMqOptions::default().topology(TopologyMode::Verify);
    let (backend, _) = connect(&producer, verify).await;
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    backend.publish(&job(&work, "a"), None).await.unwrap();
    assert_eq!(Admin::new(node.url()).ready(&work.name).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_permission_takes_effect_on_the_next_connection() {
    let node = Node::start().await;
    let work = simple_queue(unique("permissions", "again"));
    let url = user(&node, "mailer", [".*", ".*", ".*"]).await;
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    let mut stream = backend.consume(&work).await.unwrap();
    node.ctl(&["set_permissions", "mailer", ".*", ".*", "^$"]).await;
    node.ctl(&["close_all_connections", "permission taken"]).await;
    eventually("it is suspended", || async {
        let health = backend.health().await;
        health.connected
            && health.consuming.is_empty()
            && health.suspended.iter().any(|queue| queue.0 == work.name)
    })
    .await;
    node.ctl(&["set_permissions", "mailer", ".*", ".*", ".*"]).await;
    node.ctl(&["close_all_connections", "permission given"]).await;
    eventually("it is consumed", || async {
        let health = backend.health().await;
        health.suspended.is_empty() && health.consuming == [work.name.clone()]
    })
    .await;
    backend.publish(&job(&work, "a"), None).await.unwrap();
    assert_eq!(crate::fixtures::backend_and_jobs::drain(&mut stream, 1).await, ["a"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_that_changes_needs_no_restart() {
    let node = Node::start().await;
    let work = simple_queue(unique("permissions", "rotated"));
    user(&node, "rotated", [".*", ".*", ".*"]).await;
    let password = Arc::new(Mutex::new(("secret", 0)));
    let known = password.clone();
    let options = RabbitMqOptions::default().credentials(move || {
        let mut known = known.lock().unwrap();
        known.1 += 1;
        let credentials = Credentials::new("rotated", known.0).valid_for(2 * SECOND);
        async move { Ok(credentials) }
    });
    // The URL has a wrong login, which the credentials callback overrides.
    let (backend, events) = connect(&node.url().replace("guest:guest", "nobody:wrong"), options).await;
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    let asked = || password.lock().unwrap().1;
    eventually("the password is renewed twice", async || asked() >= 3).await;
    backend.publish(&job(&work, "a"), None).await.unwrap();
    assert_eq!(events.lost(), 0);
    node.ctl(&["change_password", "rotated", "other"]).await;
    password.lock().unwrap().0 = "other";
    node.ctl(&["close_all_connections", "rotated"]).await;
    eventually("the loss is noticed", async || events.lost() > 0).await;
    backend.publish(&job(&work, "b"), None).await.unwrap();
    assert_eq!(Admin::new(node.url()).ready(&work.name).await, 2);
}

#[tokio::test]
async fn a_renewal_with_another_user_is_reported_once_for_each_connection() {
    let (log, _guard) = queuey_broker_tests::captured();
    let node = Node::start().await;
    // The user and the number of calls.
    let state = Arc::new(Mutex::new(("guest", 0)));
    let known = state.clone();
    let options = RabbitMqOptions::default().credentials(move || {
        let mut known = known.lock().unwrap();
        known.1 += 1;
        std::future::ready(Ok(Credentials::new(known.0, "guest").valid_for(SECOND)))
    });
    let (_backend, _) = connect(node.url(), options).await;
    for (user, warnings) in [("guest", 0), ("next-lease", 1)] {
        *state.lock().unwrap() = (user, 0);
        until("the password is renewed twice", || state.lock().unwrap().1 > 2).await;
        assert_eq!(log.lines_with(&["WARN", "another user"]), warnings, "{}", log.text());
    }
}

/// A connection that was replaced because it ran out of channels keeps its consumers and deliveries.
#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_connection_gets_new_passwords_as_well() {
    let node = Node::options().conf("channel_max = 128").start().await;
    // A flag that switches to non-expiring credentials, and the number of times that they were requested.
    let last = Arc::new(Mutex::new((false, 0)));
    let known = last.clone();
    let options = RabbitMqOptions::default().credentials(move || {
        let mut known = known.lock().unwrap();
        known.1 += u32::from(known.0);
        let credentials = Credentials::new("guest", "guest");
        let credentials = if known.0 { credentials } else { credentials.valid_for(2 * SECOND) };
        async move { Ok(credentials) }
    });
    let (backend, events) = connect(node.url(), options).await;
    let work = simple_queue(unique("permissions", "replaced"));
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    let mut stream = backend.consume(&work).await.unwrap();
    let connections = async || node.ctl(&["list_connections", "pid"]).await.matches('<').count();
    assert_eq!(connections().await, 2);
    let idle = simple_queue(unique("permissions", "idle"));
    backend.declare(std::slice::from_ref(&idle)).await.unwrap();
    let mut consumers = Vec::new();
    for _ in 0..80 {
        consumers.push(backend.consume(&idle).await.unwrap());
    }
    eventually("the connection is replaced", async || connections().await == 3).await;
    last.lock().unwrap().0 = true;
    eventually("each has its last password", async || last.lock().unwrap().1 == 3).await;
    backend.publish(&job(&work, "a"), None).await.unwrap();
    assert_eq!(crate::fixtures::backend_and_jobs::drain(&mut stream, 1).await, ["a"]);
    assert_eq!(events.lost(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_connection_for_a_shared_rate_gets_new_passwords_as_well() {
    let node = Node::start().await;
    let calls = Arc::new(Mutex::new(0));
    let counted = calls.clone();
    // Only the login after the backend's own two expires.
    let options = RabbitMqOptions::default().credentials(move || {
        let mut calls = counted.lock().unwrap();
        *calls += 1;
        let credentials = Credentials::new("guest", "guest");
        std::future::ready(Ok(if *calls == 3 { credentials.valid_for(2 * SECOND) } else { credentials }))
    });
    let (backend, _) = connect(node.url(), options).await;
    let work = queuey_tests::shared_rate(simple_queue(unique("permissions", "rates")), "1/s");
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    let _stream = backend.consume(&work).await.unwrap();
    let _subscription = backend.permit_transport().join_permits(&work).await.unwrap();
    eventually("the password is renewed", async || *calls.lock().unwrap() == 4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn health_and_a_metric_name_a_permit_queue_that_the_worker_may_not_read() {
    queue_set!(Limited { Work: |queue| queuey_tests::shared_rate(queue, "10/s") });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Limited::Work, name = "call")]
    struct Call;
    let node = Node::start().await;
    queuey_tests::Scraped::begin();
    let url = user(&node, "unpermitted", [".*", ".*", r"^(?!.*rate-permits)"]).await;
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let build = || {
        let builder = Worker::<Limited>::builder(backend.clone()).observer(queuey::metrics::Metrics::new());
        builder.handler(FnHandler::<Call, _>::new(async |_, _| Ok(()))).build()
    };
    assert!(matches!(build().await, Err(Error::AccessRefused { .. })));
    node.ctl(&["set_permissions", "unpermitted", ".*", ".*", ".*"]).await;
    let built = build().await.unwrap();
    node.ctl(&["set_permissions", "unpermitted", ".*", ".*", r"^(?!.*rate-permits)"]).await;
    let worker = Running::start_built(built);
    Producer::<Limited>::new(backend).await.unwrap().enqueue(&Call).await.unwrap();
    let detail = || worker.handle.health().checks.pop().unwrap().detail;
    let stalled = || {
        let labels = [Limited::Work.name(), r#"reason="permits""#];
        queuey_tests::Scraped::now().sum("queuey_queue_stalled", &labels)
    };
    eventually("the stall is reported", async || stalled() == 1.0).await;
    assert!(detail().starts_with("no job starts") && detail().contains("rate-permits"), "{}", detail());
    assert!(worker.handle.health().ready);
    node.ctl(&["set_permissions", "unpermitted", ".*", ".*", ".*"]).await;
    worker.until_ended(1).await;
    eventually("the stall has ended", async || stalled() == 0.0 && detail().is_empty()).await;
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_that_may_not_read_the_cancel_log_lets_no_cancellation_succeed() {
    queue_set!(Shop { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Shop::Work, name = "call")]
    struct Call;
    let node = Node::start().await;
    let narrow = user(&node, "narrow", [".*", ".*", r"^(?!.*\.(cancel|packs)$)"]).await;
    let builder = async |url: &str| {
        let builder = Worker::<Shop>::builder(queuey::connect(url).await.unwrap());
        builder.handler(FnHandler::<Call, _>::new(async |_, _| Ok(())))
    };
    let producer = Producer::<Shop>::new(queuey::connect(node.url()).await.unwrap()).await.unwrap();
    let but_logs = r"^(?!.*\.(control|cancel|packs|former-names)$)";
    let unaware = user(&node, "unaware", [but_logs; 3]).await;
    drop(builder(&unaware).await.build().await.unwrap());
    assert!(!node.log().await.contains("refused for user 'unaware'"));
    drop(builder(&narrow).await.control(true).build().await.unwrap());
    assert!(matches!(producer.cancel_tag("tag").await, Err(Error::CannotCancel(_))));

    drop(builder(node.url()).await.control(true).build().await.unwrap());
    let deaf = user(&node, "deaf", [".*", ".*", r"^(?!.*\.control$)"]).await;
    for url in [&narrow, &unaware, &deaf] {
        for builder in [builder(url).await, builder(url).await.control(true)] {
            let refused = builder.build().await.expect_err(url);
            assert!(matches!(&refused, Error::AccessRefused { what } if what.contains("`control(false)`")));
        }
    }
    drop(builder(&unaware).await.control(false).build().await.unwrap());

    // The permission to read is enough.
    let reader = user(&node, "reader", [but_logs, but_logs, ".*"]).await;
    for builder in [builder(&reader).await, builder(&reader).await.control(true)] {
        producer.cancel(producer.enqueue(&Call).await.unwrap()).await.unwrap();
        let worker = Running::start(builder).await;
        worker.until_ended(1).await;
        assert_eq!(worker.stats().cancelled, 1);
        worker.stop().await;
    }

    // A doctor that may not read the log sees no worker, which is a warning.
    let worker = Running::start(builder(node.url()).await).await;
    let backend = RabbitMqBackend::connect(&deaf).await.unwrap();
    let admin = Admin::new(node.url());
    eventually("the worker consumes", async || admin.queue(Shop::Work.name()).await.unwrap().consumers > 0)
        .await;
    let findings = examine_all(&backend, None, &[Shop::Work.config()], None).await;
    assert!(
        findings.iter().any(|it| (it.severity, it.about) == (Severity::Warning, "workers")),
        "{findings:?}"
    );
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_and_a_wait_for_running_jobs_need_no_permission_for_locks() {
    let node = Node::start().await;
    let required =
        r"^amq\.default$|(Handled|Bare)(\.dead|\.deferred\..*)?$|control(\.cancel|\.packs|\.slow)?$";
    let url = user(&node, "limited", [required; 3]).await;
    let (backend, _) = connect(&url, with_hold_queues()).await;
    let may_end = Arc::new(Notify::new());
    let handler = FnHandler::<Task, _>::with(may_end.clone(), async |may_end: Arc<Notify>, _, _| {
        may_end.notified().await;
        Ok(())
    });
    let worker = Running::start(Worker::<Set>::builder(backend.clone()).control(true).handler(handler)).await;
    Producer::<Set>::new_undeclared(backend).enqueue(&Task).await.unwrap();
    until("the job runs", || worker.stats().in_flight == 1).await;

    let (queue, closed) = (Set::Handled.name(), ClosedPort::new());
    let without_api = ["--mgmt-url", &format!("http://{}", closed.address())];
    let exits_with = async |code, arguments: &[&str]| {
        run(&url, &[&["queue"], arguments, &without_api].concat()).await.code == code
    };
    eventually("the worker confirms the pause", async || exits_with(0, &["pause", queue, "--yes"]).await)
        .await;
    assert!(exits_with(3, &["wait", queue, "--empty", "--timeout", "1s"]).await);
    may_end.notify_one();
    assert!(exits_with(0, &["wait", queue, "--empty", "--timeout", "60s"]).await);
    worker.stop().await;
    let log = node.log().await;
    assert_eq!(log.lines().find(|line| line.contains(&format!("{queue}.run-"))), None);
}
