//! Private PostgreSQL and MariaDB servers.

use std::{
    io::{BufRead, BufReader, Write},
    process::{Child, Command, Stdio},
    sync::Mutex,
};

use crate::broker::skip;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/database-server");

/// A server that is removed on drop, or when this process ends. Its methods block.
#[derive(Debug)]
pub struct DatabaseServer {
    script: Mutex<Child>,
    url: String,
}

impl DatabaseServer {
    /// Returns `true` if `postgres` or `mysql` is installed. Otherwise reports the test as skipped, or panics
    /// if `QUEUEY_POSTGRES_REQUIRED` or `QUEUEY_MYSQL_REQUIRED` is set.
    pub fn is_installed(kind: &str) -> bool {
        let found = Command::new(SCRIPT).args(["has", kind]).status().is_ok_and(|status| status.success());
        if !found {
            skip(&format!("QUEUEY_{}_REQUIRED", kind.to_uppercase()), &format!("{kind} is not installed"));
        }
        found
    }

    /// Starts an empty server.
    pub fn start(kind: &str) -> Self {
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
