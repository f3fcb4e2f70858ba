//! Keeps a refused channel from ending a connection that is in use.
//!
//! At a user's `max-channels` or at `channel_max_per_node`, the broker refuses a channel by closing its connection, and
//! then redelivers all jobs of that connection. A backend with jobs therefore first makes a *trial*: it opens channels
//! on a connection that has no other use. Another program can still take the last channel right after a trial.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use queuey_core::BoxFuture;
use tokio::sync::OwnedMutexGuard;
use tracing::warn;

use crate::error::{describe, is_refused_channel};

/// Age up to which a connection needs no trial, unless channels are scarce. It opens most of its channels then.
const STARTUP_TIME: Duration = Duration::from_secs(10);

/// Number of free channels that make further trials unnecessary for [`ROOM_TIME`].
const ROOM: usize = 16;
const ROOM_TIME: Duration = Duration::from_secs(10);

/// Time after a refusal, or after a trial without room, in which channels are *scarce*: each one then needs a trial of its own.
const SCARCITY_TIME: Duration = Duration::from_secs(60);

/// Time without further trials after the refusal of a single channel.
const FULL_TIME: Duration = Duration::from_secs(2);

/// Time for which health reports a refusal.
const REPORT_TIME: Duration = Duration::from_secs(5 * 60);

/// The results of the trials and the refusals of all connections of a backend.
#[derive(Debug, Clone, Default)]
pub(crate) struct ChannelLimit {
    findings: Arc<Mutex<Findings>>,
    /// Allows one trial at a time.
    turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct Findings {
    /// The latest refusal of a channel that was needed.
    refusal: Option<(Instant, lapin::Error)>,
    /// Time of the latest refused trial of a single channel.
    full_at: Option<Instant>,
    /// Time of the latest trial that found [`ROOM`].
    room_at: Option<Instant>,
    /// Time of the latest trial that found less. The free channels may still suffice, so it is no refusal.
    tight_at: Option<Instant>,
}

/// Access to the node of one connection, for trials.
pub(crate) trait Trials: Send + Sync {
    /// Returns `true` if any connection of the backend has unsettled deliveries.
    fn has_jobs(&self) -> bool;

    /// Opens and closes this number of channels on a new connection. Returns the broker's refusal, or `None` for any
    /// other result.
    fn run(&self, channels: usize) -> BoxFuture<'static, Option<lapin::Error>>;
}

/// The check that precedes each new channel of one connection.
pub(crate) struct ChannelCheck {
    pub(crate) limit: ChannelLimit,
    trials: Box<dyn Trials>,
    connected_at: Instant,
}

/// Step before a new channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Open,
    /// Make a trial with [`ROOM`] channels.
    TryMany,
    TryOne,
    /// Repeat the latest refusal.
    Refuse,
}

impl ChannelCheck {
    pub(crate) fn new(limit: ChannelLimit, trials: Box<dyn Trials>) -> Self {
        ChannelCheck { limit, trials, connected_at: Instant::now() }
    }

    /// Makes the trials that a new channel needs. Keep any returned guard until that channel is open.
    ///
    /// # Errors
    ///
    /// The broker's refusal, if it has no free channel.
    pub(crate) async fn pass(&self) -> lapin::Result<Option<OwnedMutexGuard<()>>> {
        if self.next_step() == Step::Open {
            return Ok(None);
        }
        let turn = self.limit.turn.clone().lock_owned().await;
        if self.next_step() == Step::TryMany {
            self.run_trial(ROOM).await;
        }
        if self.next_step() == Step::TryOne {
            self.run_trial(1).await;
        }
        let step = self.next_step();
        match &self.limit.findings.lock().refusal {
            Some((_, refusal)) if step == Step::Refuse => Err(refusal.clone()),
            _ => Ok((step == Step::TryOne).then_some(turn)),
        }
    }

    fn next_step(&self) -> Step {
        let is_exposed = self.connected_at.elapsed() >= STARTUP_TIME && self.trials.has_jobs();
        self.limit.findings.lock().next_step(is_exposed, Instant::now())
    }

    /// Runs a trial in a task of its own, so that its result counts even if the caller stops waiting.
    async fn run_trial(&self, channels: usize) {
        let trial = self.trials.run(channels);
        let limit = self.limit.clone();
        let recording = tokio::spawn(async move {
            let refusal = trial.await;
            if channels == 1
                && let Some(refusal) = &refusal
            {
                limit.note(refusal);
            }
            limit.findings.lock().on_trial(channels, refusal.is_some(), Instant::now());
        });
        let _ = recording.await;
    }
}

impl ChannelLimit {
    /// Records `error` if it is the refusal of a channel. Logs the first one of a series.
    pub(crate) fn note(&self, error: &lapin::Error) {
        if !is_refused_channel(error) {
            return;
        }
        if !self.is_near() {
            warn!(
                reason = describe(error),
                "the broker has refused a channel; continuing on the open channels"
            );
        }
        self.findings.lock().refusal = Some((Instant::now(), error.clone()));
    }

    /// Returns `true` for a while after the refusal of a channel that was needed.
    pub(crate) fn is_near(&self) -> bool {
        is_within(self.findings.lock().refused_at(), SCARCITY_TIME, Instant::now())
    }

    /// Describes a recent refusal and its remedy. `None` if there is none.
    pub(crate) fn report(&self) -> Option<String> {
        let (at, refusal) = self.findings.lock().refusal.clone()?;
        (at.elapsed() < REPORT_TIME)
            .then(|| format!("the broker has refused a channel: {}", describe(&refusal)))
    }
}

impl Findings {
    /// Returns the step for a connection. It `is_exposed` if it is past its startup, and the backend has jobs.
    fn next_step(&self, is_exposed: bool, now: Instant) -> Step {
        if is_within(self.full_at, FULL_TIME, now) {
            Step::Refuse
        } else if is_within(self.refused_at().max(self.tight_at), SCARCITY_TIME, now) {
            Step::TryOne
        } else if is_exposed && !is_within(self.room_at, ROOM_TIME, now) {
            Step::TryMany
        } else {
            Step::Open
        }
    }

    fn on_trial(&mut self, channels: usize, is_refused: bool, now: Instant) {
        match (channels, is_refused) {
            (1, true) => self.full_at = Some(now),
            (1, false) => {}
            (_, true) => self.tight_at = Some(now),
            (_, false) => self.room_at = Some(now),
        }
    }

    fn refused_at(&self) -> Option<Instant> {
        self.refusal.as_ref().map(|(at, _)| *at)
    }
}

fn is_within(event: Option<Instant>, time: Duration, now: Instant) -> bool {
    event.is_some_and(|at| now < at + time)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trials_are_rare_with_room_and_precede_each_channel_after_a_refusal() {
        let now = Instant::now();
        let mut findings = Findings::default();
        assert_eq!(
            [false, true].map(|is_exposed| findings.next_step(is_exposed, now)),
            [Step::Open, Step::TryMany]
        );
        findings.on_trial(ROOM, false, now);
        assert_eq!(
            [now, now + ROOM_TIME].map(|at| findings.next_step(true, at)),
            [Step::Open, Step::TryMany]
        );
        findings.on_trial(ROOM, true, now);
        assert_eq!(findings.next_step(false, now), Step::TryOne);
        findings.refusal = Some((now, lapin::ErrorKind::ChannelsLimitReached.into()));
        findings.on_trial(1, true, now);
        let steps = [now, now + FULL_TIME, now + SCARCITY_TIME].map(|at| findings.next_step(false, at));
        assert_eq!(steps, [Step::Refuse, Step::TryOne, Step::Open]);
    }
}
