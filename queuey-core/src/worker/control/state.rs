//! The parts of a worker that control messages read and change.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use parking_lot::Mutex;

use crate::{
    Check, clock,
    control::{ControlState, JobQuery, JobsReport, ProblemReport, QueueReport, WorkerReport},
    queue::pause::PauseSource,
    signal::Signal,
    worker::{
        cancel::state::Cancellations,
        control::{control_log::ControlLog, run_notes::RunNotes},
        health::monitor::HealthMonitor,
        inquiry::{Findings, Inquiries},
        pause::state::Pauses,
        schedules::table::Schedules,
        settings::{ConsumedSource, Settings},
        state::{
            queue::{QueueState, read_counters},
            recent::RecentJobs,
        },
    },
};

/// Control log of a worker, and the state that its messages act on.
pub(crate) struct Control {
    pub(crate) log: ControlLog,
    pub(crate) run_notes: RunNotes,
    pub(crate) settings: Arc<Settings>,
    pub(crate) states: Arc<[QueueState]>,
    pub(crate) pauses: Arc<Pauses>,
    pub(crate) inquiries: Arc<Inquiries>,
    /// `None` if the worker has no cancel log.
    pub(crate) cancellations: Option<Arc<Cancellations>>,
    pub(crate) schedules: Arc<Schedules>,
    pub(crate) health: Arc<HealthMonitor>,
    pub(crate) shutdown: Arc<Signal>,
}

impl Control {
    /// Begins to keep the figures and the recent jobs that reports contain.
    pub(crate) fn begin_reporting(&self) {
        for state in &*self.states {
            state.recent.get_or_init(|| Mutex::new(RecentJobs::new(self.states.len())));
        }
    }

    /// Applies the difference between two control states: pauses, changes or resumes each affected queue.
    pub(super) fn apply_shared_pauses(&self, source: PauseSource, before: &ControlState, now: &ControlState) {
        for (index, queue) in self.settings.queues.iter().enumerate() {
            // A queue is consumed together with the old queue that it drains, so a pause of either applies to
            // both.
            let longest_pause = |state: &ControlState| {
                let names = [Some(queue.name), queue.config.drains.as_deref()].into_iter().flatten();
                let pauses = names.filter_map(|name| state.pause_of(name));
                pauses.reduce(|longest, other| if longest.outlasts(other) { longest } else { other }).cloned()
            };
            let old = longest_pause(before);
            let new = longest_pause(now);
            if old == new {
                continue;
            }
            self.pauses.set(index, source, new.clone());
            // An early resume for all workers also lifts this worker's own rate-limit pause.
            if new.is_none() && old.is_some_and(|old| old.lasts(clock::now_ms())) {
                self.pauses.set(index, PauseSource::RateLimit, None);
            }
        }
    }

    /// Builds this worker's reply to a report request.
    pub(super) async fn worker_report(&self, health: &crate::Health) -> WorkerReport {
        let mut findings = self.inquire(&JobQuery::default()).await;
        let stats = read_counters(&self.states);
        let mut paused = self.pauses.by_name(&self.settings.queues);
        let is_served = |queue: usize| {
            !self.states[queue].is_left_alone.load(Relaxed)
                || self.settings.sources.iter().any(|source| source.queue == queue)
        };
        let served = self.settings.queues.iter().enumerate().filter(|(index, _)| is_served(*index));
        let queues = served.map(|(index, queue)| {
            let counts = &stats.queues[queue.name];
            let waiting = &self.states[index].backlog;
            let stall = self.states[index].stall_reason().map(|reason| reason.label_and_detail());
            let held = findings.queues.remove(queue.name);
            let oldest_due_ms = held.as_ref().and_then(|held| held.oldest_due_ms);
            let stopped = health.stopped_consumers.iter().filter(|name| *name == queue.name).count() as u64;
            let sources = self.settings.sources.iter().filter(|source| source.queue == index);
            let report = QueueReport {
                stopped_consumers: (stopped > 0).then_some(stopped),
                drains: queue.config.drains.as_deref().map(str::to_owned),
                sources: sources.map(ConsumedSource::name_in_use).collect(),
                stall: stall.map(|(label, _)| label.to_owned()),
                stall_detail: stall.map(|(_, detail)| detail.to_owned()),
                delayed: held.as_ref().map(|held| held.delayed),
                oldest_waiting_ms: oldest_due_ms.map(|due_ms| clock::now_ms().saturating_sub(due_ms)),
                blocked: held.and_then(|held| held.blocked),
                running: counts.in_flight,
                waiting: self.settings.batch_queues.contains(&index).then(|| waiting.load(Relaxed)),
                succeeded: counts.succeeded,
                failed: counts.retried + counts.dead_total(),
                latency_ms: counts.latency.map(clock::millis),
                last_started_age_ms: self.states[index].counters.last_started_age_ms(),
                paused: paused.remove(queue.name),
                has_returned_jobs: Some(findings.returned.contains(&index)),
                shards: queue.config.shards,
                paused_keys: [
                    self.states[index].key_pauses.list(),
                    self.states[index].local_pauses.list(),
                    self.states[index].breakers.list(),
                ]
                .concat(),
                activity: Some(self.states[index].activity.lock().report(clock::now_ms())),
            };
            (queue.name.to_owned(), report)
        });
        let left_alone = self.states.iter().filter(|state| state.is_left_alone.load(Relaxed));
        WorkerReport {
            id: self.log.worker_id.clone(),
            host: hostname(),
            pid: std::process::id(),
            started_ms: Some(self.log.started_ms),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            slots: self.settings.concurrency,
            running: stats.in_flight,
            oldest_ms: findings.longest_run.map(clock::millis),
            drains: self.shutdown.is_cancelled(),
            notes_stop: true,
            queues: queues.collect(),
            left_alone: left_alone.map(|state| state.name.to_owned()).collect(),
            problems: self.health.check().checks.into_iter().filter_map(problem_of).collect(),
        }
    }

    /// Builds this worker's reply to a request for jobs. The settlements are read last, so that a job which
    /// ends meanwhile is found.
    pub(super) async fn jobs_report(&self, query: &JobQuery) -> JobsReport {
        let Findings { jobs, omitted, is_partial, .. } = self.inquire(query).await;
        let cancelled_at = |id: &uuid::Uuid| Some((*id, self.cancellations.as_ref()?.cancelled_at(*id)?));
        let cancelled = query.ids.iter().filter_map(cancelled_at).collect();
        let worker = self.log.worker_id.clone();
        let mut report = JobsReport { worker, jobs, omitted, is_partial, cancelled, ..JobsReport::default() };
        for state in &*self.states {
            let Some(recent) = state.recent.get().map(|recent| recent.lock()) else { continue };
            report.jobs.extend(recent.find(&query.ids, state.name));
            if query.activity {
                report.history.insert(state.name.to_owned(), recent.history(clock::now_ms()));
            }
        }
        report
    }

    async fn inquire(&self, query: &JobQuery) -> Findings {
        let findings = self.inquiries.ask(query, self.cancellations.as_ref());
        self.pauses.notify_changed();
        findings.await
    }
}

/// Converts a check unless it is ok.
fn problem_of(check: Check) -> Option<ProblemReport> {
    if check.problems.is_empty() {
        return None;
    }
    let lasted_ms = check.since.map(|since| clock::millis(since.elapsed().unwrap_or_default()));
    Some(ProblemReport { check: check.name, detail: check.detail, lasted_ms, problems: check.problems })
}

/// Returns the host name, or an empty string if it can't be read.
pub fn hostname() -> String {
    hostname::get().unwrap_or_default().to_string_lossy().into_owned()
}
