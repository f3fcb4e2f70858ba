//! The documents as programs: `cargo test --doc` compiles and runs every block of Rust in them.

#[doc = include_str!("../../README.md")]
mod readme {}

#[doc = include_str!("../../docs/guide/database.md")]
mod database {}

#[doc = include_str!("../../docs/guide/getting-started.md")]
mod getting_started {}

#[doc = include_str!("../../docs/guide/life-of-a-job.md")]
mod life_of_a_job {}

#[doc = include_str!("../../docs/guide/production.md")]
mod production {}

#[doc = include_str!("../../docs/guide/testing.md")]
mod testing {}

#[doc = include_str!("../../docs/guide/writing-jobs.md")]
mod writing_jobs {}

#[doc = include_str!("../../docs/operating/clusters.md")]
mod clusters {}

#[doc = include_str!("../../docs/operating/dashboard.md")]
mod dashboard {}

#[doc = include_str!("../../docs/operating/dead-letters.md")]
mod dead_letters {}

#[doc = include_str!("../../docs/operating/delayed-jobs.md")]
mod delayed_jobs {}

#[doc = include_str!("../../docs/operating/database.md")]
mod database_servers {}

#[doc = include_str!("../../docs/reference/priorities.md")]
mod priorities {}

#[doc = include_str!("../../docs/README.md")]
mod index {}

#[doc = include_str!("../../docs/operating/deployment.md")]
mod deployment {}

#[doc = include_str!("../../docs/operating/health.md")]
mod health {}

#[doc = include_str!("../../docs/operating/observing.md")]
mod observing {}

#[doc = include_str!("../../docs/operating/rabbitmq.md")]
mod rabbitmq {}

#[doc = include_str!("../../docs/operating/releases.md")]
mod releases {}

#[doc = include_str!("../../docs/operating/runbook.md")]
mod runbook {}

#[doc = include_str!("../../docs/operating/security.md")]
mod security {}

#[doc = include_str!("../../docs/operating/sizing.md")]
mod sizing {}

#[doc = include_str!("../../docs/operating/troubleshooting.md")]
mod troubleshooting {}

#[doc = include_str!("../../docs/recipes/admin-page.md")]
mod admin_page {}

#[doc = include_str!("../../docs/recipes/approval.md")]
mod approval {}

#[doc = include_str!("../../docs/recipes/fair-imports.md")]
mod fair_imports {}

#[doc = include_str!("../../docs/recipes/from-celery.md")]
mod from_celery {}

#[doc = include_str!("../../docs/recipes/from-lapin.md")]
mod from_lapin {}

#[doc = include_str!("../../docs/recipes/large-file.md")]
mod large_file {}

#[doc = include_str!("../../docs/recipes/long-job.md")]
mod long_job {}

#[doc = include_str!("../../docs/recipes/metered-service.md")]
mod metered_service {}

#[doc = include_str!("../../docs/recipes/move-a-delayed-job.md")]
mod move_a_delayed_job {}

#[doc = include_str!("../../docs/recipes/record-a-failure.md")]
mod record_a_failure {}

#[doc = include_str!("../../docs/recipes/secret-field.md")]
mod secret_field {}

#[doc = include_str!("../../docs/recipes/test-with-a-database.md")]
mod test_with_a_database {}

#[doc = include_str!("../../docs/recipes/user-schedules.md")]
mod user_schedules {}

#[doc = include_str!("../../docs/recipes/webhooks.md")]
mod webhooks {}

#[doc = include_str!("../../docs/reference/answers.md")]
mod answers {}

#[doc = include_str!("../../docs/reference/batches.md")]
mod batches {}

#[doc = include_str!("../../docs/reference/breakers.md")]
mod breakers {}

#[doc = include_str!("../../docs/reference/cancelling.md")]
mod cancelling {}

#[doc = include_str!("../../docs/reference/chains.md")]
mod chains {}

#[doc = include_str!("../../docs/reference/cli.md")]
mod cli {}

#[doc = include_str!("../../docs/reference/concurrency.md")]
mod concurrency {}

#[doc = include_str!("../../docs/reference/configuration.md")]
mod configuration {}

#[doc = include_str!("../../docs/reference/delays-and-deferrals.md")]
mod delays_and_deferrals {}

#[doc = include_str!("../../docs/reference/enqueueing.md")]
mod enqueueing {}

#[doc = include_str!("../../docs/reference/events.md")]
mod events {}

#[doc = include_str!("../../docs/reference/glossary.md")]
mod glossary {}

#[doc = include_str!("../../docs/reference/groups.md")]
mod groups {}

#[doc = include_str!("../../docs/reference/guarantees.md")]
mod guarantees {}

#[doc = include_str!("../../docs/reference/handlers.md")]
mod handlers {}

#[doc = include_str!("../../docs/reference/jobs-and-queues.md")]
mod jobs_and_queues {}

#[doc = include_str!("../../docs/reference/macros.md")]
mod macros {}

#[doc = include_str!("../../docs/reference/message-format.md")]
mod message_format {}

#[doc = include_str!("../../docs/reference/order.md")]
mod order {}

#[doc = include_str!("../../docs/reference/outbox.md")]
mod outbox {}

#[doc = include_str!("../../docs/reference/pausing.md")]
mod pausing {}

