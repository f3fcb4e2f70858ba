//! A status with everything that a reader sees.

use serde_json::value::RawValue;
use uuid::Uuid;

use super::select;
use crate::{
    Result,
    database::{
        Transaction, record,
        records::{Json, Record, RowReader},
    },
    table::jobs::job_row::{JobRow, parse_list},
};

/// Condition for a row whose job is held. A write for each held job would double the cost of a backlog.
pub(super) const IS_HELD: &str = "(limit_id <> '' and state in ('waiting', 'retrying') and due_at > 0 and due_at <= NOW_MS \
    and exists (select 1 from queuey_limits where queuey_limits.id = limit_id and held_lines <> '' \
    and replace(places, coalesce(nullif(queuey_jobs.job_id, ''), queuey_jobs.id), '') = places))";

pub(crate) struct JobView {
    pub(crate) row: JobRow,
    pub(crate) job_id: Uuid,
    pub(crate) answer: Option<Box<RawValue>>,
    pub(crate) tags: Vec<String>,
    pub(crate) enqueued_at_ms: Option<u64>,
    pub(crate) is_held: bool,
    /// The name of the job's open wait. The table of signals has it, so a view that was just read lacks it.
    pub(crate) awaited_signal: Option<String>,
}

record! {
    struct Rest {
        answer: Option<Json>,
        tags: Option<String>,
        enqueued_at: u64,
        wait_reason: String = "case when state in ('waiting', 'retrying') then successor else '' end",
    }
}

/// Reads the [`view_columns`].
impl Record for JobView {
    fn read(columns: &mut RowReader<'_>) -> Result<Self> {
        let mut row = JobRow::read(columns)?;
        let rest = Rest::read(columns)?;
        row.wait_reason = serde_json::from_str(&rest.wait_reason).ok();
        Ok(JobView {
            job_id: row.id_of_job(),
            row,
            answer: rest.answer.map(|Json(answer)| RawValue::from_string(answer)).transpose()?,
            tags: parse_list(rest.tags),
            enqueued_at_ms: (rest.enqueued_at > 0).then_some(rest.enqueued_at),
            is_held: !columns.text()?.is_empty(),
            awaited_signal: None,
        })
    }
}

pub(crate) async fn read_views(tx: &mut Transaction<'_>, ids: &[Uuid]) -> Result<Vec<JobView>> {
    select(tx, &view_columns(), ids, "").await
}

pub(super) fn view_columns() -> String {
    format!("{}, {}, case when {IS_HELD} then state else '' end", JobRow::columns(), Rest::columns())
}
