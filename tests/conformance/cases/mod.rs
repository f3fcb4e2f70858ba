//! Production failure scenarios, tested through producer and worker.

/// Declares a queue set with one quorum queue, and a job with a key and a number.
macro_rules! ordered {
    ($set:ident, $job:ident, $with:expr) => {
        queue_set!($set { Work: |queue| queuey_tests::configure(queue.kind(QueueKind::Quorum), $with) });
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = $set::Work, key = 0, name = "book")]
        struct $job(u32, u32);
    };
}

pub(crate) mod attempts;
pub(crate) mod cancel;
pub(crate) mod batches;
pub(crate) mod deploys;
pub(crate) mod expiry;
pub(crate) mod chains;
pub(crate) mod questions;
pub(crate) mod observing;
pub(crate) mod start_order;
pub(crate) mod order_keys;
pub(crate) mod shard_handovers;
pub(crate) mod panics;
pub(crate) mod rates;
pub(crate) mod redelivery;
pub(crate) mod shutdown;
pub(crate) mod timeouts;

pub(crate) use std::{sync::Mutex, time::Duration};

pub(crate) use queuey::prelude::*;
pub(crate) use queuey_tests::{Running, World, queue_set, until};

/// A list that handlers write to.
pub(crate) type Log<T> = Arc<Mutex<Vec<T>>>;

pub(crate) fn note<T>(log: &Log<T>, entry: T) {
    log.lock().expect("nobody panics with the lock held").push(entry);
}

pub(crate) fn noted<T: Clone>(log: &Log<T>) -> Vec<T> {
    log.lock().expect("nobody panics with the lock held").clone()
}

/// Returns the reasons of a queue's dead letters.
pub(crate) async fn dead_reasons(world: &World, queue: impl QueueSet) -> Vec<String> {
    world.operator.dead(queue.name()).await.into_iter().map(|dead| dead.reason).collect()
}

pub(crate) async fn producer<Q: QueueSet>(world: &World) -> Producer<Q> {
    Producer::new(world.backend.clone()).await.expect("declared")
}
