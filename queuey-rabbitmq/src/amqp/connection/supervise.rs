//! Watches a connection and replaces it.

use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant, SystemTime},
};

use futures_util::StreamExt;
use lapin::{ErrorKind, Event};
use queuey_core::{Reconnecting, observe::ConnectionState};
use tracing::{debug, error, warn};

use super::{ConnectionHandle, ConnectionStatus, LiveConnection, not_connected, sleep_or_pend};
use crate::{
    error::{describe, format_error_chain},
    event::ConnectionEvent,
    reconnect::{Attempt, GivenUp, Rebuilding},
};

/// How long a connection must have lived for its loss to be the first one.
pub(crate) const MIN_HEALTHY_UPTIME: Duration = Duration::from_secs(10);

/// How often the state of a connection is looked at, should an event have been missed.
const STATUS_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a new connection waits for its queues to be declared again. What takes longer goes on beside it.
const REDECLARE_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause between two attempts to replace a connection that still works, where the first failed, or where the broker
/// allows so few channels that the next one will soon be short of them, too.
const REPLACE_PAUSE: Duration = Duration::from_secs(5);

/// How a connection was lost.
struct ConnectionLoss {
    reason: String,
    lost_to_parse_error: bool,
}

impl ConnectionLoss {
    fn of(error: &lapin::Error) -> Self {
        ConnectionLoss {
            reason: describe(error),
            lost_to_parse_error: matches!(error.kind(), ErrorKind::ParsingError(_)),
        }
    }
}

/// Ends the link where its task is dropped: the runtime that carried its connection is no more.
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

/// What has become of a connection.
enum WatchOutcome {
    Closed,
    Lost(ConnectionLoss),
    /// It has few channels left.
    LowOnChannels,
}

impl ConnectionHandle {
    /// Whether a connection that is lost now will have a successor.
    fn reconnects(&self) -> bool {
        self.context.options.reconnect.is_some() && !self.context.closed.is_cancelled()
    }

