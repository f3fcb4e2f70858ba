//! Reproduces the job losses listed in docs/reference/guarantees.md. The broker's own moves between queues are
//! at-most-once and unconfirmed.

use std::time::Duration;

use queuey::{
    Backend, DeadLetterMode, RabbitMqOptions, job_handling::DeadLetterCause, queue_settings::QueueKind,
};
use queuey_broker_tests::{Admin, Node, eventually, shared_broker, unique, with_hold_queues};
use queuey_core::Settlement;
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, clear, connect, dead, drain, hold, job, next};

/// A delay that is long enough to observe the job in its hold queue.
const WAIT: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_job_is_lost_if_its_classic_queue_is_missing_when_it_is_due() {
    let url = shared_broker();
    let (admin, work) = (Admin::new(&url), simple_queue(unique("losses", "held")));
    let (backend, _) = connect(&url, with_hold_queues()).await;
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    backend.publish(&job(&work, "a"), Some(WAIT)).await.unwrap();
    admin.delete(&work.name).await;
    let held = hold(&work.name, WAIT);
    assert_eq!(admin.ready(&held).await, 1, "it waits");
    eventually("the hold is over", async || admin.ready(&held).await == 0).await;
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    // Only the second job arrives.
    backend.publish(&job(&work, "b"), Some(WAIT)).await.unwrap();
    let mut stream = backend.consume(&work).await.unwrap();
    assert_eq!(drain(&mut stream, 1).await, ["b"]);
    drop(stream);
    clear(&backend, &admin, &[&work.name], &[WAIT]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_job_is_lost_if_the_dead_letter_queue_is_missing() {
    let url = shared_broker();
    let (admin, (backend, _)) = (Admin::new(&url), connect(&url, RabbitMqOptions::default()).await);
    for kind in [QueueKind::Classic, QueueKind::Quorum] {
        let work = simple_queue(unique("losses", &format!("{kind:?}"))).kind(kind);
        let work = work.message_ttl(SECOND).dead_letter_expired(true);
        let (dead, there) = (dead(&work.name), async || admin.ready(&work.name).await);
        backend.declare(std::slice::from_ref(&work)).await.unwrap();
        admin.delete(&dead).await;
        backend.publish(&job(&work, "a"), None).await.unwrap();
        eventually("it has expired", async || there().await == 0).await;
        backend.declare(std::slice::from_ref(&work)).await.unwrap();
        // Only the second job becomes a dead letter.
        backend.publish(&job(&work, "b"), None).await.unwrap();
        eventually("it is kept", async || admin.ready(&dead).await == 1 && there().await == 0).await;
        let kept = admin.take_all(&dead).await;
        assert!(kept.len() == 1 && String::from_utf8_lossy(&kept[0].body).contains(r#""b""#), "{kept:?}");
        admin.delete_all(&work.name, &[]).await;
    }
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_job_is_lost_without_a_dead_letter_route() {
    let url = shared_broker();
    let (admin, work) = (Admin::new(&url), simple_queue(unique("losses", "rejected")));
    let (backend, _) = connect(&url, RabbitMqOptions::default().dead_letters(DeadLetterMode::Reject)).await;
    backend.declare(std::slice::from_ref(&work)).await.unwrap();
    backend.publish(&job(&work, "a"), None).await.unwrap();
    let mut stream = backend.consume(&work).await.unwrap();
    let broken = Settlement::DeadLetter { cause: DeadLetterCause::Fatal, reason: "broken".into() };
    next(&mut stream).await.settle(broken).await.unwrap();
    drop(stream);
    // Closing would requeue the job if it were still unsettled.
    backend.close().await.unwrap();
    assert_eq!((admin.ready(&work.name).await, admin.exists(&dead(&work.name)).await), (0, false));
    admin.delete(&work.name).await;
}

mod extra {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_non_durable_queue_is_lost_in_a_broker_restart() {
        let node = Node::start().await;
        let (admin, (backend, _)) =
            (Admin::new(node.url()), connect(node.url(), RabbitMqOptions::default()).await);
        let durable = simple_queue(unique("losses", "durable"));
        let transient = simple_queue(unique("losses", "transient")).durable(false);
        backend.declare(&[durable.clone(), transient.clone()]).await.unwrap();
        for work in [&durable, &transient] {
            backend.publish(&job(work, "a"), None).await.unwrap();
        }
        backend.close().await.unwrap();
        node.stop().await;
        node.restart().await;
        assert_eq!((admin.ready(&durable.name).await, admin.exists(&transient.name).await), (1, false));
    }
}
