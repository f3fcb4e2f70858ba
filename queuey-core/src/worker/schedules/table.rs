//! Validated schedules of a worker, grouped by queue.

use std::{collections::HashMap, sync::Arc};

use tracing::warn;

use crate::{
    BuildError, Envelope, clock,
    error::format_error_chain,
    recurring::{Firing, ScheduleRule, ScheduledJob},
    signal::Signal,
    worker::{
        handlers::registry::Registry,
        settings::{ConsumedQueue, Settings},
    },
};

/// All schedules of a worker.
pub(crate) struct Schedules {
    /// One entry for each queue that has schedules.
    pub(super) by_queue: Vec<QueueSchedules>,
    pub(super) settings: Arc<Settings>,
    pub(super) shutdown: Arc<Signal>,
}

impl Schedules {
    pub(crate) fn new(by_queue: Vec<QueueSchedules>, settings: Arc<Settings>, shutdown: Arc<Signal>) -> Self {
        Schedules { by_queue, settings, shutdown }
    }

    /// Returns `true` if a schedule of the queue with this index and lock has had a run due since `since_ms`.
    pub(crate) fn has_newer_run(&self, queue: usize, lock: &str, since_ms: u64) -> bool {
        self.next_run(queue, lock, since_ms).is_some_and(|due_ms| due_ms <= clock::now_ms())
    }

    /// Returns the first due time after `after_ms` among the schedules of the queue with this index and lock.
    pub(crate) fn next_run(&self, queue: usize, lock: &str, after_ms: u64) -> Option<u64> {
        let of_queue = self.by_queue.iter().filter(|entry| entry.queue == queue);
        let all = of_queue.flat_map(|entry| entry.rules.iter().zip(&entry.scheduled));
        let locked = all.filter(|(rule, job)| job.run_lock(&rule.name) == Some(lock));
        locked.filter_map(|(rule, _)| rule.recurrence.next_after(after_ms)).min()
    }

    /// Creates the job that a schedule enqueues. Returns `None` if this worker doesn't have the schedule or
    /// can't create the job.
    pub(crate) fn scheduled_job(&self, queue: &str, schedule: String, tick: u64) -> Option<Envelope> {
        let is_named = |own: &ConsumedQueue| own.name == queue || own.schedule_owner() == queue;
        let of_queue = self.by_queue.iter().filter(|entry| is_named(&self.settings.queues[entry.queue]));
        let scheduled = of_queue.filter_map(|entry| entry.find(&schedule)).next()?;
        let firing = Firing {
            schedule,
            tick,
            generation: 0,
            rule: String::new(),
            by: String::new(),
            unknown_since: None,
        };
        match scheduled.envelope(&firing) {
            Ok(job) => Some(job),
            Err(error) => {
                warn!(queue, error = format_error_chain(&error), "cannot create the scheduled job");
                None
            }
        }
    }
}

/// Schedules of one queue. `rules[i]` belongs to `scheduled[i]`.
pub(crate) struct QueueSchedules {
    /// Index of the queue in `Settings::queues`.
    pub(crate) queue: usize,
    pub(crate) rules: Arc<[ScheduleRule]>,
    pub(crate) scheduled: Vec<ScheduledJob>,
}

impl QueueSchedules {
    /// Returns the schedule with this name, if the queue has one.
    pub(crate) fn find(&self, name: &str) -> Option<&ScheduledJob> {
        self.rules.iter().position(|rule| rule.name == name).map(|index| &self.scheduled[index])
    }
}

/// Validates the schedules from `#[job]` attributes (`declared`) and from the builder (`added`), and groups them by queue.
///
/// This worker must handle a schedule's job and consume its queue. Otherwise a schedule from an attribute is
/// skipped, and a schedule from the builder is an error.
pub(crate) fn collect_schedules(
    declared: Vec<ScheduledJob>,
    queues: &[&'static str],
    registry: &Registry,
    added: Vec<ScheduledJob>,
    errors: &mut Vec<BuildError>,
) -> Vec<QueueSchedules> {
    let is_handled =
        |entry: &ScheduledJob| registry.find(entry.job).is_some() && queues.contains(&entry.queue);
    let mut all: Vec<ScheduledJob> = declared.into_iter().filter(is_handled).collect();
    // Sort, because the order of registrations depends on the linker.
    all.sort_by_key(|entry| entry.job);
    for entry in added {
        if is_handled(&entry) {
            all.push(entry);
        } else {
            let why = format!(
                "this worker does not consume queue `{}`, or has no handler for the job",
                entry.queue
            );
            errors.push(schedule_error(&entry, why));
        }
    }
    let rules = resolve_rules(&all, errors);
    let for_queue = |queue: usize| {
        let (rules, scheduled): (Vec<_>, Vec<_>) =
            rules.iter().filter(|(_, entry)| entry.queue == queues[queue]).cloned().unzip();
        QueueSchedules { queue, rules: rules.into(), scheduled }
    };
    (0..queues.len()).map(for_queue).filter(|schedules| !schedules.rules.is_empty()).collect()
}

/// Pairs each schedule with its rule, and adds errors for invalid rules and duplicate names. Names must be
/// unique within a queue, because the last firing is stored by name.
fn resolve_rules(all: &[ScheduledJob], errors: &mut Vec<BuildError>) -> Vec<(ScheduleRule, ScheduledJob)> {
    let mut next_indexes: HashMap<&str, usize> = HashMap::new();
    let mut rules: Vec<(ScheduleRule, ScheduledJob)> = Vec::new();
    for entry in all {
        let index = next_indexes.entry(entry.job).or_default();
        match entry.schedule.resolve(entry.job, *index) {
            Ok(rule) => {
                let same = |(other, first): &&(ScheduleRule, ScheduledJob)| {
                    other.name == rule.name && first.queue == entry.queue
                };
                if let Some((_, first)) = rules.iter().find(same) {
                    let why = format!("the one at {} has the name `{}` too", first.place, rule.name);
                    errors.push(schedule_error(entry, why));
                }
                rules.push((rule, entry.clone()));
            }
            Err(why) => errors.push(schedule_error(entry, why)),
        }
        *index += 1;
    }
    rules
}

fn schedule_error(entry: &ScheduledJob, why: String) -> BuildError {
    BuildError::Schedule { job: entry.job, place: entry.place, why }
}
