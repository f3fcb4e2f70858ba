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
    request::{PublishRequest, ask},
};
use crate::amqp::{connection::ConnectionHandle, message::Message};

/// Publishes over the channels of one link.
#[derive(Clone)]
pub(crate) struct Publisher {
    door: Arc<RequestSender>,
    link: ConnectionHandle,
}

impl Publisher {
    pub(super) fn new(intake: Arc<RequestQueue>, link: ConnectionHandle) -> Self {
        Publisher { door: Arc::new(RequestSender(intake)), link }
    }

    /// Publishes a message, with the patience of a producer.
    ///
    /// # Errors
    ///
    /// [`Error::NotConnected`] and [`Error::Blocked`] mean that nothing was sent, [`Error::Unconfirmed`] that it may be
    /// there; else what the broker said.
    pub(crate) fn publish(&self, message: Message) -> impl Future<Output = Result<()>> + Send + use<'_> {
        // The message is put away at once: a future that holds it would be a large one, and be moved about.
        let (request, asked) = ask(message, true);
        async move {
            self.door.0.put(Batch::One(request));
            asked.await.map_err(|error| self.explain(error))
        }
    }

    /// Publishes a message, and gives up when `enough` resolves, with its reason where nothing was sent.
    pub(crate) async fn publish_until(
        &self,
        message: Message,
        enough: impl Future<Output = Error>,
    ) -> Result<()> {
        let (job_id, (request, mut asked)) = (message.job_id, ask(message, false));
        self.door.0.put(Batch::One(request));
        tokio::select! {
            biased;
            answer = &mut asked => return answer.map_err(|error| self.explain(error)),
            reason = enough => if asked.give_up() { return Err(reason) },
        }
        // It was handed over: the answer may have come at this very moment.
        asked.take().unwrap_or(Err(Error::Unconfirmed { job_id }))
    }

    /// Publishes messages in their order, with the patience of a producer, and gives each its own result.
    pub(crate) async fn publish_many(&self, messages: Vec<Message>) -> Vec<Result<()>> {
        let (requests, all_asked): (_, Vec<_>) =
            messages.into_iter().map(|message| ask(message, true)).unzip();
        self.door.0.put(Batch::Many(requests));
        let mut results = Vec::with_capacity(all_asked.len());
        for asked in all_asked {
            results.push(asked.await.map_err(|error| self.explain(error)));
        }
        results
    }

    /// Without a writer, the link knows why there is none.
    fn explain(&self, error: Error) -> Error {
        if matches!(error, Error::ShutDown) { self.link.end() } else { error }
    }
}

/// Where callers put their requests, and the writer gets them.
#[derive(Default)]
pub(super) struct RequestQueue {
    /// `None` once there is no writer any more.
    rows: Mutex<Option<Vec<Batch<PublishRequest>>>>,
    /// Nobody can ask any more.
    is_closed: AtomicBool,
    /// The writer's task.
    pub(super) task: Arc<AtomicWaker>,
}

impl RequestQueue {
    pub(super) fn new() -> Self {
        RequestQueue { rows: Mutex::new(Some(Vec::new())), ..Self::default() }
    }

    /// Without a writer the request is answered by being dropped.
    fn put(&self, row: Batch<PublishRequest>) {
        if let Some(rows) = &mut *self.lock() {
            rows.push(row);
            self.task.wake();
        }
    }

    /// Moves what is there into `into`, which is empty.
    pub(super) fn take(&self, into: &mut Vec<Batch<PublishRequest>>) {
        if let Some(rows) = &mut *self.lock() {
            std::mem::swap(rows, into);
        }
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(SeqCst)
    }

    /// There is no writer any more.
    pub(super) fn end(&self) {
        let rows = self.lock().take();
        drop(rows);
    }

    fn lock(&self) -> MutexGuard<'_, Option<Vec<Batch<PublishRequest>>>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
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
