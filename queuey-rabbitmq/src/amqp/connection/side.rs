//! An extra connection that several subscriptions share, and that is open only while one of them lasts.

use std::sync::{Arc, Weak};

use queuey_core::Result;
use tokio::sync::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{Dialler, LiveConnection};

/// Heartbeat interval of a connection whose work another worker must take over soon. RabbitMQ closes a silent connection after
/// three intervals.
const SHORT_HEARTBEAT_SECONDS: u16 = 2;

/// Source of the current [`Side`]. Each new connection begins with the next address.
pub(crate) struct SideConnection {
    label: &'static str,
    pub(crate) dialler: Dialler,
    closed: CancellationToken,
    current: Mutex<Weak<Side>>,
}

/// A connection that closes on drop.
pub(crate) struct Side {
    pub(crate) live: Arc<LiveConnection>,
    _close_guard: DropGuard,
}

impl Side {
    /// Takes over a connection, which also closes when `closed` fires.
    pub(crate) fn new(live: Arc<LiveConnection>, dialler: &Dialler, closed: &CancellationToken) -> Self {
        let closed = closed.child_token();
        let side = Side { live: live.clone(), _close_guard: closed.clone().drop_guard() };
        dialler.closers.spawn(async move {
            closed.cancelled().await;
            live.close().await;
        });
        side
    }
}

impl SideConnection {
    /// Creates a source whose connections have the short heartbeat, and end when `closed` fires.
    pub(crate) fn new(label: &'static str, dialler: &Dialler, closed: &CancellationToken) -> Self {
        let dialler = Dialler { heartbeat: SHORT_HEARTBEAT_SECONDS, ..dialler.clone() };
        Self::with_configured_heartbeat(label, &dialler, closed)
    }

    /// Creates a source like [`new`](Self::new), with the heartbeat of `dialler`.
    pub(crate) fn with_configured_heartbeat(
        label: &'static str,
        dialler: &Dialler,
        closed: &CancellationToken,
    ) -> Self {
        SideConnection {
            label,
            dialler: dialler.named(label),
            closed: closed.clone(),
            current: Mutex::default(),
        }
    }

    /// Returns the current connection, or opens one.
    ///
    /// # Errors
    ///
    /// Fails if no address connects.
    pub(crate) async fn get(&self) -> Result<Arc<Side>> {
        let mut current = self.current.lock().await;
        let is_usable = |side: &Arc<Side>| side.live.is_connected() && !side.live.channels.are_low();
        if let Some(side) = current.upgrade().filter(is_usable) {
            return Ok(side);
        }
        let live = self.dialler.dial_with_renewal(self.label).await?;
        let side = Arc::new(Side::new(live, &self.dialler, &self.closed));
        *current = Arc::downgrade(&side);
        Ok(side)
    }

    /// Makes the next call of [`get`](Self::get) open another connection than `side`, if possible to another node.
    pub(crate) async fn leave(&self, side: &Arc<Side>) {
        if let Some(node) = side.live.node_address {
            self.dialler.failed.record(node, true);
        }
        let mut current = self.current.lock().await;
        if current.ptr_eq(&Arc::downgrade(side)) {
            *current = Weak::new();
        }
    }
}
