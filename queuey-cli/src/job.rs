//! `queuey job`, and the search that `queuey cancel` shares.

use std::{collections::BTreeMap, sync::Arc};

use clap::Args;
use queuey_core::{
    Error,
    backend::now_ms,
    control::{JobQuery, JobReport},
    outbox::{FinishedJob, OutboxTables, RowState, StoredRow},
};
use queuey_ops::{
    DeadLetters, Filter, JobSearch, StoredStatus, Whereabouts, dead_job, find_outbox_row, parse_job_id,
    survey::{FoundJob, JobPlaces, Session, Sources},
};
use queuey_rabbitmq::RabbitMqBackend;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::{
    Context, Exit, Failure, Result,
    database::database_failure,
    dead::format_details,
    delayed::{list::keep_uncancelled, scan::Scanned},
    fleet::{ControlLogArg, find_logs, log_for_queue, operator_name},
    output::sanitize_line,
    signal::unless_interrupted,
    stored_status::{
        errors_to_json, format_group, format_key, format_status, format_waits, group_to_json, key_to_json,
        status_to_json, wait_to_json,
    },
    time::format_epoch_ms,
};

#[derive(Debug, Args)]
pub(crate) struct JobArgs {
    /// The id of the job, or of a group
    ///
    /// The command exits with 4 if the job is unknown and the search has missed a place, such as a frozen
    /// worker. Without `--queue`, a cancelled tag shows only once a worker has the job
    #[arg(value_name = "ID", value_parser = parse_job_id)]
    id: Uuid,
    /// Search only this queue, including its delayed jobs. Default: the workers and dead letters of all queues, which
    /// needs `--spec` or the management API
    #[arg(long, value_name = "QUEUE")]
    queue: Option<String>,
    /// Also show the stored answer and the values of the signals of a tracked job, which may contain sensitive data
    #[arg(long)]
    payload: bool,
    #[command(flatten)]
    control: ControlLogArg,
}

pub(crate) async fn run(args: &JobArgs, context: &Context) -> Result<Exit> {
    let searching = async { FoundJob::search(args.id, &mut Places::open(args, context).await?).await };
    let mut found = unless_interrupted(searching).await?;
    if let Some(row) = &found.row {
        let reason = match (row.state, found.stored.describe_key_pause(now_ms())) {
            (RowState::Held, Some(pause)) => format!(", and {pause}"),
            (RowState::Held, None) => ", and waits for a place of its key".to_owned(),
            (RowState::Asleep, _) => ", and waits for a signal".to_owned(),
            _ => String::new(),
        };
        found.whereabouts.summary = format!("is in the outbox{reason}; see `queuey outbox show {}`", row.row);
    }
    if let Some(queue) = &args.queue
        && found.is_unknown()
    {
        search_delayed(&mut found, queue, context).await?;
    }
    print(&found, args.payload, context)?;
    let may_be_missed = found.is_unknown() && !found.gaps.is_empty();
    Ok(if found.lacks_broker || may_be_missed { Exit::PartlyDone } else { Exit::Done })
}

/// The connections of one search. The broker's is opened only for a job, so that a group needs none.
struct Places<'a> {
    args: &'a JobArgs,
    context: &'a Context,
    /// The tables of `--database`, or the failure of the connection.
    tables: Option<Result<Arc<dyn OutboxTables>>>,
    backend: Option<Arc<RabbitMqBackend>>,
    /// The control logs that were asked.
    logs: Vec<String>,
}

impl<'a> Places<'a> {
    async fn open(args: &'a JobArgs, context: &'a Context) -> Result<Self> {
        let tables = match context.optional_database()? {
            Some(database) => Some(database.tables().await),
            None => None,
        };
        Ok(Places { args, context, tables, backend: None, logs: Vec::new() })
    }

    async fn backend(&mut self) -> Result<Arc<RabbitMqBackend>> {
        match &self.backend {
            Some(backend) => Ok(backend.clone()),
            None => Ok(self.backend.insert(Arc::new(self.context.connect().await?)).clone()),
        }
    }

    fn tables(&self) -> Result<Option<&dyn OutboxTables>, String> {
        match &self.tables {
            None => Ok(None),
            Some(Ok(tables)) => Ok(Some(&**tables)),
            Some(Err(failure)) => Err(failure.why.clone()),
        }
    }
}

