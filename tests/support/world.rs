//! Backend-independent test fixture.

use std::{sync::Arc, time::Duration};

use queuey::{Backend, BoxFuture, MemoryBackend, operate::Operate};

/// A backend under test, with handles to inspect it.
#[derive(Clone)]
pub struct World {
    /// The backend under test.
    pub backend: Arc<dyn Backend>,
    /// The backend's interface for operator tools.
    pub operable: Arc<dyn Operate>,
    /// Direct access to the queues.
    pub operator: Arc<dyn Operator>,
    /// Extra lateness that timing assertions tolerate: zero on a paused clock, and generous on a real clock
    /// because the machine may be busy. Early events are never tolerated.
    pub slack: Duration,
    /// True if delayed jobs wait in hold queues.
    pub has_hold_queues: bool,
    /// Major and minor version of RabbitMQ. `None` for the memory backend.
    pub broker_version: Option<(u32, u32)>,
    /// Size in bytes above which the backend is certain to refuse a message.
    pub max_message_size: usize,
}

impl std::fmt::Debug for World {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("World")
    }
}

impl World {
    /// Returns `true` if the queues are quorum queues.
    pub fn is_quorum(&self) -> bool {
        crate::default_kind() == queuey::queue_settings::QueueKind::Quorum
    }

    /// Creates a fixture on the memory backend.
    pub fn memory() -> Self {
        let backend = MemoryBackend::new();
        let (of_tests, of_tools) = (Arc::new(backend.clone()), Arc::new(backend.clone()));
        World {
            backend: of_tests,
            operable: of_tools,
            operator: Arc::new(backend),
            slack: Duration::ZERO,
            has_hold_queues: false,
            broker_version: None,
            max_message_size: 16 * 1024 * 1024,
        }
    }
}

/// A message in a dead-letter queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadBody {
    /// The raw body.
    pub body: Vec<u8>,
    /// The dead-letter reason.
    pub reason: String,
}

/// Direct access to a backend's queues, as an external client has it.
pub trait Operator: Send + Sync {
    /// Publishes a raw body to `queue`.
    fn publish_bytes<'a>(&'a self, queue: &'a str, body: &'a [u8]) -> BoxFuture<'a, ()>;

    /// Returns the number of ready messages in `queue`.
    fn ready<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, usize>;

    /// Returns the number of delayed messages for `queue`, except those that wait in `queue` itself.
    fn held<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, usize>;

    /// Returns the dead letters of `queue`, in any order.
    fn dead<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Vec<DeadBody>>;

    /// Returns the queues to delete after the test.
    fn made(&self) -> Vec<String> {
        Vec::new()
    }
}

impl Operator for MemoryBackend {
    fn publish_bytes<'a>(&'a self, queue: &'a str, body: &'a [u8]) -> BoxFuture<'a, ()> {
        Box::pin(async move { MemoryBackend::publish_bytes(self, queue, body).expect("the queue is there") })
    }

    fn ready<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, usize> {
        Box::pin(async move { self.pending(queue).len() })
    }

    fn held<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, usize> {
        Box::pin(async move { self.deferred(queue).len() })
    }

    fn dead<'a>(&'a self, queue: &'a str) -> BoxFuture<'a, Vec<DeadBody>> {
        Box::pin(async move {
            let jobs = self.dead_letters(queue);
            let jobs =
                jobs.into_iter().map(|(envelope, reason)| DeadBody { body: envelope.to_bytes(), reason });
            let foreign = self.malformed(queue).into_iter().map(|(body, reason)| DeadBody { body, reason });
            jobs.chain(foreign).collect()
        })
    }
}
