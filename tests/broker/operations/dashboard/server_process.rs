//! The command `queuey dashboard` as a child process.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
};

use queuey_broker_tests::ClosedPort;
use serde_json::Value;

pub(super) struct Server {
    /// The address, with a final slash, and with the token if the command has printed one.
    pub(super) url: String,
    process: Child,
    _closed: ClosedPort,
}

impl Server {
    /// Starts the command. The management API is unreachable unless `arguments` has `--mgmt-url`.
    pub(super) fn start(broker: &str, arguments: &[&str]) -> Self {
        let closed = ClosedPort::new();
        let mut process = Command::new(env!("CARGO_BIN_EXE_command-line"))
            .args(["dashboard", "--json", "--listen", "127.0.0.1:0", "--url", broker])
            .args(arguments)
            .env("QUEUEY_MGMT_URL", format!("http://{}", closed.address()))
            .env_remove("QUEUEY_DASHBOARD_TOKEN")
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let line = BufReader::new(process.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let url = queuey_broker_tests::dashboard_url(&serde_json::from_str::<Value>(&line).unwrap());
        Server { url, process, _closed: closed }
    }

    /// Returns the largest resident memory of the process so far, in MiB.
    pub(super) fn peak_memory(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.id())).unwrap();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        peak.trim_end_matches("kB").trim().parse::<u64>().unwrap() / 1_024
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = (self.process.kill(), self.process.wait());
    }
}
