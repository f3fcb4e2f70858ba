//! A row of `queuey_jobs`, and its columns. No I/O.

use queuey_core::{
    AttemptError, Envelope,
    status::{Fraction, JobState},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

use crate::{
    Result,
    database::{
        bulk::Columns,
        columns, record,
        records::{Field, Json, Record, RowReader},
        text::{from_ascii, to_ascii},
    },
    table::{key_id::KeyId, time::signed},
};

/// Value of `due_at` for [`Timing::Blocked`].
pub(super) const BLOCKED: i64 = -1;

/// Maximum size of a stored next job. The duplicate of a job with a larger one runs again.
const MAX_SUCCESSOR_BYTES: usize = 1 << 20;

/// The status of a tracked job. A row that was read lacks `tags`, `success`, `wait_reason` and
/// `enqueued_at`, because no rule reads them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct JobRow {
    pub(crate) id: Uuid,
    /// `None` if `id` is the job's id and starts with the time of the enqueue.
    pub(crate) job_id: Option<Uuid>,
    pub(crate) group: Option<Uuid>,
    /// `None` until a program that knows its scope has created or changed the row.
    pub(crate) scope: Option<String>,
    pub(crate) tags: Vec<String>,
    pub(crate) job_type: String,
    pub(crate) queue: String,
    /// The [record](queuey_core::store::SetIdentity::record) of the job's queue set.
    pub(crate) queue_set: String,
    /// False if the job is known to take no signals.
    pub(crate) takes_signals: bool,
    /// The key of a job with a concurrency.
    pub(crate) limit: Option<KeyId>,
    /// Never `Interrupted`, `Overdue`, `Blocked` or `Held`, which only a reader derives.
    pub(crate) state: JobState,
    pub(crate) errors: Vec<AttemptError>,
    pub(crate) success: Success,
    /// The reason of a deferral. It borrows the column `successor`, which only a succeeded job needs.
    pub(crate) wait_reason: Option<String>,
    /// Number of the newest run.
    pub(crate) run: i64,
    /// Zero until the first start of the newest copy.
    pub(crate) attempt: i64,
    pub(crate) replays: Replays,
    /// Time of the newest import among the replays that have ended the job, or zero if none was an import. `None` if no replay
    /// has ended it, or if an earlier version has added an error since.
    pub(crate) newest_import: Option<i64>,
    /// True if the job's group is known to be cancelled.
    pub(crate) is_cancelling: bool,
    /// Enqueue time up to which the messages of a job with signals are cancelled, by the producers' clocks, if any is.
    pub(crate) cancelled_up_to: Option<i64>,
    /// Number of the last run of such a message, if one has run during its cancellation or after it.
    pub(crate) cancelled_run: Option<i64>,
    pub(crate) timing: Timing,
    pub(crate) progress: Option<Fraction>,
    pub(crate) enqueued_at: i64,
    pub(crate) started_at: Option<i64>,
    pub(crate) updated_at: i64,
    pub(crate) expires_at: i64,
    /// Time at which the row was read or created.
    pub(crate) now: i64,
}

/// The deliveries that an ended job keeps out: those whose own [count](Self::Count) is no greater than this.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Replays {
    /// The end may not concern every copy of the job, so any start reopens the row.
    Provisional,
    /// Number of replays of the delivery that has last started or ended the job.
    Count(i64),
    /// An operator has waived the member, which no replay reopens.
    Waived,
}

/// The time that a job waits for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Timing {
    /// The job comes later in a chain, or has ended.
    #[default]
    None,
    /// An earlier job of the chain is a dead letter.
    Blocked,
    Due(i64),
    /// The lease of the running job ends at this time.
    LeaseEnd(i64),
    /// The job is cancelled, and its delivery is expected from this time on.
    Unsettled(i64),
}

record! {
    /// The results of a run that its duplicates repeat.
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub(crate) struct Success {
        answer: Option<Json>,
        successor: Successor,
    }
}

/// The next job of a succeeded job's chain. By default, it is unknown.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Successor(String);

