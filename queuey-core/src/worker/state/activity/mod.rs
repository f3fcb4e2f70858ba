//! The recent runs and waits of one queue in a worker. Pure; times are milliseconds since the Unix epoch.

use std::{collections::BTreeMap, time::Duration};

use uuid::Uuid;

mod lateness;
mod results;
mod totals;

use lateness::Lateness;
pub(crate) use lateness::Waiting;
use results::Results;
use totals::Totals;

use crate::{
    clock,
    control::{ActivityReport, LatestJobs, TypeReport},
};

/// Time for which slots count as full. A wait stays as long in the estimate.
const FULL_SLOTS_MS: u64 = 20_000;

#[derive(Default)]
pub(crate) struct Activity {
    start_within: Option<Duration>,
    pub(crate) lateness: Lateness,
    /// Only types with a handler have an entry.
    types: BTreeMap<&'static str, JobType>,
    /// Number of failed runs whose jobs had failed before.
    pub(crate) repeated_failures: u64,
    /// Time at which the queue's jobs last used all slots that they may take.
    full_at_ms: Option<u64>,
}

#[derive(Default)]
struct JobType {
    totals: Totals,
    results: Results,
    /// Longest wait behind the breaker of the whole type. `None` if no job waits there.
    behind_breaker_ms: Option<u64>,
}

/// The meaning of a run's end for the health of its job type.
#[derive(Clone, Copy)]
pub(crate) enum RunEnd<'a> {
    Success,
    Failure {
        job_id: Uuid,
        attempt: u32,
        error: &'a str,
    },
    /// The job was deferred, requeued or cancelled.
    Neutral,
}

impl Activity {
    /// Creates the record of a queue. `batch_sizes` has the job types with a batch handler.
    pub(crate) fn new(
        start_within: Option<Duration>,
        batch_sizes: impl Iterator<Item = (&'static str, usize)>,
    ) -> Self {
        let with_size = |size| JobType { totals: Totals::of_batches(size), ..JobType::default() };
        let types = batch_sizes.map(|(name, size)| (name, with_size(size))).collect();
        Activity { start_within, types, ..Activity::default() }
    }

    /// Records that a job has taken a slot. `waited` is `None` if the wait says nothing about the queue.
    pub(crate) fn record_start(&mut self, job_type: &'static str, waited: Option<Duration>, now_ms: u64) {
        let wait_ms = waited.map(clock::millis);
        self.lateness.record_start(wait_ms);
        self.types.entry(job_type).or_default().totals.record_start(wait_ms, now_ms);
    }

    /// Records the longest waits behind the breakers and the pauses of whole types.
    pub(crate) fn record_waits_of_types(&mut self, waits_ms: &[(&'static str, u64)]) {
        self.types.values_mut().for_each(|job_type| job_type.behind_breaker_ms = None);
        for &(job_type, wait_ms) in waits_ms {
            let longest = &mut self.types.entry(job_type).or_default().behind_breaker_ms;
            *longest = Some(wait_ms).max(*longest);
        }
        self.lateness.behind_breaker_ms = waits_ms.iter().map(|(_, wait_ms)| *wait_ms).max().unwrap_or(0);
    }

    /// Records that a started job has left its slot.
    pub(crate) fn record_stop(&mut self, job_type: &'static str, now_ms: u64) {
        self.types.entry(job_type).or_default().totals.record_stop(now_ms);
    }

    pub(crate) fn record_end(
        &mut self,
        job_type: &'static str,
        end: RunEnd<'_>,
        took: Duration,
        now_ms: u64,
    ) {
        let JobType { totals, results, .. } = self.types.entry(job_type).or_default();
        totals.record_run(took, matches!(end, RunEnd::Failure { .. }), now_ms);
        match end {
            RunEnd::Success => results.record_success(now_ms),
            RunEnd::Failure { job_id, attempt, error } => {
                self.repeated_failures += u64::from(attempt > 1);
                results.record_failure(job_id, attempt, error, now_ms);
            }
            RunEnd::Neutral => {}
        }
    }

    /// Records the time at which the breaker of a whole type opened, or `None` if it is closed.
    pub(crate) fn record_breaker(&mut self, job_type: &'static str, open_since_ms: Option<u64>) {
        self.types.entry(job_type).or_default().results.open_since_ms = open_since_ms;
    }

    pub(crate) fn record_full_slots(&mut self, now_ms: u64) {
        self.full_at_ms = Some(now_ms);
    }

    /// Records that the queue stands still, for which the jobs in its slots are not to blame.
    pub(crate) fn record_stall(&mut self) {
        self.full_at_ms = None;
    }

    pub(crate) fn has_full_slots(&self, now_ms: u64) -> bool {
        self.full_at_ms.is_some_and(|at_ms| now_ms.saturating_sub(at_ms) <= FULL_SLOTS_MS)
    }

    /// Returns the failing job types.
    pub(crate) fn failing(&self, now_ms: u64) -> BTreeMap<&'static str, LatestJobs> {
        let all = self.types.iter().map(|(name, job_type)| (*name, job_type.results.latest(now_ms)));
        all.filter(|(_, latest)| latest.is_failing()).collect()
    }

    /// Returns a report if the queue has a target, and its jobs wait longer.
    pub(crate) fn report_if_behind(&mut self, now_ms: u64) -> Option<ActivityReport> {
        (self.lateness.wait_ms() > clock::millis(self.start_within?)).then(|| self.report(now_ms))
    }

    pub(crate) fn report(&mut self, now_ms: u64) -> ActivityReport {
        let mut types = BTreeMap::new();
        for (name, JobType { totals, results, behind_breaker_ms }) in &mut self.types {
            let mut report = TypeReport {
                running: totals.running,
                totals: totals.sum(now_ms),
                latest: results.latest(now_ms),
            };
            // The few jobs that start say nothing about those that wait.
            if let Some(wait_ms) = *behind_breaker_ms {
                report.totals.waits = 1;
                report.totals.wait_ms = wait_ms;
                report.totals.longest_wait_ms = report.totals.longest_wait_ms.max(wait_ms);
            }
            // An older success may end the failures that another worker still reports.
            if report.running + report.totals.runs + report.latest.count() > 0
                || !report.latest.retried.is_empty()
            {
                types.insert((*name).to_owned(), report);
            }
        }
        ActivityReport {
            start_within_ms: self.start_within.map(clock::millis),
            wait_ms: self.lateness.wait_ms(),
            paused_ms: self.lateness.paused_since_ms.map(|since_ms| now_ms.saturating_sub(since_ms)),
            has_full_slots: Some(self.has_full_slots(now_ms)),
            types,
        }
    }
}
