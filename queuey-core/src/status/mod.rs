//! The states of tracked jobs and of groups. `queuey_sqlx::Tracker` stores and reads them.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::value::RawValue;
use uuid::Uuid;

mod listing;
mod signals;

pub use listing::{JobFilter, JobPage, PageToken};
pub use signals::{SignalReceipt, WaitOutcome, WaitStatus};

use crate::{
    AttemptError, BoxError, BoxFuture, Envelope, Job, envelope::tags::Cancellation,
    queue::identity::SetIdentity,
};

/// Name of the tracker that errors recommend.
#[doc(hidden)]
pub const TRACKER_LAYER: &str = "queuey_sqlx::Tracker";

/// Metadata key with the id of a group, in its members and its follow-ups.
pub const GROUP_KEY: &str = "queuey.group";

/// A job with a stored [`Status`]. Usually implemented with `#[job(tracked)]`, which also sets [`Job::IS_TRACKED`].
#[diagnostic::on_unimplemented(
    message = "the job `{Self}` is not tracked",
    label = "expected a tracked job",
    note = "add `tracked` to its `#[job(...)]`"
)]
pub trait Tracked: Job {
    /// The job's `answer`, or `()` if it has none.
    type Answer: DeserializeOwned + Send + 'static;
}

/// The store of statuses, as [`Producer::with_tracker`](crate::Producer::with_tracker) uses it.
pub trait Track: Send + Sync + 'static {
    /// Records the tracked jobs among `jobs` and their chains as waiting, unless they have a status.
    fn record_enqueued<'a>(
        &'a self,
        queues: SetIdentity,
        jobs: &'a [&'a Envelope],
    ) -> BoxFuture<'a, Result<(), BoxError>>;

    /// Frees the unique keys of the jobs of a queue set that the producer has just cancelled, and ends those that take signals.
    /// Does nothing by default.
    fn record_cancelled<'a>(
        &'a self,
        queues: SetIdentity,
        cancellations: &'a [Cancellation],
    ) -> BoxFuture<'a, Result<(), BoxError>> {
        let _ = (queues, cancellations);
        Box::pin(async { Ok(()) })
    }
}

/// The state of a tracked job. Its JSON is the [name](Self::as_str).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum JobState {
    /// The job waits for its start, or for its next run after a deferral, a requeue or a [signal](Status::awaited_signal).
    #[default]
    Waiting,
    /// A worker runs the job.
    Running,
    /// An attempt has failed, and the next one is due at [`Status::due_at_ms`].
    Retrying,
    /// The job has succeeded. This state never changes.
    Succeeded,
    /// The job is a dead letter. A replay reopens it.
    Dead,
    /// The handler has discarded the job, or an operator has waived it.
    Discarded,
    /// The job or its group was cancelled, or the job expired before its start.
    Cancelled,
    /// The job's worker has stopped renewing its lease, for example after a crash. The broker redelivers the job.
    Interrupted,
    /// The job is long past its due time. It may be in a backlog or a paused queue, or gone after a purge.
    Overdue,
    /// An earlier job of the job's chain is a dead letter. The job follows only after a replay.
    Blocked,
    /// The job waits for a place, because its key is at its [concurrency](crate::Concurrency).
    Held,
}

impl JobState {
    /// All states, the open ones first.
    pub const ALL: &[Self] = &[
        Self::Waiting,
        Self::Running,
        Self::Retrying,
        Self::Interrupted,
        Self::Overdue,
        Self::Blocked,
        Self::Held,
        Self::Succeeded,
        Self::Dead,
        Self::Discarded,
        Self::Cancelled,
    ];

    /// Returns the name in JSON, such as `running`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Running => "running",
            Self::Retrying => "retrying",
            Self::Succeeded => "succeeded",
            Self::Dead => "dead",
            Self::Discarded => "discarded",
            Self::Cancelled => "cancelled",
            Self::Interrupted => "interrupted",
            Self::Overdue => "overdue",
            Self::Blocked => "blocked",
            Self::Held => "held",
        }
    }

    /// Returns `true` if the job has ended: succeeded, dead, discarded or cancelled.
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Succeeded | Self::Dead | Self::Discarded | Self::Cancelled)
    }
}

/// The progress that a handler has reported, in units of its choice, or that of a group in members.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fraction {
    /// Number of finished units.
    pub done: u64,
    /// Number of all units.
    pub total: u64,
}

