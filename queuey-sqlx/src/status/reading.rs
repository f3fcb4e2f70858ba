//! Reads the status of one job.

use queuey_core::{
    Job,
    status::{JobState, Status},
    store::sql_millis as millis,
};
use serde_json::value::RawValue;
use uuid::Uuid;

use super::{
    Statuses,
    identity::{Identity, is_in_scope, precedence},
    job_row::JobRow,
    jobs::{READ_COLUMNS, read_columns, read_row},
    limits::IS_HELD,
    sql::{self, explain},
};
use crate::{
    Database, Result,
    db::{Step, TIMEOUT, Value::Text, json::from_ascii, transact, within},
    once::keys::job_id,
};

/// Maximum number of spare rows that a search by id reads.
const MAX_SPARE_ROWS: usize = 100;

/// Number of the columns that [`Statuses::read_status`] reads.
pub(super) const STATUS_COLUMNS: usize = READ_COLUMNS + 5;

/// Returns the columns that [`Statuses::read_status`] reads.
pub(super) fn status_columns(has_tags: bool) -> String {
    let later = if has_tags { "job_id, coalesce(tags, ''), enqueued_at" } else { "'', '', run - run" };
    format!(
        "{}, answer, {later}, case when {} then state else '' end",
        read_columns(has_tags),
        is_held(has_tags)
    )
}

/// Returns the condition for the rows that a reader sees as held.
pub(super) fn is_held(has_tags: bool) -> &'static str {
    if has_tags { IS_HELD } else { "(1 = 0)" }
}

impl<DB: Database> Statuses<DB> {
    /// Returns the status of the job of type `J` with this id.
    pub(crate) async fn of_type<J: Job>(&self, id: Uuid) -> Result<Option<Status>> {
        let jobs = Identity::of_type::<J>(id, self.scope.as_deref().unwrap_or_default());
        let ids = Vec::from_iter(jobs.iter().flat_map(Identity::spare_ids).chain([id]));
        let mut found = self.read(ids, None).await?;
        found.retain(|(row, _)| jobs.iter().any(|job| job.resembles(row)));
        Ok(self.choose(id, found, self.scope.is_some()))
    }

    /// Returns the status of a job of any type with this id. Unless `is_strict`, that of another scope will do.
    pub(crate) async fn of_any_type(&self, id: Uuid, is_strict: bool) -> Result<Option<Status>> {
        let mut found = self.read(vec![id], Some(id)).await?;
        // The first row names the job type that this id has had all along.
        let first = found.iter().find(|(row, _)| row.id == id).map(|(row, _)| row.clone());
        if let Some(first) = first.filter(|row| is_in_scope(row, self.scope.as_deref().unwrap_or_default())) {
            found.retain(|(row, _)| (&row.job_type, &row.queue) == (&first.job_type, &first.queue));
        }
        Ok(self.choose(id, found, is_strict))
    }

    /// Returns the answer and the [successor](JobRow::successor) in a succeeded row.
    pub(crate) async fn success(&self, row: Uuid) -> Result<(Option<Box<RawValue>>, String)> {
        let reading = transact!(Step::begin(&self.pool), |connection| {
            let has_tags = self.version.is_migrated::<DB>(connection).await?;
            let columns = if has_tags { "answer, coalesce(successor, '')" } else { "answer, ''" };
            let found = sql::select::<DB>(connection, ("queuey_jobs", columns), &[row], false).await?.pop();
            let Some(found) = found else { return Ok((None, String::new())) };
            Ok((answer::<DB>(&found, 0)?, from_ascii(DB::text(&found, 1)?)))
        });
        within(TIMEOUT, reading).await
    }

    /// Reads rows by their ids, and the spare rows of all jobs with the id `spares_of`.
    async fn read(&self, mut ids: Vec<Uuid>, spares_of: Option<Uuid>) -> Result<Vec<(JobRow, Status)>> {
        let reading = transact!(Step::begin(&self.pool), |connection| {
            let has_tags = self.version.is_migrated::<DB>(connection).await?;
            if let Some(id) = spares_of.filter(|_| has_tags) {
                let sql = format!("select tagged from queuey_tags where tag = ? limit {MAX_SPARE_ROWS}");
                for row in &DB::fetch(connection, &sql, &[Text(&id.to_string())]).await? {
                    ids.push(job_id::<DB>(row, 0)?);
                }
            }
            let rows = sql::select::<DB>(connection, ("queuey_jobs", &status_columns(has_tags)), &ids, false)
                .await?;
            rows.iter().map(|row| self.read_status(row)).collect()
        });
        within(TIMEOUT, reading).await.map_err(explain)
    }

    /// Chooses among the rows of an id. A reader without a scope may belong to a program whose workers have one.
    fn choose(&self, id: Uuid, found: Vec<(JobRow, Status)>, is_strict: bool) -> Option<Status> {
        let is_foreign = |row: &JobRow| !is_in_scope(row, self.scope.as_deref().unwrap_or_default());
        let allowed = found.into_iter().filter(|(row, _)| !is_strict || !is_foreign(row));
        let (_, mut status) = allowed.min_by_key(|(row, _)| (is_foreign(row), precedence(row)))?;
        status.id = id;
        Some(status)
    }

    pub(super) fn read_status(&self, found: &DB::Row) -> Result<(JobRow, Status)> {
        let ((row, now), mut status) = (read_row::<DB>(found)?, Status::default());
        let (unsigned, time) =
            (|number| u64::try_from(number).unwrap_or(0), |ms| u64::try_from(ms).ok().filter(|ms| *ms > 0));
        let is_due = matches!(row.state, JobState::Waiting | JobState::Retrying);
        status.id = DB::text(found, READ_COLUMNS + 1)?.parse().unwrap_or(row.id);
        (status.job_type, status.queue) = (row.job_type.clone(), row.queue.clone());
        (status.group, status.progress) = (row.group, row.progress);
        (status.state, status.errors) =
            (row.visible_state(now, millis(self.overdue_after)), row.error_list());
        (status.attempt, status.runs) = (row.attempt.try_into().unwrap_or(0), unsigned(row.run));
        (status.due_at_ms, status.updated_at_ms) =
            (time(row.due_at).filter(|_| is_due), unsigned(row.updated_at));
        status.answer = answer::<DB>(found, READ_COLUMNS)?;
        status.tags = serde_json::from_str(DB::text(found, READ_COLUMNS + 2)?).unwrap_or_default();
        status.enqueued_at_ms = time(DB::integer(found, READ_COLUMNS + 3)?);
        status.started_at_ms = time(row.started_at);
        if !DB::text(found, READ_COLUMNS + 4)?.is_empty() {
            status.state = JobState::Held;
        }
        Ok((row, status))
    }
}

fn answer<DB: Database>(row: &DB::Row, column: usize) -> Result<Option<Box<RawValue>>> {
    let answer = DB::text(row, column)?;
    Ok((!answer.is_empty()).then(|| RawValue::from_string(from_ascii(answer))).transpose()?)
}
