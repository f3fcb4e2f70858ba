//! The supervisor task: reconnects after a loss, and replaces a connection that runs low on channels.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant, SystemTime},
};

use futures_util::StreamExt;
use lapin::Event;
use queuey_core::{Error, Reconnecting, observe::ConnectionState};
use tracing::{debug, error, warn};

use super::{ConnectionHandle, ConnectionStatus, LiveConnection, not_connected};
use crate::{
    error::{describe, failure, format_error_chain, is_unreachable},
    event::ConnectionEvent,
    reconnect::{Attempt, GivenUp, Rebuilding},
};

/// Uptime after which the reconnect backoff is reset.
pub(crate) const MIN_HEALTHY_UPTIME: Duration = Duration::from_secs(10);

/// Interval for polling the connection state, in case an event was missed.
const STATUS_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum time that a new connection waits for its redeclares. Slower declares continue in the background.
const REDECLARE_TIMEOUT: Duration = Duration::from_secs(2);

/// Minimum interval between attempts to replace a connection that is low on channels. The interval
/// applies only if the last attempt failed or the broker's channel limit is low.
const REPLACE_PAUSE: Duration = Duration::from_secs(5);

/// Guard that marks the connection as permanently closed if the runtime shuts down and drops the supervisor.
struct SupervisorGuard(ConnectionHandle);

impl Drop for SupervisorGuard {
    fn drop(&mut self) {
        self.0.state.send_if_modified(|state| {
            let has_changed = !state.ended;
            if has_changed {
                let what = format!("the connection to {}", self.0.dialler.display_host());
                let why = "the runtime it was made on has ended, and each `#[tokio::test]` has a runtime of its own";
                *state = ConnectionStatus {
                    ended: true,
                    given_up: Some(GivenUp { what, why: why.to_owned() }),
                    ..ConnectionStatus::default()
                };
            }
            has_changed
        });
    }
}

/// Reason why `watch` returned.
enum WatchOutcome {
    /// The backend was closed.
    Closed,
    /// The connection was lost for this reason.
    Lost(String),
    /// The connection works, but should be replaced.
    LowOnChannels,
}

impl ConnectionHandle {
    /// Keeps the connection up until the backend is closed or the reconnect policy gives up. `first` is the
    /// first connection, or the reason why its dial failed.
    pub(super) async fn supervise(self, first: Result<Arc<LiveConnection>, String>) {
        let _ends = SupervisorGuard(self.clone());
        let mut failures = 0;
        let mut live = match first {
            Ok(live) => live,
            Err(reason) => {
                let Some(live) = self.recover(&mut failures, reason).await else { return };
                self.observe(ConnectionState::Up { again: false });
                live
            }
        };
        // Earliest time for replacing a working connection.
        let mut replaceable = Instant::now();
        loop {
            let reason = match self.watch(&live, replaceable).await {
                WatchOutcome::Lost(reason) => reason,
                WatchOutcome::LowOnChannels => {
                    replaceable = Instant::now();
                    match self.replace_connection().await {
                        Some(next) => {
                            live.replaced.cancel();
                            let old = std::mem::replace(&mut live, next);
                            tokio::spawn(self.clone().close_when_unused(old));
                            if live.channels.has_low_limit() {
                                replaceable += REPLACE_PAUSE;
                            }
                            continue;
                        }
                        None => {
                            replaceable += REPLACE_PAUSE;
                            continue;
                        }
                    }
                }
                WatchOutcome::Closed => {
                    live.lost.cancel();
                    live.close().await;
                    self.state.send_replace(ConnectionStatus { ended: true, ..ConnectionStatus::default() });
                    self.observe(ConnectionState::Closed);
                    return;
                }
            };
            let in_flight = live.in_flight.load(Relaxed);
            live.abort();
            self.report(ConnectionEvent::ConnectionLost, &reason);
            if in_flight > 0 {
                error!(
                    in_hand = in_flight,
                    "the broker redelivers all unacknowledged jobs; running jobs will run twice"
                );
            }
            if live.since.elapsed() >= MIN_HEALTHY_UPTIME {
                failures = 0;
            }
            let Some(rebuilt) = self.recover(&mut failures, reason).await else { return };
            live = rebuilt;
            self.observe(ConnectionState::Up { again: true });
        }
    }

    /// Reconnects. Returns `None`, and marks the connection as permanently closed, if that ends without success.
    async fn recover(&self, failures: &mut u32, reason: String) -> Option<Arc<LiveConnection>> {
        let given_up = match self.report_down_during(self.reconnect(failures, reason)).await {
            Ok(live) => return Some(live),
            Err(given_up) => given_up,
        };
        let why = given_up.as_ref().map(ToString::to_string);
        self.state.send_replace(ConnectionStatus { ended: true, given_up, ..ConnectionStatus::default() });
        if let Some(why) = why {
            self.report(ConnectionEvent::GaveUp, &why);
        }
        None
    }

