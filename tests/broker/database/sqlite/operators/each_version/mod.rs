//! Tests that `scripts/test --on` also runs on other versions of RabbitMQ.

mod delay_queues;
