//! The control logs of a process.

use std::{
    collections::{HashMap, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use futures_util::stream;
use tokio::sync::{Notify, mpsc};

use crate::{
    BoxFuture,
    cancellation::Cancellation,
    control_log::{Answers, Entry, Joined, Line, Message},
    error::{Error, Result},
};

/// How many messages a log keeps.
const KEPT: usize = 1_000;

/// How many answers wait for whoever has asked.
const MOST_ANSWERS: usize = 1_000;

/// The control logs by name.
#[derive(Default)]
pub(super) struct Logs(Mutex<HashMap<String, Arc<Log>>>);

#[derive(Default)]
struct Log {
    told: Mutex<Kept>,
    grown: Notify,
}

#[derive(Default)]
struct Kept {
    messages: VecDeque<Entry>,
    /// The number of the first one that is kept.
    first: usize,
    asked: HashMap<String, mpsc::Sender<Vec<u8>>>,
    questions: u64,
}

impl Logs {
    pub(super) fn join(&self, name: &str, closed: Arc<Cancellation>) -> Joined {
        let log =
            self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(name.to_owned()).or_default().clone();
        let heard = stream::unfold((log.clone(), 0, closed.clone()), |(log, next, closed)| async move {
            let (told, next) = tokio::select! {
                told = log.hear(next) => told,
                () = closed.cancelled() => return None,
            };
            Some((told, (log, next, closed)))
        });
        (Box::new(MemoryLine { log, closed }), Box::pin(heard))
    }
}

impl Log {
    /// The message with this number, or the next that is kept, and the number after that.
    async fn hear(&self, number: usize) -> (Entry, usize) {
        loop {
            let mut grown = std::pin::pin!(self.grown.notified());
            // Listens before it looks.
            grown.as_mut().enable();
            {
                let kept = self.lock();
                let at = number.max(kept.first);
                if let Some(told) = kept.messages.get(at - kept.first) {
                    return (told.clone(), at + 1);
                }
            }
            grown.await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.told.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct MemoryLine {
    log: Arc<Log>,
    closed: Arc<Cancellation>,
}

impl MemoryLine {
    fn push(&self, message: &Message, answers: Option<mpsc::Sender<Vec<u8>>>) -> Result<()> {
        if self.closed.is_cancelled() {
            return Err(Error::ShutDown);
        }
        let mut kept = self.log.lock();
        kept.questions += 1;
        let reply_to = answers.as_ref().map(|_| kept.questions.to_string());
        kept.asked.retain(|_, asked| !asked.is_closed());
        kept.asked.extend(reply_to.clone().zip(answers));
        kept.messages.push_back(Entry::new(Some(message.clone()), reply_to));
        if kept.messages.len() > KEPT {
            kept.messages.pop_front();
            kept.first += 1;
        }
        drop(kept);
        self.log.grown.notify_waiters();
        Ok(())
    }
}

impl Line for MemoryLine {
    fn tell<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.push(message, None) })
    }

    fn ask<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Result<Answers>> {
        Box::pin(async move {
            let (answers, mut answered) = mpsc::channel(MOST_ANSWERS);
            self.push(message, Some(answers))?;
            Ok(Box::pin(stream::poll_fn(move |cx| answered.poll_recv(cx))) as Answers)
        })
    }

    fn answer<'a>(&'a self, reply_to: &'a str, answer: &'a [u8]) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if let Some(asked) = self.log.lock().asked.get(reply_to) {
                let _ = asked.try_send(answer.to_vec());
            }
        })
    }
}
