//! Stops a relay or a handler at a named step.

use std::{
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Duration,
};

use queuey::{BoxFuture, Envelope, Result, prelude::*};
use queuey_broker_tests::{Hooked, Hooks};
use tokio_util::sync::CancellationToken;

/// A barrier for the first task that passes one step.
#[derive(Default)]
pub(crate) struct Gate {
    step: String,
    is_used: AtomicBool,
    reached: CancellationToken,
    opened: CancellationToken,
}

impl Gate {
    pub(crate) fn at(step: &str) -> &'static Self {
        Box::leak(Box::new(Gate { step: step.to_owned(), ..Gate::default() }))
    }

    /// Returns a gate that stops no task before [`close`](Self::close).
    pub(crate) fn later_at(step: &str) -> &'static Self {
        let gate = Self::at(step);
        gate.is_used.store(true, SeqCst);
        gate
    }

    pub(crate) fn close(&self) {
        self.is_used.store(false, SeqCst);
    }

    pub(crate) async fn pass(&self, step: &str) {
        if step == self.step && !self.is_used.swap(true, SeqCst) {
            self.reached.cancel();
            self.opened.cancelled().await;
        }
    }

    pub(crate) async fn reached(&self) {
        tokio::time::timeout(Duration::from_secs(120), self.reached.cancelled()).await.expect(&self.step);
    }

    pub(crate) fn open(&self) {
        self.opened.cancel();
    }

    /// Wraps a backend, so that a batch passes the steps `taken`, `half-published` and `confirmed`. The
    /// batch after a failure also passes `retried`. The wrapper hides the declared queues from a relay.
    pub(crate) fn around(&'static self, backend: Arc<dyn Backend>) -> Arc<dyn Backend> {
        Arc::new(Hooked(Gated(backend, self, AtomicBool::new(false))))
    }
}

/// A backend, its gate, and `true` if its last batch has failed.
struct Gated(Arc<dyn Backend>, &'static Gate, AtomicBool);

impl Hooks for Gated {
    type Inner = dyn Backend;

    fn inner(&self) -> &Arc<dyn Backend> {
        &self.0
    }

    fn publish_many<'a>(&'a self, envelopes: &'a [Envelope]) -> BoxFuture<'a, Vec<Result<()>>> {
        Box::pin(async move {
            let (first, second) = envelopes.split_at(envelopes.len() / 2);
            if self.2.load(SeqCst) {
                self.1.pass("retried").await;
            }
            self.1.pass("taken").await;
            let mut results = self.0.publish_many(first).await;
            self.1.pass("half-published").await;
            results.extend(self.0.publish_many(second).await);
            self.1.pass("confirmed").await;
            self.2.store(results.iter().any(Result::is_err), SeqCst);
            results
        })
    }

    fn declared_queues(&self) -> Vec<QueueConfig> {
        Vec::new()
    }
}
