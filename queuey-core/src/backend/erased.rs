//! Type erasure for backends, so that the runtime is compiled once for all backend types.

use std::{
    any::Any,
    sync::{Arc, Weak},
    time::Duration,
};

use uuid::Uuid;

use crate::{
    BoxFuture,
    backend::{Backend, DeliveryStream, Health, Inbox, ShardTransport},
    envelope::Envelope,
    error::Result,
    fleet::{
        cancel::log::transport::CancelStreams,
        control::log::Joining,
        permits::PermitTransport,
        recurring::{Listing, TakingSeat},
    },
    queue::QueueConfig,
};

/// Turns a shared backend into a trait object. An `Arc<B>` can't be cast directly, because `B` may be a trait
/// object already.
pub(crate) fn erase<B: Backend + ?Sized>(backend: Arc<B>) -> Arc<dyn Backend> {
    Arc::new(Erased(backend))
}

/// A reference to a backend that doesn't keep the backend alive.
pub(crate) struct WeakBackend(Box<dyn Fn() -> Option<Arc<dyn Backend>> + Send + Sync>);

impl WeakBackend {
    pub(crate) fn of<B: Backend + ?Sized>(backend: &Arc<B>) -> Self {
        let backend = Arc::downgrade(backend);
        WeakBackend(Box::new(move || Weak::upgrade(&backend).map(erase)))
    }

    /// Returns the backend, or `None` if it was dropped.
    pub(crate) fn upgrade(&self) -> Option<Arc<dyn Backend>> {
        (self.0)()
    }
}

/// Sized wrapper that forwards every call to `B`.
struct Erased<B: ?Sized>(Arc<B>);

// A method that is missing here would silently fall back to the default of the trait.
#[deny(clippy::missing_trait_methods)]
impl<B: Backend + ?Sized> Backend for Erased<B> {
    fn declare<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        self.0.declare(queues)
    }

    fn prepare_holds<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        self.0.prepare_holds(queues)
    }

    fn publish<'a>(&'a self, envelope: &'a Envelope, delay: Option<Duration>) -> BoxFuture<'a, Result<()>> {
        self.0.publish(envelope, delay)
    }

    fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>> {
        self.0.publish_many(envelopes)
    }

    fn defer<'a>(&'a self, envelope: &'a Envelope, delay: Duration) -> BoxFuture<'a, Result<()>> {
        self.0.defer(envelope, delay)
    }

    fn consume<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<DeliveryStream>> {
        self.0.consume(queue)
    }

    fn consume_old<'a>(
        &'a self,
        queue: &'a QueueConfig,
        old: &'a str,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        self.0.consume_old(queue, old, stop)
    }

    fn consume_until<'a>(
        &'a self,
        queue: &'a QueueConfig,
        stop: BoxFuture<'static, ()>,
    ) -> BoxFuture<'a, Result<DeliveryStream>> {
        self.0.consume_until(queue, stop)
    }

    fn flush<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<()>> {
        self.0.flush(queue)
    }

    fn prepare_schedules<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>> {
        self.0.prepare_schedules(queues)
    }

    fn take_seat<'a>(&'a self, queue: &'a QueueConfig) -> TakingSeat<'a> {
        self.0.take_seat(queue)
    }

    fn schedules<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Listing>> {
        self.0.schedules(queue)
    }

    fn prepare_control<'a>(&'a self, log: &'a str) -> BoxFuture<'a, Result<()>> {
        self.0.prepare_control(log)
    }

    fn join_control<'a>(&'a self, log: &'a str) -> Joining<'a> {
        self.0.join_control(log)
    }

    fn cancel_streams(&self) -> Option<Arc<dyn CancelStreams>> {
        self.0.cancel_streams()
    }

    fn is_marked<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>> {
        self.0.is_marked(queue)
    }

    fn shard_transport(&self) -> Option<Arc<dyn ShardTransport>> {
        self.0.shard_transport()
    }

    fn reply_inbox(&self) -> BoxFuture<'_, Result<Arc<Inbox>>> {
        self.0.reply_inbox()
    }

    fn publish_reply<'a>(
        &'a self,
        address: &'a str,
        job_id: Uuid,
        body: Vec<u8>,
    ) -> BoxFuture<'a, Result<bool>> {
        self.0.publish_reply(address, job_id, body)
    }

    fn operator(self: Arc<Self>) -> Option<Box<dyn Any>> {
        self.0.clone().operator()
    }

    fn permit_transport(&self) -> Option<&dyn PermitTransport> {
        self.0.permit_transport()
    }

    fn health(&self) -> BoxFuture<'_, Health> {
        self.0.health()
    }

    fn close(&self) -> BoxFuture<'_, Result<()>> {
        self.0.close()
    }
}
