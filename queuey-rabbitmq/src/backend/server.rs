//! The product and version of the broker.

use std::{
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use queuey_core::{Envelope, Error, QueueConfig, QueueKind, Result, backend::QuorumPriorities};
use tracing::{info, warn};

use super::Shared;
use crate::topology::WITHOUT_QUORUM_QUEUES;

/// Part of the product's name in the greeting of a supported broker.
const PRODUCT: &str = "RabbitMQ";

/// Name of a broker that accepts the declare of a quorum queue, and creates a plain one.
const PRODUCT_WITHOUT_QUORUM: &str = "LavinMQ";

/// First version of RabbitMQ whose quorum queues deliver strictly by priority.
const STRICT_PRIORITIES: (u32, u32) = (4, 3);

/// Highest priority of a quorum queue from that version on.
const MAX_QUORUM_PRIORITY: u8 = 31;

/// First version whose quorum queues have two classes of priority.
const PRIORITY_CLASSES: (u32, u32) = (4, 0);

/// First version whose quorum queues count no requeue as a delivery.
const FREE_REQUEUES: (u32, u32) = (4, 3);

/// First version that applies a queue's `ack_timeout`.
const OWN_ACK_TIMEOUTS: (u32, u32) = (3, 12);

/// First version whose classic queues have no ack timeout, and on whose quorum queues each consumer sets its own.
const CONSUMER_ACK_TIMEOUTS: (u32, u32) = (4, 3);

#[derive(Default)]
pub(super) struct Server {
    /// Major and minor version. `None` for another product, and if the greeting was unreadable.
    version: OnceLock<Option<(u32, u32)>>,
    /// True once the broker's product has been checked.
    is_product_checked: AtomicBool,
    /// True from the greeting of an older broker until the warning.
    must_warn_of_priorities: AtomicBool,
}

impl Shared {
    /// Warns once of another product than RabbitMQ. Logs the version once, and the settings of `queues` that it ignores.
    pub(super) fn identify_server(&self, queues: &[QueueConfig]) {
        self.warn_of_other_product();
        if self.server.version.get().is_none() && self.version().is_some_and(|it| it < OWN_ACK_TIMEOUTS) {
            for queue in queues.iter().filter(|queue| queue.ack_timeout.is_some()) {
                info!(
                    queue = queue.name,
                    "`ack_timeout` needs RabbitMQ 3.12 or later: 3.10 and 3.11 use the node's `consumer_timeout`"
                );
            }
        }
    }

    /// Fails if the broker is known to have no quorum queues, and there is a queue that `needs` some.
    pub(super) fn ensure_quorum_queues(
        &self,
        queues: &[QueueConfig],
        needs: impl Fn(&QueueConfig) -> bool,
    ) -> Result<()> {
        let live = self.services.connection.state().live;
        let product = live.as_ref().and_then(|live| live.node_property("product")).unwrap_or("");
        match queues.iter().find(|queue| needs(queue)) {
            Some(queue) if product.contains(PRODUCT_WITHOUT_QUORUM) => Err(Error::InvalidQueue {
                name: queue.name.clone(),
                why: format!(
                    "it needs quorum queues, for itself or its delay levels, and {product} has none; use RabbitMQ, or {WITHOUT_QUORUM_QUEUES}"
                ),
            }),
            _ => Ok(()),
        }
    }

    fn warn_of_other_product(&self) {
        let Some(live) = self.services.connection.state().live else { return };
        // An unreadable greeting says nothing about the product.
        if live.intercepted.greeting.get().is_none() || self.server.is_product_checked.swap(true, Relaxed) {
            return;
        }
        let product = live.node_property("product").unwrap_or("");
        let version = live.node_property("version").unwrap_or("");
        if !product.contains(PRODUCT) {
            warn!(
                ?product,
                ?version,
                "the broker is not RabbitMQ; queuey is untested with it, and may lose jobs"
            );
        }
    }

    /// Returns the ack timeout of a queue on this broker, if its node has the default settings.
    pub(super) fn ack_timeout(&self, queue: &QueueConfig) -> Option<Duration> {
        ack_timeout(self.version().unwrap_or(OWN_ACK_TIMEOUTS), queue)
    }

    /// Returns the highest priority that this broker follows strictly on a queue.
    pub(super) fn highest_strict_priority(&self, queue: &QueueConfig) -> u8 {
        match queue.kind {
            QueueKind::Quorum if self.version() >= Some(STRICT_PRIORITIES) => MAX_QUORUM_PRIORITY,
            _ => queue.max_priority_argument().unwrap_or(0),
        }
    }

    /// Waits for a connection, and returns the priorities that its broker tells apart.
    pub(super) async fn quorum_priorities(&self) -> Result<QuorumPriorities> {
        self.ensure_open()?;
        self.wait_for_first_connection().await?;
        let connection = &self.services.connection;
        let live = tokio::select! {
            biased;
            live = connection.live() => live?,
            reason = connection.caller_timeout() => return Err(reason),
        };
        let is_rabbitmq = live.node_property("product").is_some_and(|product| product.contains(PRODUCT));
        Ok(match live.node_version().filter(|_| is_rabbitmq) {
            Some(version) if version < PRIORITY_CLASSES => QuorumPriorities::Ignored,
            Some(version) if version < STRICT_PRIORITIES => QuorumPriorities::TwoClasses,
            _ => QuorumPriorities::Strict,
        })
    }

    pub(super) fn counts_requeues(&self) -> bool {
        self.version().is_some_and(|version| version < FREE_REQUEUES)
    }

    /// Returns `true` if a message with the top priority passes those with `priority`, on a broker that counts requeues.
    pub(super) fn copy_passes(&self, priority: u8) -> bool {
        self.version() >= Some(PRIORITY_CLASSES) && priority < QuorumPriorities::MIN_HIGH
    }

    fn version(&self) -> Option<(u32, u32)> {
        if let Some(known) = self.server.version.get() {
            return *known;
        }
        let live = self.services.connection.state().live?;
        let identify = || {
            if !live.node_property("product")?.contains(PRODUCT) {
                return None;
            }
            let version = live.node_property("version").unwrap_or("");
            info!(version, "the broker is RabbitMQ");
            let version = live.node_version().unwrap_or_default();
            self.server.must_warn_of_priorities.store(version < STRICT_PRIORITIES, Relaxed);
            Some(version)
        };
        *self.server.version.get_or_init(identify)
    }

    /// Warns of the first job whose priority the broker doesn't follow. A deferral sets its own priority, so it causes no warning.
    #[inline]
    pub(super) fn warn_of_priority(&self, job: &Envelope) {
        let pending = &self.server.must_warn_of_priorities;
        if job.priority > 0
            && job.deferrals == 0
            && pending.load(Relaxed)
            && self.declared_config(&job.queue).is_ok_and(|queue| queue.kind == QueueKind::Quorum)
            && pending.swap(false, Relaxed)
        {
            warn!(
                queue = job.queue,
                "quorum queues follow priorities strictly only from RabbitMQ 4.3 on: upgrade the broker, or give urgent jobs their own queue"
            );
        }
    }
}

fn ack_timeout(version: (u32, u32), queue: &QueueConfig) -> Option<Duration> {
    let minutes = |minutes: u64| Some(Duration::from_secs(minutes * 60));
    if version < OWN_ACK_TIMEOUTS {
        return minutes(30);
    }
    if version < CONSUMER_ACK_TIMEOUTS {
        return queue.ack_timeout.or(minutes(30));
    }
    match queue.kind {
        QueueKind::Quorum => queue.ack_timeout.or(minutes(24 * 60)),
        _ => None,
    }
}
