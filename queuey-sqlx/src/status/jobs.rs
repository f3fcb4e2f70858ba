//! The statements on `queuey_jobs`.

use std::time::Duration;

use queuey_core::{
    Envelope,
    status::{Fraction, JobState, Status},
    store::{now_ms, sql_millis as millis},
};
use serde_json::value::RawValue;
use sqlx::Pool;
use uuid::Uuid;

use super::{
    job_row::JobRow,
    sql::{self, explain, signed},
};
use crate::{
    Database, Result,
    db::{
        Value::{Integer, Text},
        now, storable,
    },
    once::keys::job_id,
};

/// Maximum number of rows in one statement. MariaDB turns a longer list of ids into a join.
pub(crate) const MAX_ROWS: usize = 512;

/// Size of answers from which a statement takes no further row. MySQL limits the size of a statement.
const MAX_BYTES: usize = 1 << 20;

const MAX_NAME_CHARACTERS: usize = 1_000;

const COLUMNS: &str = "id, group_id, job_type, queue, answer, state, errors, run, attempt, replays, cancelling, \
    due_at, done, total, updated_at, expires_at";

/// Number of leading [`COLUMNS`] that never change.
const FIXED_COLUMNS: usize = 4;

/// The columns that [`read_row`] reads, and the time.
const READ: &str = "id, group_id, state, errors, run, attempt, replays, cancelling, due_at, done, total, \
    updated_at, expires_at, NOW_MS";

/// The effect of an insert on an existing row.
#[derive(Clone, Copy)]
pub(super) enum Existing {
    Refuse,
    Keep,
    Replace,
}

/// Adds rows for the tracked jobs among `jobs` and their chains. A job keeps an existing row, but a member of a
/// `group` fails, because the group would never count it.
pub(crate) async fn record_enqueued<DB: Database>(
    connection: &mut DB::Connection,
    jobs: &[&Envelope],
    group: Option<Uuid>,
) -> Result<()> {
    if !jobs.iter().any(|job| job.needs_tracker()) {
        return Ok(());
    }
    let (now, mut rows) = (now::<DB>(connection).await?, Vec::with_capacity(jobs.len()));
    for_each_tracked(jobs, |job, delay| {
        rows.push(named(JobRow::waiting(job.job_id, group, delay, now), &job.job_type, &job.queue));
    });
    let existing = if group.is_some() { Existing::Refuse } else { Existing::Keep };
    put::<DB>(connection, &rows, existing).await.map_err(explain)
}

/// Calls `visit` with each tracked job among `jobs` and their chains, and with its delay if that is known.
pub(crate) fn for_each_tracked(jobs: &[&Envelope], mut visit: impl FnMut(&Envelope, Option<i64>)) {
    for job in jobs {
        if job.is_tracked() {
            let delay = job.due_at_ms.unwrap_or(0).saturating_sub(now_ms());
            visit(job, Some(millis(Duration::from_millis(delay))));
        }
        job.rest_of_chain()
            .iter()
            .flatten()
            .filter(|later| later.is_tracked())
            .for_each(|later| visit(later, None));
    }
}

pub(super) fn named(row: JobRow, job_type: &str, queue: &str) -> JobRow {
    let [job_type, queue] = [job_type, queue].map(|name| storable(name, MAX_NAME_CHARACTERS));
    JobRow { job_type, queue, ..row }
}

