//! Connection metrics.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use metrics::{Counter, Gauge, counter, gauge};
use queuey_core::observe::{ConnectionState, Role};

use super::names;

/// Cached metric handles for the connections of one role.
pub(super) struct ConnectionMetrics {
    up: Gauge,
    blocked: Gauge,
    reconnects: Counter,
    down_seconds: SecondsCounter,
    blocked_seconds: SecondsCounter,
}

/// A counter of whole seconds that carries the remainder over to the next addition.
struct SecondsCounter {
    counter: Counter,
    remainder_nanos: AtomicU64,
}

impl SecondsCounter {
    fn add(&self, more: Duration) {
        const NANOS_PER_SECOND: u64 = 1_000_000_000;
        let more = u64::try_from(more.as_nanos()).unwrap_or(u64::MAX / 2);
        let before = self
            .remainder_nanos
            .fetch_update(Relaxed, Relaxed, |left| Some((left + more) % NANOS_PER_SECOND));
        let seconds = (before.unwrap_or_default() + more) / NANOS_PER_SECOND;
        if seconds > 0 {
            self.counter.increment(seconds);
        }
    }
}

impl ConnectionMetrics {
    pub(super) fn new(role: Role) -> Self {
        let role = role.as_str();
        let seconds = |name| SecondsCounter {
            counter: counter!(name, "role" => role),
            remainder_nanos: AtomicU64::new(0),
        };
        ConnectionMetrics {
            up: gauge!(names::UP, "role" => role),
            blocked: gauge!(names::BLOCKED, "role" => role),
            reconnects: counter!(names::RECONNECTS, "role" => role),
            down_seconds: seconds(names::DOWN_SECONDS),
            blocked_seconds: seconds(names::BLOCKED_SECONDS),
        }
    }

    pub(super) fn observe(&self, state: ConnectionState) {
        match state {
            ConnectionState::Up { again } => {
                self.up.set(1);
                self.blocked.set(0);
                self.reconnects.increment(again.into());
            }
            ConnectionState::Down { more } => {
                self.up.set(0);
                self.blocked.set(0);
                self.down_seconds.add(more);
            }
            ConnectionState::Blocked { more } => {
                self.blocked.set(1);
                self.blocked_seconds.add(more);
            }
            ConnectionState::Unblocked => self.blocked.set(0),
            _ => {
                self.up.set(0);
                self.blocked.set(0);
            }
        }
    }
}
