//! The recent runs and waits of a queue, as a worker reports them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::duration::format_short;

/// Number of failed jobs from which their type can count as failing.
const MIN_FAILED_JOBS: u64 = 3;
const MIN_RETRIED_JOBS: usize = 20;

/// Share of the slots' time from which a type is named as the cause of a wait.
const MIN_BLAMED_PERCENT: u64 = 50;

/// Time without a failure after which a success ends the failures.
const RECOVERY_MS: u64 = 60_000;

/// The recent runs and waits of one queue.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ActivityReport {
    /// The queue's [`start_within`](crate::QueueConfig::start_within()) in milliseconds, if it has one.
    pub start_within_ms: Option<u64>,
    /// Estimated wait of due jobs in milliseconds, without their waits for their own keys. Zero during a pause.
    pub wait_ms: u64,
    /// Milliseconds for which the worker has seen the queue paused. `None` if the queue isn't paused.
    pub paused_ms: Option<u64>,
    /// True if the queue's jobs have lately used all slots that they may take. `None` from an earlier version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_full_slots: Option<bool>,
    /// The job types that have started in the worker, by name.
    pub types: BTreeMap<String, TypeReport>,
}

/// The recent runs of one job type on one queue.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct TypeReport {
    /// Number of running jobs.
    pub running: u64,
    /// The sums of the last five minutes.
    pub totals: RunTotals,
    /// The results of the latest jobs.
    pub latest: LatestJobs,
}

/// Sums over the runs of one job type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RunTotals {
    /// Number of runs that have ended.
    pub runs: u64,
    /// Number of those runs that have failed.
    pub failed: u64,
    /// Duration of all those runs, in microseconds.
    pub run_us: u64,
    /// Duration of the longest of those runs, in milliseconds.
    pub longest_run_ms: u64,
    /// Time in the slots, including that of running jobs, in milliseconds.
    pub slot_ms: u64,
    /// Number of starts whose wait is known. While jobs wait behind the breaker of the whole type, only the oldest of them counts.
    pub waits: u64,
    /// Sum of those waits, in milliseconds.
    pub wait_ms: u64,
    /// The longest of those waits, in milliseconds.
    pub longest_wait_ms: u64,
}

/// The results of the latest jobs of a type. A job that fails repeatedly counts once.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct LatestJobs {
    /// Number of the jobs that have succeeded.
    pub succeeded: u64,
    /// Ids of the jobs that have failed.
    pub failed: BTreeSet<Uuid>,
    /// Ids of further jobs, of which a new worker has seen only a failed retry.
    pub retried: BTreeSet<Uuid>,
    /// Time at which the failures began, in milliseconds since the Unix epoch. `None` without a failed job.
    pub since_ms: Option<u64>,
    /// Time of the last failed run, in the same unit. `None` if no run has lately failed.
    pub failed_at_ms: Option<u64>,
    /// Up to 200 bytes of that run's error.
    pub last_error: String,
    /// Time of the last success, in milliseconds since the Unix epoch. `None` if no job has succeeded.
    pub succeeded_at_ms: Option<u64>,
    /// True if a [`Breaker`](crate::Breaker) has paused the whole type.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_open_breaker: bool,
}

impl ActivityReport {
    /// Describes the wait and the target. Also names a job type whose breaker is open, or that has used half of the time of
    /// full slots.
    pub fn describe_wait(&self) -> String {
        let wait = format_short(Duration::from_secs(self.wait_ms.div_ceil(1_000)));
        let target = match self.start_within_ms {
            Some(ms) => format!("should start within {}", format_short(Duration::from_millis(ms))),
            None => "it has no `start_within`".to_owned(),
        };
        if let Some((name, _)) = self.types.iter().find(|(_, report)| report.latest.has_open_breaker) {
            return format!("its jobs wait {wait}, and {target}; the breaker of `{name}` is open");
        }
        let cause = self
            .busiest_type()
            .filter(|(_, percent)| self.has_full_slots != Some(false) && *percent >= MIN_BLAMED_PERCENT)
            .map(|(name, percent)| format!("; `{name}` has used {percent}% of its slots' time"));
        format!("its jobs wait {wait}, and {target}{}", cause.unwrap_or_default())
    }

