//! Tests of enqueues that get no confirm because of a crash, an alarm or an oversized message.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::FutureExt;
use queuey::{
    Backend, Envelope, Error, RabbitMqBackend, RabbitMqOptions, queue_settings::QueueKind,
    rabbitmq_settings::TopologyMode,
};
use queuey_broker_tests::{Admin, Direction, Fault, Frame, Node, Proxy, unique, until};
use queuey_core::{Delivery, Settlement};
use queuey_tests::{captured, simple_queue};
use serde_json::value::to_raw_value;
use tokio::task::JoinSet;

use crate::fixtures::backend_and_jobs::{SECOND, SLACK, clear, connect, dead, hold, is_long, next};

const MIB: usize = 1024 * 1024;

/// Delay of a job that is sent twice. It uses the delay levels up to 2.
const RESEND_DELAY: Duration = Duration::from_secs(4);

fn job(queue: &str, payload: &str) -> Envelope {
    Envelope::raw("job", queue, to_raw_value(payload).unwrap())
}

/// Returns a job whose message body has exactly `size` bytes.
fn job_of(queue: &str, size: usize) -> Envelope {
    let bare = job(queue, "").to_bytes().len();
    let job = job(queue, &"x".repeat(size - bare));
    assert_eq!(job.to_bytes().len(), size);
    job
}

/// Enqueue results by job id.
type Results = HashMap<uuid::Uuid, queuey::Result<()>>;

/// Enqueues each job from its own task. Returns the results and the duration of the slowest enqueue.
async fn enqueue_all(backend: &Arc<RabbitMqBackend>, jobs: Vec<Envelope>) -> (Results, Duration) {
    let mut enqueueing = JoinSet::new();
    for job in jobs {
        let backend = backend.clone();
        enqueueing.spawn(async move {
            let start = Instant::now();
            (job.job_id, backend.publish(&job, None).await, start.elapsed())
        });
    }
    let all = enqueueing.join_all().await;
    let slowest = all.iter().map(|(_, _, time)| *time).max().unwrap_or_default();
    (all.into_iter().map(|(job, result, _)| (job, result)).collect(), slowest)
}

/// Empties the queue and counts the messages per job id.
async fn copies(admin: &Admin, queue: &str) -> HashMap<uuid::Uuid, usize> {
    let mut copies = HashMap::new();
    for message in admin.take_all(queue).await {
        *copies.entry(Envelope::from_bytes(&message.body).unwrap().job_id).or_default() += 1;
    }
    copies
}

