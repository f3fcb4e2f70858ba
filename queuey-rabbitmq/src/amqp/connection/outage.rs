//! What observers hear of a connection: each change, and every second while it is not well, so that a counter of seconds
//! grows while they pass.

use std::{
    future::Future,
    pin::pin,
    time::{Duration, Instant},
};

use queuey_core::observe::{ConnectionState, Observation, Role};

use super::ConnectionHandle;

/// How often it is told that a connection is still not well.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// A time in which a connection is not well. What has passed of it is told when it is dropped at the latest.
pub(super) struct OutageTimer<'a> {
    connection: &'a ConnectionHandle,
    state: fn(Duration) -> ConnectionState,
    reported_at: Instant,
}

impl<'a> OutageTimer<'a> {
    pub(super) fn begin(connection: &'a ConnectionHandle, state: fn(Duration) -> ConnectionState) -> Self {
        connection.observe(state(Duration::ZERO));
        OutageTimer { connection, state, reported_at: Instant::now() }
    }

    /// Tells what has passed since the last time.
    pub(super) fn report_elapsed(&mut self) {
        let now = Instant::now();
        self.connection.observe((self.state)(now - self.reported_at));
        self.reported_at = now;
    }
}

impl Drop for OutageTimer<'_> {
    fn drop(&mut self) {
        self.report_elapsed();
    }
}

impl ConnectionHandle {
    /// Tells how the connection stands.
    pub(super) fn observe(&self, state: ConnectionState) {
        let role = if self.label == "publish" { Role::Publish } else { Role::Consume };
        self.context.options.observers.tell(&Observation::Connection { role, state });
    }

    /// Tells whether the broker takes messages, however that was heard of: `blocked` since it does not.
    pub(super) fn observe_block<'a>(&'a self, blocked: &mut Option<OutageTimer<'a>>) {
        match (blocked.as_mut(), self.is_blocked()) {
            (Some(blocked), true) => blocked.report_elapsed(),
            (None, true) => {
                *blocked = Some(OutageTimer::begin(self, |more| ConnectionState::Blocked { more }));
            }
            (Some(_), false) => {
                *blocked = None;
                self.observe(ConnectionState::Unblocked);
            }
            (None, false) => {}
        }
    }

    /// Tells that it is down for as long as this takes.
    pub(super) async fn report_down_during<T>(&self, work: impl Future<Output = T>) -> T {
        let mut down = OutageTimer::begin(self, |more| ConnectionState::Down { more });
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                done = &mut work => return done,
                () = tokio::time::sleep(REPORT_INTERVAL) => down.report_elapsed(),
            }
        }
    }
}
