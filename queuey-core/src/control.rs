//! What all workers of a queue set are told together: which queues are paused. It is told in a log that everybody reads from its
//! beginning and nobody takes from, and each message in it is the whole [`ControlState`].
//!
//! Workers take part with [`WorkerBuilder::control`](crate::WorkerBuilder::control), operators with the command line `queuey`. Backends
//! keep the log.

use std::{fmt, time::Duration};

use futures_util::StreamExt;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

pub use crate::control_log::{
    Answers, Change, ControlState, Entry, Heard, Joined, Joining, Line, Message, QueueReport, Request,
    WorkerReport, control_name, control_names,
};
use crate::{
    backend::Backend,
    clock,
    error::{Error, Result},
};

/// How long it may take to read a log, or to hear of what was told.
const CONTROL_LOG_TIMEOUT: Duration = Duration::from_secs(10);

/// After so much silence a log is taken for read that takes no barrier.
const READ_IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// How far a log was read.
enum CatchUpOutcome {
    ReachedBarrier,
    IdleTimeout,
    Failed(Error),
}

/// A member of those who hear a control log.
pub struct Member {
    name: String,
    publisher: Box<dyn Line>,
    entries: Heard,
    state: ControlState,
    /// Who was to shut down while this one was not there, or before: whoever it is about may have missed it.
    pending_drains: Vec<String>,
}

/// What a member hears.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Event {
    /// Another state holds.
    Changed {
        /// The one that held before.
        before: ControlState,
    },
    /// Somebody wants something, and answers go there.
    Asked(Request, Option<String>),
}

impl Member {
    /// Joins those who hear a log, and reads all that is in it. `known` is what the member knew before it lost its place, so that
    /// a log that was deleted has it again.
    ///
    /// # Errors
    ///
    /// What [`Backend::join_control`] gives; a broker that does not answer.
    pub async fn join(backend: &(impl Backend + ?Sized), name: &str, known: ControlState) -> Result<Self> {
        let (publisher, entries) = backend.join_control(name).await?;
        let mut member =
            Member { name: name.to_owned(), publisher, entries, state: known, pending_drains: Vec::new() };
        match timeout(CONTROL_LOG_TIMEOUT, member.catch_up()).await {
            Ok(CatchUpOutcome::ReachedBarrier) => {}
            // It can't be told now that this one is here.
            Ok(CatchUpOutcome::IdleTimeout) => return Ok(member),
            Ok(CatchUpOutcome::Failed(error)) => return Err(error),
            Err(_) => {
                return Err(Error::backend(format!("the control log `{name}` could not be read in time")));
            }
        }
        // A barrier has no state. However many are told, what holds stays among the last messages, which are all that is kept. That nothing
        // is paused is told as well: who begins a deleted log anew must not count from zero, for nobody would hear him.
        if member.state.rev > 0 {
            member.publisher.tell(&Message::of(member.state.clone())).await?;
        }
        Ok(member)
    }

    /// Reads all that is in the log: up to a barrier, which is told first. A broker in an alarm takes none, and gives what it has.
    async fn catch_up(&mut self) -> CatchUpOutcome {
        let barrier = Message::barrier(Uuid::now_v7().to_string());
        let (mut publishing, mut is_confirmed, mut has_received) =
            (self.publisher.tell(&barrier), false, false);
        loop {
            let entry = tokio::select! {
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
            if let Some(Request::Drain(id)) = message.request {
                self.pending_drains.push(id);
            }
        }
    }

    /// What holds.
    pub fn state(&self) -> &ControlState {
        &self.state
    }

    /// What holds, for the next [`join`](Self::join).
    pub fn into_state(self) -> ControlState {
        self.state
    }

    /// What is heard next; nothing once the place is lost.
    ///
    /// # Cancel safety
    ///
    /// Nothing is missed.
    pub async fn next(&mut self) -> Option<Event> {
        if let Some(id) = self.pending_drains.pop() {
            return Some(Event::Asked(Request::Drain(id), None));
        }
        loop {
            let entry = self.entries.next().await?;
            let Some(Message { state, request }) = entry.message else { continue };
            let before = self.state.clone();
            if state.is_some_and(|state| self.state.hear(state)) {
                // Who asks has only seen what was told before.
                return Some(Event::Changed { before });
            }
            match request {
                None | Some(Request::Barrier(_) | Request::Unknown) => {}
                Some(request) => return Some(Event::Asked(request, entry.reply_to)),
            }
        }
    }

    /// Tells all a change, without waiting for what becomes of it.
    ///
    /// # Errors
    ///
    /// Where it could not be told.
    pub async fn tell(&mut self, change: &Change, by: &str) -> Result<()> {
        self.publisher.tell(&Message::of(self.state.changed(change, by, clock::now_ms()))).await
    }

    /// Changes what holds for all. What others change of other queues at the same time holds as well.
    ///
    /// # Errors
    ///
    /// [`Error::Overtaken`] where somebody else has changed the same queues at the same time; or where it could not be told.
    pub async fn change(&mut self, change: &Change, by: &str) -> Result<()> {
        let changing = async {
            loop {
                let before = self.state.clone();
                let wanted = before.changed(change, by, clock::now_ms());
                self.publisher.tell(&Message::of(wanted.clone())).await?;
                while self.state.rev < wanted.rev {
                    if self.next().await.is_none() {
                        return Err(log_lost_error(&self.name));
                    }
                }
                if self.state == wanted {
                    return Ok(());
                }
                if !self.state.can_reapply(change, &before) {
                    return Err(Error::Overtaken { by: self.state.by.clone() });
                }
            }
        };
        match timeout(CONTROL_LOG_TIMEOUT, changing).await {
            Ok(changed) => changed,
            Err(_) => Err(Error::backend("the broker has taken the change, and does not give it back")),
        }
    }

    /// Tells all a request.
    ///
    /// # Errors
    ///
    /// Where it could not be told.
    pub async fn request(&mut self, request: Request) -> Result<()> {
        self.publisher.tell(&Message::of(self.state.clone()).with(request)).await
    }

    /// Asks all for a report.
    ///
    /// # Errors
    ///
    /// Where nobody could be asked.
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

    /// Answers who has asked.
    pub async fn answer(&mut self, reply_to: &str, answer: &[u8]) {
        self.publisher.answer(reply_to, answer).await;
    }
}

fn log_lost_error(name: &str) -> Error {
    Error::backend(format!("the control log `{name}` was lost: it was deleted, or the connection broke"))
}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Member").field("name", &self.name).field("state", &self.state).finish_non_exhaustive()
    }
}
