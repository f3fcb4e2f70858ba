//! Publishes envelopes and reports them to observers. `Publisher` has no type parameters, so it is compiled
//! once and not for each queue set.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
    sync::Arc,
};

use tokio::time::Instant;
use tracing::Instrument;
use uuid::Uuid;

use crate::{
    Backend, BoxFuture, Envelope, Error, Result,
    monitoring::{
        observe::{Observation, Observer, Observers, Operation, Scope},
        propagator::{Propagation, Propagator},
    },
    producer::options::PublishMode,
};

/// Non-generic part of a producer. It publishes envelopes, traces them and reports the results to observers.
#[derive(Clone)]
pub(super) struct Publisher {
    pub(super) backend: Arc<dyn Backend>,
    /// Observers by queue name. Empty if the producer has no observers.
    pub(super) observers: BTreeMap<&'static str, Observers>,
    propagation: Propagation,
}

impl Publisher {
    pub(super) fn new(backend: Arc<dyn Backend>) -> Arc<Self> {
        Arc::new(Publisher { backend, observers: BTreeMap::new(), propagation: Propagation::default() })
    }

    pub(super) fn add_observer(
        &mut self,
        queues: impl Iterator<Item = &'static str>,
        observer: impl Observer,
    ) {
        let added = Observers::default().with(observer);
        // Several members of a queue set may have the same name.
        for queue in queues.collect::<BTreeSet<_>>() {
            let observers = self.observers.entry(queue).or_default();
            *observers = observers.concat(&added.within(Scope::Queue(queue)));
        }
    }

    pub(super) fn set_propagator(&mut self, propagator: Arc<impl Propagator>) {
        self.propagation = Propagation::new(propagator);
    }

    pub(super) fn publish(
        self: Arc<Self>,
        envelope: Result<Envelope>,
        mode: PublishMode,
    ) -> BoxFuture<'static, Result<Uuid>> {
        // With `?` inside the future, the future would store the envelope twice.
        let mut envelope = match envelope {
            Ok(envelope) => envelope,
            Err(error) => return Box::pin(async { Err(error) }),
        };
        let started_at = self.start_timer();
        Box::pin(async move {
            let span = self.propagation.enqueue(slice::from_mut(&mut envelope));
            let publishing = async {
                let published = match mode {
                    PublishMode::Now => self.backend.publish(&envelope, None).await,
                    PublishMode::After(delay) => self.backend.publish(&envelope, Some(delay)).await,
                    PublishMode::Deferred(delay) => self.backend.defer(&envelope, delay).await,
                };
                self.report(&envelope.queue, mode.operation(), started_at, &published);
                published.map(|()| envelope.job_id)
            };
            publishing.instrument(span).await
        })
    }

    pub(super) fn publish_many(
        self: Arc<Self>,
        jobs: &mut dyn ExactSizeIterator<Item = Result<Envelope>>,
    ) -> BoxFuture<'static, Vec<Result<Uuid>>> {
        let mut envelopes = Vec::with_capacity(jobs.len());
        let mut results: Vec<Result<Uuid>> = Vec::with_capacity(jobs.len());
        for job in jobs {
            results.push(job.map(|envelope| {
                envelopes.push(envelope);
                envelopes[envelopes.len() - 1].job_id
            }));
        }
        let started_at = self.start_timer();
        Box::pin(async move {
            let span = self.propagation.enqueue(&mut envelopes);
            let publishing = async {
                let published = self.backend.publish_many(&envelopes).await;
                for (envelope, result) in envelopes.iter().zip(&published) {
                    self.report(&envelope.queue, Operation::Enqueue, started_at, result);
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

    /// Returns the current time, or `None` if the producer has no observers.
    fn start_timer(&self) -> Option<Instant> {
        (!self.observers.is_empty()).then(Instant::now)
    }

    /// Reports the result and the duration of one publish to the observers of `queue`.
    fn report(&self, queue: &str, operation: Operation, started_at: Option<Instant>, result: &Result<()>) {
        if let (Some(started_at), Some(observers)) = (started_at, self.observers.get(queue)) {
            let (took, error) = (started_at.elapsed(), result.as_ref().err());
            observers.tell(&Observation::Published { queue, operation, took, error });
        }
    }
}
