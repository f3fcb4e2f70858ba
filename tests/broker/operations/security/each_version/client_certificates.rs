//! Tests on a broker that demands a client certificate, and takes the user's name from it.
//!
//! The certificates are valid for 100 years. `clients.pem` is self-signed, and its key is discarded:
//!
//! ```text
//! new='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 36500'
//! $new -subj '/CN=queuey test clients' -keyout clients.key -out clients.pem
//! for name in first second; do
//!     $new -subj /CN=$name -keyout $name.key -out $name.pem -CA clients.pem -CAkey clients.key \
//!         -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth
//! done
//! ```

use std::{
    fs,
    path::{Path, PathBuf},
};

use queuey::{Backend, Error, ops::Management, prelude::*};
use queuey_broker_tests::{Node, Running, broker_version, eventually, until};

use crate::{
    command_line::run,
    fixtures::backend_and_jobs::{SECOND, connect},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "certified")]
enum Certified {
    #[queue(retry(max_attempts = 2, base = "1s"))]
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Certified::Work, name = "call")]
struct Call;

/// A node that knows the user `first`, and the files that a client of it reads.
struct Scene {
    node: Node,
    certificate: PathBuf,
    key: PathBuf,
    authority: PathBuf,
}

impl Scene {
    async fn start() -> Self {
        let options = Node::options().tls(
            include_str!("../../../fixtures/tls/broker.pem"),
            include_str!("../../../fixtures/tls/broker.key"),
        );
        let node =
            options.client_certificates(include_str!("../../../fixtures/tls/clients.pem")).start().await;
        let [certificate, key, authority] =
            ["client.pem", "client.key", "trusted.pem"].map(|name| node.folder().join("data").join(name));
        let scene = Scene { node, certificate, key, authority };
        fs::copy(fixture("authority.pem"), &scene.authority).unwrap();
        scene.add_user("first").await;
        scene.install("first");
        scene
    }

    async fn add_user(&self, name: &str) {
        self.node.ctl(&["add_user", name, "unused"]).await;
        self.node.ctl(&["set_permissions", name, ".*", ".*", ".*"]).await;
    }

    /// Replaces the client's certificate and key.
    fn install(&self, name: &str) {
        fs::copy(fixture(&format!("{name}.pem")), &self.certificate).unwrap();
        fs::copy(fixture(&format!("{name}.key")), &self.key).unwrap();
    }

    /// Returns an address that trusts the broker, and has neither a login nor a certificate.
    fn anonymous_url(&self) -> String {
        format!("{}?cacertfile={}", self.node.tls_url().replace("guest:guest@", ""), self.authority.display())
    }

    fn url(&self) -> String {
        let (url, certificate, key) = (self.anonymous_url(), self.certificate.display(), self.key.display());
        format!("{url}&certfile={certificate}&keyfile={key}&auth_mechanism=external")
    }

    /// Returns the address of the management API, which needs a password besides the certificate.
    fn api(&self) -> String {
        self.node.management_tls_url().replace("://", "://guest:guest@")
    }

