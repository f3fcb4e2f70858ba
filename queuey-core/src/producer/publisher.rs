//! Publishes envelopes and reports them to observers. `Publisher` has no type parameters, so it is compiled
//! once and not for each queue set.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::{Instrument, warn};
use uuid::Uuid;

use crate::{
    Backend, BoxFuture, EnqueueOptions, Envelope, Error, Job, Result,
    monitoring::{
        observe::{Observation, Observer, Observers, Operation, Scope},
        propagator::{Propagation, Propagator},
    },
    producer::{
        hooks::Hooks,
        options::PublishMode,
        rounds::{Member, Prepared, Rounds},
    },
    queue::identity::SetIdentity,
    status::Track,
};

/// Time after a refusal for which each job of a key waits for the confirm of the previous job.
const FULL_QUEUE_PERIOD: Duration = Duration::from_secs(60);

/// Non-generic part of a producer. It publishes envelopes, traces them and reports the results to observers.
#[derive(Clone)]
pub(super) struct Publisher {
    pub(super) backend: Arc<dyn Backend>,
    /// Observers by queue name. Empty if the producer has no observers.
    pub(super) observers: BTreeMap<&'static str, Observers>,
    pub(super) hooks: Hooks,
    /// The store of statuses, with the producer's queue set.
    pub(super) tracker: Option<(Arc<dyn Track>, SetIdentity)>,
    /// A value of the producer's store. Its type belongs to `outbox`, which builds on the producer.
    pub(super) attached: Option<Arc<dyn std::any::Any + Send + Sync>>,
    propagation: Propagation,
    /// Time of the latest refusal of a job with a key, by queue.
    refused_at: Arc<Mutex<BTreeMap<String, Instant>>>,
}

impl Publisher {
    pub(super) fn new(backend: Arc<dyn Backend>) -> Arc<Self> {
        Arc::new(Publisher {
            backend,
            observers: BTreeMap::new(),
            hooks: Hooks::new(),
            tracker: None,
            attached: None,
            propagation: Propagation::default(),
            refused_at: Arc::default(),
        })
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

    /// Returns the envelope of a job after its options and the hooks, and the delay to publish it with.
    pub(super) fn prepare<J: Job>(
        &self,
        job: &J,
        options: EnqueueOptions,
    ) -> (Result<Envelope>, PublishMode) {
        let (envelope, mode) = options.apply(job);
        (self.hooks.apply(envelope), mode)
    }

    pub(super) fn publish(
        self: Arc<Self>,
        envelope: Result<Envelope>,
        mode: PublishMode,
    ) -> BoxFuture<'static, Result<Uuid>> {
        // With `?` inside the future, the future would store the envelope twice.
        let mut envelope = match self.check_tracker(envelope) {
            Ok(envelope) => envelope,
            Err(error) => return Box::pin(async { Err(error) }),
        };
        let started_at = self.start_timer();
        Box::pin(async move {
            let span = self.propagation.enqueue(slice::from_mut(&mut envelope));
            let publishing = async {
                let mut published = match mode {
                    PublishMode::Now => self.backend.publish(&envelope, None).await,
                    PublishMode::After(delay) => self.backend.publish(&envelope, Some(delay)).await,
                    PublishMode::Deferred(delay) => self.backend.defer(&envelope, delay).await,
                };
                if self.tracker.is_some() {
                    Box::pin(self.record(slice::from_ref(&envelope), slice::from_mut(&mut published))).await;
                }
                self.report(&envelope.queue, mode.operation(), started_at, &published);
                published.map(|()| envelope.job_id)
            };
            publishing.instrument(span).await
        })
    }

