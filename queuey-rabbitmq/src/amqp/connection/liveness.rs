//! Detects a broker that does not answer, long before the heartbeat does: a frozen node keeps its connections
//! open.

use std::{
    pin::{Pin, pin},
    sync::{Arc, Weak},
    time::{Duration, SystemTime},
};

use lapin::options::BasicQosOptions;
use tracing::{info, warn};

use super::{ConnectionHandle, Dialler, LiveConnection};

/// Pause between two checks whether the broker answers.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// One step of the probe timeout. Counting steps avoids a false timeout after the runtime was blocked.
const PROBE_TIMEOUT_STEP: Duration = Duration::from_secs(1);

/// Number of steps without a reply after which the broker counts as unresponsive.
const MAX_PROBE_STEPS: u32 = 5;

impl ConnectionHandle {
    /// Probes the broker periodically. Returns the reason once the broker is unresponsive and another node
    /// can be tried. Without another node, reports the outage to `health()` and the log, and keeps waiting.
    pub(super) async fn detect_unresponsive(&self, live: &LiveConnection) -> String {
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            // A broker that blocks publishers reads nothing from a connection that publishes.
            if self.is_blocked() || live.is_busy() || live.channels.has_low_limit() {
                continue;
            }
            let mut answer = pin!(probe(live));
            while times_out(answer.as_mut(), || self.is_blocked() || live.is_busy()).await {
                let reason = format!(
                    "the broker has not answered for {:?}: its node may be frozen",
                    PROBE_TIMEOUT_STEP * MAX_PROBE_STEPS
                );
                if let Some(unresponsive) = live.node_address {
                    // The next dial begins at another node.
                    self.dialler.failed.record(unresponsive, true);
                    return reason;
                }
                if self.dialler.addresses.len() > 1 {
                    self.dialler.unresponsive.record(&live.peer.address);
                    return reason;
                }
                if self.state.borrow().unresponsive.is_none() {
                    warn!(
                        who = self.label,
                        reason, "the broker does not answer, and there is no other address to try"
                    );
                    self.state.send_modify(|state| state.unresponsive = Some((SystemTime::now(), reason)));
                }
            }
            if self.state.borrow().unresponsive.is_some() {
                info!(who = self.label, "the broker answers again");
                self.state.send_modify(|state| state.unresponsive = None);
            }
        }
    }
}

impl Dialler {
    /// Aborts a connection without a supervisor once its node is unresponsive, if another node can be tried.
    pub(crate) fn abort_if_unresponsive(&self, live: &Arc<LiveConnection>) {
        if (live.node_address.is_some() || self.addresses.len() > 1) && !live.channels.has_low_limit() {
            tokio::spawn(
                live.lost.clone().run_until_cancelled_owned(self.clone().watch(Arc::downgrade(live))),
            );
        }
    }

    async fn watch(self, live: Weak<LiveConnection>) {
        loop {
            tokio::time::sleep(PROBE_INTERVAL / 2).await;
            let Some(live) = live.upgrade().filter(|live| live.is_connected()) else { return };
            if times_out(pin!(probe(&live)), || live.is_busy()).await {
                if let Some(node) = live.node_address {
                    self.failed.record(node, true);
                }
                self.unresponsive.record(&live.peer.address);
                return live.abort();
            }
        }
    }
}

/// Waits for the answer to a probe, and returns `true` if it is overdue. The wait begins again after each step that `is_excused`.
async fn times_out(mut answer: Pin<&mut impl Future<Output = ()>>, is_excused: impl Fn() -> bool) -> bool {
    let mut steps = 0;
    while steps < MAX_PROBE_STEPS {
        if tokio::time::timeout(PROBE_TIMEOUT_STEP, &mut answer).await.is_ok() {
            return false;
        }
        steps = if is_excused() { 0 } else { steps + 1 };
    }
    true
}

/// Sends a request and waits for its answer. Returns as well if the request fails, because the connection or
/// its channel is then closed.
async fn probe(live: &LiveConnection) {
    if let Ok(channel) = live.ping_channel().await {
        let _ = channel.basic_qos(0, BasicQosOptions::default()).await;
    }
}
