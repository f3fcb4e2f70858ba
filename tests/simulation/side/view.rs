//! A finished run as the rules of features read it.

use std::{cell::RefCell, fmt::Write, ops::Range};

use super::{OPEN, OTHER_WORKER, SideJob};
use crate::{
    checker::{Rule, Violation},
    history::{Event, History, WorkerId},
    scenario::{Fault, Release, Scenario},
};

pub(crate) const LOST: &str = "a promised side job succeeds";
pub(crate) const EARLY: &str = "a side job starts only when it is due";

/// Note of a job whose feature may hold up all side jobs, from the job's due time until the noted time.
pub(crate) const DISTURBS_UNTIL: &str = "disturbs until";

/// Time after a fault or a change of the workers within which they reconnect, elect leaders and hand shards over.
const RECOVERY_MS: u64 = 3_000;

/// Time from which the runs of a feature can keep a prefetch full.
const LONG_RUN_MS: u64 = 500;

const STEP_MS: u64 = 250;

pub(crate) struct View<'a> {
    pub(crate) scenario: &'a Scenario,
    jobs: &'a [SideJob],
    workers: Vec<WorkerLine>,
    /// Each fault with its worker and its time.
    pub(crate) faults: Vec<(WorkerId, Range<u64>, Fault)>,
    alarms: Vec<Range<u64>>,
    /// Times in which any job may have to wait.
    disturbances: Vec<Range<u64>>,
    violations: RefCell<Vec<Violation>>,
}

struct WorkerLine {
    release: Release,
    round_trip: u64,
    /// Time from the join until the shutdown begins.
    serving: Range<u64>,
    /// Time since which a suspected poison job may keep all other jobs of the worker waiting.
    isolating: Option<u64>,
}

impl<'a> View<'a> {
    pub(crate) fn new(scenario: &'a Scenario, history: &History, jobs: &'a [SideJob]) -> Self {
        let (workers, faults, alarms, disturbances, violations) = Default::default();
        let mut view = View { scenario, jobs, workers, faults, alarms, disturbances, violations };
        history.events.iter().for_each(|(at, event)| view.add(*at, event));
        view.disturbances.extend(jobs.iter().filter_map(|job| Some(job.due..job.note(DISTURBS_UNTIL)?)));
        for job in jobs.iter().filter(|job| job.started() + history.tolerance.clock_ms < job.due) {
            view.report(EARLY, &[job]);
        }
        view
    }

    fn add(&mut self, at: u64, event: &Event) {
        let mut disturb = |from: u64, until: u64| self.disturbances.push(from..until + RECOVERY_MS);
        match *event {
            Event::Joined { release, round_trip, .. } => {
                disturb(at, at);
                self.workers.push(WorkerLine { release, round_trip, serving: at..OPEN, isolating: None });
            }
            Event::Stopping { worker } => self.workers[worker].serving.end = at,
            Event::Left { worker, .. } => disturb(self.workers[worker].serving.end.min(at), at),
            Event::Alarm { ms } => {
                disturb(at, at + ms);
                self.alarms.push(at..at + ms);
            }
            Event::Fault { worker, fault } => {
                let ms = if let Fault::HalfOpen { ms } | Fault::Freeze { ms } = fault { ms } else { 0 };
                disturb(at, at + ms);
                self.faults.push((worker, at..at + ms, fault));
                if fault == Fault::Kill {
                    self.workers[worker].serving.end = at;
                }
            }
            Event::Health { worker, ref details } => {
                let isolating = &mut self.workers[worker].isolating;
                if details.iter().any(|detail| detail.contains("isolat")) {
                    isolating.get_or_insert(at.saturating_sub(1_000));
                } else if let Some(since) = isolating.take() {
                    disturb(since, at);
                }
            }
            _ => {}
        }
    }

    /// Returns the jobs with a role, in the order in which they were added.
    pub(crate) fn jobs(&self, role: &str) -> Vec<&'a SideJob> {
        self.jobs.iter().filter(|job| job.role == role).collect()
    }

    /// Returns the release of a worker. The second application has only the first release.
    pub(crate) fn release(&self, worker: WorkerId) -> Release {
        if worker == OTHER_WORKER { self.scenario.release } else { self.workers[worker].release }
    }

    /// Returns `true` if an alarm has lasted into `time`.
    pub(crate) fn has_alarm_in(&self, time: Range<u64>) -> bool {
        self.alarms.iter().any(|alarm| alarm.start < time.end && time.start <= alarm.end)
    }

    pub(crate) fn longest_round_trip(&self) -> u64 {
        self.workers.iter().map(|worker| worker.round_trip).max().unwrap_or(0)
    }

    pub(crate) fn has_stuck_channels(&self) -> bool {
        self.jobs.iter().any(|job| job.note(DISTURBS_UNTIL).is_some())
    }

    /// Returns `true` if a fault, an alarm or a change of the workers falls into `time`.
    pub(crate) fn is_disturbed(&self, time: Range<u64>) -> bool {
        let stops = self.workers.iter().map(|worker| worker.serving.end).filter(|end| *end != OPEN);
        let mut all = self.disturbances.iter().cloned().chain(stops.map(|end| end..end + RECOVERY_MS));
        all.any(|other| other.start < time.end && time.start < other.end)
    }

    /// Returns the part of `time` in which only the jobs with these `roles` could hold a job up. The rest has a fault, a
    /// change of the workers, few slots, or a long run of another feature on the job's queue.
    pub(crate) fn calm_ms(&self, job: &SideJob, time: Range<u64>, roles: &[&str]) -> u64 {
        let is_rival = |other: &&SideJob| other.queue == job.queue && !roles.contains(&other.role);
        let runs = self.jobs.iter().filter(is_rival).flat_map(|job| &job.runs).map(|run| run.start..run.end);
        let rivals = Vec::from_iter(runs.filter(|time| time.end - time.start >= LONG_RUN_MS));
        let is_calm = |now: &u64| {
            let mut serving = self.workers.iter().filter(|worker| worker.serving.contains(now)).peekable();
            serving.peek().is_some()
                && serving.all(|worker| worker.release.concurrency.is_none())
                && !self.disturbances.iter().chain(&rivals).any(|time| time.contains(now))
        };
        let end = time.end.min(time.start + 100_000);
        (time.start..end).step_by(STEP_MS as usize).filter(is_calm).count() as u64 * STEP_MS
    }

    /// Reports each promised job with this role that has never succeeded.
    pub(crate) fn check_promises(&self, role: &str) {
        for job in self.jobs(role).into_iter().filter(|job| job.is_promised && !job.has_succeeded()) {
            self.report(LOST, &[job]);
        }
    }

    /// Reports a broken rule, with the jobs that show it.
    pub(crate) fn report(&self, rule: &'static str, jobs: &[&SideJob]) {
        let (rule, mut violations) = (Rule::Feature(rule), self.violations.borrow_mut());
        if violations.iter().all(|other| other.rule != rule) {
            let mut text = String::new();
            jobs.iter().for_each(|job| write!(text, "\n  {job:?}").unwrap());
            violations.push(Violation { rule, at: OPEN, jobs: Vec::new(), text });
        }
    }

    pub(crate) fn into_violations(self) -> Vec<Violation> {
        self.violations.into_inner()
    }
}
