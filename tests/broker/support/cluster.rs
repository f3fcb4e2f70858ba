//! A three-node cluster for tests of node failures, run by `scripts/broker-node`.

use crate::node::{Node, installed_version, new_place, script, started};

const MEMBERS: usize = 3;

/// Shortens two broker timeouts: until the unacked messages of a lost node are redelivered (since 4.3,
/// default one minute), and until an unconfirmed dead letter is republished (default three minutes).
const PATIENCE: &str = "[{rabbit, [{consumer_disconnected_timeout, 5000}, {dead_letter_worker_publisher_confirm_timeout, 5000}]}].";

/// Speeds up failure detection. On 3.10 a frozen node blocks connects and declares on the other nodes until
/// they consider it down, which takes a minute by default.
const TICK: &str = "net_ticktime = 10";

/// A running cluster, whose [`Node`]s can be killed, stopped and paused individually. Dropping it stops the
/// nodes and deletes their files.
#[derive(Debug)]
pub struct Cluster {
    members: Vec<Node>,
}

impl Cluster {
    /// Starts three nodes of [`broker_version`](crate::broker_version) and waits until they form a cluster,
    /// which takes 10 to 30 seconds.
    ///
    /// If that version is not installed, reports the test as skipped and returns `None`.
    ///
    /// # Panics
    ///
    /// Panics if the start fails, or instead of skipping if `QUEUEY_NODE_REQUIRED` is set.
    pub async fn start() -> Option<Self> {
        Self::launch(true).await
    }

    /// Starts a cluster like [`start`](Self::start), but keeps the broker's default timeouts.
    pub async fn start_with_defaults() -> Option<Self> {
        Self::launch(false).await
    }

    async fn launch(has_short_timeouts: bool) -> Option<Self> {
        let version = installed_version().await?;
        let (name, folder) = new_place();
        // Create the `Node`s first, so that their `Drop` cleans up after a failed start.
        let member = |member| {
            let name = format!("{name}-{member}");
            let folder = folder.join(&name);
            Node::to_be(name, folder)
        };
        let mut members: Vec<_> = (1..=MEMBERS).map(member).collect();
        let folder = folder.to_str().expect("a folder's name is text");
        let mut start = script(&["cluster", &MEMBERS.to_string(), &version, &name, folder]);
        if has_short_timeouts {
            start.env("ADVANCED_CONF", PATIENCE);
        }
        if has_short_timeouts && version != "4.3" {
            start.env("EXTRA_CONF", TICK);
        }
        let urls = started(start).await;
        assert_eq!(urls.len(), MEMBERS);
        for (member, url) in members.iter_mut().zip(urls) {
            member.url = url;
        }
        Some(Cluster { members })
    }

    /// Returns the three nodes.
    pub fn members(&self) -> &[Node] {
        &self.members
    }

    /// Returns the node that leads a quorum queue or hosts a classic queue. All nodes must be running.
    ///
    /// # Panics
    ///
    /// Panics if the queue does not exist.
    pub async fn leader_of(&self, queue: &str) -> &Node {
        self.placed(&["list_queues", "pid", "name"], &format!("\t{queue}\n")).await
    }

    /// Returns the node that serves the connection with this name. All nodes must be running.
    ///
    /// # Panics
    ///
    /// Panics if the connection does not exist.
    pub async fn connected_to(&self, connection: &str) -> &Node {
        self.placed(&["list_connections", "pid", "client_properties"], connection).await
    }

    /// Runs the `rabbitmqctl` command `list`, finds the row with `text`, and returns the node of its pid.
    async fn placed(&self, list: &[&str], text: &str) -> &Node {
        let listed = self.members[0].ctl(list).await;
        let line = listed.split_inclusive('\n').find(|line| line.contains(text));
        let line = line.unwrap_or_else(|| panic!("no {text} in {listed}"));
        let is_there = |member: &&Node| line.starts_with(&format!("<{}@", member.name));
        self.members.iter().find(is_there).unwrap_or_else(|| panic!("no member has {line}"))
    }
}