/// Returns the frame of the next confirm on the connection that published last.
fn next_confirm(proxy: &Proxy) -> Frame {
    let frames = proxy.frames();
    let connection = frames.iter().rfind(|frame| frame.name == "basic.publish").unwrap().connection;
    let confirm = |ordinal| Frame { connection, direction: Direction::ToClient, name: "basic.ack", ordinal };
    confirm(1 + frames.iter().filter(|frame| **frame == confirm(frame.ordinal)).count())
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_time_out_like_publishes_while_the_broker_is_unreachable() {
    let url = queuey_broker_tests::shared_broker();
    let proxy = Proxy::start(&url).await;
    let (backend, events) = connect(proxy.url(), RabbitMqOptions::default().publish_timeout(SECOND)).await;
    proxy.refuse_new().await;
    proxy.cut();
    until("the loss is noticed", || events.lost() > 0).await;
    let asked = async {
        [
            backend.schedules("q").await.err(),
            backend.prepare_control("q.control").await.err(),
            backend.join_control("q.control").await.err(),
            backend.is_marked("q").await.err(),
        ]
    };
    let errors = tokio::time::timeout(30 * SECOND, asked).await.expect("each is bounded");
    assert!(errors.iter().all(Option::is_some), "{errors:?}");
    backend.close().await.unwrap();
}

/// Each result must also match the contents of the queue, and the connection must survive.
#[tokio::test(flavor = "multi_thread")]
async fn enqueues_during_an_alarm_time_out_and_report_the_block() {
    let node = Node::start().await;
    let options = RabbitMqOptions::default().publish_timeout(4 * SECOND).blocked_timeout(Some(2 * SECOND));
    let (backend, events) = connect(node.url(), options).await;
    let (admin, queue) = (Admin::new(node.url()), unique("unconfirmed", "alarm"));
    backend.declare(&[simple_queue(&queue)]).await.unwrap();
    node.memory_alarm(true).await;
    let jobs = |count| (0..count).map(|nr: u32| job(&queue, &nr.to_string())).collect::<Vec<_>>();
    let (mut results, slowest) = enqueue_all(&backend, jobs(20)).await;
    assert!(slowest < 6 * SECOND + SLACK, "{slowest:?}");
    let (later, slowest) = enqueue_all(&backend, jobs(20)).await;
    assert!(slowest < 2 * SECOND + SLACK, "{slowest:?}");
    assert!(later.values().all(|result| matches!(result, Err(Error::Blocked { .. }))), "{later:?}");
    assert!(backend.health().await.blocked.is_some());
    node.memory_alarm(false).await;
    until("it is not blocked any more", || backend.health().now_or_never().unwrap().blocked.is_none()).await;
    let (after, _) = enqueue_all(&backend, jobs(20)).await;
    assert!(after.values().all(Result::is_ok), "{after:?}");
    results.extend(later);
    results.extend(after);
    let copies = copies(&admin, &queue).await;
    for (job, result) in &results {
        let there = copies.get(job).copied().unwrap_or(0);
        match result {
            Ok(()) => assert_eq!(there, 1),
            Err(Error::Unconfirmed { .. }) => assert!(there <= 1),
            Err(Error::Blocked { .. } | Error::NotConnected) => assert_eq!(there, 0),
            Err(error) => panic!("{error}"),
        }
    }
    assert_eq!(events.lost(), 0);
    clear(&backend, &admin, &[&queue], &[]).await;
}

/// The error has the size and the limit. The other jobs include sizes around the frame size.
#[tokio::test(flavor = "multi_thread")]
async fn only_the_oversized_message_of_a_batch_fails() {
    let node = Node::options().conf("max_message_size = 1048576").start().await;
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let (admin, queue) = (Admin::new(node.url()), unique("unconfirmed", "large"));
    backend.declare(&[simple_queue(&queue)]).await.unwrap();
    for round in 0..if is_long() { 10 } else { 2 } {
        let mut jobs: Vec<_> = (0..50).map(|nr| job(&queue, &format!("{round}/{nr}"))).collect();
        jobs.extend([131_063, 131_064, 131_072, 200_000, MIB].map(|size| job_of(&queue, size)));
        let large = job_of(&queue, 5 * MIB);
        let large_id = large.job_id;
        jobs.insert(25, large);
        let (mut results, _) = enqueue_all(&backend, jobs).await;
        match results.remove(&large_id) {
            Some(Err(Error::TooLarge { size, limit })) => assert_eq!((size, limit), (5 * MIB, MIB)),
            other => panic!("round {round}: {other:?}"),
        }
        assert!(results.values().all(Result::is_ok), "round {round}: {results:?}");
        let copies = copies(&admin, &queue).await;
        assert!(results.keys().all(|job| copies.contains_key(job)) && copies.len() == 55, "round {round}");
    }
    clear(&backend, &admin, &[&queue], &[]).await;
}

/// If a retry exceeds the size limit, the error returns the delivery, so that the worker can dead-letter it.
#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_grows_past_the_limit_is_neither_lost_nor_looped() {
    let node = Node::options().conf("max_message_size = 1048576").start().await;
    let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
    let (admin, queue) = (Admin::new(node.url()), unique("unconfirmed", "grows"));
    let config = simple_queue(&queue);
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let mut stream = backend.consume(&config).await.unwrap();
    let mut grows = job_of(&queue, MIB);
    grows.attempt = 9;
    backend.publish(&grows, None).await.unwrap();
    let delivery: Box<dyn Delivery> = next(&mut stream).await;
    let successor = delivery.envelope().next_attempt();
    assert_eq!(successor.attempt, 10);
    let refused = delivery.settle(Settlement::Retry { next: successor, delay: SECOND }).await.unwrap_err();
    assert!(matches!(refused.error, Error::TooLarge { .. }), "{}", refused.error);
    let delivery = refused.delivery.expect("it is still in hand");
    let cause = queuey::job_handling::DeadLetterCause::Undeliverable;
    delivery.settle(Settlement::DeadLetter { cause, reason: "too large".into() }).await.unwrap();
    assert_eq!((admin.ready(&dead(&queue)).await, admin.ready(&queue).await), (1, 0));
    drop(stream);
    clear(&backend, &admin, &[&queue], &[SECOND]).await;
}

