//! The outbox in the command line and in the dashboard.

mod commands;
mod queues;
mod dashboard;
mod statuses;
mod lists;
mod limits;
mod backlogs;
mod desk;
mod delayed;
mod delay_queues;
mod incidents;
mod counts;
mod outages;
mod selections;

use std::process::Stdio;

use queuey::Envelope;
use queuey_broker_tests::{ClosedPort, shared_broker};
use queuey_sqlx::{Outbox, Unique};
use serde_json::Value;
use uuid::Uuid;

use crate::{
    jobs::{Order, Work},
    test_database::{Db, Store},
};

const HOSTILE: &str = "<img src=x onerror=alert(1)>\u{1b}[31m\nred";

/// The command line with a database, and without the management API.
pub(crate) struct Cli {
    database: Option<String>,
    broker: Option<String>,
    management: ClosedPort,
}

#[derive(Debug)]
pub(crate) struct Ran {
    code: i32,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Cli {
    pub(crate) fn new(database: &str) -> Self {
        Cli { database: Some(database.to_owned()), broker: None, management: ClosedPort::new() }
    }

    pub(crate) fn without_database() -> Self {
        Cli { database: None, broker: None, management: ClosedPort::new() }
    }

    pub(crate) fn with_broker(database: &str) -> (Self, String) {
        let url = shared_broker();
        (Cli { broker: Some(url.clone()), ..Cli::new(database) }, url)
    }

    /// Prepares a command whose arguments are separated by spaces.
    fn command(&self, arguments: &str) -> std::process::Command {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_command-line"));
        command.args(arguments.split(' ')).env_clear().stdin(Stdio::null());
        command.env("QUEUEY_MGMT_URL", format!("http://{}", self.management.address()));
        command.envs(self.database.iter().map(|url| ("QUEUEY_DATABASE_URL", url)));
        command.envs(self.broker.iter().map(|url| ("QUEUEY_URL", url)));
        command
    }

    /// Runs a command, and checks its exit code.
    pub(crate) async fn run(&self, arguments: &str, code: i32) -> Ran {
        let mut command = self.command(arguments);
        let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        let ran = Ran { code: output.status.code().unwrap(), out, err };
        assert_eq!(ran.code, code, "{arguments}: {ran:?}");
        ran
    }

    pub(crate) async fn json(&self, arguments: &str, code: i32) -> Vec<Value> {
        let ran = self.run(&format!("{arguments} --json"), code).await;
        ran.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

/// A command that runs until it is stopped.
struct Service(std::process::Child);

impl Service {
    /// Starts a command, and returns it with its first JSON object.
    fn start(cli: &Cli, arguments: &str) -> (Self, Value) {
        let mut child = cli.command(&format!("{arguments} --json")).stdout(Stdio::piped()).spawn().unwrap();
        let output = child.stdout.take().unwrap();
        (Service(child), serde_json::Deserializer::from_reader(output).into_iter().next().unwrap().unwrap())
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

async fn enqueue_unique<DB: Db>(store: &Store<DB>, scope: &str, unique: Unique) -> Uuid {
    let mut tx = store.pool.begin().await.unwrap();
    let job = Outbox::<Work>::new().scope(scope).enqueue_unique(&mut tx, &Order(0), unique).await.unwrap();
    tx.commit().await.unwrap();
    job.id()
}

async fn set_all_aside<DB: Db>(store: &Store<DB>) {
    store.sql(&format!("update queuey_outbox set due_at = null, tries = 10, error = '{HOSTILE}'")).await;
}

/// Inserts a row that has been due for years.
async fn insert_late<DB: Db>(store: &Store<DB>, job: &Envelope) {
    let job = String::from_utf8_lossy(&job.to_bytes()).into_owned();
    store.sql(&format!("insert into queuey_outbox (due_at, envelope) values (1000, '{job}')")).await;
}
