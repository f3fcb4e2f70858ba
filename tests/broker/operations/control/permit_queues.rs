//! Tests of the kind of a permit queue.

use lapin::types::AMQPValue;
use queuey::{Backend, RabbitMqOptions};
use queuey_broker_tests::{Admin, shared_broker, unique};
use queuey_tests::{shared_rate, simple_queue};

use crate::fixtures::backend_and_jobs::{connect, table};

#[tokio::test]
async fn replicated_permits_give_a_classic_queue_a_quorum_permit_queue() {
    let url = shared_broker();
    let admin = Admin::new(&url);
    for (is_replicated, kind) in [(false, "classic"), (true, "quorum")] {
        let queues = [shared_rate(simple_queue(unique("permits", kind)), "1/s")];
        let (backend, _) = connect(&url, RabbitMqOptions::default().replicated_permits(is_replicated)).await;
        backend.permit_transport().prepare_permits(&queues).await.unwrap();
        let permits = format!("{}.rate-permits", queues[0].name);
        assert!(admin.exists(&permits).await);
        // The broker accepts a second declare only with equal arguments.
        let mut arguments = table(&[
            ("x-queue-type", AMQPValue::LongString(kind.into())),
            ("x-single-active-consumer", AMQPValue::Boolean(true)),
            ("x-expires", AMQPValue::LongLongInt(7_200_000)),
        ]);
        if is_replicated {
            arguments.insert("x-delivery-limit".into(), AMQPValue::LongLongInt(i32::MAX.into()));
        }
        admin.declare(&permits, arguments).await.unwrap();
        backend.close().await.unwrap();
        admin.delete(&permits).await;
    }
}
