//! A worker's network: a proxy of its own.

use std::{sync::Arc, time::Duration};

use queuey_broker_tests::{Direction, Proxy};
use tokio::sync::Notify;

use crate::{Watched, database::Process, driver::wait, scenario::Fault, world::Network};

/// Length of a freeze at which the proxy closes the broker's side, as the broker would after its heartbeat
/// timeout. A real heartbeat this short would close healthy connections on a busy machine.
const HEARTBEAT_TIMEOUT_MS: u64 = 1_500;

#[derive(Clone)]
pub(super) struct Link {
    pub(super) proxy: Arc<Proxy>,
    /// `None` in a scenario without an outbox.
    pub(super) process: Option<Arc<Process>>,
    /// Closes the connections of the process to its database.
    pub(super) cut_database: Arc<Notify>,
    round_trip: Duration,
    is_frozen: Watched<bool>,
}

impl Link {
    pub(super) async fn new(url: &str, round_trip: Duration) -> Self {
        Link {
            proxy: Arc::new(Proxy::start(url).await),
            process: None,
            cut_database: Arc::default(),
            round_trip,
            is_frozen: Watched::new(false),
        }
    }

    /// Cuts all connections for good.
    pub(super) fn disconnect(&self) {
        self.process.iter().for_each(|process| process.kill());
        self.proxy.close_new();
        self.proxy.cut();
    }

    async fn stay_half_open(&self, ms: u64) {
        self.proxy.cut_at_broker();
        wait(ms).await;
        self.proxy.cut();
    }
}

impl Network for Link {
    fn is_frozen(&self) -> Watched<bool> {
        self.is_frozen.clone()
    }

    fn process(&self) -> Option<Arc<Process>> {
        self.process.clone()
    }

    /// Adds the latency only now, because it would make the declares of the build take many seconds.
    fn start(&self) {
        for direction in [Direction::ToBroker, Direction::ToClient] {
            self.proxy.set_latency(direction, self.round_trip / 2);
        }
    }

    async fn suffer(&self, fault: Fault) {
        match fault {
            Fault::Kill => self.disconnect(),
            Fault::Cut => {
                self.cut_database.notify_one();
                self.proxy.cut();
            }
            Fault::HalfOpen { ms } => self.stay_half_open(ms).await,
            Fault::Freeze { ms } => {
                self.proxy.stall();
                self.is_frozen.set(true);
                wait(ms.min(HEARTBEAT_TIMEOUT_MS)).await;
                if ms > HEARTBEAT_TIMEOUT_MS {
                    self.stay_half_open(ms - HEARTBEAT_TIMEOUT_MS).await;
                }
                self.is_frozen.set(false);
                self.proxy.resume();
            }
        }
    }
}
