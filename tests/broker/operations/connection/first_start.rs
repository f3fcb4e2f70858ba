//! The start of a small program with the production defaults.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::{Captured, Node, Running, in_own_process};

use crate::fixtures::backend_and_jobs::connect;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "first", defaults = "production")]
enum Mailer {
    #[queue(max_priority = 5)]
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Mailer::Mails, name = "mail")]
struct Mail;

/// Runs a job that fails once, on a queue that an earlier release has declared without `max_priority`.
async fn run_program(url: &str, options: RabbitMqOptions) {
    let (earlier, _) = connect(url, RabbitMqOptions::default()).await;
    earlier.declare(&[QueueConfig::production(Mailer::Mails.name())]).await.unwrap();
    earlier.close().await.unwrap();
    let (backend, _) = connect(url, options).await;
    Producer::<Mailer>::new(backend.clone()).await.unwrap().enqueue(&Mail).await.unwrap();
    let handler = FnHandler::<Mail, _>::new(async |_, ctx: JobContext| match ctx.attempt {
        1 => Err(JobError::retryable_msg("as planned")),
        _ => Ok(()),
    });
    let worker = Running::start(Worker::<Mailer>::builder(backend.clone()).handler(handler)).await;
    worker.until_ended(1).await;
    assert_eq!(worker.stats().succeeded, 1);
    worker.stop().await;
    backend.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_runs_without_any_time_limit() {
    let node = Node::start().await;
    let options = RabbitMqOptions::default()
        .connect_timeout(Duration::MAX)
        .publish_timeout(Duration::MAX)
        .blocked_timeout(Duration::MAX)
        .heartbeat(Duration::MAX);
    run_program(node.url(), options).await;
}

/// lapin logs on a thread of its own, which only a global subscriber sees.
#[test]
fn a_healthy_start_logs_no_warning_of_lapin_on_every_broker_version() {
    in_own_process(async {
        let (node, log) = (Node::start().await, Captured::default());
        tracing_subscriber::fmt().with_env_filter("lapin=warn").with_writer(log.clone()).init();
        run_program(node.url(), RabbitMqOptions::default()).await;
        assert_eq!(log.text(), "");
    });
}