impl Fraction {
    /// Returns the share of finished units from 0 to 100, rounded down. The share is 100 only if all units are
    /// finished, which includes a `total` of zero.
    pub fn percent(self) -> u8 {
        let done = u128::from(self.done.min(self.total));
        (done * 100).checked_div(self.total.into()).map_or(100, |percent| percent as u8)
    }

    /// Draws a progress bar for a terminal, such as `[#####---------------]`.
    pub fn bar(self) -> String {
        const WIDTH: usize = 20;
        format!("[{:-<WIDTH$}]", "#".repeat(usize::from(self.percent()) * WIDTH / 100))
    }
}

/// The stored status of a job whose answer is an `A`. Times are milliseconds since the Unix epoch, by the
/// database's clock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Status<A = Box<RawValue>> {
    /// Id of the job.
    pub id: Uuid,
    /// Name of the job type.
    pub job_type: String,
    /// Name of the queue that the job was enqueued to.
    pub queue: String,
    /// The present state.
    pub state: JobState,
    /// The handler's answer. `None` unless the job has succeeded and its type has an `answer`.
    pub answer: Option<A>,
    /// The latest progress. `None` if the handler has reported none.
    pub progress: Option<Fraction>,
    /// Number of the latest attempt that has started, or 0 before the first.
    pub attempt: u32,
    /// Number of starts, including those after crashes, deferrals and replays.
    pub runs: u64,
    /// Time of the next run. `None` if the job runs, has ended, or waits for an earlier job of its chain.
    pub due_at_ms: Option<u64>,
    /// Time of the last change.
    pub updated_at_ms: u64,
    /// The first error and the latest seven, the oldest first. The last one explains an end without success.
    pub errors: Vec<AttemptError>,
    /// The group that the job is a member of, if any.
    pub group: Option<Uuid>,
    /// The job's [tags](crate::EnqueueOptions::tag), sorted.
    #[serde(default)]
    pub tags: Vec<String>,
    /// Time at which the status was created. `None` if it was stored without that time.
    #[serde(default)]
    pub enqueued_at_ms: Option<u64>,
    /// Time of the latest start. `None` before the first, and if the status was stored without that time.
    #[serde(default)]
    pub started_at_ms: Option<u64>,
    /// The reason of the deferral for which the job waits, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wait_reason: Option<String>,
    /// The name under which the job waits for a [signal](crate::Signalled), if it does. `due_at_ms` is then the deadline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub awaited_signal: Option<String>,
}

impl<A> Status<A> {
    /// Replaces the answer, which may have another type.
    #[doc(hidden)]
    pub fn with_answer<B>(self, answer: Option<B>) -> Status<B> {
        let Status { id, job_type, queue, state, progress, attempt, runs, errors, group, tags, .. } = self;
        Status {
            id,
            job_type,
            queue,
            state,
            answer,
            progress,
            attempt,
            runs,
            due_at_ms: self.due_at_ms,
            updated_at_ms: self.updated_at_ms,
            errors,
            group,
            tags,
            enqueued_at_ms: self.enqueued_at_ms,
            started_at_ms: self.started_at_ms,
            wait_reason: self.wait_reason,
            awaited_signal: self.awaited_signal,
        }
    }
}

impl<A> Default for Status<A> {
    fn default() -> Self {
        let job_type = String::new();
        let queue = String::new();
        let errors = Vec::new();
        Status {
            id: Uuid::nil(),
            job_type,
            queue,
            state: JobState::Waiting,
            answer: None,
            progress: None,
            attempt: 0,
            runs: 0,
            due_at_ms: None,
            updated_at_ms: 0,
            errors,
            group: None,
            tags: Vec::new(),
            enqueued_at_ms: None,
            started_at_ms: None,
            wait_reason: None,
            awaited_signal: None,
        }
    }
}

/// The state of a group. Its JSON is the [name](Self::as_str).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum GroupState {
    /// Members are open, and none has failed.
    #[default]
    Running,
    /// Each member has succeeded or was discarded by its handler. This state never changes.
    Succeeded,
    /// A member was dead or cancelled, or the deadline has passed. The other members continue.
    Failed,
    /// The group was cancelled. This state never changes.
    Cancelled,
}

impl GroupState {
    /// Returns the name in JSON, such as `running`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }
}

