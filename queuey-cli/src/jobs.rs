//! `queuey jobs`, `queuey waive` and `queuey erase`.

use clap::Args;
use queuey_core::{
    outbox::{Erasure, OutboxTables},
    status::{JobFilter, JobState, PageToken, Status},
};
use queuey_ops::{StoredStatus, ensure_outbox_exists, list_jobs, parse_job_id};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::{Context, Exit, Failure, Result, database::database_failure, stored_status::status_to_json};

const COLUMNS: [&str; 8] = ["id", "type", "queue", "state", "attempt", "due", "tags", "error"];

#[derive(Debug, Args)]
pub(crate) struct JobsArgs {
    /// Only jobs with this tag
    #[arg(long, value_name = "TAG")]
    tag: Option<String>,
    /// Only jobs with this name. Can be repeated
    #[arg(long = "type", value_name = "NAME")]
    job_types: Vec<String>,
    /// Only jobs that were enqueued to this queue. Can be repeated
    #[arg(long = "queue", value_name = "QUEUE")]
    queues: Vec<String>,
    /// Only the members of this group
    #[arg(long, value_name = "ID", value_parser = parse_job_id)]
    group: Option<Uuid>,
    /// Only jobs in these states, separated by commas: waiting, held, running, retrying, interrupted, overdue, blocked,
    /// succeeded, dead, discarded or cancelled
    #[arg(long = "state", value_name = "STATE", value_delimiter = ',')]
    states: Vec<JobState>,
    /// The maximum number of jobs, up to 1,000
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    limit: u32,
    /// Continue a list at the place that its last page has named
    #[arg(long, value_name = "PLACE")]
    after: Option<PageToken>,
    /// Count the jobs in each state except `succeeded`. Reads all statuses unless an index serves the filter
    #[arg(long, conflicts_with_all = ["limit", "after", "payload"])]
    count: bool,
    /// Also print the stored answers in `--json`, which may contain sensitive data
    #[arg(long)]
    payload: bool,
}

#[derive(Debug, Args)]
pub(crate) struct WaiveArgs {
    /// The ids of the members
    #[arg(value_name = "ID", required = true, value_parser = parse_job_id)]
    ids: Vec<Uuid>,
}

#[derive(Debug, Args)]
pub(crate) struct EraseArgs {
    /// The ids of jobs or groups
    #[arg(value_name = "ID", required = true, value_parser = parse_job_id)]
    ids: Vec<Uuid>,
}

pub(crate) async fn list(args: JobsArgs, context: &Context) -> Result<Exit> {
    let mut filter = JobFilter::new().after(args.after).limit(args.limit);
    (filter.tag, filter.group, filter.states) = (args.tag, args.group, args.states);
    (filter.job_types, filter.queues) = (args.job_types, args.queues);
    let tables = context.database()?.tables().await?;
    if args.count {
        return count(&*tables, &filter, context).await;
    }
    let page = list_jobs(&*tables, &filter).await.map_err(database_failure)?;
    if page.jobs.is_empty() {
        ensure_outbox_exists(&*tables).await.map_err(database_failure)?;
    }
    let columns = context.output.with_column(&COLUMNS, "awaited_signal");
    for job in &page.jobs {
        let mut object = to_json(job, args.payload);
        object["next"] = json!(page.next);
        let tags = (!job.tags.is_empty()).then(|| job.tags.join(","));
        context.output.row_with(&columns, &object, |row| row["tags"] = tags.into())?;
    }
    context.output.finish_table(&columns)?;
    match page.next {
        Some(next) if page.has_stopped => {
            message!(
                "the search has stopped, because no index serves this filter; `queuey outbox migrate --state-index` adds one \
                 for `--state`; or add `--tag`, or continue with `--after {next}`"
            );
            return Ok(Exit::PartlyDone);
        }
        Some(next) => message!("more jobs may match; continue with `--after {next}`"),
        None if page.jobs.is_empty() => {
            message!("no jobs match, so check the filter; {}", StoredStatus::UNLISTED);
        }
        None => {}
    }
    Ok(Exit::Done)
}

async fn count(tables: &dyn OutboxTables, filter: &JobFilter, context: &Context) -> Result<Exit> {
    if filter.states.contains(&JobState::Succeeded) {
        return Err(Failure::new(Exit::Usage, "succeeded jobs are not counted, because no index has them"));
    }
    let counts = tables.count_jobs(filter, true).await.map_err(database_failure)?;
    let missing =
        "the database stores no statuses; check that it is the application's, or run `queuey outbox migrate`";
    let counts = counts.ok_or_else(|| Failure::new(Exit::Failed, missing))?;
    let rows = counts.iter().map(|(state, count)| json!({ "state": state, "count": count }));
    context.output.list(&["state", "count"], rows)?;
    Ok(Exit::Done)
}

pub(crate) async fn waive(args: &WaiveArgs, context: &Context) -> Result<Exit> {
    context.ensure_confirmable("waiving members")?;
    let (tables, mut waived) = (context.database()?.tables().await?, 0);
    context
        .confirm("Count these members as discarded, so that their groups can succeed without them?")
        .await?;
    for id in &args.ids {
        let is_waived = tables.waive(*id).await.map_err(database_failure)?;
        let sentence = match is_waived {
            true => format!("{id} counts as discarded; a dead letter stays until `queuey dead rm`"),
            false => {
                let stored = StoredStatus::read(&*tables, *id).await.map_err(database_failure)?;
                format!("{id} can't be waived: {}", stored.why_not_waived())
            }
        };
        context.output.report(&sentence, &json!({ "id": id, "waived": is_waived }))?;
        waived += usize::from(is_waived);
    }
    Ok(exit_after(waived, args.ids.len()))
}

pub(crate) async fn erase(args: &EraseArgs, context: &Context) -> Result<Exit> {
    context.ensure_confirmable("erasing jobs")?;
    let tables = context.database()?.tables().await?;
    context
        .confirm("Permanently erase these jobs or groups, so that a replay would start from the beginning?")
        .await?;
    let mut erased = 0;
    for id in &args.ids {
        let erasure = tables.erase(*id).await.map_err(database_failure)?;
        let sentence = match erasure {
            Erasure::Erased => format!("{id} is erased"),
            Erasure::Unknown => format!("{id} has no mark, status or group"),
            Erasure::Member(group) => format!("{id} stays, because it is a member: erase its group {group}"),
            _ => format!("{id} stays, because it has yet to end: cancel it, or wait for its end"),
        };
        let is_erased = erasure == Erasure::Erased;
        context.output.report(&sentence, &json!({ "id": id, "erased": is_erased }))?;
        erased += usize::from(is_erased);
    }
    Ok(exit_after(erased, args.ids.len()))
}

fn exit_after(changed: usize, asked: usize) -> Exit {
    match changed {
        0 => Exit::Failed,
        _ if changed < asked => Exit::PartlyDone,
        _ => Exit::Done,
    }
}

fn to_json(job: &Status, payload: bool) -> Value {
    let mut object = status_to_json(job, payload);
    (object["id"], object["group"]) = (json!(job.id), json!(job.group));
    object["error"] = json!(job.errors.last().map(|error| &error.message));
    object
}
