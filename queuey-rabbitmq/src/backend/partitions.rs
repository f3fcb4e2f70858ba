//! Reports and leaves a node that is cut off from its cluster, where quorum queues would stall in silence.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use queuey_core::{QueueConfig, QueueKind};
use tracing::warn;

use super::Shared;
use crate::{
    amqp::{
        connection::{ConnectionHandle, MajorityProbes},
        message::short_name,
    },
    blocked_settlements::BlockedSettlements,
    consumer::Consumers,
    error::format_error_chain,
    topology::delay_level_name,
};

/// Pause between two probes of a node.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// Number of consecutive reads without the leader from which a queue counts as blocked.
const MAX_LEADER_MISSES: u32 = 5;

/// Pause after a read without the leader.
const MISS_PAUSE: Duration = Duration::from_secs(1);

/// A delay level that never exists. The permissions for the other levels cover its name.
const UNUSED_LEVEL: u8 = 99;

/// Names of the quorum queues that a backend has consumed.
pub(super) type WatchedQueues = Arc<Mutex<BTreeSet<String>>>;

impl Shared {
    /// Adds a quorum queue to the watched queues. The first queue starts the tasks that probe.
    pub(super) fn watch_for_partitions(&self, config: &QueueConfig, connection: &ConnectionHandle) {
        let Ok(unused_name) = short_name(&delay_level_name(&config.name, UNUSED_LEVEL)) else { return };
        let mut queues = self.watched_queues.lock();
        if config.kind == QueueKind::Quorum && queues.insert(config.name.clone()) && queues.len() == 1 {
            let closed = self.context.closed.clone();
            let probes = MajorityProbes::new(&self.dialler, unused_name, closed.clone());
            let queues = self.watched_queues.clone();
            let blocked = self.services.blocked_settlements.clone();
            if self.dialler.addresses.len() == 1 {
                let leaders = watch_leaders(
                    connection.clone(),
                    self.consumers.clone(),
                    queues.clone(),
                    blocked.clone(),
                );
                tokio::spawn(closed.clone().run_until_cancelled_owned(leaders));
            }
            let may_leave = self.context.options.reconnect.is_some();
            tokio::spawn(closed.run_until_cancelled_owned(watch_nodes(probes, queues, blocked, may_leave)));
        }
    }
}

/// Probes until the broker refuses a probe. All `queues` count as blocked while a node's probes time out.
async fn watch_nodes(
    probes: MajorityProbes,
    queues: WatchedQueues,
    blocked: BlockedSettlements,
    may_leave: bool,
) {
    let mut guards = Vec::new();
    loop {
        if guards.is_empty() {
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
        let late = match probes.late_nodes().await {
            Ok(late) => late,
            Err(error) => {
                let error = format_error_chain(&error);
                return warn!(error, "cannot probe for network partitions; grant the permission and restart");
            }
        };
        let Some(node) = late.first() else {
            guards.clear();
            continue;
        };
        let why = format!(
            "the node at {} completes no write, and may be cut off from its cluster or waiting for a frozen node",
            node.socket_address
        );
        let queues = queues.lock().clone();
        guards = queues.iter().map(|queue| blocked.enter(queue, &why)).collect();
        if may_leave {
            for node in &late {
                probes.leave_if_cut_off(node).await;
            }
        }
    }
}

/// Counts a consumed queue as blocked while the node of `connection` doesn't reach the queue's leader.
///
/// This also works behind a load balancer, but misses a former leader on the same node.
async fn watch_leaders(
    connection: ConnectionHandle,
    consumers: Arc<Consumers>,
    queues: WatchedQueues,
    blocked: BlockedSettlements,
) {
    let why = "the connected node does not reach the queue's leader, and may be cut off from its cluster";
    let mut misses = BTreeMap::new();
    loop {
        tokio::time::sleep(if misses.is_empty() { PROBE_INTERVAL } else { MISS_PAUSE }).await;
        let mut earlier = std::mem::take(&mut misses);
        for queue in consumers.consuming() {
            let is_watched = queues.lock().contains(&queue);
            // The broker reports no consumers if the leader doesn't reply within 250 ms.
            if is_watched && count_consumers(&connection, &queue).await == Some(0) {
                let (count, mut guard) = earlier.remove(&queue).unwrap_or((0_u32, None));
                let count = count.saturating_add(1);
                if count >= MAX_LEADER_MISSES && guard.is_none() {
                    guard = Some(blocked.enter(&queue, why));
                }
                misses.insert(queue, (count, guard));
            }
        }
    }
}

/// Returns the number of a queue's consumers, or `None` if the request fails or channels are scarce.
async fn count_consumers(connection: &ConnectionHandle, queue: &str) -> Option<u32> {
    let live = connection.state().live.filter(|live| !live.channels.has_low_limit())?;
    let channel = live.query_channel().await.ok()?;
    let declared = live.lost.run_until_cancelled(channel.declare_passive(short_name(queue).ok()?)).await?;
    Some(declared.ok()?.consumer_count())
}
