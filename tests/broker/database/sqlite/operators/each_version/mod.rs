//! Tests that `scripts/test --on` also runs on other versions of RabbitMQ.

mod clearing;
mod delay_queues;