record! {
    struct Stored {
        id: Uuid,
        group_id: Option<Uuid>,
        job_type: String,
        queue: String,
        state: JobState,
        errors: Option<String>,
        run: i64,
        attempt: i64,
        replays: i64,
        cancelling: i64,
        due_at: i64,
        /// Negative without a progress.
        done: i64,
        total: u64,
        updated_at: i64,
        expires_at: i64,
        now: i64 = "NOW_MS",
        owner: String,
        started_at: i64,
        limit_id: Option<KeyId>,
        job_id: Option<Uuid>,
        queue_set: String,
        takes_signals: i64,
        cancelled_up_to: i64,
        cancelled_run: i64,
    }
}

/// An entry of the column `errors`. The last one also carries [`JobRow::newest_import`], which earlier versions ignore.
#[derive(Serialize, Deserialize)]
struct StoredError<E> {
    #[serde(flatten)]
    error: E,
    #[serde(skip_serializing_if = "Option::is_none")]
    newest_import: Option<i64>,
}

impl Default for Replays {
    fn default() -> Self {
        Replays::Count(0)
    }
}

impl Replays {
    fn decode(column: i64) -> Self {
        match column {
            ..0 => Replays::Provisional,
            i64::MAX => Replays::Waived,
            count => Replays::Count(count),
        }
    }

    pub(super) fn encode(self) -> i64 {
        match self {
            Replays::Provisional => -1,
            Replays::Count(count) => count,
            Replays::Waived => i64::MAX,
        }
    }
}

impl Timing {
    pub(crate) fn time(self) -> Option<i64> {
        match self {
            Timing::None | Timing::Blocked => None,
            Timing::Due(time) | Timing::LeaseEnd(time) | Timing::Unsettled(time) => Some(time),
        }
    }

    fn decode(due_at: i64, state: JobState) -> Self {
        match (due_at, state) {
            (..=BLOCKED, _) => Timing::Blocked,
            (0, _) => Timing::None,
            (_, JobState::Running) => Timing::LeaseEnd(due_at),
            (_, JobState::Cancelled) => Timing::Unsettled(due_at),
            _ => Timing::Due(due_at),
        }
    }

    fn encode(self) -> i64 {
        if self == Timing::Blocked { BLOCKED } else { self.time().unwrap_or(0) }
    }
}

impl Successor {
    /// Takes the next job if the run has changed it. A very large one stays unknown.
    pub(crate) fn new(changed: Option<&Envelope>) -> Self {
        let json = ascii_json(&changed);
        if json.len() <= MAX_SUCCESSOR_BYTES { Successor(json) } else { Successor::default() }
    }

    /// Returns the next job if the run has changed it. Fails if that is unknown.
    pub(crate) fn changed_job(&self) -> serde_json::Result<Option<Envelope>> {
        serde_json::from_str(&from_ascii(&self.0))
    }
}

impl Field for Successor {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        row.field().map(Successor)
    }
}

impl Field for JobState {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        row.variant()
    }
}

impl Record for JobRow {
    fn columns() -> &'static str {
        Stored::columns()
    }

    fn read(row: &mut RowReader<'_>) -> Result<Self> {
        let stored = Stored::read(row)?;
        let (errors, newest_import) = parse_errors(stored.errors);
        Ok(JobRow {
            id: stored.id,
            job_id: stored.job_id,
            group: stored.group_id,
            scope: stored.owner.strip_prefix('=').map(str::to_owned),
            job_type: stored.job_type,
            queue: stored.queue,
            queue_set: stored.queue_set,
            takes_signals: stored.takes_signals != 0,
            cancelled_up_to: (stored.cancelled_up_to > 0).then_some(stored.cancelled_up_to),
            cancelled_run: (stored.cancelled_run > 0).then_some(stored.cancelled_run),
            limit: stored.limit_id,
            state: stored.state,
            errors,
            newest_import,
            run: stored.run,
            attempt: stored.attempt,
            replays: Replays::decode(stored.replays),
            is_cancelling: stored.cancelling != 0,
            timing: Timing::decode(stored.due_at, stored.state),
            progress: stored.done.try_into().ok().map(|done| Fraction { done, total: stored.total }),
            started_at: (stored.started_at > 0).then_some(stored.started_at),
            updated_at: stored.updated_at,
            expires_at: stored.expires_at,
            now: stored.now,
            ..JobRow::default()
        })
    }
}

impl JobRow {
    pub(crate) fn id_of_job(&self) -> Uuid {
        self.job_id.unwrap_or(self.id)
    }

