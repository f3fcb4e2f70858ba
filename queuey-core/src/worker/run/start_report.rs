//! Reports the start and the end of an attempt.
//!
//! A delivery that a store holds or requeues has not started. In a worker with a store, the report therefore waits until the
//! job has passed the store's layers, or has ended in another way.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    Delivery, clock,
    handler::{effect_calls::EffectCalls, layer::OnPassed},
    observe::{Observation, Observers, Subject},
    permits::guard::CallGuard,
    worker::{
        backlog::redelivery::redelivery_count,
        delivery::{InFlight, RunningAttempt, start_latency},
        log::log,
        order::has_followed_its_key,
        run::repeated,
        settle::{context::DeliveryContext, judge::Outcome},
        state::{activity::Activity, stats::Counters},
    },
};

/// Guard that reports the start of an attempt, and its end on drop, to the observers and to [`InFlight`].
pub(super) struct AttemptObserver<'a, 'b> {
    pub(super) context: &'a mut DeliveryContext<'b>,
    pub(super) in_flight: &'a InFlight,
    job_type: &'static str,
    redeliveries: u32,
    started_at: Option<Instant>,
    /// True if the queue was measured when the attempt began.
    is_measured: bool,
    /// `None` in a worker without a store.
    pending: Option<Arc<PendingReport>>,
}

/// A report that is made at most once.
struct PendingReport(Mutex<Option<Unreported>>);

/// A start, and the receivers of its report.
struct Unreported {
    start: Start,
    counters: Arc<Counters>,
    observers: Observers,
}

struct Start {
    job: Subject<'static>,
    redeliveries: u32,
    waited: Option<Duration>,
    /// The part of that wait which the job's own key has not caused. `None` if it is unknown.
    waited_for_queue: Option<Duration>,
    /// `None` unless the queue is measured.
    activity: Option<Arc<Mutex<Activity>>>,
    permit: Option<Arc<CallGuard>>,
}

impl<'a, 'b> AttemptObserver<'a, 'b> {
    /// Stores the delivery in `in_flight`. Reads the clock only for observers and measured queues.
    pub(super) fn begin(
        context: &'a mut DeliveryContext<'b>,
        in_flight: &'a InFlight,
        delivery: Box<dyn Delivery>,
        job: Subject<'static>,
        permit: Option<Arc<CallGuard>>,
    ) -> Self {
        let is_measured = context.state.is_measured();
        let is_timed = !context.observers.is_empty() || is_measured;
        let started_at = is_timed.then(Instant::now);
        let waited = if is_timed { start_latency(&*delivery) } else { None };
        let activity = is_measured.then(|| context.state.activity.clone());
        let waited_for_queue =
            waited.and_then(|waited| without_own_key(&*delivery, waited, activity.as_ref()?));
        let redeliveries = redelivery_count(&*delivery);
        let start = Start { job, redeliveries, waited, waited_for_queue, activity, permit };
        let counters = &context.state.counters;
        counters.enter_layers();
        let pending = if innermost_store(context).is_some() {
            let unreported =
                Unreported { start, counters: counters.clone(), observers: context.observers.clone() };
            Some(Arc::new(PendingReport(Mutex::new(Some(unreported)))))
        } else {
            start.report(counters, context.observers);
            None
        };
        *in_flight.attempt() = Some(RunningAttempt {
            delivery,
            started_at,
            output: None,
            threads: None,
            effect_calls: EffectCalls::default(),
        });
        AttemptObserver {
            context,
            in_flight,
            job_type: job.job_type,
            redeliveries,
            started_at,
            is_measured,
            pending,
        }
    }

    /// Returns the number of layers after which the job has started, and the function that reports that.
    pub(super) fn on_passed(&self) -> Option<(usize, OnPassed)> {
        let pending = self.pending.clone()?;
        Some((innermost_store(self.context)? + 1, Box::new(move || pending.report())))
    }

    /// Reports the start of a job that has not passed the store, unless that has held or requeued it.
    pub(super) fn on_outcome(&self, outcome: &Outcome) {
        if let Some(pending) = &self.pending
            && !matches!(
                outcome,
                Outcome::Held | Outcome::Postponed(_) | Outcome::Failed { pause: Some(_), .. }
            )
        {
            pending.report();
        }
    }
}

impl Drop for AttemptObserver<'_, '_> {
    fn drop(&mut self) {
        let context = &mut *self.context;
        let has_started = self.pending.as_ref().is_none_or(|pending| pending.0.lock().take().is_none());
        context.has_run =
            has_started || context.tracking.as_ref().is_some_and(|it| it.may_have_run.load(Relaxed));
        context.state.counters.leave_layers();
        if has_started {
            if self.is_measured {
                context.state.activity.lock().record_stop(self.job_type, clock::now_ms());
            }
            context.ran = self.started_at.map(|started_at| started_at.elapsed());
            context
                .notify(&Observation::Finished { job: context.job, took: context.ran.unwrap_or_default() });
            repeated::report_end(context.job, self.redeliveries, context.observers);
        }
        self.in_flight.mark_ended();
    }
}

impl PendingReport {
    fn report(&self) {
        let pending = self.0.lock().take();
        if let Some(Unreported { start, counters, observers }) = pending {
            start.report(&counters, &observers);
        }
    }
}

impl Start {
    fn report(self, counters: &Counters, observers: &Observers) {
        log!(info, target: "queuey_core::worker::run::attempt", self.job, "job started");
        repeated::report_start(self.job, self.redeliveries, observers);
        let observation = Observation::Started { job: self.job, waited: self.waited };
        counters.observe(&observation);
        if let Some(activity) = self.activity {
            activity.lock().record_start(self.job.job_type, self.waited_for_queue, clock::now_ms());
        }
        if !observers.is_empty() {
            observers.tell(&observation);
        }
        if let Some(permit) = self.permit {
            permit.mark_used();
        }
    }
}

fn innermost_store(context: &DeliveryContext<'_>) -> Option<usize> {
    context.shared.settings.layers.iter().rposition(|layer| layer.store().is_some())
}

/// Removes the time for which a job's order key or concurrency has held it. Returns `None` if that time is unknown.
fn without_own_key(
    delivery: &dyn Delivery,
    waited: Duration,
    activity: &Mutex<Activity>,
) -> Option<Duration> {
    let since_ms = match delivery.envelope().key_limit() {
        // In an overloaded queue, each job follows another of its key.
        _ if has_followed_its_key(delivery) => activity.lock().lateness.backlog_since_ms()?,
        Some(limit) if limit.is_admitted => limit.admitted_at_ms?,
        _ => return Some(waited),
    };
    Some(waited.min(Duration::from_millis(clock::now_ms().saturating_sub(since_ms))))
}
