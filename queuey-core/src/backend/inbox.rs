//! The message that answers a question, and the inbox that passes it to the waiting producer.

use std::collections::HashMap;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::sync::oneshot;
use uuid::Uuid;

/// The open questions whose replies arrive at one address. See
/// `Backend::reply_inbox`.
#[derive(Debug)]
pub struct Inbox {
    address: String,
    /// One entry for each running `ask`. `None` after the inbox was closed.
    waiting: Mutex<Option<Waiting>>,
}

// The locks of parking_lot lack these traits, on which programs may rely.
impl std::panic::UnwindSafe for Inbox {}
impl std::panic::RefUnwindSafe for Inbox {}

type Waiting = HashMap<Uuid, oneshot::Sender<Vec<u8>>>;

/// Body of the message that a worker publishes to an asker.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    Answer(Box<RawValue>),
    Dead { cause: String, reason: String },
    Discarded { reason: String },
    Unusable { reason: String },
}

/// Registration of a question in an inbox. Dropping it removes the question.
pub(crate) struct ExpectedReply<'a> {
    inbox: &'a Inbox,
    job_id: Uuid,
    /// Receiver of the reply. It fails if the inbox is closed.
    pub(crate) body: oneshot::Receiver<Vec<u8>>,
}

/// Reason why an inbox refuses a question.
#[derive(Debug)]
pub(crate) enum Unexpectable {
    Closed,
    /// Another question with the same id is open.
    Duplicate,
}

impl Inbox {
    /// Creates an inbox. Workers pass `address` to `Backend::publish_reply`.
    pub fn new(address: impl Into<String>) -> Self {
        Inbox { address: address.into(), waiting: Mutex::new(Some(Waiting::new())) }
    }

    /// Passes a reply to its asker. Returns `false` if the asker has stopped waiting.
    pub fn deliver(&self, job_id: Uuid, body: Vec<u8>) -> bool {
        self.remove(job_id).is_some_and(|asker| asker.send(body).is_ok())
    }

    /// Fails all open and future questions, because replies to this address can no longer arrive.
    pub fn close(&self) {
        *self.waiting.lock() = None;
    }

    /// Returns the address at which replies arrive.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Runs `publish`, and waits for the reply with this id. Returns `None` if the publish fails, if the inbox is
    /// closed, or if the id is in use.
    pub async fn round_trip(
        &self,
        id: Uuid,
        publish: impl Future<Output = crate::Result<()>>,
    ) -> Option<Vec<u8>> {
        let mut expected = self.expect_reply(id).ok()?;
        publish.await.ok()?;
        (&mut expected.body).await.ok()
    }

    /// Registers a question.
    pub(crate) fn expect_reply(&self, job_id: Uuid) -> Result<ExpectedReply<'_>, Unexpectable> {
        let (sender, body) = oneshot::channel();
        let mut waiting = self.waiting.lock();
        let waiting = waiting.as_mut().ok_or(Unexpectable::Closed)?;
        if waiting.contains_key(&job_id) {
            return Err(Unexpectable::Duplicate);
        }
        waiting.insert(job_id, sender);
        Ok(ExpectedReply { inbox: self, job_id, body })
    }

    fn remove(&self, job_id: Uuid) -> Option<oneshot::Sender<Vec<u8>>> {
        self.waiting.lock().as_mut()?.remove(&job_id)
    }
}

/// An inbox with an empty address, for a backend within one process.
impl Default for Inbox {
    fn default() -> Self {
        Inbox::new("")
    }
}

impl Reply {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_else(|error| unreachable!("a reply is always JSON: {error}"))
    }
}

impl Drop for ExpectedReply<'_> {
    fn drop(&mut self) {
        // After the reply, the entry may belong to a new question with the same id.
        self.body.close();
        if let Some(waiting) = self.inbox.waiting.lock().as_mut()
            && waiting.get(&self.job_id).is_some_and(oneshot::Sender::is_closed)
        {
            waiting.remove(&self.job_id);
        }
    }
}