    /// Returns the job type that has used most of the slots' time, with its share in percent. `None` if no job has used any.
    fn busiest_type(&self) -> Option<(&str, u64)> {
        let (name, busiest) = self.types.iter().max_by_key(|(_, report)| report.totals.slot_ms)?;
        Some((name, self.slot_percent(busiest)?))
    }

    /// Returns the share of one of the types in the slots' time. `None` if no job has used any.
    pub fn slot_percent(&self, report: &TypeReport) -> Option<u64> {
        let all = self.types.values().map(|report| report.totals.slot_ms).fold(0, u64::saturating_add);
        report.totals.slot_ms.saturating_mul(100).saturating_add(all / 2).checked_div(all)
    }
}

impl RunTotals {
    /// Adds the runs of another period or worker.
    pub fn merge(&mut self, other: &RunTotals) {
        self.runs = self.runs.saturating_add(other.runs);
        self.failed = self.failed.saturating_add(other.failed);
        self.run_us = self.run_us.saturating_add(other.run_us);
        self.longest_run_ms = self.longest_run_ms.max(other.longest_run_ms);
        self.slot_ms = self.slot_ms.saturating_add(other.slot_ms);
        self.waits = self.waits.saturating_add(other.waits);
        self.wait_ms = self.wait_ms.saturating_add(other.wait_ms);
        self.longest_wait_ms = self.longest_wait_ms.max(other.longest_wait_ms);
    }
}

impl LatestJobs {
    /// Returns the number of all jobs.
    pub fn count(&self) -> u64 {
        self.succeeded.saturating_add(self.failed.len() as u64)
    }

    /// Returns `true` if at least three of the jobs, and at least half of them, have failed, or if the type's breaker is open.
    pub fn is_failing(&self) -> bool {
        self.has_open_breaker || self.failed.len() as u64 >= self.succeeded.max(MIN_FAILED_JOBS)
    }

    /// Counts the retried jobs as failed if they are at least 20, and no job has succeeded. New workers may get only retries:
    /// of many jobs in an outage, and otherwise of a few broken ones.
    pub fn count_many_retries(&mut self) {
        if self.succeeded == 0 && self.failed.union(&self.retried).count() >= MIN_RETRIED_JOBS {
            self.failed.append(&mut self.retried);
        }
    }

    /// Forgets the failed jobs if the last failure is over a minute old, and a job has succeeded since.
    pub fn clear_if_recovered(&mut self, now_ms: u64) {
        if !self.has_open_breaker && has_recovered(self.failed_at_ms, self.succeeded_at_ms, now_ms) {
            self.failed.clear();
            self.retried.clear();
            self.since_ms = None;
        }
    }

    /// Adds the jobs of another worker.
    pub fn merge(&mut self, other: &LatestJobs) {
        self.succeeded = self.succeeded.saturating_add(other.succeeded);
        self.succeeded_at_ms = self.succeeded_at_ms.max(other.succeeded_at_ms);
        self.has_open_breaker |= other.has_open_breaker;
        self.failed.extend(&other.failed);
        self.retried.extend(&other.retried);
        self.since_ms = self.since_ms.into_iter().chain(other.since_ms).min();
        if other.failed_at_ms > self.failed_at_ms {
            self.failed_at_ms = other.failed_at_ms;
            self.last_error.clone_from(&other.last_error);
        }
    }
}

pub(crate) fn has_recovered(failed_at_ms: Option<u64>, succeeded_at_ms: Option<u64>, now_ms: u64) -> bool {
    succeeded_at_ms > failed_at_ms
        && failed_at_ms.is_some_and(|at_ms| now_ms.saturating_sub(at_ms) > RECOVERY_MS)
}
