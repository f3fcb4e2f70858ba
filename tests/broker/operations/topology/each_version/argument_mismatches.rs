//! Tests of queues that already exist with different arguments.

use std::{
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Instant,
};

use lapin::{
    BasicProperties,
    types::{AMQPValue, FieldTable},
};
use queuey::{Error, Result, prelude::*};
use queuey_broker_tests::{
    Admin, Proxy, Running, captured, eventually, queue_set, shared_broker, unique, until, with_hold_queues,
};
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, SLACK, clear, connect, dead, drain, hold, job, table};

#[derive(Debug, PartialEq)]
struct Mismatch {
    queue: String,
    argument: String,
    found: Option<String>,
    wanted: String,
}

impl Mismatch {
    fn new(queue: &str, argument: &str, found: &str, wanted: &str) -> Self {
        let (queue, argument) = (queue.to_owned(), argument.to_owned());
        Mismatch { queue, argument, found: Some(found.to_owned()), wanted: wanted.to_owned() }
    }

    fn of(error: &Error) -> Self {
        match error {
            Error::QueueMismatch { queue, argument, found, wanted } => Mismatch {
                queue: queue.clone(),
                argument: argument.clone(),
                found: found.clone(),
                wanted: wanted.clone(),
            },
            other => panic!("{other}"),
        }
    }
}

mod at_start {
    use super::*;

    queue_set!(Set {
        Priority,
        Ttl: |queue| queue.message_ttl(60 * SECOND).dead_letter_expired(false),
        Durable,
        Dead,
        Healthy
    });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Healthy, name = "task")]
    struct Task;

    /// Declares one conflicting queue per kind of mismatch, and returns the expected errors.
    async fn make(admin: &Admin) -> [(Set, Mismatch); 4] {
        let priority = |level: i32| ("x-max-priority", AMQPValue::LongInt(level));
        let ttl = ("x-message-ttl", AMQPValue::LongInt(5_000));
        let dead = dead(Set::Dead.name());
        admin.declare(Set::Priority.name(), FieldTable::default()).await.unwrap();
        admin.declare(Set::Ttl.name(), table(&[priority(10), ttl.clone()])).await.unwrap();
        admin.declare_transient(Set::Durable.name(), table(&[priority(10)])).await.unwrap();
        admin.declare(&dead, table(&[ttl])).await.unwrap();
        [
            (Set::Priority, Mismatch::new(Set::Priority.name(), "x-max-priority", "none", "10")),
            (Set::Ttl, Mismatch::new(Set::Ttl.name(), "x-message-ttl", "5000", "60000")),
            (Set::Durable, Mismatch::new(Set::Durable.name(), "durable", "false", "true")),
            (Set::Dead, Mismatch::new(&dead, "x-message-ttl", "5000", "none")),
        ]
    }

    async fn build(backend: &Arc<RabbitMqBackend>, queues: &[Set]) -> Result<Worker<Set>> {
        let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
        Worker::<Set>::builder(backend.clone()).handler(handler).queues(queues).build().await
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_mismatch_at_start_fails_with_both_values_and_is_not_retried() {
        let url = shared_broker();
        let admin = Admin::new(&url);
        let made = make(&admin).await;
        let proxy = Proxy::start(&url).await;
        let (backend, events) = connect(proxy.url(), RabbitMqOptions::default()).await;
        for (queue, mismatch) in &made {
            let start = Instant::now();
            let error = build(&backend, &[Set::Healthy, *queue]).await.expect_err("built");
            assert_eq!(Mismatch::of(&error), *mismatch);
            assert!(start.elapsed() < 5 * SECOND + SLACK);
            let text = error.to_string();
            for word in [&mismatch.queue, &mismatch.argument, &mismatch.wanted] {
                assert!(text.contains(word), "{text}");
            }
        }
        let error = Producer::<Set>::new(backend.clone()).await.expect_err("made");
        assert_eq!(Mismatch::of(&error), made[0].1);
        // The same backend serves the matching queue, without further declares.
        let declares = || proxy.frames().iter().filter(|frame| frame.name == "queue.declare").count();
        let worker = Running::start_built(build(&backend, &[Set::Healthy]).await.unwrap());
        let before = declares();
        Producer::<Set>::new_undeclared(backend.clone()).enqueue(&Task).await.unwrap();
        worker.until_ended(1).await;
        assert_eq!((declares(), events.lost()), (before, 0));
        worker.stop().await;
        let names: Vec<_> = Set::all().iter().map(QueueSet::name).collect();
        clear(&backend, &admin, &names, &[]).await;
    }
}

