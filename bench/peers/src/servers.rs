//! Private servers, which end with this process.

use std::{
    io::{BufRead, BufReader},
    net::TcpListener,
    process::{Child, Command, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use crate::link;

const BROKER_NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/broker-node");
const DATABASE_SERVER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/database-server");

#[derive(Clone, Default)]
pub(crate) struct Urls {
    pub(crate) rabbitmq: String,
    /// The broker's management API, if it has one.
    pub(crate) management: String,
    pub(crate) postgres: String,
    /// Redis with its default settings, and with `appendfsync always`.
    pub(crate) redis: String,
    pub(crate) synced_redis: String,
}

pub(crate) struct Servers {
    pub(crate) urls: Urls,
    node: String,
    folder: TempDir,
    databases: Vec<Child>,
    postgres_options: &'static str,
}

impl Servers {
    /// Installs missing servers and starts all. Their addresses have this round trip.
    pub(crate) fn start(
        round_trip: Duration,
        postgres_options: &'static str,
        has_management: bool,
    ) -> Result<Self> {
        let node = format!("peers-{}", std::process::id());
        let mut servers = Servers {
            urls: Urls::default(),
            node,
            folder: TempDir::new()?,
            databases: Vec::new(),
            postgres_options,
        };
        let api_port = if has_management { free_port()?.to_string() } else { String::new() };
        servers.urls = Urls {
            rabbitmq: link::delayed(&servers.broker(&api_port)?, round_trip)?,
            management: if has_management { format!("http://127.0.0.1:{api_port}") } else { String::new() },
            postgres: link::delayed(&servers.database("postgres", true)?, round_trip)?,
            redis: link::delayed(&servers.database("redis", false)?, round_trip)?,
            synced_redis: link::delayed(&servers.database("redis", true)?, round_trip)?,
        };
        Ok(servers)
    }

    /// Returns the number of channels on each connection to the broker.
    pub(crate) fn channels_of_each_connection(&self) -> Result<Vec<usize>> {
        let listed =
            Command::new(BROKER_NODE).args(["ctl", &self.node, "list_connections", "channels"]).output()?;
        ensure!(listed.status.success(), "the broker didn't list its connections");
        Ok(String::from_utf8(listed.stdout)?.lines().filter_map(|line| line.trim().parse().ok()).collect())
    }

    fn broker(&self, api_port: &str) -> Result<String> {
        let started = Command::new(BROKER_NODE)
            .args(["start", "4.3", &self.node, "0"])
            .arg(self.folder.path().join("node"))
            .env("MGMT_PORT", api_port)
            .env("OWNER", std::process::id().to_string())
            .stderr(Stdio::inherit())
            .output()?;
        let printed = String::from_utf8(started.stdout)?;
        let url = printed.lines().find_map(|line| line.strip_prefix("AMQP_URL="));
        Ok(url.context("RabbitMQ didn't start")?.to_owned())
    }

    fn database(&mut self, kind: &str, is_durable: bool) -> Result<String> {
        ensure!(Command::new(DATABASE_SERVER).args(["get", kind]).status()?.success(), "{kind} is missing");
        let mut server = Command::new(DATABASE_SERVER)
            .args(["run", kind])
            .env("SERVER_PORT", free_port()?.to_string())
            .env("POSTGRES_OPTIONS", self.postgres_options)
            .env("DURABLE", if is_durable { "1" } else { "" })
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let url = server.stdout.as_mut().and_then(|output| BufReader::new(output).lines().next());
        self.databases.push(server);
        Ok(url.with_context(|| format!("{kind} didn't start"))??)
    }
}

fn free_port() -> Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}

impl Drop for Servers {
    fn drop(&mut self) {
        let _ = Command::new(BROKER_NODE).args(["remove", &self.node]).output();
        for server in &mut self.databases {
            // `wait` closes the input, which ends the server.
            let _ = server.wait();
        }
    }
}
