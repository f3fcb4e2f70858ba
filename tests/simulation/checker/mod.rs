//! Reads a history, and finds the broken promises. It shares no code with the product.

use crate::{
    history::{History, JobId},
    scenario::Scenario,
};

mod timeline;
mod endings;
mod starts;
mod stalls;
mod targets;
mod totals;
mod database;
mod answers;
mod statuses;
#[cfg(test)]
mod tests;

/// A promise of the product.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    /// Every confirmed job ends for a reason that the scenario contains.
    Ending,
    Early,
    Cancelled,
    Rate,
    Order,
    /// Every duplicate has a documented cause.
    Duplicate,
    /// Only a fault, or a shutdown that the broker doesn't confirm, counts as a redelivery.
    Redeliveries,
    /// From its second redelivery on, a job shares no call of a batch handler.
    Batch,
    /// A job that could run starts soon, or health names the reason.
    SilentStall,
    /// Health reports a start after the queue's `start_within`, and calls a queue behind only if a job is late.
    Behind,
    /// After the last fault, all jobs finish and health recovers.
    Recovery,
    /// Statistics and observers agree with the history.
    Totals,
    /// A search finds every running job, and a retry has the error of the previous attempt.
    Answers,
    /// Only a committed job starts.
    Uncommitted,
    /// No job starts after `Once` has marked it as done, or after the tracker has recorded its success.
    Done,
    /// An effect that is guarded by `Once::begin` commits exactly once.
    Effect,
    /// After `Exists`, the job that holds the key starts after the commit.
    Exists,
    /// A debounced job waits for the quiet time after the last enqueue.
    Debounce,
    /// Exactly the committed tracked jobs have a status, and its state, answer and runs agree with the history.
    Status,
    /// No status stays open after the scenario has drained.
    OpenStatus,
    /// The counts and the state of a group follow from the states of its members.
    GroupStatus,
    /// Each follow-up has one id of its own, knows its group, and starts if its group's state calls for it.
    FollowUp,
    /// `then` starts only after each member has succeeded or has discarded itself, and never in a cancelled group.
    Then,
    /// `on_failure` starts only after a member's failure, a cancellation or the deadline.
    OnFailure,
    /// `finally` starts only after each member has ended.
    Finally,
    /// A job that has never started is dropped after its `expires_after`.
    Expiry,
    /// A rule of a feature.
    #[allow(dead_code, reason = "only a scenario in memory has features")]
    Feature(&'static str),
}

#[derive(Debug, Clone)]
pub(crate) struct Violation {
    pub(crate) rule: Rule,
    pub(crate) at: u64,
    /// The jobs whose events explain the violation.
    pub(crate) jobs: Vec<JobId>,
    pub(crate) text: String,
}

/// Returns the earliest violation of each rule.
pub(crate) fn check(scenario: &Scenario, history: &History) -> Vec<Violation> {
    let timeline = timeline::Timeline::new(scenario, history);
    let mut all = Vec::new();
    let report =
        &mut |rule, at, jobs: &[JobId], text| all.push(Violation { rule, at, jobs: jobs.to_vec(), text });
    endings::check(&timeline, report);
    starts::check(&timeline, report);
    stalls::check(&timeline, report);
    targets::check(&timeline, report);
    totals::check(&timeline, report);
    answers::check(history, report);
    database::check(&timeline, report);
    statuses::check(&timeline, report);
    all.sort_by_key(|violation| (violation.rule, violation.at));
    all.dedup_by_key(|violation| violation.rule);
    all
}

/// Function that takes the rule, the time, the jobs and the description of a violation.
type Report<'a> = &'a mut dyn FnMut(Rule, u64, &[JobId], String);
