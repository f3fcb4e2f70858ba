//! The control log, which broadcasts pauses and requests to all workers of a queue set.
//!
//! Workers join the log that [`control(true)`](crate::WorkerBuilder::control) has created, and operators use the
//! `queuey` command. The backend stores the log; on RabbitMQ it is a stream. Reading removes no messages.
//!
//! ```text
//! queuey queue pause ──┬──►  prefix.control  ──►  Member of each worker  ──►  pauses the queue
//! a rate-limited job ──┘
//! ```
//!
//! # Protocol
//!
//! - **Every message except a barrier carries the whole [`ControlState`].** The log can therefore drop old
//!   messages.
//! - **The highest revision wins.** A change increments the last revision that its sender saw. Among equal
//!   revisions the first in the log wins. [`Member::change`] retries a change that lost, unless both changes
//!   affect the same queue in different ways.
//! - **A new member reads up to its own barrier** before its worker consumes, so it sees every change that
//!   was confirmed earlier. It then republishes the state, because the barrier carries none.
//! - **A worker with `control(true)` recreates a deleted log**, and each worker republishes the state that it knew.

use std::{collections::VecDeque, fmt, time::Duration};

use futures_util::StreamExt;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

pub use crate::fleet::control_log::{
    ActivityReport, Answers, BlockedKey, Change, ControlState, Entry, Heard, JobQuery, JobReport, JobStage,
    JobsReport, Joined, Joining, LatestJobs, Line, Message, Minute, PausedKey, Problem, ProblemKind,
    ProblemReport, QueueReport, Request, RunNote, RunTotals, SetNames, TypeReport, WorkerReport,
    control_name, control_names,
};
pub use crate::renames::find_log;
use crate::{Backend, Error, Result, clock, error::format_error_chain, fleet::control_log::UnendedRuns};

/// Time limit for reading a log to its end, and for publishing a change and reading it back.
const CONTROL_LOG_TIMEOUT: Duration = Duration::from_secs(10);

/// Idle time after which a log counts as fully read. It applies only until the broker confirms the reader's
/// end marker, a [`Request::Barrier`].
const READ_IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of stopped workers that a member remembers.
const MAX_STOPPED: usize = 1_024;

/// Result of reading the existing messages of a log.
enum CatchUpOutcome {
    ReachedBarrier,
    IdleTimeout,
    Failed(Error),
}

/// A client of a control log. Tracks the current state, and publishes changes and requests.
pub struct Member {
    name: String,
    publisher: Box<dyn Line>,
    entries: Heard,
    state: ControlState,
    /// Worker ids of the drain requests found while catching up. They are reported as events, because the
    /// worker may have been disconnected when they were sent.
    pending_drains: Vec<String>,
    runs: UnendedRuns,
    /// Ids of the workers that have noted their stop, the oldest first.
    stopped: VecDeque<String>,
}

/// A state change or request that a [`Member`] received.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// The state changed. [`Member::state`] returns the new state.
    Changed {
        /// The previous state.
        before: ControlState,
    },
    /// A request, with the reply address if its sender expects replies.
    Asked(Request, Option<String>),
}

impl Member {
    /// Subscribes to the log `name` and reads its existing messages. Creates the log if it is missing.
    ///
    /// `known` is the state from an earlier subscription, or the default. It restores a log that was deleted.
    ///
    /// # Errors
    ///
    /// The errors of `Backend::prepare_control` and `Backend::join_control`. Also fails if a publish fails, the subscription is lost, or
    /// reading takes more than 10 seconds.
    pub async fn join(backend: &(impl Backend + ?Sized), name: &str, known: ControlState) -> Result<Self> {
        backend.prepare_control(name).await?;
        Self::join_existing(backend, name, known).await
    }