    pub(super) fn publish_many(
        self: Arc<Self>,
        jobs: &mut dyn ExactSizeIterator<Item = Prepared>,
    ) -> BoxFuture<'static, Vec<Result<Uuid>>> {
        let mut jobs = jobs.map(|job| Prepared { envelope: self.check_tracker(job.envelope), ..job });
        let (mut rounds, mut results) = Rounds::new(&mut jobs);
        let started_at = self.start_timer();
        Box::pin(async move {
            let span = self.propagation.enqueue(rounds.envelopes_mut());
            let publishing = async {
                while let Some((members, envelopes)) = rounds.take_round(|queue| self.is_full(queue)) {
                    let mut published = self.backend.publish_many(&envelopes).await;
                    self.record(&envelopes, &mut published).await;
                    let mut published = published.into_iter();
                    let mut behind_gaps: usize = 0;
                    for (Member { position, lane }, job) in members.into_iter().zip(&envelopes) {
                        // A missing result means that the backend has not confirmed the job.
                        let result =
                            published.next().unwrap_or(Err(Error::Unconfirmed { job_id: job.job_id }));
                        self.report(&job.queue, Operation::Enqueue, started_at, &result);
                        let Err(error) = result else {
                            if lane.is_some_and(|lane| rounds.has_failed(lane)) {
                                behind_gaps += 1;
                            }
                            continue;
                        };
                        if let Some(lane) = lane {
                            if matches!(error, Error::Refused { .. }) {
                                self.refused_at.lock().insert(job.queue.clone(), Instant::now());
                            }
                            for (position, error) in rounds.fail(lane, &error) {
                                let skipped = Err(error);
                                self.report(&job.queue, Operation::Enqueue, started_at, &skipped);
                                results[position] = skipped.map(|()| job.job_id);
                            }
                        }
                        results[position] = Err(error);
                    }
                    if behind_gaps > 0 {
                        warn!(
                            jobs = behind_gaps,
                            "jobs were enqueued behind a failed job of their key, and will run before its repetition: check each result of the call"
                        );
                    }
                }
            };
            publishing.instrument(span).await;
            results
        })
    }

    /// Refuses a tracked job if this producer can't record it.
    #[inline]
    fn check_tracker(&self, job: Result<Envelope>) -> Result<Envelope> {
        match job {
            Ok(job) if self.tracker.is_none() && job.needs_tracker() => Err(Error::InvalidOption {
                job_type: job.job_type,
                why: "a tracked job needs a row; call `store.enqueue(&job)`, or `Producer::with_tracker`"
                    .to_owned(),
            }),
            job => job,
        }
    }

    /// Records the tracked jobs that may be enqueued. A row before the publish would stay if the publish failed.
    /// Without its row, a job counts as unconfirmed.
    async fn record(&self, jobs: &[Envelope], results: &mut [Result<()>]) {
        let Some((tracker, set)) = &self.tracker else { return };
        let may_run = |result: &Result<()>| matches!(result, Ok(()) | Err(Error::Unconfirmed { .. }));
        let (jobs, results): (Vec<_>, Vec<_>) =
            jobs.iter().zip(results).filter(|(job, result)| may_run(result) && job.needs_tracker()).unzip();
        if !jobs.is_empty()
            && let Err(error) = tracker.record_enqueued(*set, &jobs).await
        {
            warn!(%error, "cannot record tracked jobs; they get their status when they start");
            for (job, result) in jobs.iter().zip(results) {
                *result = Err(Error::Unconfirmed { job_id: job.job_id });
            }
        }
    }

    /// Returns `true` if `queue` has recently refused a job with a key.
    fn is_full(&self, queue: &str) -> bool {
        self.refused_at.lock().get(queue).is_some_and(|at| at.elapsed() < FULL_QUEUE_PERIOD)
    }

    /// Returns the current time, or `None` if the producer has no observers.
    fn start_timer(&self) -> Option<Instant> {
        (!self.observers.is_empty()).then(Instant::now)
    }

    /// Reports the result and the duration of one publish to the observers of `queue`.
    fn report(&self, queue: &str, operation: Operation, started_at: Option<Instant>, result: &Result<()>) {
        if let (Some(started_at), Some(observers)) = (started_at, self.observers.get(queue)) {
            let took = started_at.elapsed();
            let error = result.as_ref().err();
            observers.tell(&Observation::Published { queue, operation, took, error });
        }
    }
}
