//! The queue of publish requests, and [`Publisher`], its sending side.
//!
//! The queue needs no bound, because each request has a waiting caller. The writer drops cancelled requests
//! within 100 ms.

use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicBool, Ordering::SeqCst},
};

use futures_util::task::AtomicWaker;
use queuey_core::{Error, Result};

use super::{
    channel_scheduler::Batch,
    request::{PublishRequest, new_request},
};
use crate::amqp::{connection::ConnectionHandle, message::Message};

/// Handle for publishing with confirms on one connection. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Publisher {
    sender: Arc<RequestSender>,
    connection: ConnectionHandle,
}

impl Publisher {
    pub(super) fn new(request_queue: Arc<RequestQueue>, connection: ConnectionHandle) -> Self {
        Publisher { sender: Arc::new(RequestSender(request_queue)), connection }
    }

    /// Publishes a message and waits for its confirm, within `publish_timeout` and `blocked_timeout`.
    ///
    /// # Errors
    ///
    /// [`Error::NotConnected`] and [`Error::Blocked`] mean that nothing was sent. [`Error::Unconfirmed`]
    /// means that the message may have arrived. Other errors come from the broker or a permanently closed
    /// connection.
    pub(crate) fn publish(&self, message: Message) -> impl Future<Output = Result<()>> + Send + use<'_> {
        // Move the message to the heap first, to keep the future small.
        let (request, future) = new_request(message, true);
        async move {
            self.sender.0.push(Batch::One(request));
            future.await.map_err(|error| self.with_close_reason(error))
        }
    }

    /// Publishes a message and waits for its confirm until `cancel` resolves. Then fails with the error from
    /// `cancel` if nothing was sent, otherwise with [`Error::Unconfirmed`].
    pub(crate) async fn publish_until(
        &self,
        message: Message,
        cancel: impl Future<Output = Error>,
    ) -> Result<()> {
        let (job_id, (request, mut future)) = (message.id, new_request(message, false));
        self.sender.0.push(Batch::One(request));
        tokio::select! {
            biased;
            answer = &mut future => return answer.map_err(|error| self.with_close_reason(error)),
            reason = cancel => if future.try_cancel() { return Err(reason) },
        }
        // Too late to cancel, but the result may have just arrived.
        future.take().unwrap_or(Err(Error::Unconfirmed { job_id }))
    }

    /// Publishes messages in order, with the timeouts of [`Self::publish`]. Returns one result per message.
    pub(crate) async fn publish_many(&self, messages: Vec<Message>) -> Vec<Result<()>> {
        let (requests, futures): (_, Vec<_>) =
            messages.into_iter().map(|message| new_request(message, true)).unzip();
        self.sender.0.push(Batch::Many(requests));
        let mut results = Vec::with_capacity(futures.len());
        for future in futures {
            results.push(future.await.map_err(|error| self.with_close_reason(error)));
        }
        results
    }

    /// Replaces [`Error::ShutDown`] with the reason why the connection was closed.
    fn with_close_reason(&self, error: Error) -> Error {
        if matches!(error, Error::ShutDown) { self.connection.close_reason() } else { error }
    }
}

/// Queue of requests from the callers to the writer.
#[derive(Default)]
pub(super) struct RequestQueue {
    /// `None` after the writer has stopped.
    batches: Mutex<Option<Vec<Batch<PublishRequest>>>>,
    /// True after the last [`Publisher`] was dropped.
    is_closed: AtomicBool,
    /// Waker of the writer task.
    pub(super) task: Arc<AtomicWaker>,
}

impl RequestQueue {
    pub(super) fn new() -> Self {
        RequestQueue { batches: Mutex::new(Some(Vec::new())), ..Self::default() }
    }

    /// Queues a batch. If the writer has stopped, drops the batch, which fails its requests.
    fn push(&self, batch: Batch<PublishRequest>) {
        if let Some(batches) = &mut *self.lock() {
            batches.push(batch);
            self.task.wake();
        }
    }

    /// Moves all queued batches into `into`, which must be empty.
    pub(super) fn take(&self, into: &mut Vec<Batch<PublishRequest>>) {
        if let Some(batches) = &mut *self.lock() {
            std::mem::swap(batches, into);
        }
    }

    /// Returns true after the last [`Publisher`] was dropped.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(SeqCst)
    }

    /// Fails all queued and future requests. Called when the writer stops.
    pub(super) fn close(&self) {
        let batches = self.lock().take();
        drop(batches);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Vec<Batch<PublishRequest>>>> {
        self.batches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sending side shared by all clones of a [`Publisher`]. Dropping it lets the writer exit when idle.
struct RequestSender(Arc<RequestQueue>);

impl Drop for RequestSender {
    fn drop(&mut self) {
        self.0.is_closed.store(true, SeqCst);
        self.0.task.wake();
    }
}