    /// Joins like [`join`](Self::join), but needs no permission to declare the log.
    pub(crate) async fn join_existing(
        backend: &(impl Backend + ?Sized),
        name: &str,
        known: ControlState,
    ) -> Result<Self> {
        let (publisher, entries) = backend.join_control(name).await?;
        let mut member = Member {
            name: name.to_owned(),
            publisher,
            entries,
            state: known,
            pending_drains: Vec::new(),
            runs: UnendedRuns::default(),
            stopped: VecDeque::new(),
        };
        match timeout(CONTROL_LOG_TIMEOUT, member.catch_up()).await {
            Ok(CatchUpOutcome::ReachedBarrier) => {}
            // The broker blocks publishers, so the state can't be republished now.
            Ok(CatchUpOutcome::IdleTimeout) => return Ok(member),
            Ok(CatchUpOutcome::Failed(error)) => return Err(error),
            Err(_) => {
                return Err(Error::backend(format!("the control log `{name}` could not be read in time")));
            }
        }
        // The log retains only recent messages, so barriers could push the state out. Republish it even if no
        // queue is paused: otherwise a writer to a recreated log would restart at revision zero, and the
        // workers would ignore its changes.
        if member.state.rev > 0 {
            member.publisher.tell(&Message::of(member.state.clone())).await?;
        }
        Ok(member)
    }

    /// Reads the existing messages: publishes an end marker (a barrier), and reads the log up to that marker.
    ///
    /// A broker that blocks publishers still delivers. Reading therefore also ends after `READ_IDLE_TIMEOUT`
    /// if entries arrived and the marker is unconfirmed.
    async fn catch_up(&mut self) -> CatchUpOutcome {
        let barrier = Message::barrier(Uuid::now_v7().to_string());
        let mut publishing = self.publisher.tell(&barrier);
        let mut is_confirmed = false;
        let mut has_received = false;
        loop {
            let entry = tokio::select! {
                biased;
                published = &mut publishing, if !is_confirmed => match published {
                    Ok(()) => {
                        is_confirmed = true;
                        continue;
                    }
                    Err(error) => return CatchUpOutcome::Failed(error),
                },
                entry = self.entries.next() => entry,
                () = sleep(READ_IDLE_TIMEOUT), if !is_confirmed && has_received => return CatchUpOutcome::IdleTimeout,
            };
            let Some(entry) = entry else { return CatchUpOutcome::Failed(log_lost_error(&self.name)) };
            has_received = true;
            let Some(message) = entry.message else { continue };
            if message.request.as_ref() == barrier.request.as_ref() {
                return CatchUpOutcome::ReachedBarrier;
            }
            message.state.map(|state| self.state.hear(state));
            match message.request {
                Some(Request::Drain(id)) => self.pending_drains.push(id),
                Some(Request::Run(note)) => self.runs.hear(note),
                Some(Request::Stopped(id)) => remember(&mut self.stopped, id),
                _ => {}
            }
        }
    }

    /// Returns the name of the log.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the latest state read from the log.
    pub fn state(&self) -> &ControlState {
        &self.state
    }

    /// Returns the latest starts of the jobs that may be killing their workers, the likeliest first.
    pub fn crash_suspects(&self) -> Vec<RunNote> {
        self.runs.suspects(clock::now_ms())
    }

    /// Returns the ids of the latest workers that have noted their stop.
    pub fn stopped_workers(&self) -> impl Iterator<Item = &str> {
        self.stopped.iter().map(String::as_str)
    }

    /// Leaves the log and returns the state to pass to the next [`join`](Self::join).
    pub fn into_state(self) -> ControlState {
        self.state
    }