    pub(super) fn to_columns(&self) -> Columns<'_> {
        let answer = self.success.answer.clone().map(|Json(answer)| to_ascii(answer));
        columns! {
            id: self.id,
            group_id: self.group,
            job_type: &self.job_type,
            queue: &self.queue,
            answer: answer.unwrap_or_default(),
            state: self.state.as_str(),
            errors: write_errors(&self.errors, self.newest_import),
            run: self.run,
            attempt: self.attempt,
            replays: self.replays.encode(),
            cancelling: i64::from(self.is_cancelling),
            due_at: self.timing.encode(),
            done: self.progress.map_or(-1, |progress| signed(progress.done)),
            total: self.progress.map_or(-1, |progress| signed(progress.total)),
            updated_at: self.updated_at,
            expires_at: self.expires_at,
            owner: owner_column(self.scope.as_deref()),
            job_id: self.job_id,
            tags: write_list(&self.tags),
            successor: match &self.wait_reason {
                Some(reason) if !self.state.is_final() => ascii_json(reason),
                _ => self.success.successor.0.clone(),
            },
            limit_id: self.limit.map(|id| id.to_string()).unwrap_or_default(),
            enqueued_at: self.enqueued_at,
            started_at: self.started_at.unwrap_or(0),
            queue_set: &self.queue_set,
            takes_signals: i64::from(self.takes_signals),
            cancelled_up_to: self.cancelled_up_to.unwrap_or(0),
            cancelled_run: self.cancelled_run.unwrap_or(0),
        }
    }
}

/// Returns the id of the row that a job uses if the row with its id has another owner.
pub(crate) fn spare_row_id(job_id: Uuid, scope: Option<&str>, set_name: &str, job_type: &str) -> Uuid {
    let name = format!("{}\0{set_name}\0{job_type}", owner_column(scope));
    Uuid::new_v5(&job_id, name.as_bytes())
}

pub(super) fn owner_column(scope: Option<&str>) -> String {
    scope.map(|scope| format!("={scope}")).unwrap_or_default()
}

/// Reads a list, which is empty if it is malformed.
pub(super) fn parse_list<T: DeserializeOwned>(json: Option<String>) -> Vec<T> {
    json.and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default()
}

fn parse_errors(json: Option<String>) -> (Vec<AttemptError>, Option<i64>) {
    let entries: Vec<StoredError<AttemptError>> = parse_list(json);
    let newest_import = entries.last().and_then(|entry| entry.newest_import);
    (entries.into_iter().map(|entry| entry.error).collect(), newest_import)
}

fn write_errors(errors: &[AttemptError], newest_import: Option<i64>) -> String {
    let mut entries = Vec::from_iter(errors.iter().map(|error| StoredError { error, newest_import: None }));
    if let Some(last) = entries.last_mut() {
        last.newest_import = newest_import;
    }
    write_list(&entries)
}

fn write_list(items: &[impl Serialize]) -> String {
    if items.is_empty() { String::new() } else { ascii_json(&items) }
}

fn ascii_json(value: &impl Serialize) -> String {
    to_ascii(serde_json::to_string(value).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_with_and_without_an_import_are_a_list_of_errors() {
        for (column, import) in [
            (r#"[{"attempt":1,"at_ms":5,"message":"no"}]"#, None),
            (r#"[{"attempt":1,"at_ms":5,"message":"no","newest_import":7}]"#, Some(7)),
        ] {
            let errors: Vec<AttemptError> = serde_json::from_str(column).unwrap();
            assert_eq!(write_errors(&errors, import), column);
            assert_eq!(parse_errors(Some(column.to_owned())), (errors, import));
        }
    }

    #[test]
    fn stored_numbers_never_change() {
        for (column, replays) in
            [(-1, Replays::Provisional), (2, Replays::Count(2)), (i64::MAX, Replays::Waived)]
        {
            assert_eq!(Replays::decode(column), replays);
            assert_eq!(replays.encode(), column);
        }
        for (column, state, timing) in [
            (-1, JobState::Waiting, Timing::Blocked),
            (0, JobState::Cancelled, Timing::None),
            (7, JobState::Retrying, Timing::Due(7)),
            (7, JobState::Running, Timing::LeaseEnd(7)),
            (7, JobState::Cancelled, Timing::Unsettled(7)),
        ] {
            assert_eq!(Timing::decode(column, state), timing);
            assert_eq!(timing.encode(), column);
        }
    }
}