/// A group, with the number of its members in each state. Times are as in [`Status`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupStatus {
    /// Id of the group.
    pub id: Uuid,
    /// The group's name, or otherwise the job name of its first member.
    pub name: String,
    /// The present state.
    pub state: GroupState,
    /// Number of all members.
    pub total: u64,
    /// Members that wait, including overdue ones.
    pub waiting: u64,
    /// Members that run, including interrupted ones.
    pub running: u64,
    /// Members that wait for a retry.
    pub retrying: u64,
    /// Members that have succeeded.
    pub succeeded: u64,
    /// Members that are dead letters.
    pub dead: u64,
    /// Members that their handlers have discarded, or that were waived.
    pub discarded: u64,
    /// Members that were cancelled or have expired.
    pub cancelled: u64,
    /// Time of the enqueue.
    pub created_at_ms: u64,
    /// Time from which a group with open members counts as failed.
    pub deadline_ms: u64,
    /// True if a follow-up is enqueued and has yet to finish.
    #[doc(hidden)]
    #[serde(skip)]
    pub has_open_follow_up: bool,
}

impl GroupStatus {
    /// Returns the number of members that have ended, however they ended.
    pub const fn ended(&self) -> u64 {
        self.succeeded + self.dead + self.discarded + self.cancelled
    }

    /// Returns the [`ended`](Self::ended) members as a share of all members.
    pub const fn progress(&self) -> Fraction {
        Fraction { done: self.ended(), total: self.total }
    }

    /// Returns the members that have succeeded or were discarded, as a share of all members. Unlike
    /// [`progress`](Self::progress), the share stays incomplete while a member is dead or cancelled.
    pub const fn completed(&self) -> Fraction {
        Fraction { done: self.succeeded + self.discarded, total: self.total }
    }

    /// Returns `true` if no member is open.
    pub const fn has_ended(&self) -> bool {
        self.ended() >= self.total
    }

    /// Returns the id that the follow-up `then` has or will have, for reading its status if it is tracked.
    pub fn then_id(&self) -> Uuid {
        follow_up_id(self.id, "on_success")
    }

    /// Returns the id of the follow-up `on_failure`, like [`then_id`](Self::then_id).
    pub fn on_failure_id(&self) -> Uuid {
        follow_up_id(self.id, "on_failure")
    }

    /// Returns the id of the follow-up `finally`, like [`then_id`](Self::then_id).
    pub fn finally_id(&self) -> Uuid {
        follow_up_id(self.id, "on_end")
    }
}

/// Returns the id of a group's follow-up. `column` is `on_success`, `on_failure` or `on_end`.
pub fn follow_up_id(group: Uuid, column: &str) -> Uuid {
    Uuid::new_v5(&group, column.as_bytes())
}

/// Returns the column of the follow-up of `group` that has this id, if there is one. See [`follow_up_id`].
pub fn follow_up_column(group: Uuid, job_id: Uuid) -> Option<&'static str> {
    if job_id.get_version_num() != 5 {
        return None;
    }
    let columns = ["on_success", "on_failure", "on_end"];
    columns.into_iter().find(|column| follow_up_id(group, column) == job_id)
}

/// Returns the id of the group that a job is a member or a follow-up of, if any.
pub fn group_of(job: &Envelope) -> Option<Uuid> {
    job.metadata.get(GROUP_KEY)?.parse().ok()
}

/// The error for a text that names no [`JobState`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a state is one of {}", Vec::from_iter(JobState::ALL.iter().map(|state| state.as_str())).join(", "))]
#[non_exhaustive]
pub struct UnknownState;

impl FromStr for JobState {
    type Err = UnknownState;

    /// Parses a [name](Self::as_str), ignoring its case and surrounding spaces.
    fn from_str(name: &str) -> Result<Self, UnknownState> {
        let is_named = |state: &JobState| state.as_str().eq_ignore_ascii_case(name.trim());
        Self::ALL.iter().copied().find(is_named).ok_or(UnknownState)
    }
}

impl fmt::Display for JobState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl fmt::Display for GroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_is_complete_only_if_all_units_are_finished() {
        for (done, total, percent) in
            [(0, 3, 0), (999, 1_000, 99), (3, 3, 100), (9, 3, 100), (0, 0, 100), (u64::MAX - 1, u64::MAX, 99)]
        {
            assert_eq!(Fraction { done, total }.percent(), percent, "{done} of {total}");
        }
    }

    #[test]
    fn the_bar_of_a_group_counts_each_ended_member() {
        let group = GroupStatus { total: 8, succeeded: 1, dead: 1, running: 6, ..GroupStatus::default() };
        assert_eq!(group.progress().bar(), "[#####---------------]");
        assert_eq!(group.completed(), Fraction { done: 1, total: 8 });
    }
}
