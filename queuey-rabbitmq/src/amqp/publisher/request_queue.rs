//! The queue of publish requests, and [`Publisher`], its sending side. Each queued request has a waiting caller, so the
//! queue needs no bound.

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

/// Publishes over the channels of one link.
#[derive(Clone)]
pub(crate) struct Publisher {
    sender: Arc<RequestSender>,
    connection: ConnectionHandle,
}

impl Publisher {
    pub(super) fn new(request_queue: Arc<RequestQueue>, connection: ConnectionHandle) -> Self {
        Publisher { sender: Arc::new(RequestSender(request_queue)), connection }
    }

    /// Publishes a message, with the patience of a producer.
    ///
    /// # Errors
    ///
    /// [`Error::NotConnected`] and [`Error::Blocked`] mean that nothing was sent, [`Error::Unconfirmed`] that it may be
    /// there; else what the broker said.
    pub(crate) fn publish(&self, message: Message) -> impl Future<Output = Result<()>> + Send + use<'_> {
        // The message is put away at once: a future that holds it would be a large one, and be moved about.
        let (request, future) = new_request(message, true);
        async move {
            self.sender.0.push(Batch::One(request));
            future.await.map_err(|error| self.with_close_reason(error))
        }
    }

    /// Publishes a message, and gives up when `cancel` resolves, with its reason where nothing was sent.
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
        // It was handed over: the answer may have come at this very moment.
        future.take().unwrap_or(Err(Error::Unconfirmed { job_id }))
    }

    /// Publishes messages in their order, with the patience of a producer, and gives each its own result.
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

    /// Without a writer, the link knows why there is none.
    fn with_close_reason(&self, error: Error) -> Error {
        if matches!(error, Error::ShutDown) { self.connection.close_reason() } else { error }
    }
}

/// Where callers put their requests, and the writer gets them.
#[derive(Default)]
pub(super) struct RequestQueue {
    /// `None` once there is no writer any more.
    batches: Mutex<Option<Vec<Batch<PublishRequest>>>>,
    /// Nobody can ask any more.
    is_closed: AtomicBool,
    /// The writer's task.
    pub(super) task: Arc<AtomicWaker>,
}

impl RequestQueue {
    pub(super) fn new() -> Self {
        RequestQueue { batches: Mutex::new(Some(Vec::new())), ..Self::default() }
    }

    /// Without a writer the request is answered by being dropped.
    fn push(&self, batch: Batch<PublishRequest>) {
        if let Some(batches) = &mut *self.lock() {
            batches.push(batch);
            self.task.wake();
        }
    }

    /// Moves what is there into `into`, which is empty.
    pub(super) fn take(&self, into: &mut Vec<Batch<PublishRequest>>) {
        if let Some(batches) = &mut *self.lock() {
            std::mem::swap(batches, into);
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(SeqCst)
    }

    /// There is no writer any more.
    pub(super) fn close(&self) {
        let batches = self.lock().take();
        drop(batches);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Vec<Batch<PublishRequest>>>> {
        self.batches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The callers' end: the writer stops once the last clone of it is gone, and all is written.
struct RequestSender(Arc<RequestQueue>);

impl Drop for RequestSender {
    fn drop(&mut self) {
        self.0.is_closed.store(true, SeqCst);
        self.0.task.wake();
    }
}
