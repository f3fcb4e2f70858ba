//! Jobs with the headers of a retry in place, which 0.1.1 has written.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use lapin::{BasicProperties, types::AMQPValue};
use queuey::{Backend, RabbitMqOptions, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, shared_broker, unique};
use queuey_rabbitmq::topology;
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, clear, connect, job, next, table};

#[tokio::test]
async fn a_job_that_arrives_before_its_due_time_waits_and_keeps_its_counters() {
    let url = shared_broker();
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let admin = Admin::new(&url);
    let config = simple_queue(unique("due-times", "early")).kind(QueueKind::Quorum);
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let mut stream = backend.consume(&config).await.unwrap();
    // The worker waits for the short delay itself.
    for delay in [Duration::from_millis(200), 2 * SECOND] {
        for (counters, attempt) in [(None, 1), (Some("3 0 0 0 0 0 1"), 3)] {
            let due = SystemTime::now() + delay;
            let due_ms = i64::try_from(due.duration_since(UNIX_EPOCH).unwrap().as_millis()).unwrap() + 1;
            let mut headers = vec![(topology::HEADER_NOT_BEFORE_MS, AMQPValue::LongLongInt(due_ms))];
            headers
                .extend(counters.map(|text| (topology::HEADER_COUNTERS, AMQPValue::LongString(text.into()))));
            let properties = BasicProperties::default().with_headers(table(&headers));
            admin.publish(&config.name, &job(&config, "due").to_bytes(), properties).await;

            let delivery = next(&mut stream).await;
            assert!(SystemTime::now() >= due);
            assert_eq!(delivery.envelope().attempt, attempt);
            delivery.ack().await.unwrap();
        }
    }
    drop(stream);
    clear(&backend, &admin, &[&config.name], &[]).await;
    admin.delete_levels(&config.name, 2).await;
}
