//! Private PostgreSQL and MariaDB servers.

use std::{
    io::{BufRead, BufReader, Write},
    process::{Child, Command, Stdio},
    sync::Mutex,
};

use crate::require;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/database-server");

/// A server that is removed on drop, or when this process ends. Its methods block.
#[derive(Debug)]
pub struct DatabaseServer {
    script: Mutex<Child>,
    url: String,
}

impl DatabaseServer {
    /// Returns `true` if `postgres` or `mysql` is installed.
    pub fn is_installed(kind: &str) -> bool {
        Command::new(SCRIPT).args(["has", kind]).status().is_ok_and(|status| status.success())
    }

    /// Starts an empty server, or ends the test as not run if the server is not installed.
    pub fn start(kind: &str) -> Self {
        require(Self::is_installed(kind), kind);
        let script =
            Command::new(SCRIPT).args(["run", kind]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut script = script.expect("the script runs");
        DatabaseServer { url: read_url(&mut script), script: Mutex::new(script) }
    }

    /// Returns the URL of a database. An empty name selects the server's default.
    pub fn url(&self, database: &str) -> String {
        self.url.replace("/?", &format!("/{database}?"))
    }

    /// Kills the server with SIGKILL, and restarts it.
    pub fn crash(&self) {
        let mut script = self.script.lock().expect("no earlier restart has failed");
        writeln!(script.stdin.as_mut().expect("the input is piped")).expect("the script runs");
        read_url(&mut script);
    }
}

fn read_url(script: &mut Child) -> String {
    let output = BufReader::new(script.stdout.as_mut().expect("the output is piped"));
    output.lines().next().and_then(Result::ok).expect("the database server starts")
}