    /// Waits for the next event. Returns `None` if the subscription is lost.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<Event> {
        if let Some(id) = self.pending_drains.pop() {
            return Some(Event::Asked(Request::Drain(id), None));
        }
        loop {
            let entry = self.entries.next().await?;
            let Some(Message { state, request }) = entry.message else { continue };
            let before = self.state.clone();
            if state.is_some_and(|state| self.state.hear(state)) {
                // No request is dropped here: a request only carries a state that was published earlier.
                return Some(Event::Changed { before });
            }
            match request {
                None | Some(Request::Barrier(_) | Request::Unknown) => {}
                Some(Request::Run(note)) => self.runs.hear(note),
                Some(Request::Stopped(id)) => remember(&mut self.stopped, id),
                Some(request) => return Some(Event::Asked(request, entry.reply_to)),
            }
        }
    }

    /// Publishes a change with `by` as its author. A concurrent change may win over it unnoticed.
    ///
    /// # Errors
    ///
    /// Fails if the publish fails.
    pub async fn tell(&mut self, change: &Change, by: &str) -> Result<()> {
        self.publisher.tell(&Message::of(self.state.changed(change, by, clock::now_ms()))).await
    }

    /// Publishes a change with `by` as its author and waits until it is the current state. Retries after a
    /// concurrent change that doesn't conflict with it.
    ///
    /// # Errors
    ///
    /// [`Error::Overtaken`] if a concurrent change affected the same queues in another way. Also fails if the
    /// publish fails, the subscription is lost, or 10 seconds pass.
    pub async fn change(&mut self, change: &Change, by: &str) -> Result<()> {
        let changing = async {
            loop {
                let before = self.state.clone();
                let wanted = before.changed(change, by, clock::now_ms());
                self.publisher.tell(&Message::of(wanted.clone())).await.map_err(may_be_stored)?;
                while self.state.rev < wanted.rev {
                    if self.next().await.is_none() {
                        return Err(may_be_stored(log_lost_error(&self.name)));
                    }
                }
                if self.state == wanted {
                    return Ok(());
                }
                if !self.state.can_reapply(change, &before, clock::now_ms()) {
                    return Err(Error::Overtaken { by: self.state.by.clone() });
                }
            }
        };
        match timeout(CONTROL_LOG_TIMEOUT, changing).await {
            Ok(changed) => changed,
            Err(_) => Err(Error::backend(format!(
                "timed out waiting for the change in the control log `{}`; check whether it took effect",
                self.name
            ))),
        }
    }

    /// Sends a request to all workers without expecting replies.
    ///
    /// # Errors
    ///
    /// Fails if the publish fails.
    pub async fn request(&mut self, request: Request) -> Result<()> {
        self.publisher.tell(&Message::of(self.state.clone()).with(request)).await
    }

    /// Publishes a worker's note. Leaves out a note on a run if the log already says the same.
    pub(crate) async fn note(&mut self, note: Request) -> Result<()> {
        let Request::Run(note) = note else { return self.request(note).await };
        if self.runs.is_news(&note) {
            self.request(Request::Run(note.clone())).await?;
            // The run may end before this member has read its own note.
            self.runs.hear(note);
        }
        Ok(())
    }

    /// Requests a [`WorkerReport`] from every worker and returns the replies.
    ///
    /// # Errors
    ///
    /// A connection error.
    pub async fn ask(&mut self) -> Result<Answers> {
        self.ask_for(Request::Report).await
    }

    /// Sends a request to all workers and returns their answers.
    ///
    /// # Errors
    ///
    /// A connection error.
    pub async fn ask_for(&mut self, request: Request) -> Result<Answers> {
        self.publisher.ask(&Message::of(self.state.clone()).with(request)).await
    }

    /// Replies to a request, ignoring failures.
    pub async fn answer(&mut self, reply_to: &str, answer: &[u8]) {
        self.publisher.answer(reply_to, answer).await;
    }
}

fn remember(stopped: &mut VecDeque<String>, id: String) {
    if stopped.len() == MAX_STOPPED {
        stopped.pop_front();
    }
    stopped.push_back(id);
}

fn log_lost_error(name: &str) -> Error {
    Error::backend(format!("the control log `{name}` was lost: it was deleted, or the connection broke"))
}

/// Adds to the error of a change that the broker may have stored it. The other variants have a meaning of their own.
fn may_be_stored(error: Error) -> Error {
    match error {
        Error::Backend(_) => Error::backend(format!(
            "{}; the change may have been stored, so check that",
            format_error_chain(&error)
        )),
        other => other,
    }
}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member").field("name", &self.name).field("state", &self.state).finish_non_exhaustive()
    }
}