impl JobPlaces for Places<'_> {
    type Failure = Failure;

    fn describe(failure: &Failure) -> &str {
        &failure.why
    }

    async fn status(&mut self) -> Result<StoredStatus, String> {
        let Some(tables) = self.tables()? else { return Ok(StoredStatus::default()) };
        StoredStatus::read(tables, self.args.id).await.map_err(|error| database_failure(error).why)
    }

    async fn ask_workers(&mut self) -> Result<JobSearch> {
        let backend = self.backend().await?;
        let logs = match &self.args.queue {
            Some(queue) => log_for_queue(&backend, queue, &self.args.control).await.map(|log| vec![log]),
            None => find_logs(self.context, &backend, &self.args.control).await.map(Vec::from_iter),
        };
        match logs {
            Ok(logs) => self.logs = logs,
            Err(failure) => return Ok(with_gap(format!("no worker was asked: {}", failure.why))),
        }
        Ok(ask_workers(&backend, &self.logs, &JobQuery::of(&[self.args.id], &[])).await)
    }

    async fn dead_letter(&mut self, replies: &mut JobSearch) -> Result<Option<JobReport>> {
        let backend = self.backend().await?;
        let JobArgs { id, queue, control, .. } = self.args;
        let queues = queues_to_search(queue.as_deref(), control.log.as_deref(), self.context, replies).await;
        let silent = describe_silent_workers(&backend, &self.logs, &queues, replies).await;
        replies.gaps.extend(silent);
        Ok(find_dead_letters(&backend, &queues, &[*id], replies, self.context).await.remove(id))
    }

    async fn outbox_row(&mut self, _: &StoredStatus) -> Result<Option<StoredRow>, String> {
        let Some(tables) = self.tables()? else { return Ok(None) };
        find_outbox_row(tables, self.args.id).await.map_err(|error| database_failure(error).why)
    }

    async fn mark(&mut self) -> Result<Option<FinishedJob>, String> {
        // Two gaps name a failed connection already.
        let Ok(Some(tables)) = self.tables() else { return Ok(None) };
        tables.finished_job(self.args.id).await.map_err(|error| database_failure(error).why)
    }
}

/// Scans the delayed jobs of a queue. Only a signal fails it. Its gaps are printed, but don't change the exit code,
/// because `unknown` always allows that the job is on the broker.
async fn search_delayed(found: &mut FoundJob, queue: &str, context: &Context) -> Result<()> {
    let mut delayed = None;
    let filter = Filter::new().id(found.whereabouts.id);
    match Scanned::of(queue, &filter, context, |job| keep_uncancelled(&mut delayed, job)).await {
        Err(failure) if failure.exit == Exit::Interrupted => return Err(failure),
        Err(failure) => message!("the delayed jobs were not searched: {}", failure.why),
        Ok(scanned) if scanned.exit == Exit::Done && found.gaps.is_empty() => {
            found.whereabouts.summary = format!(
                "is in no worker, and is neither delayed nor dead in `{queue}`. It may be ready on the broker, it may \
                 have finished a while ago, or the id is wrong"
            );
        }
        Ok(_) => {}
    }
    if let Some(job) = delayed {
        found.add_delayed(job.whereabouts(now_ms()));
    }
    Ok(())
}

fn print(found: &FoundJob, payload: bool, context: &Context) -> Result<()> {
    let FoundJob { whereabouts, stored, gaps, .. } = found;
    let mut object = whereabouts_to_json(whereabouts);
    let is_group = stored.as_group().is_some();
    let subject = if is_group { "group" } else { "job" };
    let summary = found.summary();
    let parts = [
        Some(sanitize_line(&format!("{subject} {} {summary}", whereabouts.id))),
        (!is_group && !found.is_superseded()).then(|| format_details(&object)),
        stored.job.as_ref().map(|job| format_status(job, payload)),
        (!stored.waits.is_empty()).then(|| format_waits(&stored.waits, payload)),
        stored.held_by.as_ref().map(format_key),
        stored.group.as_ref().map(format_group),
    ];
    object["id"] = json!(whereabouts.id);
    object["summary"] = json!(summary);
    object["gaps"] = json!(gaps);
    object["status"] = stored.job.as_ref().map(|job| status_to_json(job, payload)).into();
    object["group"] = stored.group.as_ref().map(group_to_json).into();
    if let Some(key) = &stored.held_by {
        object["held_by"] = key_to_json(key);
    }
    if !stored.waits.is_empty() {
        object["waits"] = stored.waits.iter().map(|wait| wait_to_json(wait, payload)).collect();
    }
    context.output.report(&Vec::from_iter(parts.into_iter().flatten()).join("\n"), &object)?;
    print_gaps(gaps);
    Ok(())
}

