//! `queuey outbox`, `outbox ls` and `outbox show`.

use std::ops::ControlFlow;

use clap::Args;
use queuey_core::{
    Envelope,
    outbox::{QueueRows, RowFilter, RowState, StoredRow},
};
use queuey_ops::visit_outbox_rows;
use serde_json::{Value, json};

use super::select::State;
use crate::{
    Context, Exit, Failure, Result,
    database::{Database, database_failure},
    dead::format_details,
    output::sanitize_line,
    stored_status::{format_key, key_to_json},
    time::format_time,
};

const COUNT_COLUMNS: [&str; 9] =
    ["queue", "scope", "waiting", "late", "delayed", "set_aside", "held", "lag_s", "error"];
const ROW_COLUMNS: [&str; 9] = ["row", "queue", "scope", "state", "type", "id", "due_at", "tries", "error"];

#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// Only rows for this queue; '' selects rows that name no queue
    #[arg(long, value_name = "QUEUE")]
    queue: Option<String>,
    /// Only rows in this state
    #[arg(long, value_name = "STATE")]
    state: Option<State>,
    /// Only jobs with this key of their `concurrency`
    #[arg(long, value_name = "KEY", allow_negative_numbers = true)]
    key: Option<String>,
    /// The maximum number of rows
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
}

pub(super) async fn count(database: &Database, context: &Context) -> Result<Exit> {
    let survey = database.survey().await?;
    if let Some(split) = &survey.split {
        message!("{}", sanitize_line(split));
    }
    if survey.queues.is_empty() {
        message!("the outbox is empty");
    }
    let to_json = |rows: &QueueRows| {
        json!({
            "queue": unless_empty(&rows.queue), "scope": unless_empty(&rows.scope), "waiting": rows.waiting,
            "late": rows.late, "delayed": rows.delayed, "set_aside": rows.set_aside, "lag_s": rows.lag.as_secs(),
            "held": rows.held, "asleep": rows.asleep, "error": rows.error,
        })
    };
    let columns = context.output.with_column(&COUNT_COLUMNS, "asleep");
    context.output.list(&columns, survey.queues.iter().map(to_json))?;
    Ok(Exit::Done)
}

pub(super) async fn list(args: &ListArgs, database: &Database, context: &Context) -> Result<Exit> {
    let mut filter = RowFilter::default();
    (filter.queue, filter.state) = (args.queue.clone(), args.state.map(RowState::from));
    filter.limit = args.key.is_none().then_some(args.limit.saturating_add(1));
    let columns = context.output.with_column(&ROW_COLUMNS, "awaited_signal");
    let (mut seen, mut printed) = (0, Ok(()));
    let visit = |row: StoredRow| {
        let key = row.envelope.as_ref().and_then(|job| Some(job.key_limit()?.key));
        if args.key.is_some() && key != args.key {
            return ControlFlow::Continue(());
        }
        seen += 1;
        if seen > u64::from(args.limit) {
            return ControlFlow::Break(());
        }
        printed = context.output.row(&columns, &row_to_json(&row));
        if printed.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    visit_outbox_rows(&*database.tables().await?, filter, visit).await.map_err(database_failure)?;
    printed.and_then(|()| context.output.finish_table(&columns))?;
    if seen == 0 {
        message!("no rows match");
    } else if seen > u64::from(args.limit) {
        message!("more rows match; raise `--limit`");
    }
    Ok(Exit::Done)
}

pub(super) async fn show(row: i64, payload: bool, database: &Database, context: &Context) -> Result<Exit> {
    let mut filter = RowFilter::default();
    filter.rows = vec![row];
    let found = database.tables().await?.rows(&filter).await.map_err(database_failure)?.pop();
    let found = found.ok_or_else(|| Failure::new(Exit::Failed, format!("the outbox has no row {row}")))?;
    let mut object = row_to_json(&found);
    if let Some(job) = &found.envelope {
        object["job"] = json!({
            "priority": job.priority, "correlation_id": job.correlation_id, "metadata": job.metadata,
            "order_key": job.order_key(), "shard": job.shard(),
        });
        if payload {
            // Keep the payload as a string, because parsing it could round large numbers.
            object["payload"] = job.payload.get().into();
        }
    }
    let mut text = format_details(&object);
    if let (RowState::Held, Some(job)) = (found.state, &found.envelope)
        && let Some(key) = database.tables().await?.key_of_job(job.job_id).await.map_err(database_failure)?
    {
        object["held_by"] = key_to_json(&key);
        text = format!("{text}\n{}", format_key(&key));
    }
    context.output.report(&text, &object)?;
    Ok(Exit::Done)
}

fn row_to_json(row: &StoredRow) -> Value {
    let job = row.envelope.as_ref();
    let state = match row.state {
        RowState::Delayed => "delayed",
        RowState::SetAside => "set_aside",
        RowState::Held => "held",
        RowState::Asleep => "asleep",
        _ => "waiting",
    };
    let wait = job.filter(|_| row.state == RowState::Asleep).and_then(Envelope::signal_wait);
    json!({
        "row": row.row, "queue": job.map(|job| &job.queue), "scope": unless_empty(&row.scope), "state": state,
        "type": job.map(|job| &job.job_type), "id": job.map(|job| job.job_id),
        "due_at": row.due.and_then(format_time), "tries": row.tries, "error": row.error,
        "awaited_signal": wait.map(|wait| wait.name),
    })
}

pub(crate) fn unless_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}
