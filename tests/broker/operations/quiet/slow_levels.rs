//! The first use of a delay level takes a while.

use queuey::{Backend, prelude::*, rabbitmq_settings::ConnectionEvent};
use queuey_broker_tests::{Direction, Fault, Frame, Node, Proxy};
use tokio::{sync::mpsc, time::Instant};

use crate::fixtures::backend_and_jobs::{SECOND, job};

#[tokio::test(flavor = "multi_thread")]
async fn the_declare_of_a_level_is_reported_only_after_five_seconds() {
    let (node, config) = (Node::start().await, QueueConfig::new("work"));
    let (proxy, (sender, mut reports)) = (Proxy::start(node.url()).await, mpsc::unbounded_channel());
    let options = RabbitMqOptions::default().on_event(move |event| {
        if let ConnectionEvent::SettlingHeldUp { .. } = event {
            let _ = sender.send(Instant::now());
        }
    });
    let backend = RabbitMqBackend::with_options(proxy.url(), options).await.unwrap();
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let name = "queue.declare";
    let ordinal = proxy.frames().iter().filter(|frame| frame.name == name).count() + 1;
    proxy.plan(
        Frame { connection: 1, direction: Direction::ToBroker, name, ordinal },
        Fault::Stall(7 * SECOND),
    );
    let began = Instant::now();
    backend.publish(&job(&config, "later"), Some(SECOND)).await.unwrap();
    assert!(reports.try_recv().unwrap() - began >= 5 * SECOND);
}
