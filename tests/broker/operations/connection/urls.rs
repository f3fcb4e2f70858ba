//! Tests of credentials and virtual hosts that need percent-encoding in a URL.

use std::fmt::{Debug, Write};

use queuey::{Backend, Error, RabbitMqBackend, RabbitMqOptions};
use queuey_broker_tests::{ClosedPort, Node, captured_at, eventually, line_that_shows, unique};
use queuey_tests::simple_queue;

use crate::fixtures::backend_and_jobs::{SECOND, connect, drain, job};

const USER: &str = "a@b";
const PASSWORD: &str = "p@ss#/:%$?é";

const ENCODED_USER: &str = "a%40b";
const ENCODED_PASSWORD: &str = "p%40ss%23%2F%3A%25%24%3F%C3%A9";

/// Virtual hosts and their URL paths. The host `/` has several spellings, and one host has an empty name.
const HOSTS: [(&str, &str); 6] =
    [("/", ""), ("/", "/%2f"), ("/", "//"), ("", "/"), ("a/b", "/a%2Fb"), ("ü", "/%C3%BC")];

/// Collected `Debug` and error output, which is checked for leaked passwords.
#[derive(Default)]
struct Said(String);

impl Said {
    fn note(&mut self, what: &dyn Debug) {
        write!(self.0, "{what:?}\n{what:#?}\n").unwrap();
    }

    fn note_error(&mut self, error: &Error) {
        self.note(error);
        let mut source: Option<&dyn std::error::Error> = Some(error);
        while let Some(error) = source {
            write!(self.0, "{error}\n{error:?}\n").unwrap();
            source = error.source();
        }
    }

    /// Asserts that the output and `log` contain no password, whether plain, encoded or partial.
    #[track_caller]
    fn assert_no_password(&self, log: &str) {
        for secret in
            [PASSWORD, ENCODED_PASSWORD, "p@ss", "p%40ss", "ss#/", "ss%23", "?é", "%3F%C3%A9", "wrong-one"]
        {
            for (what, text) in [("said", self.0.as_str()), ("logged", log)] {
                assert_eq!(line_that_shows(text, secret), None, "{secret:?} was {what}");
            }
        }
    }
}

/// Starts a node on which `USER` can access the virtual hosts `hosts`.
async fn node(hosts: &[&str]) -> Node {
    let node = Node::start().await;
    node.ctl(&["add_user", USER, PASSWORD]).await;
    for host in hosts {
        if *host != "/" {
            node.ctl(&["add_vhost", host]).await;
        }
        node.ctl(&["set_permissions", "-p", host, USER, ".*", ".*", ".*"]).await;
    }
    node
}

/// Runs a job on every virtual host, and checks that the backend's output contains no password.
#[tokio::test]
async fn an_encoded_address_leads_to_its_user_and_virtual_host() {
    let node = node(&["/", "", "a/b", "ü"]).await;
    let port = port(&node);
    let mut said = Said::default();
    let (log, _guard) = captured_at(OURS);
    let mut backends = Vec::new();
    // The second address is the IPv6 form of the first.
    for at in ["127.0.0.1", "[::ffff:127.0.0.1]"] {
        for (host, path) in HOSTS {
            let url = format!("amqp://{ENCODED_USER}:{ENCODED_PASSWORD}@{at}:{port}{path}");
            let (backend, events) = connect(&url, RabbitMqOptions::default()).await;
            let config = simple_queue(unique("addresses", &path.replace('/', "-")));
            backend.declare(std::slice::from_ref(&config)).await.unwrap();
            let mut stream = backend.consume(&config).await.unwrap();
            backend.publish(&job(&config, host), None).await.unwrap();
            assert_eq!(drain(&mut stream, 1).await, [host]);
            said.note(&backend);
            said.note(&backend.health().await);
            said.note(&events.all());
            backends.push((backend, host));
        }
    }
    let listed = node.ctl(&["list_connections", "user", "vhost"]).await;
    let mut listed: Vec<_> = listed.lines().collect();
    // Each backend has a publishing and a consuming connection.
    let expected =
        backends.iter().flat_map(|(_, host)| [format!("{USER}\t{host}"), format!("{USER}\t{host}")]);
    let mut expected: Vec<_> = expected.collect();
    listed.sort_unstable();
    expected.sort_unstable();
    assert_eq!(listed, expected);
    for (backend, _) in backends {
        backend.close().await.unwrap();
    }
    said.assert_no_password(&log.text());
}