    /// Keeps the link alive until the backend is closed or the policy gives up.
    pub(super) async fn supervise(self, first: Arc<LiveConnection>) {
        let _ends = SupervisorGuard(self.clone());
        let mut live = first;
        let mut failures = 0;
        // When it may be replaced while it works.
        let mut replaceable = Instant::now();
        loop {
            let loss = match self.watch(&live, replaceable).await {
                WatchOutcome::Lost(loss) => loss,
                WatchOutcome::LowOnChannels => {
                    replaceable = Instant::now();
                    match self.replace_connection().await {
                        Some(next) => {
                            live.replaced.cancel();
                            tokio::spawn(self.clone().close_when_unused(std::mem::replace(&mut live, next)));
                            if live.channels.has_low_limit() {
                                replaceable += REPLACE_PAUSE;
                            }
                            continue;
                        }
                        // It may be in the way itself, of a broker that takes no more connections.
                        None if live.channels.are_exhausted() && self.reconnects() => ConnectionLoss {
                            reason: "it has no channels left".to_owned(),
                            lost_to_parse_error: false,
                        },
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
            self.report(ConnectionEvent::ConnectionLost, &loss.reason);
            if in_flight > 0 {
                error!(
                    in_hand = in_flight,
                    "the broker hands out again what was in hand: jobs that run will run twice"
                );
            }
            if live.since.elapsed() >= MIN_HEALTHY_UPTIME {
                failures = 0;
            }
            match self.report_down_during(self.reconnect(&mut failures, loss)).await {
                Ok(rebuilt) => {
                    live = rebuilt;
                    self.observe(ConnectionState::Up { again: true });
                }
                Err(given_up) => {
                    let why = given_up.as_ref().map(ToString::to_string);
                    self.state.send_replace(ConnectionStatus {
                        ended: true,
                        given_up,
                        ..ConnectionStatus::default()
                    });
                    if let Some(why) = why {
                        self.report(ConnectionEvent::GaveUp, &why);
                    }
                    return;
                }
            }
        }
    }

    /// Resolves when there is something to do about the connection.
    async fn watch(&self, live: &LiveConnection, replaceable: Instant) -> WatchOutcome {
        let connection = &live.channels.connection;
        let mut events = pin!(connection.events_listener());
        let mut loss = ConnectionLoss { reason: describe(&not_connected()), lost_to_parse_error: false };
        let mut spent = pin!(async {
            live.channels.running_low.cancelled().await;
            tokio::time::sleep_until(replaceable.into()).await;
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
                    Some(Event::Error(error)) => loss = ConnectionLoss::of(&error),
                    Some(_) => {}
                    None => return WatchOutcome::Lost(loss),
                },
                () = &mut spent => return WatchOutcome::LowOnChannels,
                reason = &mut detect_unresponsive => return WatchOutcome::Lost(ConnectionLoss { reason, lost_to_parse_error: false }),
                () = tokio::time::sleep(STATUS_POLL_INTERVAL) => match (connection.status().blocked(), self.is_blocked()) {
                    // It was told before anybody listened.
                    (true, false) => self.on_blocked("it does not say why".to_owned()),
                    (false, true) => self.on_unblocked(),
                    _ => {}
                },
            }
            if !live.is_connected() {
                return WatchOutcome::Lost(loss);
            }
        }
    }

    /// Puts another connection in the place of one that has few channels left; `None` where there is none to be had now.
    async fn replace_connection(&self) -> Option<Arc<LiveConnection>> {
        debug!(who = self.label, "connection has few channels left: another one takes its place");
        let dialled = tokio::select! {
            dialled = self.dial_and_redeclare() => dialled,
            () = self.context.closed.cancelled() => return None,
        };
        match dialled {
            Ok(next) => {
                self.state.send_modify(|state| state.live = Some(next.clone()));
                Some(next)
            }
            Err(error) => {
                warn!(
                    who = self.label,
                    error, "no connection to take the place of one with few channels left"
                );
                None
            }
        }
    }

    /// Closes a connection that was replaced, once nobody uses it any more.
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

    /// Dials until it works, the backend is closed or the policy gives up, which is told.
    async fn reconnect(
        &self,
        failures: &mut u32,
        loss: ConnectionLoss,
    ) -> Result<Arc<LiveConnection>, Option<GivenUp>> {
        let ConnectionLoss { mut reason, lost_to_parse_error } = loss;
        let (since, start) = (SystemTime::now(), Instant::now());
        let mut attempt: u32 = 0;
        loop {
            let reconnecting = Some(Reconnecting::new(since, attempt, reason.clone()));
            self.state.send_replace(ConnectionStatus { reconnecting, ..ConnectionStatus::default() });
            let Some(wait) = self.reconnect_delay(*failures, &reason) else {
                let attempts = self.context.options.reconnect.is_some().then_some(attempt);
                let what = format!("the connection to the broker at {}", self.dialler.display_host());
                return Err(Some(GivenUp::new(what, attempts, &reason)));
            };
            tokio::select! {
                () = sleep_or_pend(Some(wait)) => {}
                () = self.context.closed.cancelled() => return Err(None),
            }
            attempt = attempt.saturating_add(1);
            *failures = failures.saturating_add(1);
            self.report(ConnectionEvent::Reconnecting { attempt }, &reason);
            let dialled = tokio::select! {
                dialled = self.dial_and_redeclare() => dialled,
                () = self.context.closed.cancelled() => return Err(None),
            };
            match dialled {
                Ok(live) => {
                    self.state.send_replace(ConnectionStatus {
                        live: Some(live.clone()),
                        lost_to_parse_error,
                        ..ConnectionStatus::default()
                    });
                    self.report(ConnectionEvent::Recovered { downtime: start.elapsed() }, "");
                    return Ok(live);
                }
                Err(error) => reason = error,
            }
        }
    }

    /// The first attempt is made at once.
    fn reconnect_delay(&self, failures: u32, reason: &str) -> Option<Duration> {
        let policy = self.context.options.reconnect.as_ref()?;
        match failures {
            0 => Some(Duration::ZERO),
            failures => policy.next_delay(Attempt::new(failures, reason, Rebuilding::Connection)),
        }
    }

    async fn dial_and_redeclare(&self) -> Result<Arc<LiveConnection>, String> {
        let live =
            LiveConnection::new(self.dialler.dial().await.map_err(|error| format_error_chain(&error))?);
        self.spawn_password_renewal(&live);
        let (context, on) = (self.context.clone(), live.clone());
        let mut redeclaring = tokio::spawn(async move {
            tokio::select! {
                redeclared = context.topology.redeclare(&on.channels) => redeclared,
                // Nobody needs them any more.
                () = context.closed.cancelled() => Ok(()),
            }
        });
        match tokio::time::timeout(REDECLARE_TIMEOUT, &mut redeclaring).await {
            Ok(Ok(Err(error))) => {
                live.abort();
                Err(describe(&error))
            }
            Ok(_) => Ok(live),
            Err(_) => {
                warn!(
                    who = self.label,
                    "not all queues are declared again yet: their nodes may be down; gone on with the others"
                );
                Ok(live)
            }
        }
    }
}
