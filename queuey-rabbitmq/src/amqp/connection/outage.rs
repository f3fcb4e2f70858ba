//! Reports the connection state to observers: on each change, and every second while the connection is down
//! or blocked, so that duration counters grow during the outage.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use queuey_core::observe::{ConnectionState, Observation, Role};

use super::ConnectionHandle;

/// Interval between reports that a connection is still down.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Timer that reports to the observers how long a connection is down or blocked. Dropping the timer reports
/// the time since the previous report.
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

    /// Reports the time since the previous report.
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
    /// Reports `state` to the observers.
    pub(super) fn observe(&self, state: ConnectionState) {
        let role = if self.label == "publish" { Role::Publish } else { Role::Consume };
        self.context.options.observers.tell(&Observation::Connection { role, state });
    }

    /// Reports the start, progress or end of a block. `blocked` is `Some` while the broker blocks publishers.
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

    /// Runs `work`, and reports the connection as down until `work` completes.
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
