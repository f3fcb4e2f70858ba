//! Writes the fixtures of the last release, with its own build.

use std::{
    fs,
    path::Path,
    process::{Command, Stdio},
};

use queuey_broker_tests::{DatabaseServer, Node};
use tokio::task::spawn_blocking;

use super::{FIXTURES, host::Host, snapshot, tables::Tables};
use crate::{LAST_COMMIT, earlier, sql_program::Db};

const CODE: &str = concat!(
    "mod application {\n",
    include_str!("application.rs"),
    "}\nmod writer {\n",
    include_str!("writer.rs"),
    "}\nmod waits_writer {\n",
    include_str!("waits_writer.rs"),
    "}\nmod depot_writer {\n",
    include_str!("depot_writer.rs"),
    "}\nfn main() { writer::main() }"
);

#[tokio::test]
#[ignore = "writes fixtures: run it once after a release"]
async fn freeze_the_last_release() {
    let folder = Path::new(FIXTURES).join(LAST_COMMIT);
    assert!(!folder.exists(), "{LAST_COMMIT} is already frozen, and its fixtures never change");
    let writer = earlier::build_against(LAST_COMMIT, "frozen_writer", CODE);
    fs::create_dir(&folder).unwrap();
    let freezer =
        Freezer { node: &Node::options().management().start().await, writer: &writer, folder: &folder };
    freezer.freeze_contracts();
    for name in ["broker", "renaming", "renamed"] {
        freezer.freeze_host(name, name).await;
    }
    freezer.freeze_database::<sqlx::Postgres>("postgres").await;
    freezer.freeze_database::<sqlx::MySql>("mysql").await;
    freezer.freeze_database::<sqlx::Sqlite>("sqlite").await;
}

struct Freezer<'a> {
    node: &'a Node,
    /// Path of the release's build of `writer.rs`.
    writer: &'a Path,
    folder: &'a Path,
}

impl Freezer<'_> {
    fn freeze_contracts(&self) {
        let mut command = Command::new(self.writer);
        command.arg("contracts").env("QUEUEY_CONTRACT", "update").current_dir(self.folder);
        assert!(command.status().unwrap().success());
    }

    async fn freeze_database<DB: Db>(&self, kind: &str) {
        let server = (kind != "sqlite").then(|| DatabaseServer::start(kind));
        let tables = Tables::create::<DB>(server.as_ref()).await;
        self.freeze_host(kind, &tables.url).await;
        self.write(&format!("{kind}.sql"), &tables.dump().await);
    }

    /// Runs the writer on a new virtual host, and stores its notes and that host.
    async fn freeze_host(&self, name: &str, argument: &str) {
        let host = Host::create(self.node).await;
        let mut command = Command::new(self.writer);
        command.arg(argument).env("AMQP_URL", &host.url).stderr(Stdio::inherit());
        let output = spawn_blocking(move || command.output().unwrap()).await.unwrap();
        assert!(output.status.success(), "the writer fails for {name}");
        let lines = snapshot::parse(str::from_utf8(&output.stdout).unwrap()).chain(host.dump().await);
        let lines = Vec::from_iter(lines.map(|line| serde_json::to_string(&line).unwrap()));
        self.write(&format!("{name}.jsonl"), &lines);
    }

    fn write(&self, file: &str, lines: &[String]) {
        fs::write(self.folder.join(file), lines.join("\n") + "\n").unwrap();
    }
}
