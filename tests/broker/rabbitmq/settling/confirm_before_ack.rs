//! A job is acknowledged only after the broker has confirmed its successor, such as a retry or a dead letter.
//!
//! A simple connection cut doesn't expose an early ack, because the successor usually arrives anyway. Here
//! the proxy stalls the successor, and a simulated crash discards it.

use std::time::Duration;

use futures_util::{StreamExt, future::join_all};
use queuey::{Backend, Envelope, RabbitMqBackend, job_handling::DeadLetterCause, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, Direction, Fault, Frame, Proxy, shared_broker, unique, until};
use queuey_core::Settlement;
use queuey_rabbitmq::topology::dead_queue_name;
use queuey_tests::simple_queue;
use serde_json::value::to_raw_value;
use tokio::time::{sleep, timeout};

/// Time for a premature ack to reach the broker.
pub(crate) const MOMENT: Duration = Duration::from_millis(300);

/// A stall that outlasts the test.
const FOR_EVER: Duration = Duration::from_secs(600);

/// Returns the settlements that publish a message, each with its name.
fn settlements(job: &Envelope) -> Vec<(&'static str, Settlement)> {
    let (next, delay) = (|| job.clone(), Duration::from_secs(1));
    vec![
        ("retry-now", Settlement::Retry { next: next(), delay: Duration::ZERO }),
        ("retry-later", Settlement::Retry { next: next(), delay }),
        ("defer", Settlement::Defer { next: next(), delay }),
        ("dead", Settlement::DeadLetter { cause: DeadLetterCause::Fatal, reason: "a test".to_owned() }),
        ("redeliver", Settlement::Redeliver { next: next() }),
        ("rejoin", Settlement::Rejoin { next: next() }),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_that_ends_while_it_settles_loses_no_job() {
    let url = shared_broker();
    let count = settlements(&job("any")).len();
    let all = (0..count).flat_map(|index| [(index, QueueKind::Classic), (index, QueueKind::Quorum)]);
    let lost = join_all(all.map(|(index, kind)| is_lost(&url, index, kind))).await;
    let lost: Vec<_> = lost.into_iter().flatten().collect();
    assert!(lost.is_empty(), "acknowledged before the next message was confirmed: {lost:?}");
}

/// Settles a job while its successor is stalled, then simulates a crash. Returns the name of the case if the
/// job was lost, and `None` if it survived.
async fn is_lost(url: &str, index: usize, kind: QueueKind) -> Option<String> {
    let queue = unique("handover", &format!("{index}.{kind:?}"));
    let job = job(&queue);
    let (name, settlement) = settlements(&job).swap_remove(index);
    let (admin, proxy) = (Admin::new(url), Proxy::start(url).await);
    let backend = RabbitMqBackend::connect(proxy.url()).await.unwrap();
    let config = simple_queue(&queue).kind(kind);
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    backend.prepare_holds(std::slice::from_ref(&config)).await.unwrap();
    backend.publish(&job, None).await.unwrap();
    let delivery = backend.consume(&config).await.unwrap().next().await.unwrap().unwrap();

    hold_up_next_publish(&proxy);
    let settling = tokio::spawn(delivery.settle(settlement));
    until("the next message is held up", || !proxy.struck().is_empty()).await;
    sleep(MOMENT).await;
    assert!(!settling.is_finished(), "{name} ended before its message was confirmed");
    proxy.refuse_new().await;
    proxy.cut();
    settling.abort();

    let queues = [queue.clone(), dead_queue_name(&queue, ".dead")];
    let is_there = async {
        while join_all(queues.iter().map(|queue| admin.ready(queue))).await.iter().sum::<u32>() == 0 {
            sleep(Duration::from_millis(50)).await;
        }
    };
    let is_lost = timeout(Duration::from_secs(60), is_there).await.is_err();
    admin.delete_all(&queue, &[Duration::from_secs(1)]).await;
    is_lost.then(|| format!("{name} on a {kind:?} queue"))
}

fn job(queue: &str) -> Envelope {
    Envelope::raw("job", queue, to_raw_value("a payload").unwrap())
}

/// Stalls the next publish on each connection, and all frames after it.
pub(crate) fn hold_up_next_publish(proxy: &Proxy) {
    let (direction, name) = (Direction::ToBroker, "basic.publish");
    for connection in 1..=proxy.connections() {
        let is_publish =
            |frame: &&Frame| (frame.connection, frame.direction, frame.name) == (connection, direction, name);
        let ordinal = proxy.frames().iter().filter(is_publish).count() + 1;
        proxy.plan(Frame { connection, direction, name, ordinal }, Fault::Stall(FOR_EVER));
    }
}
