//! Private PostgreSQL and MariaDB servers.

use std::{
    io::{BufRead, BufReader, Write},
    process::{Child, Command, Stdio},
    sync::Mutex,
};

use crate::{data_folder, require};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/database-server");

/// A server that is removed on drop, or when this process ends. Its methods block.
#[derive(Debug)]
pub struct DatabaseServer {
    script: Mutex<Child>,
    url: String,
}

impl DatabaseServer {
    /// Returns `true` if `postgres`, `pgbouncer` or `mysql` is installed.
    pub fn is_installed(kind: &str) -> bool {
        Command::new(SCRIPT).args(["has", kind]).status().is_ok_and(|status| status.success())
    }

    /// Starts an empty server, or ends the test as not run if the server is not installed.
    pub fn start(kind: &str) -> Self {
        require(Self::is_installed(kind), kind);
        Self::spawn(Command::new(SCRIPT).args(["run", kind]))
    }

    /// Starts a streaming standby of this PostgreSQL server. `select pg_promote()` promotes the standby.
    #[must_use]
    pub fn start_standby(&self) -> Self {
        Self::spawn(Command::new(SCRIPT).args(["run", "postgres"]).env("STANDBY_OF", &self.url))
    }

    fn spawn(command: &mut Command) -> Self {
        command.env("TMPDIR", data_folder());
        let script = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut script = script.expect("the script runs");
        DatabaseServer { url: read_line(&mut script), script: Mutex::new(script) }
    }

    /// Returns the URL of a database. An empty name selects the server's default.
    pub fn url(&self, database: &str) -> String {
        self.url.replace("/?", &format!("/{database}?"))
    }

    /// Kills the server with SIGKILL, and restarts it.
    pub fn crash(&self) {
        self.request("restart");
    }

    /// Kills the server with SIGKILL, and leaves it down.
    pub fn kill(&self) {
        self.request("kill");
    }

    /// Returns the path of the server's Unix socket.
    pub(crate) fn socket(&self) -> String {
        let (_, path) = self.url.split_once('=').expect("the URL names a path");
        if self.url.starts_with("postgres") { format!("{path}/.s.PGSQL.5432") } else { path.to_owned() }
    }

    fn request(&self, line: &str) {
        let mut script = self.script.lock().expect("no earlier restart has failed");
        writeln!(script.stdin.as_mut().expect("the input is piped"), "{line}").expect("the script runs");
        read_line(&mut script);
    }
}

fn read_line(script: &mut Child) -> String {
    let output = BufReader::new(script.stdout.as_mut().expect("the output is piped"));
    output.lines().next().and_then(Result::ok).expect("the database server starts")
}
