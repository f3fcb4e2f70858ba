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

use super::{ConnectionHandle, ConnectionStatus, LiveConnection, after, not_connected};
use crate::{
    error::{said, with_sources},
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
    unreadable: bool,
}

impl ConnectionLoss {
    fn of(error: &lapin::Error) -> Self {
        ConnectionLoss { reason: said(error), unreadable: matches!(error.kind(), ErrorKind::ParsingError(_)) }
    }
}

/// Ends the link where its task is dropped: the runtime that carried its connection is no more.
struct SupervisorGuard(ConnectionHandle);

impl Drop for SupervisorGuard {
    fn drop(&mut self) {
        self.0.state.send_if_modified(|state| {
            let is_news = !state.ended;
            if is_news {
                let what = format!("the connection to {}", self.0.dialler.shown());
                let why = "the runtime it was made on has ended, and each `#[tokio::test]` has a runtime of its own";
                *state = ConnectionStatus {
                    ended: true,
                    given_up: Some(GivenUp { what, why: why.to_owned() }),
                    ..ConnectionStatus::default()
                };
            }
            is_news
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
                    match self.succeed().await {
                        Some(next) => {
                            live.replaced.cancel();
                            tokio::spawn(self.clone().retire(std::mem::replace(&mut live, next)));
                            if live.channels.are_scarce() {
                                replaceable += REPLACE_PAUSE;
                            }
                            continue;
                        }
                        // It may be in the way itself, of a broker that takes no more connections.
                        None if live.channels.are_spent() && self.reconnects() => {
                            ConnectionLoss { reason: "it has no channels left".to_owned(), unreadable: false }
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
            let in_hand = live.in_hand.load(Relaxed);
            live.end();
            self.tell(ConnectionEvent::ConnectionLost, &loss.reason);
            if in_hand > 0 {
                error!(in_hand, "the broker hands out again what was in hand: jobs that run will run twice");
            }
            if live.since.elapsed() >= MIN_HEALTHY_UPTIME {
                failures = 0;
            }
            match self.down_during(self.rebuild(&mut failures, loss)).await {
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
                        self.tell(ConnectionEvent::GaveUp, &why);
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
        let mut loss = ConnectionLoss { reason: said(&not_connected()), unreadable: false };
        let mut spent = pin!(async {
            live.channels.few_left.cancelled().await;
            tokio::time::sleep_until(replaceable.into()).await;
        });
        let mut silence = pin!(self.silence(live));
        let mut blocked = None;
        loop {
            self.observe_block(&mut blocked);
            tokio::select! {
                biased;
                () = self.context.closed.cancelled() => return WatchOutcome::Closed,
                event = events.next() => match event {
                    Some(Event::ConnectionBlocked(reason)) => self.block(reason),
                    Some(Event::ConnectionUnblocked) => self.unblock(),
                    Some(Event::Error(error)) => loss = ConnectionLoss::of(&error),
                    Some(_) => {}
                    None => return WatchOutcome::Lost(loss),
                },
                () = &mut spent => return WatchOutcome::LowOnChannels,
                reason = &mut silence => return WatchOutcome::Lost(ConnectionLoss { reason, unreadable: false }),
                () = tokio::time::sleep(STATUS_POLL_INTERVAL) => match (connection.status().blocked(), self.is_blocked()) {
                    // It was told before anybody listened.
                    (true, false) => self.block("it does not say why".to_owned()),
                    (false, true) => self.unblock(),
                    _ => {}
                },
            }
            if !live.is_connected() {
                return WatchOutcome::Lost(loss);
            }
        }
    }

    /// Puts another connection in the place of one that has few channels left; `None` where there is none to be had now.
    async fn succeed(&self) -> Option<Arc<LiveConnection>> {
        debug!(who = self.who, "connection has few channels left: another one takes its place");
        let dialled = tokio::select! {
            dialled = self.dial_and_replay() => dialled,
            () = self.context.closed.cancelled() => return None,
        };
        match dialled {
            Ok(next) => {
                self.state.send_modify(|state| state.live = Some(next.clone()));
                Some(next)
            }
            Err(error) => {
                warn!(who = self.who, error, "no connection to take the place of one with few channels left");
                None
            }
        }
    }

    /// Closes a connection that was replaced, once nobody uses it any more.
    async fn retire(self, old: Arc<LiveConnection>) {
        while old.is_connected() && Arc::strong_count(&old) > 1 {
            tokio::select! {
                () = self.context.closed.cancelled() => break,
                () = tokio::time::sleep(STATUS_POLL_INTERVAL) => {}
            }
        }
        old.close().await;
    }

    fn block(&self, reason: String) {
        self.state.send_modify(|state| state.blocked = Some(reason.clone()));
        self.tell(ConnectionEvent::Blocked { reason }, "");
    }

    fn unblock(&self) {
        self.state.send_modify(|state| state.blocked = None);
        self.tell(ConnectionEvent::Unblocked, "");
    }

    /// Dials until it works, the backend is closed or the policy gives up, which is told.
    async fn rebuild(
        &self,
        failures: &mut u32,
        loss: ConnectionLoss,
    ) -> Result<Arc<LiveConnection>, Option<GivenUp>> {
        let ConnectionLoss { mut reason, unreadable } = loss;
        let (since, start) = (SystemTime::now(), Instant::now());
        let mut attempt: u32 = 0;
        loop {
            let rebuilding = Some(Reconnecting::new(since, attempt, reason.clone()));
            self.state.send_replace(ConnectionStatus { rebuilding, ..ConnectionStatus::default() });
            let Some(wait) = self.wait_before(*failures, &reason) else {
                let attempts = self.context.options.reconnect.is_some().then_some(attempt);
                let what = format!("the connection to the broker at {}", self.dialler.shown());
                return Err(Some(GivenUp::new(what, attempts, &reason)));
            };
            tokio::select! {
                () = after(Some(wait)) => {}
                () = self.context.closed.cancelled() => return Err(None),
            }
            attempt = attempt.saturating_add(1);
            *failures = failures.saturating_add(1);
            self.tell(ConnectionEvent::Reconnecting { attempt }, &reason);
            let dialled = tokio::select! {
                dialled = self.dial_and_replay() => dialled,
                () = self.context.closed.cancelled() => return Err(None),
            };
            match dialled {
                Ok(live) => {
                    self.state.send_replace(ConnectionStatus {
                        live: Some(live.clone()),
                        unreadable,
                        ..ConnectionStatus::default()
                    });
                    self.tell(ConnectionEvent::Recovered { downtime: start.elapsed() }, "");
                    return Ok(live);
                }
                Err(error) => reason = error,
            }
        }
    }

    /// The first attempt is made at once.
    fn wait_before(&self, failures: u32, reason: &str) -> Option<Duration> {
        let policy = self.context.options.reconnect.as_ref()?;
        match failures {
            0 => Some(Duration::ZERO),
            failures => policy.next_delay(Attempt::new(failures, reason, Rebuilding::Connection)),
        }
    }

    async fn dial_and_replay(&self) -> Result<Arc<LiveConnection>, String> {
        let live = LiveConnection::new(self.dialler.dial().await.map_err(|error| with_sources(&error))?);
        self.renew_secret(&live);
        let (context, on) = (self.context.clone(), live.clone());
        let mut replaying = tokio::spawn(async move {
            tokio::select! {
                replayed = context.topology.redeclare(&on.channels) => replayed,
                // Nobody needs them any more.
                () = context.closed.cancelled() => Ok(()),
            }
        });
        match tokio::time::timeout(REDECLARE_TIMEOUT, &mut replaying).await {
            Ok(Ok(Err(error))) => {
                live.end();
                Err(said(&error))
            }
            Ok(_) => Ok(live),
            Err(_) => {
                warn!(
                    who = self.who,
                    "not all queues are declared again yet: their nodes may be down; gone on with the others"
                );
                Ok(live)
            }
        }
    }
}
