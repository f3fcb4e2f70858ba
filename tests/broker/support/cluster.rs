//! A three-node cluster for tests of node failures, run by `scripts/broker-node`.

use crate::{
    network::Network,
    node::{Node, free_port, new_place, node_release, require_nodes, script, started},
    require,
};

const MEMBERS: usize = 3;

/// The only setting that differs from the defaults, and only on RabbitMQ 3. After a crash, a delay level of that
/// version can stall until it repeats its unconfirmed jobs, which can take six minutes by default.
const SHORT_REPEAT: &str = "[{rabbit, [{dead_letter_worker_publisher_confirm_timeout, 5000}]}].";

/// Erlang code that lists the processes which send a stream to a replica.
const STREAM_SENDERS: &str = "{_, Sender, _, _} <- supervisor:which_children(osiris_replica_reader_sup)";

/// A cluster with the broker's default settings, whose [`Node`]s can be killed, stopped and paused
/// individually. Dropping it stops the nodes and deletes their files.
#[derive(Debug)]
pub struct Cluster {
    members: Vec<Node>,
    /// `None` if the nodes connect to each other directly.
    network: Option<Network>,
}

impl Cluster {
    /// Starts three nodes of [`node_release`] and waits until they form a cluster,
    /// which takes 10 to 30 seconds.
    pub async fn start() -> Self {
        Self::launch(false, false).await
    }

    /// Starts a cluster like [`start`](Self::start), with the proxies that [`cut_off`](Self::cut_off) needs.
    ///
    /// Ends the test as not run before RabbitMQ 4.3, where a node needs a restart after a long partition.
    pub async fn start_with_proxies() -> Self {
        require(node_release() == "4.3", "RabbitMQ 4.3");
        Self::launch(true, false).await
    }

    /// Starts a cluster like [`start`](Self::start), in which each node has the management API.
    pub async fn start_with_management() -> Self {
        Self::launch(false, true).await
    }

    async fn launch(has_proxies: bool, has_management: bool) -> Self {
        require_nodes();
        let version = node_release();
        let (name, folder) = new_place();
        // Create the `Node`s first, so that their `Drop` cleans up after a failed start.
        let member = |member| {
            let name = format!("{name}-{member}");
            let folder = folder.join(&name);
            Node::to_be(name, folder)
        };
        let mut members: Vec<_> = (1..=MEMBERS).map(member).collect();
        let folder = folder.to_str().expect("a folder's name is text");
        let mut start = script(&["cluster", &MEMBERS.to_string(), version, &name, folder]);
        if version.starts_with("3.") {
            start.env("ADVANCED_CONF", SHORT_REPEAT);
        }
        if has_management {
            let ports =
                members.iter_mut().map(|member| member.management_port.insert(free_port()).to_string());
            start.env("MGMT_PORT", Vec::from_iter(ports).join(" "));
        }
        let mut network = None;
        if has_proxies {
            let names = Vec::from_iter(members.iter().map(|member| member.name.clone()));
            let ports = &network.insert(Network::start(names).await).ports;
            start.env("EPMD_PORTS", Vec::from_iter(ports.iter().map(u16::to_string)).join(" "));
        }
        let urls = started(start).await;
        assert_eq!(urls.len(), MEMBERS);
        for (member, url) in members.iter_mut().zip(urls) {
            member.url = url;
        }
        Cluster { members, network }
    }

    /// Sets the policy that `queuey doctor` prints for a cluster of RabbitMQ 4.3. Earlier versions need none.
    pub async fn set_failover_policy(&self) {
        let (pattern, keys) =
            (r"\.(rate-permits|cron|s\d+\.\d+|intake\..+)$", r#"{"consumer-disconnected-timeout":2000}"#);
        if node_release() == "4.3" {
            let command = ["set_policy", "queuey-failover", pattern, keys, "--apply-to", "quorum_queues"];
            self.members[0].ctl(&command).await;
        }
    }

    /// Stops all traffic between `node` and the other nodes, without closing a connection. Clients still
    /// reach all nodes.
    ///
    /// # Panics
    ///
    /// Panics if the cluster has no [proxies](Self::start_with_proxies).
    pub async fn cut_off(&self, node: &Node) {
        // Streams replicate over sockets of their own, which bypass the proxies.
        let suspend = format!(
            "[sys:suspend(Sender) || {STREAM_SENDERS}, lists:member('{}@localhost',
                [node() | [node(Pid) || Pid <- tuple_to_list(sys:get_state(Sender)), is_pid(Pid)]])].",
            node.name
        );
        self.evaluate_on_all(&suspend).await;
        self.network.as_ref().expect("the cluster has proxies").cut_off(Some(&node.name));
    }

    /// Ends the partition of [`cut_off`](Self::cut_off).
    pub async fn heal(&self) {
        self.network.as_ref().expect("the cluster has proxies").cut_off(None);
        self.evaluate_on_all(&format!("[catch sys:resume(Sender) || {STREAM_SENDERS}].")).await;
    }

    async fn evaluate_on_all(&self, code: &str) {
        let command = ["eval", code];
        futures_util::future::join_all(self.members.iter().map(|member| member.ctl(&command))).await;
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
