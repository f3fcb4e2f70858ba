//! Polls the queues for late jobs, failing types and open breakers, and reports them to the log and the observers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use tokio::time::{Instant, sleep, timeout_at};
use tracing::{info, warn};

use crate::{
    clock,
    control::LatestJobs,
    observe::Observation,
    worker::{
        health::monitor::HealthMonitor,
        state::{activity::Waiting, queue::QueueState},
    },
};

const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The reported state of one queue. On drop, it resets the observers' gauges.
struct Reported {
    monitor: Arc<HealthMonitor>,
    queue: usize,
    is_behind: bool,
    has_full_slots: bool,
    failing: BTreeMap<&'static str, LatestJobs>,
    /// The job types with an open breaker.
    open_breakers: BTreeSet<&'static str>,
}

pub(super) async fn watch(monitor: Arc<HealthMonitor>) {
    let reported = |queue| Reported {
        monitor: monitor.clone(),
        queue,
        is_behind: false,
        has_full_slots: false,
        failing: BTreeMap::new(),
        open_breakers: BTreeSet::new(),
    };
    let mut queues = Vec::from_iter((0..monitor.states.len()).map(reported));
    loop {
        let deadline = Instant::now() + POLL_INTERVAL;
        for (reported, pause) in queues.iter_mut().zip(monitor.pauses.current()) {
            let QueueState { activity, backlog, breakers, local_pauses, .. } =
                &monitor.states[reported.queue];
            activity.lock().lateness.record_backlog(backlog.load(Relaxed) > 0, clock::now_ms());
            let waits_ms = [breakers.waits_ms(), local_pauses.waits_ms()].concat();
            activity.lock().record_waits_of_types(&waits_ms);
            if pause.is_some() {
                activity.lock().lateness.record_pause(clock::now_ms());
            } else if let Some(waiting) = find_waiting(&monitor, reported.queue, deadline).await {
                activity.lock().lateness.record_poll(waiting, clock::now_ms());
            }
            reported.report_wait();
            let has_full_slots = activity.lock().has_full_slots(clock::now_ms());
            reported.report_slots(has_full_slots);
            reported.report_breakers(&breakers.sweep());
            reported.report_failures();
        }
        sleep(clock::scale_for_paused_clock(POLL_INTERVAL)).await;
    }
}

/// Looks for waiting jobs of a queue that has started none. Returns `None` if the broker doesn't answer, which has its own check.
async fn find_waiting(monitor: &HealthMonitor, queue: usize, deadline: Instant) -> Option<Waiting> {
    let state = &monitor.states[queue];
    if !state.is_measured() || monitor.shutdown.is_cancelled() || state.activity.lock().lateness.has_started()
    {
        return Some(Waiting::None);
    }
    if state.backlog.load(Relaxed) > 0 {
        return Some(Waiting::InWorker);
    }
    // A worker without any job of the queue would have received the ready ones.
    if state.counters.read().in_flight == 0 {
        return Some(Waiting::None);
    }
    let backend = monitor.probe.upgrade()?;
    let ready = timeout_at(deadline, backend.count_ready_jobs(state.name)).await.ok()?.ok()?;
    Some(if ready == 0 { Waiting::None } else { Waiting::OnBroker(ready) })
}

impl Reported {
    fn report_wait(&mut self) {
        let state = &self.monitor.states[self.queue];
        let wait_ms = state.activity.lock().lateness.wait_ms();
        self.notify_wait(Duration::from_millis(wait_ms));
        let behind = state.activity.lock().report_if_behind(clock::now_ms());
        match (&behind, self.is_behind) {
            (Some(activity), false) => {
                warn!(queue = state.name, "the queue is behind: {}", activity.describe_wait());
            }
            (None, true) => info!(queue = state.name, "the queue is no longer behind"),
            _ => {}
        }
        self.is_behind = behind.is_some();
    }

    fn report_slots(&mut self, is_full: bool) {
        let consumed = &self.monitor.settings.queues[self.queue];
        if std::mem::replace(&mut self.has_full_slots, is_full) || is_full {
            consumed.notify(&Observation::SlotsFull { queue: consumed.name, is_full });
        }
    }

    /// Reports the `open` breakers, each with the time from which it has paused its whole type.
    fn report_breakers(&mut self, open: &BTreeMap<&'static str, Option<u64>>) {
        let state = &self.monitor.states[self.queue];
        self.open_breakers.extend(open.keys());
        for job_type in &self.open_breakers {
            state.activity.lock().record_breaker(job_type, open.get(job_type).copied().flatten());
            let is_open = open.contains_key(job_type);
            self.notify_type(job_type, &Observation::BreakerOpen { queue: state.name, job_type, is_open });
        }
        self.open_breakers.retain(|job_type| open.contains_key(job_type));
    }

    fn report_failures(&mut self) {
        let state = &self.monitor.states[self.queue];
        let failing = state.activity.lock().failing(clock::now_ms());
        for (job_type, latest) in &failing {
            if !self.failing.contains_key(job_type) {
                warn!(
                    queue = state.name,
                    job_type,
                    last_error = latest.last_error,
                    "the job type is failing"
                );
            }
            // An exporter may remove a series that is written only once.
            self.notify_failing(job_type, true);
        }
        for job_type in self.failing.keys().filter(|job_type| !failing.contains_key(*job_type)) {
            info!(queue = state.name, job_type, "the job type is no longer failing");
            self.notify_failing(job_type, false);
        }
        self.failing = failing;
    }

    fn notify_wait(&self, wait: Duration) {
        let consumed = &self.monitor.settings.queues[self.queue];
        if let Some(target) = consumed.config.start_within {
            consumed.notify(&Observation::WaitEstimated { queue: consumed.name, wait, target });
        }
    }

    fn notify_failing(&self, job_type: &str, is_failing: bool) {
        let queue = self.monitor.states[self.queue].name;
        self.notify_type(job_type, &Observation::TypeFailing { queue, job_type, is_failing });
    }

    fn notify_type(&self, job_type: &str, observation: &Observation<'_>) {
        let registry = &self.monitor.settings.registry;
        if let Some(handler) = registry.index_of(job_type, self.monitor.states[self.queue].name) {
            registry.get(handler).observers.tell(observation);
        }
    }
}

impl Drop for Reported {
    fn drop(&mut self) {
        self.notify_wait(Duration::ZERO);
        self.report_slots(false);
        self.report_breakers(&BTreeMap::new());
        for job_type in self.failing.keys() {
            self.notify_failing(job_type, false);
        }
    }
}