/// Enqueues a job that arrives without a confirm, and deletes its queues before the backend sends it again.
/// Keeps the work queue if `keeps_queue` is set.
async fn resend_after_deletion(
    url: &str,
    kind: QueueKind,
    delay: Option<Duration>,
    keeps_queue: bool,
) -> queuey::Result<()> {
    let (proxy, admin) = (Proxy::start(url).await, Admin::new(url));
    let queue = unique("unconfirmed", &format!("resent-{kind:?}-{}-{keeps_queue}", delay.is_some()));
    let configs = [simple_queue(&queue).kind(kind)];
    let (owner, _) = connect(url, RabbitMqOptions::default()).await;
    owner.declare(&configs).await.unwrap();
    let (backend, events) =
        connect(proxy.url(), RabbitMqOptions::default().topology(TopologyMode::Assume)).await;
    backend.declare(&configs).await.unwrap();
    backend.publish(&job(&queue, "first"), delay).await.unwrap();
    proxy.refuse_new().await;
    proxy.plan(next_confirm(&proxy), Fault::CutBefore);
    let deleting = async {
        until("the confirm is lost", || events.lost() > 0).await;
        admin.delete(&hold(&queue, RESEND_DELAY)).await;
        admin.delete_levels(&queue, 2).await;
        if !keeps_queue {
            admin.delete(&queue).await;
        }
        proxy.accept_new().await;
    };
    let resent = job(&queue, "resent");
    let (result, ()) = tokio::join!(backend.publish(&resent, delay), deleting);
    backend.close().await.unwrap();
    clear(&owner, &admin, &[&queue], &[RESEND_DELAY]).await;
    admin.delete_levels(&queue, 2).await;
    result
}

#[tokio::test]
async fn a_job_that_may_have_arrived_is_unconfirmed_if_its_queue_is_missing_at_the_second_try() {
    let url = queuey_broker_tests::shared_broker();
    let (log, _guard) = captured();
    let results = tokio::join!(
        resend_after_deletion(&url, QueueKind::Classic, None, false),
        resend_after_deletion(&url, QueueKind::Quorum, Some(RESEND_DELAY), false),
    );
    assert!(
        matches!(results, (Err(Error::Unconfirmed { .. }), Err(Error::Unconfirmed { .. }))),
        "{results:?}"
    );
    assert_eq!(log.lines_with(&["WARN", "sent again", "there is no queue"]), 2, "{}", log.text());
}

#[tokio::test]
async fn a_delay_queue_that_is_missing_at_the_second_try_is_recreated() {
    let url = queuey_broker_tests::shared_broker();
    let resend = |kind| resend_after_deletion(&url, kind, Some(RESEND_DELAY), true);
    tokio::try_join!(resend(QueueKind::Classic), resend(QueueKind::Quorum)).unwrap();
}

mod extra {
    use super::*;

    /// For each kind of failure: every call returns in time, `Ok` means the job is queued, and the producer
    /// recovers.
    #[tokio::test(flavor = "multi_thread")]
    async fn every_publish_returns_when_the_broker_fails_with_confirms_outstanding() {
        let node = Node::options().conf("max_message_size = 1048576").start().await;
        let proxy = Proxy::start(node.url()).await;
        let limit = 15 * SECOND;
        let (backend, _) = connect(proxy.url(), RabbitMqOptions::default().publish_timeout(limit)).await;
        let (admin, queue) = (Admin::new(node.url()), unique("unconfirmed", "deaths"));
        backend.declare(&[simple_queue(&queue)]).await.unwrap();
        node.flush().await;
        backend.publish(&job(&queue, "first"), None).await.unwrap();
        copies(&admin, &queue).await;
        for round in 0..if is_long() { 15 } else { 5 } {
            let jobs: Vec<_> = (0..50).map(|_| job_of(&queue, 100_000)).collect();
            let struck = proxy.struck().len();
            proxy.plan(next_confirm(&proxy), Fault::Stall(5 * SECOND));
            let fault = async {
                until("a confirm is held up", || proxy.struck().len() > struck).await;
                match round % 5 {
                    0 => {
                        node.kill9().await;
                        node.restart().await;
                    }
                    1 => {
                        node.stop().await;
                        node.restart().await;
                    }
                    2 => {
                        let close = "[rabbit_networking:close_connection(Pid, <<\"an operator\">>) || Pid <- rabbit_networking:connections()].";
                        drop(node.ctl(&["eval", close]).await);
                    }
                    3 => {
                        let result = backend.publish(&job_of(&queue, 2 * MIB), None).await;
                        assert!(matches!(result, Err(Error::TooLarge { .. })), "{result:?}");
                    }
                    _ => proxy.cut(),
                }
            };
            let ((results, slowest), ()) = tokio::join!(enqueue_all(&backend, jobs), fault);
            assert!(slowest < limit + SLACK, "round {round}: {slowest:?}");
            until("it is connected again", || backend.health().now_or_never().unwrap().connected).await;
            let copies = copies(&admin, &queue).await;
            for (job, result) in &results {
                match result {
                    Ok(()) => assert!(copies.contains_key(job), "round {round}: confirmed and not there"),
                    Err(Error::Unconfirmed { .. }) => {}
                    Err(Error::NotConnected) => {
                        assert!(!copies.contains_key(job), "round {round}: it is there");
                    }
                    Err(error) => panic!("round {round}: {error}"),
                }
            }
            backend.publish(&job(&queue, "next"), None).await.unwrap();
            assert_eq!(self::copies(&admin, &queue).await.len(), 1);
        }
        clear(&backend, &admin, &[&queue], &[]).await;
    }
}
