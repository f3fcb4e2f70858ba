//! The documents as programs: `cargo test --doc` compiles and runs every block of Rust in them.

#[doc = include_str!("../../README.md")]
mod readme {}

#[doc = include_str!("../../docs/batches.md")]
mod batches {}

#[doc = include_str!("../../docs/cancelling.md")]
mod cancelling {}

#[doc = include_str!("../../docs/cli.md")]
mod cli {}

#[doc = include_str!("../../docs/answers.md")]
mod answers {}

#[doc = include_str!("../../docs/chains.md")]
mod chains {}

#[doc = include_str!("../../docs/clusters.md")]
mod clusters {}

#[doc = include_str!("../../docs/concepts.md")]
mod concepts {}

#[doc = include_str!("../../docs/configuration.md")]
mod configuration {}

#[doc = include_str!("../../docs/dashboard.md")]
mod dashboard {}

#[doc = include_str!("../../docs/dead-letters.md")]
mod dead_letters {}

#[doc = include_str!("../../docs/delays-and-deferrals.md")]
mod delays_and_deferrals {}

#[doc = include_str!("../../docs/deployment.md")]
mod deployment {}

#[doc = include_str!("../../docs/enqueueing.md")]
mod enqueueing {}

#[doc = include_str!("../../docs/events.md")]
mod events {}

#[doc = include_str!("../../docs/from-celery.md")]
mod from_celery {}

#[doc = include_str!("../../docs/from-lapin.md")]
mod from_lapin {}

#[doc = include_str!("../../docs/getting-started.md")]
mod getting_started {}

#[doc = include_str!("../../docs/guarantees.md")]
mod guarantees {}

#[doc = include_str!("../../docs/handlers.md")]
mod handlers {}

#[doc = include_str!("../../docs/health.md")]
mod health {}

#[doc = include_str!("../../docs/jobs-and-queues.md")]
mod jobs_and_queues {}

#[doc = include_str!("../../docs/macros.md")]
mod macros {}

#[doc = include_str!("../../docs/message-format.md")]
mod message_format {}

#[doc = include_str!("../../docs/observing.md")]
mod observing {}

#[doc = include_str!("../../docs/operating.md")]
mod operating {}

#[doc = include_str!("../../docs/pausing.md")]
mod pausing {}

#[doc = include_str!("../../docs/order.md")]
mod order {}

#[doc = include_str!("../../docs/performance.md")]
mod performance {}

#[doc = include_str!("../../docs/publishing.md")]
mod publishing {}

#[doc = include_str!("../../docs/rabbitmq.md")]
mod rabbitmq {}

#[doc = include_str!("../../docs/rate-limits.md")]
mod rate_limits {}

#[doc = include_str!("../../docs/recurring.md")]
mod recurring {}

#[doc = include_str!("../../docs/releases.md")]
mod releases {}

#[doc = include_str!("../../docs/retries.md")]
mod retries {}

#[doc = include_str!("../../docs/security.md")]
mod security {}

#[doc = include_str!("../../docs/status.md")]
mod status {}

#[doc = include_str!("../../docs/groups.md")]
mod groups {}

#[doc = include_str!("../../docs/concurrency.md")]
mod concurrency {}

#[doc = include_str!("../../docs/testing.md")]
mod testing {}

#[doc = include_str!("../../docs/outbox.md")]
mod outbox {}

#[doc = include_str!("../../docs/transactions.md")]
mod transactions {}

#[doc = include_str!("../../docs/troubleshooting.md")]
mod troubleshooting {}

#[doc = include_str!("../../docs/upgrading.md")]
mod upgrading {}

#[doc = include_str!("../../docs/worker.md")]
mod worker {}
