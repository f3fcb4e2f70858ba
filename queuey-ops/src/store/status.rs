//! Reads and describes the stored status of a tracked job or of a group.

use queuey_core::{
    BoxError,
    outbox::{LimitedKey, OutboxTables},
    status::{GroupState, GroupStatus, JobState, Status, WaitStatus},
};
use uuid::Uuid;

use super::outbox::lacks_table;
use crate::{Place, Whereabouts, time::describe_time};

/// The rows that a database has for one id. All fields are empty for an unknown id or an untracked job.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct StoredStatus {
    /// The status of the job with the id.
    pub job: Option<Status>,
    /// The group of that job, or otherwise the group with the id.
    pub group: Option<GroupStatus>,
    /// The key for which that job is held, if it is.
    pub held_by: Option<LimitedKey>,
    /// The waits and the signals of that job, by their names.
    #[doc(hidden)]
    pub waits: Vec<WaitStatus>,
}

impl StoredStatus {
    /// Reads the rows for the id of a job or of a group.
    ///
    /// # Errors
    ///
    /// The error of the database.
    pub async fn read(tables: &dyn OutboxTables, id: Uuid) -> Result<Self, BoxError> {
        let job = tables.job_status(id).await?;
        let group = match job.as_ref().map_or(Some(id), |job| job.group) {
            Some(group) => tables.group_status(group).await?,
            None => None,
        };
        let is_held = job.as_ref().is_some_and(|job| job.state == JobState::Held);
        let held_by = if is_held { tables.key_of_job(id).await? } else { None };
        let waits = if job.is_some() { read_waits(tables, id).await? } else { Vec::new() };
        Ok(StoredStatus { job, group, held_by, waits })
    }

    /// A sentence about the jobs that a list of statuses lacks.
    pub const UNLISTED: &str = "only tracked jobs and members of groups are listed; to see another job here, add `tracked` to \
        its `#[job(...)]`. `queuey delayed ls` also lists untracked jobs";

    /// Returns the group if the id is its own, and `None` if the id is a job's or is unknown.
    pub fn as_group(&self) -> Option<&GroupStatus> {
        self.group.as_ref().filter(|_| self.job.is_none())
    }

    /// Says why the job can't be [waived](OutboxTables::waive). The words contain no text from the job.
    pub fn why_not_waived(&self) -> String {
        match (&self.job, &self.group) {
            (None, Some(_)) => "it is a group, and no member".to_owned(),
            (None, None) => "it has no status".to_owned(),
            (Some(_), None) => "it is no member of a group".to_owned(),
            (Some(_), Some(group)) if group.state == GroupState::Cancelled => {
                "its group was cancelled".to_owned()
            }
            (Some(job), Some(_)) => format!("its state is `{}`", job.state),
        }
    }

    /// Returns `true` if the job has succeeded. That state is final, so a search of dead letters adds nothing.
    pub fn has_succeeded(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.state == JobState::Succeeded)
    }

    /// Returns `true` if the job waits for a signal. It is then in the outbox.
    pub(crate) fn is_asleep(&self) -> bool {
        self.job.as_ref().is_some_and(|job| job.awaited_signal.is_some())
    }

    /// Describes the pause for which the job is held, in words that follow "the job". `None` unless its key has one.
    #[doc(hidden)]
    pub fn describe_key_pause(&self, now_ms: u64) -> Option<String> {
        let end = describe_time(self.held_by.as_ref()?.pause.as_ref()?.until_ms, now_ms);
        Some(format!("waits because a handler has paused its key; the pause ends {end}"))
    }

    /// Returns `true` if the job's status is a better answer than `found`: the search has no trace of the job, or has
    /// only a trace from before the job's end.
    pub fn supersedes(&self, found: &Whereabouts) -> bool {
        self.job.as_ref().is_some_and(|job| match found.place() {
            Place::Unknown => true,
            Place::OnBroker if job.state == JobState::Held => true,
            Place::InOutbox => self.is_asleep(),
            Place::OnBroker => job.state.is_final() && found.since_ms <= Some(job.updated_at_ms),
            Place::Cancelled | Place::Dead => job.state == JobState::Succeeded,
            _ => false,
        })
    }
}

