//! The start of a small program with the defaults.

use std::time::Duration;

use queuey::{Error, prelude::*, rabbitmq_settings::BackoffPolicy};
use queuey_broker_tests::{Captured, Node, Proxy, Running, in_own_process, shared_broker};

use crate::fixtures::backend_and_jobs::connect;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "first")]
enum Mailer {
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Mailer::Mails, name = "mail")]
struct Mail;

/// Runs a job that fails once, on a queue that already exists.
async fn run_program(url: &str, options: RabbitMqOptions) {
    let (earlier, _) = connect(url, RabbitMqOptions::default()).await;
    earlier.declare(&[QueueConfig::new(Mailer::Mails.name())]).await.unwrap();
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

/// Returns a backend that keeps trying to connect through a proxy, which refuses it.
async fn connect_too_early(proxy: &Proxy, policy: BackoffPolicy) -> Arc<RabbitMqBackend> {
    proxy.refuse_new().await;
    let options = RabbitMqOptions::default().retry_first_connect(true).reconnect(policy);
    connect(proxy.url(), options.publish_timeout(Duration::from_secs(6))).await.0
}

fn builder(backend: Arc<RabbitMqBackend>) -> WorkerBuilder<Mailer> {
    Worker::<Mailer>::builder(backend).handler(FnHandler::<Mail, _>::new(async |_, _| Ok(())))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_waits_for_the_first_connection_and_an_enqueue_keeps_its_timeout() {
    let node = Node::start().await;
    let proxy = Proxy::start(node.url()).await;
    let backend = connect_too_early(&proxy, BackoffPolicy::default()).await;
    let late_broker = async {
        // This wait makes the timeout of a start end before that of the enqueue.
        tokio::time::sleep(Duration::from_millis(500)).await;
        let enqueued = Producer::<Mailer>::new_undeclared(backend.clone()).enqueue(&Mail).await;
        assert!(matches!(enqueued, Err(Error::NotConnected)), "{enqueued:?}");
        proxy.accept_new().await;
    };
    let (worker, producer, ()) =
        tokio::join!(builder(backend.clone()).build(), Producer::<Mailer>::new(backend.clone()), late_broker);
    let worker = Running::start_built(worker.unwrap());
    producer.unwrap().enqueue(&Mail).await.unwrap();
    worker.until_ended(1).await;
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_fails_when_the_reconnect_policy_gives_up() {
    let proxy = Proxy::start(&shared_broker()).await;
    let backend = connect_too_early(&proxy, BackoffPolicy::default().max_attempts(2)).await;
    let error = builder(backend).build().await.unwrap_err();
    assert!(matches!(error, Error::GaveUp { .. }), "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_fails_with_the_cause_if_a_late_broker_refuses_the_login() {
    let proxy = Proxy::start(&shared_broker()).await;
    proxy.refuse_new().await;
    let options = RabbitMqOptions::default()
        .retry_first_connect(true)
        .publish_timeout(Duration::from_secs(1))
        .credentials(async || Ok(queuey::rabbitmq_settings::Credentials::new("no-such-user", "mistyped")));
    let (backend, _) = connect(proxy.url(), options).await;
    proxy.accept_new().await;
    let built = tokio::time::timeout(Duration::from_secs(120), builder(backend).build()).await.unwrap();
    let error = format!("{:?}", built.unwrap_err());
    assert!(error.contains("refused the login"), "{error}");
}

mod each_version {
    use super::*;

    /// lapin logs on a thread of its own, which only a global subscriber sees.
    #[test]
    fn a_healthy_start_logs_no_warning_of_lapin() {
        in_own_process(async {
            let (node, log) = (Node::start().await, Captured::default());
            tracing_subscriber::fmt().with_env_filter("lapin=warn").with_writer(log.clone()).init();
            run_program(node.url(), RabbitMqOptions::default()).await;
            assert_eq!(log.text(), "");
        });
    }
}
