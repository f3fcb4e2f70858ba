//! The `queuey` binary, and the functions that run it.

mod audit_log;
mod broker_kinds;
mod broker_restrictions;
mod counts_and_hints;
mod documented_sessions;
mod intake_queues;
mod job_and_cancel;
mod json_output;
mod output_and_interruptions;
mod payload_edits;
mod prompts;
pub(crate) mod queues_and_workers;
mod release_checks;
mod restored_messages;
mod retries_in_place;

use std::process::{Command, Output, Stdio};

use queuey::QueueConfig;
use queuey_broker_tests::Node;
use serde_json::Value;
use tokio::task::spawn_blocking;

/// Result of a command: exit code (-1 if killed), stdout in `data` and stderr in `talk`.
pub(crate) struct Ran {
    pub(crate) code: i32,
    pub(crate) data: String,
    pub(crate) talk: String,
}

impl Ran {
    pub(crate) fn of(output: Output) -> Self {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let (data, talk) = (text(output.stdout), text(output.stderr));
        Ran { code: output.status.code().unwrap_or(-1), data, talk }
    }

    /// Parses stdout as JSON lines, and asserts that each has format version 1.
    pub(crate) fn objects(&self) -> Vec<Value> {
        let read =
            |line| serde_json::from_str::<Value>(line).unwrap_or_else(|error| panic!("{error}: {line}"));
        let objects: Vec<Value> = self.data.lines().map(read).collect();
        assert!(objects.iter().all(|object| object["v"] == 1), "{}", self.data);
        objects
    }
}

/// Builds a `queuey` command for the broker at `url`.
pub(crate) fn program(url: &str, arguments: &[&str]) -> Command {
    let mut program = Command::new(env!("CARGO_BIN_EXE_command-line"));
    program.args(arguments).env_remove("AMQP_URL").env("QUEUEY_URL", url).stdin(Stdio::null());
    program
}

pub(crate) async fn run(url: &str, arguments: &[&str]) -> Ran {
    let mut program = program(url, arguments);
    Ran::of(spawn_blocking(move || program.output().unwrap()).await.unwrap())
}

/// Runs a command on a node with the management API, for a release that has the queues `release`.
pub(crate) async fn run_for(node: &Node, release: &[QueueConfig], arguments: &[&str]) -> Ran {
    let (spec, api) = (node.folder().join("data/release.json"), node.management_url());
    std::fs::write(&spec, serde_json::json!({ "v": 1, "queues": release }).to_string()).unwrap();
    run(node.url(), &[arguments, &["--spec", spec.to_str().unwrap(), "--mgmt-url", &api]].concat()).await
}
