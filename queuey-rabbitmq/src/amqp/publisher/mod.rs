//! Publishes messages as mandatory and with confirms. Each caller gets the result of its own message.
//!
//! Each destination queue has a [`writer`] task, which leases a channel from the [`pool`] while it has
//! messages. A channel carries the messages of one queue at a time, so a queue that stalls or closes its
//! channel affects no other queue. A queue that fills its [`window`] gets more writers, up to the option
//! `publish_channels`.
//!
//! There is no batching timer: a single message is sent at once. The messages of one call to one queue keep
//! their order; concurrent calls are unordered. If a channel closes, its unconfirmed messages are republished
//! with the same ids (see [`channel_failure`]).
//!
//! ```text
//! publish ──▶ request queue ──▶ writer ──▶ window ──▶ leased channel ──▶ broker
//! ```

use std::{collections::HashMap, sync::Arc};

use queuey_core::{Error, Result};
use tokio::runtime::Handle;

mod request;
mod window;
mod request_queue;
mod channel_failure;
mod pool;
mod writer;

use crate::amqp::{connection::ConnectionHandle, message::Message, new_queues::NewQueues};
use pool::ChannelPool;
use request::{Reply, SendClaim, WaitLimit};
use request_queue::{RequestQueue, Routes};
use writer::Writer;

/// Number of messages that `publish_many` encodes before it lets the writer run. The broker then works on
/// the first messages while the others are encoded.
const MAX_ENCODED_PER_POLL: usize = 50;

/// Handle for publishing with confirms on one connection. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Publisher {
    routes: Arc<Routes>,
    pool: Arc<ChannelPool>,
    new_queues: NewQueues,
    /// The backend's runtime, which runs the writers. A caller's runtime may end earlier.
    runtime: Handle,
}

impl Publisher {
    /// Creates a publisher that uses up to `channels_per_queue` channels for each queue.
    pub(crate) fn start(
        connection: &ConnectionHandle,
        channels_per_queue: u16,
        new_queues: NewQueues,
    ) -> Self {
        Publisher {
            routes: Arc::new(Routes::new(channels_per_queue.into())),
            pool: Arc::new(ChannelPool::new(connection.clone(), channels_per_queue)),
            new_queues,
            runtime: Handle::current(),
        }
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
        let message = Arc::new(message);
        async move {
            let mut reply = self.route(&message).push(message, WaitLimit::timeouts());
            self.result(&mut reply).await
        }
    }

    /// Publishes a message and waits for its confirm until `cancel` resolves. Then fails with the error from
    /// `cancel` if nothing was sent, otherwise with [`Error::Unconfirmed`].
    pub(crate) async fn publish_until(
        &self,
        message: Message,
        cancel: impl Future<Output = Error>,
    ) -> Result<()> {
        let job_id = message.id;
        let claim = SendClaim::default();
        let mut reply = self.route(&message).push(Arc::new(message), WaitLimit::Caller(claim.clone()));
        tokio::select! {
            biased;
            result = self.result(&mut reply) => return result,
            reason = cancel => if claim.take() { return Err(reason) },
        }
        // Too late to cancel, but the result may have just arrived.
        reply.try_recv().unwrap_or(Err(Error::Unconfirmed { job_id }))
    }

    /// Encodes and publishes `items` in order, with the timeouts of [`Self::publish`]. Returns one result per
    /// item.
    pub(crate) async fn publish_many<T>(
        &self,
        items: &[T],
        encode: impl Fn(&T) -> Result<Message>,
    ) -> Vec<Result<()>> {
        // All messages for a queue go to the same writer, which keeps their order.
        let mut routes = HashMap::new();
        let mut replies = Vec::with_capacity(items.len());
        let limit = WaitLimit::timeouts();
        for item in items {
            let reply = encode(item).map(|message| {
                let route = routes.entry(message.queue().clone()).or_insert_with(|| self.route(&message));
                route.push(Arc::new(message), limit.clone())
            });
            replies.push(reply);
            if replies.len() % MAX_ENCODED_PER_POLL == 0 {
                tokio::task::yield_now().await;
            }
        }
        // Waiting for the last reply first saves a wake-up for each earlier reply.
        let mut results = Vec::with_capacity(items.len());
        while let Some(reply) = replies.pop() {
            let result = match reply {
                Ok(mut reply) => self.result(&mut reply).await,
                Err(error) => Err(error),
            };
            results.push(result);
        }
        results.reverse();
        results
    }

    /// Waits while `queue` may be too new to keep a message. A writer does so only for its own destination.
    pub(crate) async fn wait_if_new(&self, queue: &str) {
        if let Some(safe) = self.new_queues.safe_from(queue, self.pool.connection.timeouts().publish) {
            tokio::time::sleep_until(safe.into()).await;
        }
    }

    /// Opens a channel ahead of the first publish, unless one is open.
    pub(crate) async fn reserve_channel(&self) {
        self.pool.reserve().await;
    }

    /// Returns the request queue of a writer for the message's queue. Spawns the writer if necessary.
    fn route(&self, message: &Message) -> Arc<RequestQueue> {
        self.routes.choose(message, |requests| {
            let writer = Writer::new(requests, self.pool.clone(), self.new_queues.clone(), &self.runtime);
            self.runtime.spawn(writer.run(self.routes.clone()));
        })
    }

    /// Waits for a reply. Replaces [`Error::ShutDown`] with the reason why the connection was closed.
    async fn result(&self, reply: &mut Reply) -> Result<()> {
        match reply.await {
            Ok(Err(Error::ShutDown)) | Err(_) => Err(self.pool.connection.close_reason()),
            Ok(result) => result,
        }
    }
}