/// The broker truncates its error text, which includes the queue name, to 255 bytes.
#[tokio::test(flavor = "multi_thread")]
async fn a_mismatch_reports_the_wanted_value_for_long_queue_names() {
    let url = shared_broker();
    let (admin, (backend, _)) = (Admin::new(&url), connect(&url, RabbitMqOptions::default()).await);
    for length in [100, 115, 130, 145, 160, 235] {
        let mut name = unique("arguments", "long.");
        name.extend(std::iter::repeat_n('q', length - name.len()));
        admin.declare(&name, table(&[("x-max-priority", AMQPValue::LongInt(123))])).await.unwrap();
        let error = backend.declare(&[simple_queue(&name)]).await.expect_err("declared");
        let Mismatch { queue, argument, found, wanted } = Mismatch::of(&error);
        assert_eq!((queue, &*argument, &*wanted), (name.clone(), "x-max-priority", "10"), "{length}");
        // The value is either complete or absent.
        assert!(found.as_deref().is_none_or(|found| found == "123"), "{length}: {found:?}");
        admin.delete(&name).await;
    }
    clear(&backend, &admin, &[], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_mismatched_arguments_are_reported_together() {
    let url = shared_broker();
    let (admin, (backend, events)) = (Admin::new(&url), connect(&url, RabbitMqOptions::default()).await);
    let config = simple_queue(unique("arguments", "several"));
    let arguments = [("x-max-priority", AMQPValue::LongInt(3)), ("x-message-ttl", AMQPValue::LongInt(5_000))];
    admin.declare_transient(&config.name, table(&arguments)).await.unwrap();
    let text = backend.declare(std::slice::from_ref(&config)).await.expect_err("declared").to_string();
    for difference in [
        "`durable` (wanted true, found false)",
        "`x-max-priority` (wanted 10, found 3)",
        "`x-message-ttl` (wanted none, found 5000)",
    ] {
        assert!(text.contains(difference), "{text}");
    }
    assert_eq!(events.lost(), 0);
    clear(&backend, &admin, &[&config.name], &[]).await;
}

mod kinds {
    use queuey::rabbitmq_settings::TopologyMode::{Assume, Declare, Verify};

    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_start_names_each_work_queue_of_another_kind_in_every_mode() {
        let url = shared_broker();
        let (admin, (operator, _)) = (Admin::new(&url), connect(&url, RabbitMqOptions::default()).await);
        let [first, second, quorum, renamed] =
            ["first", "second", "quorum", "renamed"].map(|it| unique("kinds", it));
        // The dead-letter queue and the drained queue of `renamed` are classic.
        admin.declare(&dead(&renamed), FieldTable::default()).await.unwrap();
        let successor = QueueConfig::new(&renamed).drains(&first);
        let existing = [
            simple_queue(&first),
            simple_queue(&second).max_priority(0),
            QueueConfig::new(&quorum),
            successor.clone(),
        ];
        operator.declare(&existing).await.unwrap();
        for mode in [Declare, Verify, Assume] {
            let (backend, events) = connect(&url, RabbitMqOptions::default().topology(mode)).await;
            let wrong = [
                QueueConfig::new(&first),
                QueueConfig::new(&renamed),
                QueueConfig::new(&second),
                simple_queue(&quorum),
            ];
            let error = backend.declare(&wrong).await.expect_err("declared");
            let Error::KindMismatch { queues } = &error else { panic!("{mode:?}: {error}") };
            let found = [(&first, "classic"), (&second, "classic"), (&quorum, "quorum")];
            assert_eq!(*queues, found.map(|(name, kind)| (name.clone(), kind.to_owned())), "{mode:?}");
            backend.declare(std::slice::from_ref(&successor)).await.unwrap();
            backend.declare(&existing).await.unwrap();
            assert_eq!(events.lost(), 0);
            backend.close().await.unwrap();
        }
        clear(&operator, &admin, &[&first, &second, &quorum, &renamed], &[]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_classic_queue_with_a_ttl_keeps_expired_jobs_unless_it_exists_without_a_route() {
    let url = shared_broker();
    let (admin, (backend, _)) = (Admin::new(&url), connect(&url, RabbitMqOptions::default()).await);
    let [new, old] =
        ["new", "old"].map(|name| simple_queue(unique("expiring", name)).message_ttl(SECOND / 10));
    let arguments = [("x-max-priority", AMQPValue::LongInt(10)), ("x-message-ttl", AMQPValue::LongInt(100))];
    admin.declare(&old.name, table(&arguments)).await.unwrap();
    let insisting = backend.declare(&[old.clone().dead_letter_expired(true)]).await;
    assert!(matches!(insisting, Err(Error::QueueMismatch { .. })), "{insisting:?}");
    backend.declare(&[new.clone(), old.clone()]).await.unwrap();
    backend.publish(&job(&new, "late"), None).await.unwrap();
    eventually("it is kept", || async { admin.ready(&dead(&new.name)).await == 1 }).await;
    clear(&backend, &admin, &[&new.name, &old.name], &[]).await;
}

mod at_a_reconnect {
    use super::*;

    queue_set!(Set { Changed, Healthy });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Changed, name = "changed")]
    struct OnChanged;

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Healthy, name = "healthy")]
    struct OnHealthy;

    #[tokio::test]
    async fn a_mismatch_at_a_reconnect_is_logged_and_other_queues_keep_running() {
        let url = shared_broker();
        let (log, _guard) = captured();
        let (admin, proxy) = (Admin::new(&url), Proxy::start(&url).await);
        let (backend, _) = connect(proxy.url(), RabbitMqOptions::default()).await;
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        let worker = Worker::<Set>::builder(backend.clone())
            .handler(FnHandler::<OnChanged, _>::new(async |_, _| Ok(())))
            .handler(FnHandler::<OnHealthy, _>::new(async |_, _| Ok(())));
        let worker = Running::start(worker).await;
        let (changed, healthy) = (Set::Changed.name(), Set::Healthy.name());
        let consuming = async |queues: &[&str]| {
            eventually("these are consumed", || async { backend.health().await.consuming == queues }).await;
        };
        consuming(&[changed, healthy]).await;

        proxy.refuse_new().await;
        proxy.cut();
        admin.delete(changed).await;
        admin.declare(changed, table(&[("x-max-priority", AMQPValue::LongInt(3))])).await.unwrap();
        proxy.accept_new().await;
        eventually("it is suspended", || async { !backend.health().await.suspended.is_empty() }).await;
        consuming(&[healthy]).await;
        let suspended = backend.health().await.suspended;
        assert_eq!(suspended.len(), 1);
        assert_eq!(suspended[0].0, changed);
        for word in ["x-max-priority", "wanted 10", "found 3"] {
            assert!(suspended[0].1.contains(word), "{suspended:?}");
            assert!(log.lines_with(&["ERROR", changed, word]) > 0, "{}", log.text());
        }
        for jobs in 1..=5 {
            producer.enqueue(&OnHealthy).await.unwrap();
            worker.until_ended(jobs).await;
        }
        // The error is logged once per connection and once for the consumer, regardless of retries.
        let asked = || proxy.frames().iter().filter(|frame| frame.name == "queue.declare").count();
        let before = asked();
        until("it is asked for again", || asked() >= before + 4).await;
        assert!(log.lines_with(&["ERROR", changed]) <= 3, "{}", log.text());

        admin.delete(changed).await;
        consuming(&[changed, healthy]).await;
        assert_eq!(backend.health().await.suspended, []);
        producer.enqueue(&OnChanged).await.unwrap();
        worker.until_ended(6).await;
        worker.stop().await;
        clear(&backend, &admin, &[changed, healthy], &[]).await;
    }
}

mod migration {
    use super::*;

    /// Switches the queue configuration from the old release to the new release.
    static SECOND_RELEASE: AtomicBool = AtomicBool::new(false);

    queue_set!(Set { Work: |queue| if SECOND_RELEASE.load(SeqCst) { queue.max_priority(3) } else { queue } });

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "task")]
    struct Task {
        fails: bool,
    }

    fn worker(backend: &Arc<RabbitMqBackend>) -> WorkerBuilder<Set> {
        let handler = FnHandler::<Task, _>::new(async |job, _| match job.fails {
            true => Err(JobError::fatal_msg("broken")),
            false => Ok(()),
        });
        Worker::<Set>::builder(backend.clone()).handler(handler)
    }

    /// Follows the migration steps in docs/operating/runbook.md.
    #[tokio::test(flavor = "multi_thread")]
    async fn the_documented_migration_loses_nothing() {
        let url = shared_broker();
        let admin = Admin::new(&url);
        let (queue, held) = (Set::Work.name(), hold(Set::Work.name(), 2 * SECOND));
        let (first, _) = connect(&url, with_hold_queues()).await;
        let producer = Producer::<Set>::new(first.clone()).await.unwrap();
        for _ in 0..3 {
            producer.enqueue_after(&Task { fails: false }, 2 * SECOND).await.unwrap();
            producer.enqueue(&Task { fails: false }).await.unwrap();
        }
        producer.enqueue(&Task { fails: true }).await.unwrap();
        let old = Running::start(worker(&first)).await;
        // 1. The producers stop.
        // 2. The workers empty the queue and its hold queues. Polling keeps a hold queue from expiring,
        //    so wait only until it is empty.
        eventually("nothing is held", || async { admin.ready(&held).await == 0 }).await;
        eventually("the queue is empty", || async { admin.ready(queue).await == 0 }).await;
        old.until_ended(7).await;
        // 3. The workers stop, and the queue is deleted.
        old.stop().await;
        first.close().await.unwrap();
        SECOND_RELEASE.store(true, SeqCst);
        let (second, _) = connect(&url, with_hold_queues()).await;
        let early = worker(&second).build().await.expect_err("built");
        assert_eq!(Mismatch::of(&early), Mismatch::new(queue, "x-max-priority", "10", "3"));
        admin.delete(queue).await;
        // 4. The new version starts.
        let new = Running::start(worker(&second)).await;
        let producer = Producer::<Set>::new(second.clone()).await.unwrap();
        producer.enqueue(&Task { fails: true }).await.unwrap();
        new.until_ended(1).await;
        new.stop().await;
        assert_eq!(admin.ready(&dead(queue)).await, 2, "dead letters of both releases");
        clear(&second, &admin, &[queue], &[2 * SECOND]).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_queue_without_priorities_is_taken_over_with_priority_zero() {
        let url = shared_broker();
        let (admin, (backend, _)) = (Admin::new(&url), connect(&url, RabbitMqOptions::default()).await);
        let config = simple_queue(unique("arguments", "taken_over")).max_priority(0);
        admin.declare(&config.name, FieldTable::default()).await.unwrap();
        let body = job(&config, "old").to_bytes();
        admin.publish(&config.name, &body, BasicProperties::default().with_delivery_mode(2)).await;
        backend.declare(std::slice::from_ref(&config)).await.unwrap();
        backend.publish(&job(&config, "new"), None).await.unwrap();
        let mut stream = backend.consume(&config).await.unwrap();
        assert_eq!(drain(&mut stream, 2).await, ["old", "new"]);
        clear(&backend, &admin, &[&config.name], &[]).await;
    }
}

mod transient {
    use queuey::{Error, prelude::*};
    use queuey_broker_tests::{Node, node_release, require, unique};
    use queuey_tests::simple_queue;

    use crate::fixtures::backend_and_jobs::connect;

    /// Official packages of RabbitMQ 4.3 have this setting by default. The system's installation may not know it.
    #[tokio::test(flavor = "multi_thread")]
    async fn a_queue_that_is_not_durable_is_refused_with_what_to_do() {
        require(node_release() != "host", "RabbitMQ 4.3");
        let options = Node::options().conf("deprecated_features.permit.transient_nonexcl_queues = false");
        let node = options.start().await;
        let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
        let queue = simple_queue(unique("arguments", "transient"));
        let error = backend.declare(&[queue.clone().durable(false)]).await.expect_err("declared");
        let Error::InvalidQueue { why, .. } = &error else { panic!("{error}") };
        assert!(why.contains("set `durable = true`"), "{why}");
        backend.declare(&[queue]).await.unwrap();
    }
}
