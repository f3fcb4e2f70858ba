//! Who ties jobs to traces: a span around each enqueue, and one around each run that knows where its job comes from.

use std::{
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use tracing::{Span, error};

use crate::{
    envelope::Envelope,
    observe::{Observer, Subject},
    trace_context::TraceContext,
};

/// Ties jobs to traces. The crate `queuey-otel` has one for OpenTelemetry.
///
/// It is an [`Observer`] too: what becomes of an enqueue, and of a delivery that has started, is told while the span it gave is
/// the current one. A panic in it is caught, and logged once; the job goes on without a trace.
pub trait Propagator: Observer {
    /// Opens a span around an enqueue that begins, and tells the context that its jobs are to carry. They are one or more, of
    /// one type and for one queue.
    fn enqueue(&self, jobs: &[Envelope]) -> (Span, Option<TraceContext>);

    /// Opens the span of a delivery that starts, in the place of the worker's own: it is to have the same name and fields,
    /// `job{job_id, job_type, queue, attempt}`.
    fn process(&self, starting: &Starting<'_>) -> Span;
}

/// A delivery that starts.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct Starting<'a> {
    /// Which job it is.
    pub job: Subject<'a>,
    /// The job as it came, with the context that it carries.
    pub envelope: &'a Envelope,
    /// How many runs the job's policy allows in all.
    pub max_attempts: u32,
    /// How often it was handed out and never settled.
    pub redeliveries: u32,
}

/// The propagator of a worker or a producer, if it has one. Where there is none, asking it costs a look.
#[derive(Clone, Default)]
pub(crate) struct Propagation(Option<GuardedPropagator>);

#[derive(Clone)]
struct GuardedPropagator {
    propagator: Arc<dyn Propagator>,
    has_panicked: Arc<AtomicBool>,
}

impl Propagation {
    pub(crate) fn new(propagator: Arc<dyn Propagator>) -> Self {
        Propagation(Some(GuardedPropagator { propagator, has_panicked: Arc::default() }))
    }

    /// Puts the context on the jobs that are enqueued, and gives the span for it.
    pub(crate) fn enqueue(&self, jobs: &mut [Envelope]) -> Span {
        let Some(guarded) = self.0.as_ref().filter(|_| !jobs.is_empty()) else { return Span::none() };
        let Some((span, context)) = guarded.catch_panic(|propagator| propagator.enqueue(jobs)) else {
            return Span::none();
        };
        for job in jobs {
            job.trace.clone_from(&context);
        }
        span
    }

    /// The span of a delivery that starts; `None` where the worker opens its own.
    pub(crate) fn process<'a>(&self, starting: impl FnOnce() -> Starting<'a>) -> Option<Span> {
        self.0.as_ref()?.catch_panic(|propagator| propagator.process(&starting()))
    }
}

impl GuardedPropagator {
    fn catch_panic<T>(&self, call: impl FnOnce(&dyn Propagator) -> T) -> Option<T> {
        let result = std::panic::catch_unwind(AssertUnwindSafe(|| call(&*self.propagator)));
        if result.is_err() && !self.has_panicked.swap(true, Relaxed) {
            error!("a propagator panicked: gone on without it; this is said once");
        }
        result.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::Observation;

    struct Panics;

    impl Observer for Panics {
        fn observe(&self, _: &Observation<'_>) {}
    }

    impl Propagator for Panics {
        fn enqueue(&self, _: &[Envelope]) -> (Span, Option<TraceContext>) {
            panic!("no span")
        }

        fn process(&self, _: &Starting<'_>) -> Span {
            panic!("no span")
        }
    }

    #[test]
    fn a_panic_costs_the_trace_and_not_the_job() {
        let propagation = Propagation::new(Arc::new(Panics));
        let mut jobs = [Envelope::raw("job", "q", Default::default())];
        assert!(propagation.enqueue(&mut jobs).is_none());
        let [envelope] = &jobs;
        let starting = || Starting {
            job: Subject::new(envelope, &envelope.job_type, "q"),
            envelope,
            max_attempts: 1,
            redeliveries: 0,
        };
        assert!(propagation.process(starting).is_none());
        assert_eq!(envelope.trace, None);
    }
}
