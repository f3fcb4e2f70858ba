//! In-memory control logs.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use futures_util::stream;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};

use crate::{
    BoxFuture, Error, Result,
    fleet::control_log::{Answers, Entry, Joined, Line, Message},
    signal::Signal,
};

/// Maximum length of a log. The oldest entries are dropped first.
const MAX_LOG_ENTRIES: usize = 1_000;

/// Maximum number of unread replies to a request. Further replies are dropped.
const MAX_PENDING_REPLIES: usize = 1_000;

/// The control logs by name.
#[derive(Default)]
pub(super) struct ControlLogs(Mutex<HashMap<String, Arc<ControlLog>>>);

#[derive(Default)]
struct ControlLog {
    state: Mutex<LogState>,
    appended: Notify,
}

#[derive(Default)]
struct LogState {
    messages: VecDeque<Entry>,
    /// Offset of the oldest retained entry.
    first_offset: usize,
    reply_senders: HashMap<String, mpsc::Sender<Vec<u8>>>,
    last_reply_id: u64,
}

impl ControlLogs {
    pub(super) fn contains(&self, name: &str) -> bool {
        self.0.lock().contains_key(name)
    }

    pub(super) fn declare(&self, name: &str) {
        self.0.lock().entry(name.to_owned()).or_default();
    }

    /// Subscribes to the log `name` from its oldest entry. Creates the log if it is missing.
    pub(super) fn join(&self, name: &str, closed: Arc<Signal>) -> Joined {
        let log = self.0.lock().entry(name.to_owned()).or_default().clone();
        let entries = stream::unfold((log.clone(), 0, closed.clone()), |(log, next, closed)| async move {
            let (entry, next) = tokio::select! {
                biased;
                entry = log.read_from(next) => entry,
                () = closed.cancelled() => return None,
            };
            Some((entry, (log, next, closed)))
        });
        (Box::new(ControlPublisher { log, closed }), Box::pin(entries))
    }
}

impl ControlLog {
    /// Waits for the first retained entry at or after `offset`. Returns it with the next offset to read.
    async fn read_from(&self, offset: usize) -> (Entry, usize) {
        loop {
            let mut appended = std::pin::pin!(self.appended.notified());
            // Register before checking, so that an append in between still wakes this task.
            appended.as_mut().enable();
            {
                let state = self.state.lock();
                let at = offset.max(state.first_offset);
                if let Some(entry) = state.messages.get(at - state.first_offset) {
                    return (entry.clone(), at + 1);
                }
            }
            appended.await;
        }
    }
}

struct ControlPublisher {
    log: Arc<ControlLog>,
    closed: Arc<Signal>,
}

impl ControlPublisher {
    fn push(&self, message: &Message, reply_sender: Option<mpsc::Sender<Vec<u8>>>) -> Result<()> {
        if self.closed.is_cancelled() {
            return Err(Error::ShutDown);
        }
        let mut state = self.log.state.lock();
        state.last_reply_id += 1;
        let reply_to = reply_sender.as_ref().map(|_| state.last_reply_id.to_string());
        state.reply_senders.retain(|_, sender| !sender.is_closed());
        state.reply_senders.extend(reply_to.clone().zip(reply_sender));
        state.messages.push_back(Entry::new(Some(message.clone()), reply_to));
        if state.messages.len() > MAX_LOG_ENTRIES {
            state.messages.pop_front();
            state.first_offset += 1;
        }
        drop(state);
        self.log.appended.notify_waiters();
        Ok(())
    }
}

impl Line for ControlPublisher {
    fn tell<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.push(message, None) })
    }

    fn ask<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<Answers>> {
        Box::pin(async move {
            let (reply_sender, mut replies) = mpsc::channel(MAX_PENDING_REPLIES);
            self.push(message, Some(reply_sender))?;
            Ok(Box::pin(stream::poll_fn(move |cx| replies.poll_recv(cx))) as Answers)
        })
    }

    fn answer<'a>(&'a self, reply_to: &'a str, answer: &'a [u8]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(sender) = self.log.state.lock().reply_senders.get(reply_to) {
                let _ = sender.try_send(answer.to_vec());
            }
        })
    }
}