/// Returns no waits if the tables have yet to be migrated, because the status is useful without them.
async fn read_waits(tables: &dyn OutboxTables, id: Uuid) -> Result<Vec<WaitStatus>, BoxError> {
    match tables.waits(id).await {
        Err(error) if lacks_table(&error.to_string()) => Ok(Vec::new()),
        waits => waits,
    }
}

/// Describes a job's status in words that follow "the job". The words contain no text from the job.
pub fn describe_status(status: &Status, now_ms: u64) -> String {
    if let Some(deadline_ms) = status.due_at_ms.filter(|_| status.awaited_signal.is_some()) {
        let verb = if deadline_ms > now_ms { "is" } else { "was" };
        return format!("waits for a signal; the deadline {verb} {}", describe_time(deadline_ms, now_ms));
    }
    let (changed, attempt) = (describe_time(status.updated_at_ms, now_ms), status.attempt);
    let due = status.due_at_ms.map(|at_ms| {
        format!("; it {} due {}", if at_ms > now_ms { "is" } else { "was" }, describe_time(at_ms, now_ms))
    });
    let due = due.unwrap_or_default();
    match status.state {
        JobState::Waiting if status.runs == 0 => format!("waits for its start{due}"),
        JobState::Waiting => format!("waits for its next run{due}"),
        JobState::Running => format!("runs attempt {attempt}"),
        JobState::Retrying => format!("failed attempt {attempt}, and waits for a retry{due}"),
        JobState::Succeeded => format!("succeeded {changed}"),
        JobState::Dead => format!("died {changed}, and has not started since"),
        JobState::Discarded => format!("was discarded {changed}"),
        JobState::Cancelled => format!("was cancelled or expired {changed}"),
        JobState::Interrupted => "has lost its worker, and waits for a redelivery".to_owned(),
        JobState::Overdue => format!("is in a backlog or a paused queue, or was purged{due}"),
        JobState::Blocked => "waits for the replay of an earlier job of its chain".to_owned(),
        JobState::Held => format!("waits for a place, because its key is at its concurrency{due}"),
        other => format!("is {}", other.as_str()),
    }
}

/// Describes a group's status in words that follow "the group". The words contain no text from the group.
pub fn describe_group(group: &GroupStatus) -> String {
    let state = match group.state {
        GroupState::Running => "is running",
        GroupState::Succeeded => "has succeeded",
        GroupState::Failed => "has failed",
        GroupState::Cancelled => "was cancelled",
        other => other.as_str(),
    };
    match group.total.saturating_sub(group.ended()) {
        0 => state.to_owned(),
        1 => format!("{state}, and 1 member is open"),
        open => format!("{state}, and {open} members are open"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_supersedes_only_a_missing_or_older_trace() {
        for (state, found, since_ms, expected) in [
            (JobState::Waiting, "unknown", 0, true),
            (JobState::Succeeded, "on_broker", 4, true),
            (JobState::Succeeded, "cancelled", 4, true),
            (JobState::Dead, "on_broker", 6, false),
            (JobState::Retrying, "on_broker", 4, false),
            (JobState::Dead, "dead", 4, false),
            (JobState::Interrupted, "running", 4, false),
        ] {
            let mut job = Status::default();
            (job.state, job.updated_at_ms) = (state, 5);
            let found = Whereabouts { state: found, since_ms: Some(since_ms), ..Whereabouts::default() };
            assert_eq!(
                StoredStatus { job: Some(job), ..StoredStatus::default() }.supersedes(&found),
                expected,
                "{found:?}"
            );
            assert!(!StoredStatus::default().supersedes(&found));
        }
    }
}