    /// Tracks blocking by the broker until the backend is closed, or the connection is lost or low on
    /// channels. Low channels are reported no earlier than `replaceable`.
    async fn watch(&self, live: &LiveConnection, replaceable: Instant) -> WatchOutcome {
        let connection = &live.channels.connection;
        let mut events = pin!(connection.events_listener());
        let mut reason = describe(&not_connected());
        let mut spent = pin!(async {
            tokio::time::sleep_until(replaceable.into()).await;
            live.channels.run_low().await;
        });
        let mut detect_unresponsive = pin!(self.detect_unresponsive(live));
        let mut blocked = None;
        loop {
            self.observe_block(&mut blocked);
            tokio::select! {
                biased;
                () = self.context.closed.cancelled() => return WatchOutcome::Closed,
                event = events.next() => match event {
                    Some(Event::ConnectionBlocked(reason)) => self.on_blocked(reason),
                    Some(Event::ConnectionUnblocked) => self.on_unblocked(),
                    Some(Event::Error(error)) => {
                        self.dialler.channel_limit.note(&error);
                        reason = describe(&error);
                    }
                    Some(_) => {}
                    None => return WatchOutcome::Lost(reason),
                },
                () = &mut spent => return WatchOutcome::LowOnChannels,
                reason = &mut detect_unresponsive => return WatchOutcome::Lost(reason),
                () = tokio::time::sleep(STATUS_POLL_INTERVAL) => match (connection.status().blocked(), self.is_blocked()) {
                    // The event was sent before the listener existed.
                    (true, false) => self.on_blocked("reason unknown".to_owned()),
                    (false, true) => self.on_unblocked(),
                    _ => {}
                },
            }
            if !live.is_connected() {
                return WatchOutcome::Lost(reason);
            }
        }
    }

    /// Opens a new connection and makes it the current one. `None` if that fails or the backend is closed.
    async fn replace_connection(&self) -> Option<Arc<LiveConnection>> {
        debug!(who = self.label, "replacing a connection with few channels left");
        match self.context.closed.run_until_cancelled(self.dial_and_redeclare()).await? {
            Ok(next) => {
                self.state.send_modify(|state| state.live = Some(next.clone()));
                Some(next)
            }
            Err(error) => {
                let error = format_error_chain(&error);
                warn!(
                    who = self.label,
                    error, "cannot replace a connection with few channels left; retrying"
                );
                None
            }
        }
    }

    /// Closes a replaced connection once it is unused or broken, or the backend is closed.
    async fn close_when_unused(self, old: Arc<LiveConnection>) {
        while old.is_connected() && Arc::strong_count(&old) > 1 {
            tokio::select! {
                () = self.context.closed.cancelled() => break,
                () = tokio::time::sleep(STATUS_POLL_INTERVAL) => {}
            }
        }
        old.close().await;
    }

    fn on_blocked(&self, reason: String) {
        self.state.send_modify(|state| state.blocked = Some(reason.clone()));
        self.report(ConnectionEvent::Blocked { reason }, "");
    }

    fn on_unblocked(&self) {
        self.state.send_modify(|state| state.blocked = None);
        self.report(ConnectionEvent::Unblocked, "");
    }

    /// Dials until a connection is up. Returns `Err(Some(_))` if the policy gives up or reconnecting is
    /// disabled, and `Err(None)` if the backend is closed.
    async fn reconnect(
        &self,
        failures: &mut u32,
        mut reason: String,
    ) -> Result<Arc<LiveConnection>, Option<GivenUp>> {
        let since = SystemTime::now();
        let start = Instant::now();
        let mut attempt: u32 = 0;
        let mut is_refused = false;
        loop {
            let reconnecting = Some(Reconnecting::new(since, attempt, reason.clone()));
            self.state.send_replace(ConnectionStatus {
                reconnecting,
                is_refused,
                ..ConnectionStatus::default()
            });
            let last = Attempt::new(*failures, &reason, Rebuilding::Connection);
            let Some(wait) = self.context.options.reconnect_delay(last) else {
                let attempts = self.context.options.reconnect.is_some().then_some(attempt);
                let what = format!("the connection to the broker at {}", self.dialler.display_host());
                return Err(Some(GivenUp::new(what, attempts, &reason)));
            };
            self.context.closed.run_until_cancelled(tokio::time::sleep(wait)).await.ok_or(None)?;
            attempt = attempt.saturating_add(1);
            *failures = failures.saturating_add(1);
            self.report(ConnectionEvent::Reconnecting { attempt }, &reason);
            match self.context.closed.run_until_cancelled(self.dial_and_redeclare()).await.ok_or(None)? {
                Ok(live) => {
                    self.state.send_replace(ConnectionStatus {
                        live: Some(live.clone()),
                        ..ConnectionStatus::default()
                    });
                    self.report(ConnectionEvent::Recovered { downtime: start.elapsed() }, "");
                    return Ok(live);
                }
                Err(error) => {
                    is_refused = !is_unreachable(&error);
                    reason = format_error_chain(&error);
                }
            }
        }
    }

    async fn dial_and_redeclare(&self) -> Result<Arc<LiveConnection>, Error> {
        let live = self.dialler.dial_with_renewal(self.label).await?;
        let context = self.context.clone();
        let on = live.clone();
        let mut redeclaring = tokio::spawn(async move {
            let redeclared =
                context.closed.run_until_cancelled(context.topology.redeclare(&on.channels)).await;
            // A closed backend doesn't need its queues.
            redeclared.unwrap_or(Ok(()))
        });
        match tokio::time::timeout(REDECLARE_TIMEOUT, &mut redeclaring).await {
            Ok(Ok(Err(error))) => {
                live.abort();
                Err(failure(describe(&error)))
            }
            Ok(_) => Ok(live),
            Err(_) => {
                warn!(
                    who = self.label,
                    "some queues are not redeclared yet, and their nodes may be down; continuing meanwhile"
                );
                Ok(live)
            }
        }
    }
}
