//! A wrapper that forwards every method of [`Backend`], except those that a test overrides.

use std::{any::Any, ops::Deref, sync::Arc, time::Duration};

use queuey::{Backend, BoxFuture, Envelope, Result, queue_settings::QueueConfig, worker_monitoring::Health};
use queuey_core::{
    backend::{DeliveryStream, Inbox, IntakeTransport, Lock, ShardTransport},
    cancel::CancelStreams,
    control::Joining,
    permits::PermitTransport,
    recurring::{Listing, TakingSeat},
};
use uuid::Uuid;

/// A backend that passes each call to its [`Hooks`].
#[derive(Debug)]
pub struct Hooked<H>(pub H);

impl<H> Deref for Hooked<H> {
    type Target = H;

    fn deref(&self) -> &H {
        &self.0
    }
}

/// Declares [`Hooks`] and implements [`Backend`] for [`Hooked`], from one list of methods.
macro_rules! hooks {
    ($(fn $method:ident$(<$a:lifetime>)?(&$($b:lifetime)? self $(, $name:ident: $type:ty)*) $(-> $output:ty)?;)+) => {
        /// The methods of a [`Hooked`] backend. Each method calls the inner backend by default.
        ///
        /// The inner backend never calls a hook. A fault in `publish` or `consume` therefore reaches batches and workers
        /// only if you also override `publish_many` or `consume_until`.
        pub trait Hooks: Send + Sync + 'static {
            /// Type of the inner backend.
            type Inner: Backend + ?Sized;

            /// Returns the backend that receives the forwarded calls.
            fn inner(&self) -> &Arc<Self::Inner>;

            $(
                /// Replaces the method of [`Backend`] with the same name.
                fn $method$(<$a>)?(&$($b)? self $(, $name: $type)*) $(-> $output)? {
                    self.inner().$method($($name),*)
                }
            )+

            /// Replaces [`Backend::operator`].
            fn operator(&self) -> Option<Box<dyn Any>> {
                Arc::clone(self.inner()).operator()
            }
        }

        // A method that is missing from the list would silently fall back to the default of the trait.
        #[deny(clippy::missing_trait_methods)]
        impl<H: Hooks> Backend for Hooked<H> {
            $(fn $method$(<$a>)?(&$($b)? self $(, $name: $type)*) $(-> $output)? {
                self.0.$method($($name),*)
            })+

            // The worker then replaces its subscription, so the hook of `consume_until` sees each change of the prefetch.
            fn consume_resizable<'a>(
                &'a self,
                queue: &'a QueueConfig,
                stop: BoxFuture<'static, ()>,
                resizes: queuey::__private::Resizes,
            ) -> BoxFuture<'a, Result<DeliveryStream>> {
                drop(resizes);
                self.0.consume_until(queue, stop)
            }

            fn operator(self: Arc<Self>) -> Option<Box<dyn Any>> {
                self.0.operator()
            }
        }
    };
}

hooks! {
    fn declare<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>>;
    fn prepare_holds<'a>(&'a self, queues: &'a [QueueConfig]) -> BoxFuture<'a, Result<()>>;
    fn publish<'a>(&'a self, envelope: &'a Envelope, delay: Option<Duration>)
        -> BoxFuture<'a, Result<()>>;
    fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>>;
    fn defer<'a>(&'a self, envelope: &'a Envelope, delay: Duration) -> BoxFuture<'a, Result<()>>;
    fn delay_step(&self, queue: &QueueConfig) -> Duration;
    fn highest_strict_priority(&self, queue: &QueueConfig) -> u8;
    fn quorum_priorities(&self) -> BoxFuture<'_, Result<queuey_core::backend::QuorumPriorities>>;
    fn counts_requeues(&self) -> bool;
    fn copy_passes(&self, priority: u8) -> bool;
    fn ack_timeout<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Option<Duration>>;
    fn consume<'a>(&'a self, queue: &'a QueueConfig) -> BoxFuture<'a, Result<DeliveryStream>>;
    fn consume_old<'a>(&'a self, queue: &'a QueueConfig, old: &'a str, stop: BoxFuture<'static, ()>)
        -> BoxFuture<'a, Result<DeliveryStream>>;
    fn consume_until<'a>(&'a self, queue: &'a QueueConfig, stop: BoxFuture<'static, ()>)
        -> BoxFuture<'a, Result<DeliveryStream>>;
    fn announce_pause(&self, queue: &str);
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
