//! `queuey outbox put-back` and `outbox rm`.

use std::{collections::BTreeSet, ops::ControlFlow};

use queuey_core::outbox::{OutboxTables, RowFilter, RowState, StoredRow};
use queuey_ops::visit_outbox_rows;
use serde_json::json;

use super::select::{Selection, State, ensure_one_scope};
use crate::{
    Context, Exit, Failure, Result,
    database::{Database, database_failure},
    output::{format_count, sanitize_line},
    signal::unless_interrupted,
};

#[derive(Clone, Copy)]
pub(super) enum Change<'a> {
    /// Puts rows back, and addresses them to the queue if there is one.
    PutBack(Option<&'a str>),
    Delete,
}

/// Counts the selected rows, asks, and then changes exactly these rows.
pub(super) async fn run(
    change: Change<'_>,
    selection: &Selection,
    database: &Database,
    context: &Context,
) -> Result<Exit> {
    context.ensure_confirmable_unless(selection.dry_run, "changing outbox rows")?;
    let tables = database.tables().await?;
    let rows = find(&*tables, change, selection).await?;
    let wanted = if selection.all { rows.len() } else { BTreeSet::from_iter(&selection.rows).len() } as u64;
    let mut changed = 0;
    let result = if selection.dry_run || rows.is_empty() {
        changed = rows.len() as u64;
        Ok(())
    } else {
        context.confirm(&change.question(rows.len() as u64)).await?;
        unless_interrupted(apply(&*tables, change, &rows, &mut changed)).await
    };
    let (field, done, reason) = change.words();
    let (skipped, tense) = (wanted - changed, if selection.dry_run { "would be " } else { "" });
    let object = json!({ "dry_run": selection.dry_run, field: changed, "skipped": skipped });
    context.output.report(&format!("{} {tense}{done}", format_count(changed)), &object)?;
    let exit = if changed == 0 { Exit::Failed } else { Exit::PartlyDone };
    match result {
        Err(failure) if failure.exit == Exit::Interrupted => Err(failure),
        Err(failure) => Err(Failure { exit, ..failure }),
        Ok(()) if skipped > 0 => {
            Err(Failure::new(exit, format!("{} skipped: {reason}", format_count(skipped))))
        }
        Ok(()) => Ok(Exit::Done),
    }
}

/// Returns the ids of the selected rows.
async fn find(tables: &dyn OutboxTables, change: Change<'_>, selection: &Selection) -> Result<Vec<i64>> {
    let mut filter = RowFilter::default();
    (filter.rows, filter.queue) = (selection.rows.clone(), selection.queue.clone());
    filter.state = match (change, selection.state) {
        (Change::PutBack(None), None | Some(State::SetAside)) => Some(RowState::SetAside),
        (Change::PutBack(None), _) => {
            return Err(Failure::new(
                Exit::Usage,
                "rows that are not set aside can be put back only with `--to`",
            ));
        }
        (_, state) => state.map(RowState::from),
    };
    let (mut rows, mut scopes) = (Vec::new(), BTreeSet::new());
    let visit = |row: StoredRow| {
        // The database compares names only up to their first quote.
        if row.envelope.zip(selection.queue.as_ref()).is_none_or(|(job, queue)| job.queue == *queue) {
            rows.push(row.row);
            scopes.extend(selection.all.then_some(row.scope));
        }
        ControlFlow::Continue(())
    };
    visit_outbox_rows(tables, filter, visit).await.map_err(database_failure)?;
    ensure_one_scope(&scopes).map(|()| rows)
}

/// Changes the rows up to the first error, and counts them in `changed`.
async fn apply(tables: &dyn OutboxTables, change: Change<'_>, rows: &[i64], changed: &mut u64) -> Result<()> {
    for row in rows {
        let reply = match change {
            Change::PutBack(queue) => tables.put_back(*row, queue),
            Change::Delete => tables.delete(*row),
        };
        let failure =
            |error| Failure::new(Exit::Failed, format!("row {row}: {}", database_failure(error).why));
        *changed += u64::from(reply.await.map_err(failure)?);
    }
    Ok(())
}

impl Change<'_> {
    fn question(self, rows: u64) -> String {
        let rows = format!("{} outbox {}", format_count(rows), if rows == 1 { "row" } else { "rows" });
        match self {
            Change::PutBack(None) => format!("Put {rows} back?"),
            Change::PutBack(Some(queue)) => format!("Address {rows} to `{}`?", sanitize_line(queue)),
            Change::Delete => format!("Delete {rows} permanently?"),
        }
    }

    /// Returns the JSON key of the count, its words, and the reasons for skipping a row.
    fn words(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Change::PutBack(None) => ("put_back", "put back", "the row is missing, or is not set aside"),
            Change::PutBack(_) => {
                ("put_back", "put back", "the row is missing or malformed, or a relay is publishing it")
            }
            Change::Delete => ("removed", "deleted", "the row is missing, or a relay is publishing it"),
        }
    }
}
