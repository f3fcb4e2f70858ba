//! Type erasure for backends, so that the runtime is compiled once for all backend types.

use std::{
    any::Any,
    sync::{Arc, Weak},
    time::Duration,
};

use uuid::Uuid;

use crate::{
    Backend, BoxFuture, DeliveryStream, Envelope, Health, QueueConfig, Result,
    backend::{Inbox, IntakeTransport, Lock, ShardTransport, resize::Resizes},
    cancel::CancelStreams,
    control::Joining,
    permits::PermitTransport,
    recurring::{Listing, TakingSeat},
};

/// Turns a shared backend into a trait object. An `Arc<B>` can't be cast directly, because `B` may be a trait
/// object already.
pub(crate) fn erase<B: Backend + ?Sized>(backend: Arc<B>) -> Arc<dyn Backend> {
    Arc::new(Erased(backend))
}

/// A reference to a backend that doesn't keep the backend alive. It keeps the backend's address reserved, so two
/// references are equal exactly if they have the same backend.
#[derive(Clone)]
pub(crate) struct WeakBackend(Arc<dyn Fn() -> Option<Arc<dyn Backend>> + Send + Sync>, usize);

impl PartialEq for WeakBackend {
    fn eq(&self, other: &Self) -> bool {
        self.1 == other.1
    }
}

impl WeakBackend {
    pub(crate) fn of<B: Backend + ?Sized>(backend: &Arc<B>) -> Self {
        let address = Arc::as_ptr(backend).cast::<()>().addr();
        let backend = Arc::downgrade(backend);
        WeakBackend(Arc::new(move || Weak::upgrade(&backend).map(erase)), address)
    }

    /// Returns the backend, or `None` if it was dropped.
    pub(crate) fn upgrade(&self) -> Option<Arc<dyn Backend>> {
        (self.0)()
    }
}

/// Sized wrapper that forwards every call to `B`.
struct Erased<B: ?Sized>(Arc<B>);

/// Implements each method by calling the same method of the wrapped backend.
macro_rules! forward {
    ($(fn $method:ident$(<$a:lifetime>)?(&$($b:lifetime)? self $(, $name:ident: $type:ty)*) -> $output:ty;)+) => {
        $(fn $method$(<$a>)?(&$($b)? self $(, $name: $type)*) -> $output {
            self.0.$method($($name),*)
        })+
    };
}

// A method that is missing here would silently fall back to the default of the trait.
#[deny(clippy::missing_trait_methods)]
impl<B: Backend + ?Sized> Backend for Erased<B> {
    forward! {
        fn declare<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>>;
        fn prepare_holds<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>>;
        fn publish<'a>(&'a self, envelope: &'a Envelope, delay: Option<Duration>)
            -> BoxFuture<'a, Result<()>>;
        fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>>;
        fn defer<'a>(&'a self, envelope: &'a Envelope, delay: Duration) -> BoxFuture<'a, Result<()>>;
        fn delay_step(&self, queue: &QueueConfig) -> Duration;
        fn highest_strict_priority(&self, queue: &QueueConfig) -> u8;
        fn quorum_priorities(&self) -> BoxFuture<'_, Result<super::QuorumPriorities>>;
        fn counts_requeues(&self) -> bool;
        fn copy_passes(&self, priority: u8) -> bool;
        fn ack_timeout<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Option<Duration>>;
        fn consume<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<DeliveryStream>>;
        fn consume_old<'a>(&'a self, queue: &'a QueueConfig, old: &'a str, stop: BoxFuture<'static, ()>)
            -> BoxFuture<'a, Result<DeliveryStream>>;
        fn consume_until<'a>(&'a self, queue: &'a QueueConfig, stop: BoxFuture<'static, ()>)
            -> BoxFuture<'a, Result<DeliveryStream>>;
        fn consume_resizable<'a>(&'a self, queue: &'a QueueConfig, stop: BoxFuture<'static, ()>, resizes: Resizes)
            -> BoxFuture<'a, Result<DeliveryStream>>;
        fn announce_pause(&self, queue: &str) -> ();
        fn flush<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<()>>;
        fn ping(&self) -> BoxFuture<'_, Result<()>>;
        fn may_have_idle_consumer<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>>;
        fn count_ready_jobs<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<u64>>;
        fn prepare_schedules<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>>;
        fn take_seat<'a>(&'a self, queue: &'a QueueConfig) -> TakingSeat<'a>;
        fn take_former_seat<'a>(&'a self, queue: &'a QueueConfig, former: &'a str) -> TakingSeat<'a>;
        fn has_queue<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>>;
        fn has_stream<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool>>;
        fn schedules<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<Listing>>;
        fn try_lock<'a>(&'a self, queue: &'a str, name: &'a str) -> BoxFuture<'a, Result<Option<Lock>>>;
        fn is_lock_held<'a>(&'a self, queue: &'a str, name: &'a str) -> BoxFuture<'a, bool>;
        fn prepare_control<'a>(&'a self, log: &'a str) -> BoxFuture<'a, Result<()>>;
        fn join_control<'a>(&'a self, log: &'a str) -> Joining<'a>;
        fn cancel_streams(&self) -> Arc<dyn CancelStreams>;
        fn is_marked<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Result<bool>>;
        fn shard_transport(&self) -> Arc<dyn ShardTransport>;
        fn intake_transport(&self) -> Arc<dyn IntakeTransport>;
        fn reply_inbox(&self) -> BoxFuture<'_, Result<Arc<Inbox>>>;
        fn publish_reply<'a>(&'a self, address: &'a str, job_id: Uuid, body: Vec<u8>)
            -> BoxFuture<'a, Result<bool>>;
        fn permit_transport(&self) -> &dyn PermitTransport;
        fn declared_queues(&self) -> Vec<QueueConfig>;
        fn virtual_host(&self) -> Option<String>;
        fn has_memory_address(&self) -> bool;
        fn health(&self) -> BoxFuture<'_, Health>;
        fn close(&self) -> BoxFuture<'_, Result<()>>;
    }

    fn operator(self: Arc<Self>) -> Option<Box<dyn Any>> {
        self.0.clone().operator()
    }
}