    /// Waits until `user` has all connections.
    async fn until_only(&self, user: &str) {
        eventually("one user has all connections", async || {
            let listed = self.node.ctl(&["list_connections", "user", "protocol"]).await;
            listed.lines().all(|line| line.starts_with(user)) && listed.contains("{0,9,1}")
        })
        .await;
    }
}

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/tls").join(name)
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_producer_and_command_line_run_through_the_renewal_of_their_certificate() {
    let scene = Scene::start().await;
    let (url, api) = (scene.url(), scene.api());
    let (consuming, _) = connect(&url, RabbitMqOptions::default()).await;
    let (publishing, events) = connect(&url, RabbitMqOptions::default()).await;
    let handler = FnHandler::<Call, _>::new(async |_, ctx: JobContext| match ctx.attempt {
        1 => Err(JobError::retryable_msg("not yet")),
        _ => Ok(()),
    });
    let worker = Running::start(Worker::<Certified>::builder(consuming).handler(handler)).await;
    let producer = Producer::<Certified>::new(publishing).await.unwrap();
    let run_as = async |user: &str| {
        scene.until_only(user).await;
        let succeeded = worker.stats().succeeded;
        producer.enqueue(&Call).await.unwrap();
        producer.enqueue_after(&Call, SECOND).await.unwrap();
        until("both jobs succeed", || worker.stats().succeeded >= succeeded + 2).await;
        // Without a queue's name, `dead` needs the management API.
        for command in [&["dead", "ls", "certified.work"][..], &["dead"]] {
            let ran = run(&url, &[command, &["--mgmt-url", &api]].concat()).await;
            assert_eq!(ran.code, 0, "{command:?}: {}", ran.talk);
        }
    };
    run_as("first").await;
    if broker_version(scene.node.url()) >= (4, 0) {
        let is_renewal =
            |line: &str| line.contains("(renewal)") && line.contains("user 'first' authenticated");
        eventually("the renewal logs in over AMQP 1.0", async || {
            scene.node.log().await.lines().any(is_renewal)
        })
        .await;
    }

    scene.add_user("second").await;
    scene.install("second");
    scene.node.ctl(&["delete_user", "first"]).await;
    scene.node.ctl(&["close_all_connections", "the certificate is renewed"]).await;
    until("the loss is noticed", || events.lost() > 0).await;
    run_as("second").await;
    worker.stop().await;

    scene.install("first");
    let error = RabbitMqBackend::connect(&url).await.expect_err("the former certificate still works");
    assert!(matches!(&error, Error::AccessRefused { what } if what.contains("certificate")), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_management_client_reads_its_certificate_for_each_request() {
    let scene = Scene::start().await;
    let anonymous = Management::new(&scene.anonymous_url(), Some(&scene.api())).unwrap();
    anonymous.queues().await.expect_err("the API needs no certificate");
    let api = Management::new(&scene.url(), Some(&scene.api())).unwrap();
    api.queues().await.unwrap();
    // Another authority has signed the broker's own certificate.
    scene.install("broker");
    api.queues().await.expect_err("the former certificate is still in use");
    scene.install("second");
    api.queues().await.unwrap();
    fs::remove_file(&scene.key).unwrap();
    let error = api.queues().await.unwrap_err().to_string();
    assert!(error.contains(scene.key.to_str().unwrap()), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_file_may_have_the_certificate_and_the_key() {
    let scene = Scene::start().await;
    let [certificate, key] = [&scene.certificate, &scene.key].map(|file| fs::read_to_string(file).unwrap());
    let url =
        format!("{}&certfile={}&auth_mechanism=external", scene.anonymous_url(), scene.certificate.display());
    for joined in [
        format!("subject=CN=first\n{certificate}{key}"),
        format!("{}{certificate}", key.trim_end()),
        format!("\u{feff}{certificate}\u{feff}{key}").replace('\n', "\r\n"),
    ] {
        fs::write(&scene.certificate, &joined).unwrap();
        RabbitMqBackend::connect(&url).await.expect(&joined).close().await.unwrap();
        Management::new(&url, Some(&scene.api())).unwrap().queues().await.expect(&joined);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_error_names_a_missing_or_wrong_file() {
    let scene = Scene::start().await;
    let assert_refused = async |url: &str, words: &[&str]| {
        let ran = run(url, &["dead", "ls", "certified.work", "--mgmt-url", &scene.api()]).await;
        assert!(ran.code == 6 && words.iter().all(|word| ran.talk.contains(word)), "{words:?}: {}", ran.talk);
    };
    assert_refused(&scene.anonymous_url(), &["demands a client certificate", "certfile"]).await;
    for (parameter, file, wrong) in [
        ("certfile", &scene.certificate, "second.pem"),
        ("keyfile", &scene.key, "second.key"),
        ("cacertfile", &scene.authority, "clients.pem"),
    ] {
        let (name, content) = (format!("`{parameter}` {}", file.display()), fs::read(file).unwrap());
        fs::remove_file(file).unwrap();
        assert_refused(&scene.url(), &[&name, "No such file"]).await;
        fs::write(file, b"\x30\x82\x01\xff").unwrap();
        assert_refused(&scene.url(), &[&name, "PEM"]).await;
        fs::copy(fixture(wrong), file).unwrap();
        assert_refused(&scene.url(), &[parameter]).await;
        fs::write(file, content).unwrap();
    }
    fs::write(&scene.key, "-----BEGIN PRIVATE KEY-----\nQQ==\n-----END PRIVATE KEY-----\n").unwrap();
    assert_refused(&scene.url(), &["`keyfile` is damaged"]).await;
    scene.install("broker");
    // The text depends on whether the broker's alert arrives before its reset.
    assert_refused(&scene.url(), &["trust", "`certfile`"]).await;
}
