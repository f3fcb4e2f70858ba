//! Tests of compatibility with the queues and user permissions of an older queuey version.

use lapin::types::AMQPValue::{LongLongInt, LongString};
use queuey::{DeadLetterMode, operate::Operate, prelude::*, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, Node, captured, eventually, queue_set, shared_broker, unique};
use queuey_core::Settlement;
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, clear, connect, dead, drain, job, next, table};

/// The older version gave these queues a dead-letter route even with `DeadLetterMode::Reject`.
#[tokio::test]
async fn queues_with_the_old_route_are_opened_with_a_warning() {
    let url = shared_broker();
    let (log, _guard) = captured();
    let admin = Admin::new(&url);
    let quorum = simple_queue(unique("older", "quorum")).kind(QueueKind::Quorum);
    let expiring = simple_queue(unique("older", "expiring")).max_priority(0).dead_letter_expired(true);
    for (queue, mut arguments) in [
        (&quorum, vec![("x-queue-type", LongString("quorum".into())), ("x-delivery-limit", LongLongInt(40))]),
        (&expiring, vec![("x-queue-type", LongString("classic".into()))]),
    ] {
        arguments.push(("x-dead-letter-exchange", LongString("".into())));
        arguments.push(("x-dead-letter-routing-key", LongString(dead(&queue.name).into())));
        admin.declare(&queue.name, table(&arguments)).await.unwrap();
    }
    let options = RabbitMqOptions::default().dead_letters(DeadLetterMode::Reject);
    let (backend, _) = connect(&url, options).await;
    for queue in [&quorum, &expiring] {
        backend.declare(std::slice::from_ref(queue)).await.unwrap();
        let mut stream = backend.consume(queue).await.unwrap();
        backend.publish(&job(queue, "a"), None).await.unwrap();
        assert_eq!(drain(&mut stream, 1).await, ["a"]);
        assert_eq!(log.lines_with(&["WARN", "dead-letter policy", "older version", &queue.name]), 1);
        // The dead-letter queue must exist, because the broker would otherwise drop rejected jobs.
        backend.publish(&job(queue, "b"), None).await.unwrap();
        let (cause, reason) = (DeadLetterCause::Fatal, "a test".to_owned());
        next(&mut stream).await.settle(Settlement::DeadLetter { cause, reason }).await.unwrap();
        backend.flush(queue).await.unwrap();
        eventually("the dead letter is there", async || admin.ready(&dead(&queue.name)).await == 1).await;
    }
    clear(&backend, &admin, &[&quorum.name, &expiring.name], &[]).await;
}

queue_set!(Set { Work: |queue| queue.kind(QueueKind::Quorum) });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

#[tokio::test]
async fn a_quorum_queue_never_falls_back_to_hold_queues() {
    let node = Node::start().await;
    let own = format!(r"^(amq\.default|{}(\.dead|\.deferred\..*)?)$", Set::Work.name().replace('.', r"\."));
    node.ctl(&["add_user", "older", "secret"]).await;
    node.ctl(&["set_permissions", "older", &own, &own, &own]).await;
    let url = node.url().replace("guest:guest", "older:secret");
    let (backend, _) = connect(&url, queuey_broker_tests::with_hold_queues()).await;
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let error = producer.enqueue_after(&Task, SECOND).await.expect_err("delayed");
    assert!(matches!(error, queuey::Error::AccessRefused { .. }), "{error}");
    let handler = FnHandler::<Task, _>::new(async |_, _| Ok(()));
    let error = Worker::<Set>::builder(backend).handler(handler).build().await.expect_err("built");
    assert!(error.to_string().contains(&format!("write to `{}`", Set::Work.name())), "{error}");
}

#[tokio::test]
async fn declaring_a_quorum_queue_logs_nothing_about_deferrals() {
    let node = Node::start().await;
    let (log, _guard) = captured();
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    backend.declare(&[simple_queue("quiet").kind(QueueKind::Quorum)]).await.unwrap();
    assert_eq!(log.lines_with(&["INFO", "deferred"]), 0, "{}", log.text());
}

/// A queue that was migrated from classic to quorum also has a classic dead-letter queue.
#[tokio::test(flavor = "multi_thread")]
async fn a_plan_names_dead_letters_that_are_not_replicated() {
    let url = shared_broker();
    let admin = Admin::new(&url);
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let queue = simple_queue(unique("older", "dead")).kind(QueueKind::Quorum);
    admin.declare(&dead(&queue.name), Default::default()).await.unwrap();
    backend.declare(std::slice::from_ref(&queue)).await.unwrap();
    let [work, letters] = &backend.inspect(&queue).await.unwrap()[..] else { panic!("two queues") };
    assert_eq!((work.drawback.as_deref(), &letters.differences[..]), (None, &[][..]));
    assert!(letters.drawback.as_ref().is_some_and(|drawback| drawback.contains("not replicated")));
    clear(&backend, &admin, &[&queue.name], &[]).await;
}

#[tokio::test]
async fn a_slow_link_is_announced_with_the_golden_arguments() {
    let url = shared_broker();
    let golden: serde_json::Value =
        serde_json::from_str(include_str!("../../../wire/golden/slow_link.json")).unwrap();
    let mut arguments = lapin::types::FieldTable::default();
    for (name, value) in golden["arguments"].as_object().unwrap() {
        let text = || LongString(value.as_str().unwrap().into());
        arguments.insert(name.as_str().into(), value.as_i64().map_or_else(text, LongLongInt));
    }
    let (admin, queue) = (Admin::new(&url), unique("older", "control.slow"));
    admin.declare(&queue, arguments).await.unwrap();
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let time = std::time::Duration::from_millis(golden["arguments"]["x-expires"].as_u64().unwrap());
    backend.cancel_streams().announce(&queue, time).await.unwrap();
    backend.close().await.unwrap();
    admin.delete(&queue).await;
}
