//! Reads the rows of an outbox.

use std::{fmt::Display, ops::ControlFlow};

use queuey_core::{
    BoxError, Envelope,
    backend::shard_owner,
    outbox::{OutboxTables, RowFilter, StoredRow},
};
use uuid::Uuid;

use crate::store::backlog::OutboxBacklog;

/// Counts the rows whose jobs are addressed to `queue`, in all states. `queue` may be a shard.
///
/// To see every job, call this before you count on the broker. A relay deletes a row only after the confirm.
///
/// # Errors
///
/// The error of the database.
pub async fn count_outbox_rows(tables: &dyn OutboxTables, queue: &str) -> Result<u64, BoxError> {
    let mut count = OutboxBacklog::of(&tables.survey().await?, queue).total();
    if let Some(owner) = shard_owner(queue) {
        let mut filter = RowFilter::default();
        filter.queue = Some(owner.to_owned());
        let visit = |row: StoredRow| {
            count += u64::from(row.envelope.as_ref().and_then(Envelope::shard).as_deref() == Some(queue));
            ControlFlow::Continue(())
        };
        visit_outbox_rows(tables, filter, visit).await?;
    }
    Ok(count)
}

/// Calls `visit` for each selected row in the order of the ids, until it breaks. `filter.limit` is the size of a page.
///
/// # Errors
///
/// The error of the database.
pub async fn visit_outbox_rows(
    tables: &dyn OutboxTables,
    mut filter: RowFilter,
    mut visit: impl FnMut(StoredRow) -> ControlFlow<()>,
) -> Result<(), BoxError> {
    loop {
        let rows = tables.rows(&filter).await?;
        filter.after = rows.last().map(|row| row.row);
        if filter.after.is_none() || rows.into_iter().try_for_each(&mut visit).is_break() {
            return Ok(());
        }
    }
}

/// Returns the outbox row that has a job, also as a later job of its chain. No index has the job's id.
///
/// # Errors
///
/// The error of the database.
pub async fn find_outbox_row(tables: &dyn OutboxTables, id: Uuid) -> Result<Option<StoredRow>, BoxError> {
    let (mut filter, mut found) = (RowFilter::default(), None);
    filter.job_id = Some(id);
    let has_id = |job: &Envelope| {
        job.job_id == id || job.rest_of_chain().is_ok_and(|rest| rest.iter().any(|job| job.job_id == id))
    };
    let visit = |row: StoredRow| {
        found = Some(row).filter(|row| row.envelope.as_ref().is_some_and(has_id));
        if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    visit_outbox_rows(tables, filter, visit).await.map(|()| found)
}

/// Checks that the database has an outbox, because the lists of a wrong database are just empty.
///
/// # Errors
///
/// The error of the database if the table is missing, and no other error.
pub async fn ensure_outbox_exists(tables: &dyn OutboxTables) -> Result<(), BoxError> {
    let mut filter = RowFilter::default();
    filter.rows = vec![0];
    match tables.rows(&filter).await {
        Err(error) if lacks_table(&error.to_string()) => Err(error),
        _ => Ok(()),
    }
}

/// Describes an error of [`OutboxTables`], with advice if a table is missing.
pub fn describe_database_error(error: &dyn Display) -> String {
    let error = error.to_string();
    // PostgreSQL's errors end with a line of the server's own source.
    let error = error
        .rsplit_once(" at line ")
        .filter(|(_, line)| line.parse::<u32>().is_ok())
        .map_or(&*error, |parts| parts.0);
    let advice = match lacks_table(error) {
        true => "; check that this is the application's database, or run `queuey outbox migrate`",
        false => "",
    };
    format!("cannot use the database: {error}{advice}")
}

pub(super) fn lacks_table(error: &str) -> bool {
    error.contains("queuey_")
        && ["does not exist", "doesn't exist", "no such table"].iter().any(|text| error.contains(text))
}