pub(super) async fn put<DB: Database>(
    connection: &mut DB::Connection,
    mut rows: &[JobRow],
    existing: Existing,
) -> Result<()> {
    let columns = Vec::from_iter(COLUMNS.split(", "));
    let on_conflict = match existing {
        Existing::Refuse => String::new(),
        Existing::Keep => DB::replace_columns(&[]),
        Existing::Replace => DB::replace_columns(&columns[FIXED_COLUMNS..]),
    };
    while !rows.is_empty() {
        let sizes =
            rows.iter().scan(0, |bytes, row| Some(std::mem::replace(bytes, *bytes + row.answer.len())));
        let (chunk, rest) =
            rows.split_at(sizes.take(MAX_ROWS).take_while(|bytes| *bytes < MAX_BYTES).count());
        let text = |id: Option<Uuid>| id.as_ref().map(Uuid::to_string).unwrap_or_default();
        let ids = Vec::from_iter(chunk.iter().map(|row| (text(Some(row.id)), text(row.group))));
        let mut values = Vec::with_capacity(chunk.len() * columns.len());
        for (row, (id, group)) in chunk.iter().zip(&ids) {
            let texts = [id, group, &row.job_type, &row.queue, &row.answer, row.state.as_str(), &row.errors];
            values.extend(texts.map(Text));
            values.extend(
                [row.run, row.attempt, row.replays, row.is_cancelling.into(), row.due_at].map(Integer),
            );
            values.extend(row.progress.map_or([Integer(-1); 2], |it| [it.done, it.total].map(signed)));
            values.extend([row.updated_at, row.expires_at].map(Integer));
        }
        sql::insert::<DB>(connection, ("queuey_jobs", &columns), &values, &on_conflict).await?;
        rows = rest;
    }
    Ok(())
}

/// Locks the rows of up to [`MAX_ROWS`] jobs, and returns each with the time.
pub(super) async fn lock<DB: Database>(
    connection: &mut DB::Connection,
    ids: &[Uuid],
) -> Result<Vec<(JobRow, i64)>> {
    sql::lock::<DB>(connection, ("queuey_jobs", READ), ids).await?.iter().map(read_row::<DB>).collect()
}

pub(crate) async fn status<DB: Database>(
    pool: &Pool<DB>,
    id: Uuid,
    overdue_after: Duration,
) -> Result<Option<Status>> {
    let sql = format!("select {READ}, job_type, queue, answer from queuey_jobs where id = ?");
    let Some(found) = sql::read(pool, &sql, &[Text(&id.to_string())]).await?.pop() else { return Ok(None) };
    let ((row, now), mut status) = (read_row::<DB>(&found)?, Status::default());
    let (answer, unsigned) = (DB::text(&found, 16)?, |number: i64| u64::try_from(number).unwrap_or(0));
    let is_due = matches!(row.state, JobState::Waiting | JobState::Retrying) && row.due_at > 0;
    (status.id, status.group, status.progress) = (id, row.group, row.progress);
    (status.job_type, status.queue) = (DB::text(&found, 14)?.to_owned(), DB::text(&found, 15)?.to_owned());
    (status.state, status.errors) = (row.visible_state(now, millis(overdue_after)), row.error_list());
    (status.attempt, status.runs) = (row.attempt.try_into().unwrap_or(0), unsigned(row.run));
    (status.due_at_ms, status.updated_at_ms) =
        (is_due.then(|| unsigned(row.due_at)), unsigned(row.updated_at));
    status.answer = (!answer.is_empty()).then(|| RawValue::from_string(answer.to_owned())).transpose()?;
    Ok(Some(status))
}

/// Returns the end of a query for up to `limit` members of the group `?` whose ids follow `?`.
pub(crate) fn members_after(condition: &str, limit: usize) -> String {
    format!(
        "from queuey_jobs where group_id > '' and group_id = ? and id > ? {condition} order by group_id, id limit {limit}"
    )
}

fn read_row<DB: Database>(row: &DB::Row) -> Result<(JobRow, i64)> {
    let integer = |column| DB::integer(row, column);
    let progress = u64::try_from(integer(9)?).ok().zip(u64::try_from(integer(10)?).ok());
    let job = JobRow {
        id: job_id::<DB>(row, 0)?,
        group: DB::text(row, 1)?.parse().ok(),
        state: sql::state::<DB, _>(row, 2)?,
        errors: DB::text(row, 3)?.to_owned(),
        run: integer(4)?,
        attempt: integer(5)?,
        replays: integer(6)?,
        is_cancelling: integer(7)? != 0,
        due_at: integer(8)?,
        progress: progress.map(|(done, total)| Fraction { done, total }),
        updated_at: integer(11)?,
        expires_at: integer(12)?,
        ..JobRow::default()
    };
    Ok((job, integer(13)?))
}
