//! End-to-end test of the web service and the worker on a private broker.

#![allow(clippy::unwrap_used, reason = "a test panics where it fails")]

#[cfg(feature = "sqlite")]
mod import;

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    process::{Child, Command, Stdio},
};

use queuey_broker_tests::{Node, eventually};

/// A child process and its addresses: first for probes, then for requests.
struct Program {
    child: Child,
    addresses: Vec<String>,
}

impl Program {
    fn start(path: &str, broker: &str, addresses: usize) -> Self {
        let anywhere = "127.0.0.1:0";
        let mut child = Command::new(path)
            .envs([("AMQP_URL", broker), ("LISTEN", anywhere), ("PROBES", anywhere), ("RUST_LOG", "info")])
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines().take(addresses);
        let address =
            |line: String| line.strip_prefix("http://").expect("it says where it answers").to_owned();
        let addresses = lines.map(|line| address(line.unwrap())).collect();
        Program { child, addresses }
    }

    /// Sends an HTTP request and returns the status and body. GET requests go to the probe address.
    fn ask(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let address = if method == "GET" { self.addresses.first() } else { self.addresses.last() };
        let mut stream = TcpStream::connect(address.unwrap()).unwrap();
        let length = body.len();
        let head = format!("{method} {path} HTTP/1.1\r\nhost: it\r\nconnection: close\r\n");
        write!(stream, "{head}content-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}")
            .unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
    }

    /// Sends SIGTERM, waits for a successful exit and returns the log.
    fn terminate(mut self) -> String {
        let id = self.child.id().to_string();
        assert!(Command::new("kill").args(["-TERM", &id]).status().unwrap().success());
        assert!(self.child.wait().unwrap().success());
        let mut log = String::new();
        self.child.stderr.take().unwrap().read_to_string(&mut log).unwrap();
        log
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_sends_a_mail_and_shows_in_metrics_and_logs() {
    let Some(node) = Node::start().await else { return };
    let web = Program::start(env!("CARGO_BIN_EXE_service-web"), node.url(), 2);
    let worker = Program::start(env!("CARGO_BIN_EXE_service-worker"), node.url(), 1);
    eventually("both are ready", async || {
        [&web, &worker].iter().all(|one| one.ask("GET", "/ready", "").0 == 200)
    })
    .await;
    let (code, job_id) = web.ask("POST", "/receipts", r#"{"order":7,"to":"ada@example.org"}"#);
    assert_eq!(code, 202, "{job_id}");
    assert_eq!(web.ask("POST", "/receipts", r#"{"order":8,"to":"nowhere"}"#).0, 202);
    let counted = |program: &Program, metric: &str| program.ask("GET", "/metrics", "").1.contains(metric);
    eventually("the mail is counted as sent", async || {
        let sent = r#"queuey_jobs_settled_total{queue="service.mails",job_type="mails.receipt",outcome="succeeded"} 1"#;
        counted(&worker, sent) && counted(&worker, r#"outcome="dead",cause="fatal"} 1"#)
    })
    .await;
    assert!(counted(
        &web,
        r#"messaging_client_sent_messages_total{queue="service.mails",operation="enqueue"} 2"#
    ));
    assert_eq!([&web, &worker].map(|one| one.ask("GET", "/live", "").0), [200, 200]);
    let log = worker.terminate();
    assert!(log.contains("receipt sent") && log.contains(job_id.trim()), "{log}");
    web.terminate();
}