#[tokio::test]
async fn the_heartbeat_of_an_address_reaches_the_broker() {
    let node = Node::start().await;
    let mut backends = Vec::new();
    for ending in
        ["?heartbeat=30", "/?heartbeat=30", "//?heartbeat=30", "/%2f?connection_timeout=60000&heartbeat=30"]
    {
        let options = RabbitMqOptions::default().heartbeat(7 * SECOND);
        backends.push(connect(&node.url().replace("/%2f", ending), options).await);
    }
    let listed = node.ctl(&["list_connections", "vhost", "timeout"]).await;
    assert_eq!(listed, "/\t30\n".repeat(backends.len()));
}

/// Covers both the initial connect and reconnects.
#[tokio::test]
async fn a_refused_login_is_reported_without_the_password() {
    let node = node(&["ü"]).await;
    let port = port(&node);
    let mut said = Said::default();
    let (log, _guard) = captured_at(OURS);
    let wrong = format!("amqp://{ENCODED_USER}:wrong-one@127.0.0.1:{port}");
    let error = RabbitMqBackend::connect(&wrong).await.expect_err("connected");
    assert!(matches!(error, Error::AccessRefused { .. }), "{error}");
    said.note_error(&error);
    let nowhere = format!("amqp://{ENCODED_USER}:{ENCODED_PASSWORD}@127.0.0.1:{port}/a%2Fc");
    let error = RabbitMqBackend::connect(&nowhere).await.expect_err("connected");
    said.note_error(&error);
    assert!(said.0.contains("percent-encoded"), "{}", said.0);

    let url = format!("amqp://{ENCODED_USER}:{ENCODED_PASSWORD}@127.0.0.1:{port}/%C3%BC");
    // An unreachable fallback address.
    let closed = ClosedPort::new();
    let second = format!("amqp://{ENCODED_USER}:{ENCODED_PASSWORD}@{}", closed.address());
    let options = RabbitMqOptions::default().with_addresses([second]).publish_timeout(SECOND);
    said.note(&options);
    let (backend, events) = connect(&url, options).await;
    node.ctl(&["change_password", USER, "another"]).await;
    node.ctl(&["close_all_connections", "password changed"]).await;
    eventually("it is dialled again", || async {
        backend.health().await.reconnecting.is_some_and(|reconnecting| reconnecting.attempts >= 2)
    })
    .await;
    said.note(&backend.health().await);
    said.note_error(&backend.publish(&job(&simple_queue("q"), "x"), None).await.expect_err("published"));
    node.ctl(&["change_password", USER, PASSWORD]).await;
    eventually("it is back", || async { backend.health().await.connected }).await;
    said.note(&events.all());
    backend.close().await.unwrap();
    assert!(log.lines_with(&["connecting to the broker again"]) > 0, "{}", log.text());
    said.assert_no_password(&log.text());
}

/// The URL is rejected before any connection attempt.
#[tokio::test]
async fn an_address_that_is_not_encoded_is_refused_with_a_hint() {
    let closed = ClosedPort::new();
    let at = closed.address();
    let mut said = Said::default();
    let (log, _guard) = captured_at(OURS);
    let (user, password) = (ENCODED_USER, ENCODED_PASSWORD);
    let mut urls = vec![
        format!("amqp://{USER}:{PASSWORD}@{at}"),
        format!("amqp://{user}:{PASSWORD}@{at}"),
        format!("amqp://{user}:{password}@{at}///"),
        format!("amqp://{user}:{password}@{at}/a/b"),
    ];
    // These characters would end the password.
    urls.extend(["#", "/", "?"].map(|odd| format!("amqp://{user}:p%40ss{odd}@{at}")));
    for url in &urls {
        let error = queuey::connect(url).await.err().expect("connected");
        assert!(matches!(error, Error::InvalidAddress { .. }), "{url}: {error}");
        assert!(error.to_string().contains("percent-encoded"), "{url}: {error}");
        said.note_error(&error);
        let options = RabbitMqOptions::default().with_addresses([url]);
        said.note(&options);
        let error =
            RabbitMqBackend::with_options(&format!("amqp://{at}"), options).await.expect_err("connected");
        assert!(error.to_string().contains("percent-encoded"), "{url}: {error}");
        said.note_error(&error);
    }
    said.assert_no_password(&log.text());
}

/// Log filter that enables all levels, except for the AMQP and HTTP libraries.
const OURS: &str = "trace,lapin=off,amq_protocol=off,hyper=off";

fn port(node: &Node) -> &str {
    let (_, rest) = node.url().rsplit_once(':').unwrap();
    rest.split_once('/').unwrap().0
}
