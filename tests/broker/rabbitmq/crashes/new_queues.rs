//! A broker that is killed just after it has created a quorum queue.

use queuey::{Backend, RabbitMqOptions, queue_settings::QueueConfig};
use queuey_broker_tests::{Node, unique};

use crate::fixtures::backend_and_jobs::{SECOND, connect, drain, job};

mod extra {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_first_job_of_a_new_queue_or_level_survives_a_kill_right_after_its_confirm() {
        let node = Node::start().await;
        for (name, delay) in [("queue", None), ("level", Some(2 * SECOND))] {
            let work = QueueConfig::new(unique("new", name));
            let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
            backend.declare(std::slice::from_ref(&work)).await.unwrap();
            if delay.is_some() {
                node.flush().await;
            }
            backend.publish(&job(&work, "first"), delay).await.unwrap();
            node.kill9().await;
            backend.close().await.unwrap();
            node.restart().await;

            let (backend, _) = connect(node.url(), RabbitMqOptions::default()).await;
            backend.declare(std::slice::from_ref(&work)).await.unwrap();
            assert_eq!(drain(&mut backend.consume(&work).await.unwrap(), 1).await, ["first"], "{name}");
            backend.close().await.unwrap();
        }
    }
}