#[doc = include_str!("../../docs/reference/queue-handle.md")]
mod queue_handle {}

#[doc = include_str!("../../docs/reference/performance.md")]
mod performance {}

#[doc = include_str!("../../docs/reference/rate-limits.md")]
mod rate_limits {}

#[doc = include_str!("../../docs/reference/recurring.md")]
mod recurring {}

#[doc = include_str!("../../docs/reference/retries.md")]
mod retries {}

#[doc = include_str!("../../docs/reference/signals.md")]
mod signals {}

#[doc = include_str!("../../docs/reference/status.md")]
mod status {}

#[doc = include_str!("../../docs/reference/store.md")]
mod store {}

#[doc = include_str!("../../docs/reference/unique-jobs.md")]
mod unique_jobs {}

#[doc = include_str!("../../docs/reference/worker.md")]
mod worker {}

#[doc = include_str!("../../docs/reference/database-libraries.md")]
mod database_libraries {}

#[doc = include_str!("../../docs/recipes/autoscaling.md")]
mod autoscaling {}

#[doc = include_str!("../../docs/operating/older-and-hosted-brokers.md")]
mod older_and_hosted_brokers {}

#[doc = include_str!("../../docs/operating/classic-queues.md")]
mod classic_queues {}

#[doc = include_str!("../../docs/upgrading/v0.3.0.md")]
mod v0_2_0 {}

#[doc = include_str!("../../docs/operating/late-and-failing-jobs.md")]
mod late_and_failing_jobs {}

#[doc = include_str!("../../docs/recipes/every-worker.md")]
mod every_worker {}

/// Declares a program with a unique job. These errors arise in a build, so the snapshots of `cargo check` miss them.
macro_rules! with_unique_job {
    ($name:ident $mode:literal $call:literal) => {
        #[doc = concat!("```", $mode)]
        #[doc = "use queuey::prelude::*;"]
        #[doc = "#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]"]
        #[doc = "enum Set { Work }"]
        #[doc = "#[derive(Serialize, Deserialize, Job)]"]
        #[doc = "#[job(queue = Set::Work, name = \"index\", unique)]"]
        #[doc = "struct Index;"]
        #[doc = "let producer = Producer::<Set>::new_undeclared(Arc::new(MemoryBackend::new()));"]
        #[doc = concat!("let _ = ", $call, ";")]
        #[doc = "```"]
        mod $name {}
    };
}

with_unique_job!(a_unique_job_compiles "" "queuey::Envelope::new(&Index)");
with_unique_job!(in_a_producer "compile_fail" "producer.enqueue(&Index)");
with_unique_job!(among_many "compile_fail" "producer.enqueue_many(&[Index])");
with_unique_job!(in_a_chain "compile_fail" "queuey::Chain::of(&Index)");
with_unique_job!(in_a_group "compile_fail" "queuey_sqlx::Group::of(&[Index])");
with_unique_job!(in_a_schedule "compile_fail" "Schedule::every(std::time::Duration::MAX).job(|_| Index)");

// The crate of the macros lacks the runtime that its examples need.
#[doc = include_str!("../../queuey-macros/doc/queues.md")]
#[doc = include_str!("../../queuey-macros/doc/job.md")]
#[doc = include_str!("../../queuey-macros/doc/event.md")]
#[doc = include_str!("../../queuey-macros/doc/handler.md")]
mod macro_examples {}

/// Declares a program with two jobs that take a signal, and one that takes none.
macro_rules! with_signals {
    ($name:ident $mode:literal $handled:literal $signals:literal $sent:literal $value:literal) => {
        #[doc = concat!("```", $mode)]
        #[doc = "use queuey::prelude::*;"]
        #[doc = "use queuey_sqlx::{Signals, Sqlite, Store};"]
        #[doc = "#[derive(Clone, Copy, Queues)] enum Set { Work }"]
        #[doc = "#[derive(Serialize, Deserialize, Job)] #[job(queue = Set::Work, name = \"a\", signal = bool)] struct Refund;"]
        #[doc = "#[derive(Serialize, Deserialize, Job)] #[job(queue = Set::Work, name = \"b\", signal = bool)] struct Other;"]
        #[doc = "#[derive(Serialize, Deserialize, Job)] #[job(queue = Set::Work, name = \"c\")] struct Plain;"]
        #[doc = concat!("#[handler] async fn run(_: ", $handled, ", _: Signals<", $signals, ">) {}")]
        #[doc = "async fn send(store: Store<Set, Sqlite>) {"]
        #[doc = concat!("    let _ = store.signal::<", $sent, ">(Default::default(), \"approval\", &", $value, ").await;")]
        #[doc = "}"]
        #[doc = "```"]
        mod $name {}
    };
}

with_signals!(both_ends_of_a_signal_compile "" "Refund" "Refund" "Refund" "true");
with_signals!(a_handler_with_the_signals_of_another_job "compile_fail" "Refund" "Other" "Refund" "true");
with_signals!(a_handler_of_a_job_without_signals "compile_fail" "Plain" "Plain" "Refund" "true");
with_signals!(a_signal_to_a_job_without_signals "compile_fail" "Refund" "Refund" "Plain" "true");
with_signals!(a_signal_of_another_type "compile_fail" "Refund" "Refund" "Refund" "7");
