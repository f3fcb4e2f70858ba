//! Publishes envelopes and reports them to observers. `Publisher` has no type parameters, so it is compiled
//! once and not for each queue set.

use std::{slice, sync::Arc};

use tokio::time::Instant;
use tracing::Instrument;
use uuid::Uuid;

use crate::{
    BoxFuture,
    backend::Backend,
    envelope::Envelope,
    error::{Error, Result},
    observe::{Observation, Observer, Observers, Operation, Scope},
    producer::options::PublishMode,
    propagator::{Propagation, Propagator},
};

/// Non-generic part of a producer. It publishes envelopes, traces them and reports the results to observers.
#[derive(Clone)]
pub(super) struct Publisher {
    backend: Arc<dyn Backend>,
    observers: PublishObservers,
    propagation: Propagation,
}

impl Publisher {
    pub(super) fn new(backend: Arc<dyn Backend>) -> Self {
        Publisher { backend, observers: PublishObservers::default(), propagation: Propagation::default() }
    }

    pub(super) fn add_observer(
        &mut self,
        queues: impl Iterator<Item = &'static str>,
        observer: impl Observer,
    ) {
        self.observers = self.observers.with(queues, observer);
    }

    pub(super) fn set_propagator(&mut self, propagator: Arc<impl Propagator>) {
        self.propagation = Propagation::new(propagator);
    }

    pub(super) fn publish(
        &self,
        envelope: Result<Envelope>,
        mode: PublishMode,
    ) -> BoxFuture<'static, Result<Uuid>> {
        let (backend, propagation) = (self.backend.clone(), self.propagation.clone());
        let timer = self.observers.start_timer(mode.operation());
        Box::pin(async move {
            let mut envelope = envelope?;
            let span = propagation.enqueue(slice::from_mut(&mut envelope));
            let publishing = async {
                let published = match mode {
                    PublishMode::Now => backend.publish(&envelope, None).await,
                    PublishMode::After(delay) => backend.publish(&envelope, Some(delay)).await,
                    PublishMode::Deferred(delay) => backend.defer(&envelope, delay).await,
                };
                timer.record(&envelope.queue, &published);
                published.map(|()| envelope.job_id)
            };
            publishing.instrument(span).await
        })
    }

    pub(super) fn publish_many(&self, jobs: Vec<Result<Envelope>>) -> BoxFuture<'static, Vec<Result<Uuid>>> {
        let mut envelopes = Vec::with_capacity(jobs.len());
        let mut results: Vec<Result<Uuid>> = Vec::with_capacity(jobs.len());
        for job in jobs {
            results.push(job.map(|envelope| {
                envelopes.push(envelope);
                envelopes[envelopes.len() - 1].job_id
            }));
        }
        let (backend, propagation) = (self.backend.clone(), self.propagation.clone());
        let timer = self.observers.start_timer(Operation::Enqueue);
        Box::pin(async move {
            let span = propagation.enqueue(&mut envelopes);
            let publishing = async {
                let published = backend.publish_many(&envelopes).await;
                for (envelope, result) in envelopes.iter().zip(&published) {
                    timer.record(&envelope.queue, result);
                }
                published
            };
            let mut published = publishing.instrument(span).await.into_iter();
            for result in &mut results {
                if let Ok(job_id) = *result {
                    // A missing result means that the backend has not confirmed the job.
                    let outcome = published.next().unwrap_or(Err(Error::Unconfirmed { job_id }));
                    *result = outcome.map(|()| job_id);
                }
            }
            results
        })
    }
}

/// A producer's observers, by queue name. `None` if the producer has no observers.
#[derive(Clone, Default)]
struct PublishObservers(Option<Arc<[(&'static str, Observers)]>>);

/// Timer for one publish or one batch. It reads the clock only if there are observers.
struct PublishTimer {
    observers: PublishObservers,
    operation: Operation,
    started_at: Option<Instant>,
}

impl PublishObservers {
    /// Returns the observers of `queues`, with `observer` added for each queue.
    fn with(&self, queues: impl Iterator<Item = &'static str>, observer: impl Observer) -> Self {
        let observer = Arc::new(observer);
        let add_to_queue = |queue| {
            let added = Observers::default().with(observer.clone()).within(Scope::Queue(queue));
            (queue, self.for_queue(queue).map_or(added.clone(), |before| before.concat(&added)))
        };
        PublishObservers(Some(queues.map(add_to_queue).collect()))
    }

    fn for_queue(&self, queue: &str) -> Option<&Observers> {
        self.0
            .iter()
            .flat_map(|all| all.iter())
            .find(|(name, _)| *name == queue)
            .map(|(_, observers)| observers)
    }

    fn start_timer(&self, operation: Operation) -> PublishTimer {
        PublishTimer {
            observers: self.clone(),
            operation,
            started_at: self.0.as_ref().map(|_| Instant::now()),
        }
    }
}

impl PublishTimer {
    /// Reports the result and the duration of one publish to the observers of `queue`.
    fn record(&self, queue: &str, result: &Result<()>) {
        let (Some(started_at), Some(observers)) = (self.started_at, self.observers.for_queue(queue)) else {
            return;
        };
        let (operation, took, error) = (self.operation, started_at.elapsed(), result.as_ref().err());
        observers.tell(&Observation::Published { queue, operation, took, error });
    }
}