/// Asks the workers on `logs`. A log that fails becomes a gap.
pub(crate) async fn ask_workers(
    backend: &Arc<RabbitMqBackend>,
    logs: &[String],
    query: &JobQuery,
) -> JobSearch {
    let session = Session::of_command(&operator_name());
    Sources { backend: &**backend, management: None, known: &[], session: &session }
        .ask_for_jobs(logs, query)
        .await
}

/// Describes the consumers that are missing from `replies`.
pub(crate) async fn describe_silent_workers(
    backend: &Arc<RabbitMqBackend>,
    logs: &[String],
    queues: &[String],
    replies: &JobSearch,
) -> Vec<String> {
    let describe = async |workers| {
        let mut search = JobSearch::default();
        search.workers = workers;
        search.note_silent_workers(&**backend, queues).await;
        search.gaps
    };
    if describe(replies.workers.clone()).await.is_empty() {
        return Vec::new();
    }
    // A worker may have started, or changed its prefetch, since the first question.
    describe(ask_workers(backend, logs, &JobQuery::of(&[], &[])).await.workers).await
}

fn with_gap(gap: String) -> JobSearch {
    let mut search = JobSearch::default();
    search.gaps.push(gap);
    search
}

/// Returns `queue`, or else all queues with dead letters that may use the control log `log`.
pub(crate) async fn queues_to_search(
    queue: Option<&str>,
    log: Option<&str>,
    context: &Context,
    search: &mut JobSearch,
) -> Vec<String> {
    if let Some(queue) = queue {
        return vec![queue.to_owned()];
    }
    let mut queues = context.queues_with_dead_letters().await.unwrap_or_else(|_| {
        let gap = "only the queues of running workers were searched for dead letters: give `--queue`, `--spec` or `--mgmt-url`";
        search.gaps.push(gap.to_owned());
        search.workers.iter().flat_map(|worker| worker.queues.keys().cloned()).collect()
    });
    queues.retain(|queue| log.is_none_or(|log| crate::fleet::may_use_log(queue, log, &search.workers)));
    queues.sort();
    queues.dedup();
    queues
}

/// Returns the last dead letter of each id that has one. A queue that can't be read to its end becomes a gap.
pub(crate) async fn find_dead_letters(
    backend: &Arc<RabbitMqBackend>,
    queues: &[String],
    ids: &[Uuid],
    search: &mut JobSearch,
    context: &Context,
) -> BTreeMap<Uuid, JobReport> {
    let mut found = BTreeMap::new();
    for queue in queues {
        let scanning = async {
            let filter = ids.iter().copied().fold(Filter::new(), Filter::id);
            let letters = context.within_memory(DeadLetters::open(backend, queue).await?).await?;
            let mut scan = letters.scan(filter, u64::MAX).await?;
            while let Some(letter) = scan.next_letter().await? {
                let mut job = dead_job(&letter);
                job.queue.clone_from(queue);
                found.extend(letter.info.id.map(|id| (id, job)));
            }
            let unseen = scan.unseen();
            scan.end().await;
            Ok(unseen)
        };
        match scanning.await {
            Ok(0) | Err(Error::NoQueue(_)) => {}
            Ok(unseen) => search.gaps.push(format!("the search skipped {unseen} dead letters of `{queue}`")),
            Err(error) => search.gaps.push(format!("cannot search the dead letters of `{queue}`: {error}")),
        }
    }
    found
}

fn whereabouts_to_json(found: &Whereabouts) -> Value {
    let time = |ms: Option<u64>| format_epoch_ms(ms?);
    json!({
        "type": found.job_type, "queue": found.queue, "state": found.state, "attempt": found.attempt, "key": found.key,
        "redeliveries": found.redeliveries, "worker": found.worker, "since": time(found.since_ms), "due": time(found.due_ms),
        "cancelled_at": time(found.cancelled_ms), "error": found.error,
        "earlier_errors": errors_to_json(&found.earlier_errors),
    })
}

pub(crate) fn print_gaps(gaps: &[String]) {
    for gap in gaps {
        message!("{}", sanitize_line(gap));
    }
}
