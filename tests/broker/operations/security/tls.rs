//! Tests of `amqps://` with trusted and untrusted certificates.
//!
//! The certificates are valid for 100 years. `authority.pem` is self-signed (`openssl req -x509`). It signed
//! the broker's certificate (`openssl x509 -req`), whose only name is `localhost`.

use std::{
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use queuey::{Backend, Error, RabbitMqBackend, RabbitMqOptions, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, Node, unique};
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, SLACK, clear, connect, drain, job};

/// Environment variable that passes the broker's URL to the child process.
const URL: &str = "QUEUEY_TEST_TLS_URL";

/// Asserts that connecting fails, and returns the error text with all its sources.
async fn refusal(url: &str) -> String {
    let options = RabbitMqOptions::default().connect_timeout(5 * SECOND);
    let start = Instant::now();
    let error = RabbitMqBackend::with_options(url, options).await.expect_err("connected");
    assert!(start.elapsed() < Duration::from_secs(5) + SLACK);
    assert!(matches!(error, Error::Backend(_)), "{error:?}");
    let mut text = error.to_string();
    let mut source = std::error::Error::source(&error);
    while let Some(error) = source {
        text = format!("{text}: {error}");
        source = error.source();
    }
    assert!(!text.contains("guest"), "{text}");
    text
}

#[tokio::test(flavor = "multi_thread")]
async fn only_certificates_that_the_system_trusts_are_accepted() {
    if let Ok(url) = std::env::var(URL) {
        jobs_go_over_tls(&url, QueueKind::Classic).await;
        return jobs_go_over_tls(&url, QueueKind::Quorum).await;
    }
    let options = Node::options()
        .tls(include_str!("../../fixtures/tls/broker.pem"), include_str!("../../fixtures/tls/broker.key"));
    let node = options.start().await;
    let text = refusal(&node.tls_url()).await;
    assert!(text.contains("certificate"), "{text}");
    for word in ["localhost", "could not connect"] {
        assert!(text.contains(word), "{text}");
    }
    // Use TLS on the plain port, then plain AMQP on the TLS port.
    let text = refusal(&node.url().replace("amqp://", "amqps://").replace("127.0.0.1", "localhost")).await;
    assert!(text.contains("does not take TLS"), "{text}");
    let text = refusal(&node.tls_url().replace("amqps://", "amqp://")).await;
    // The broker closes immediately, and its TLS alert may arrive before the reset.
    assert!(text.contains("`amqps://`") || text.contains("reset"), "{text}");

    // `SSL_CERT_FILE` sets the trusted authorities. Changing the environment is unsafe while other threads
    // read it, so the rest runs in a child process.
    let authority = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/tls/authority.pem");
    let mut child = Command::new(std::env::current_exe().unwrap());
    child.args(["--exact", "security::tls::only_certificates_that_the_system_trusts_are_accepted"]);
    child.env(URL, node.tls_url()).env("SSL_CERT_FILE", authority);
    let output = tokio::task::spawn_blocking(move || child.output()).await.unwrap().unwrap();
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.contains("1 passed"), "{said}");
}

/// Runs in the child process, which trusts the node's certificate authority.
async fn jobs_go_over_tls(url: &str, kind: QueueKind) {
    let (backend, events) = connect(url, RabbitMqOptions::default()).await;
    let config = simple_queue(unique("tls", "jobs")).kind(kind);
    backend.declare(std::slice::from_ref(&config)).await.unwrap();
    let mut stream = backend.consume(&config).await.unwrap();
    let large = "x".repeat(1_000_000);
    for label in ["small", &large] {
        backend.publish(&job(&config, label), None).await.unwrap();
    }
    backend.publish(&job(&config, "held"), Some(SECOND)).await.unwrap();
    assert_eq!(drain(&mut stream, 3).await, ["small", &large, "held"]);
    assert_eq!(events.lost(), 0);
    // The certificate is valid only for `localhost`.
    let text = refusal(&url.replace("localhost", "127.0.0.1")).await;
    assert!(text.contains("certificate") && text.contains("127.0.0.1"), "{text}");
    drop(stream);
    clear(&backend, &Admin::new(url), &[&config.name], &[SECOND]).await;
}
