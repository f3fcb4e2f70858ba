//! `queuey cancel`.

use std::{collections::BTreeMap, sync::Arc};

use clap::Args;
use queuey_core::{Error, cancel::cancel_jobs, control::control_names};
use queuey_ops::{DeadLetters, Filter};
use queuey_rabbitmq::RabbitMqBackend;
use serde_json::json;
use uuid::Uuid;

use crate::{
    Context, Exit, Failure, Result,
    fleet::{ControlLogArg, find_logs, log_for_queue},
    outbox::release_cancelled,
    output::sanitize_line,
};

#[derive(Debug, Args)]
pub(crate) struct CancelArgs {
    /// The ids of the jobs
    #[arg(value_name = "ID", required_unless_present = "tags")]
    ids: Vec<Uuid>,
    /// Cancel all jobs that were enqueued with this tag until now. Can be repeated
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// A queue whose control log is used, and whose dead letters are searched for the ids. The cancellation
    /// applies to all queues of that control log
    #[arg(long, value_name = "QUEUE")]
    queue: Option<String>,
    #[command(flatten)]
    control: ControlLogArg,
}

pub(crate) async fn run(args: &CancelArgs, context: &Context) -> Result<Exit> {
    context.ensure_confirmable("cancelling jobs")?;
    let database = context.optional_database()?.filter(|_| !args.ids.is_empty());
    let backend = Arc::new(context.connect().await?);
    let log = choose_log(args, context, &backend).await?;
    let keys = if database.is_some() { ", and free their unique keys" } else { "" };
    context.confirm(&format!("Cancel these jobs in all queues of `{log}`{keys}?")).await?;
    // The search comes second, because it can take minutes. A cancellation leaves dead letters unchanged.
    let tags: Vec<&str> = args.tags.iter().map(String::as_str).collect();
    cancel_jobs(&*backend, &log, &args.ids, &tags).await?;
    // The keys come after the cancellation, which has to work while the database is down.
    let mut holders = None;
    if let Some(database) = database {
        let warn = |failure: &Failure| {
            message!("the jobs may still hold their unique keys; repeat the command: {}", failure.why);
        };
        holders = release_cancelled(database, &args.ids).await.inspect_err(warn).ok();
    }
    let mut dead = BTreeMap::new();
    for queue in
        queues_to_search(args, context).await.iter().filter(|queue| control_names(queue).contains(&log))
    {
        match find_dead_letters(&backend, queue, &args.ids).await {
            Ok(ids) => dead.extend(ids.into_iter().map(|id| (id, queue.clone()))),
            Err(Error::NoQueue(_)) => {}
            Err(error) => message!("cannot search the dead letters of `{queue}` for the ids: {error}"),
        }
    }
    let exit = report(args, &dead, holders.as_deref(), context)?;
    Ok(if exit == Exit::Done && database.is_some() && holders.is_none() { Exit::PartlyDone } else { exit })
}

/// Returns the only control log that fits, because several applications may use the same tag.
async fn choose_log(args: &CancelArgs, context: &Context, backend: &Arc<RabbitMqBackend>) -> Result<String> {
    if let Some(queue) = &args.queue {
        return log_for_queue(backend, queue, &args.control).await;
    }
    match &Vec::from_iter(find_logs(context, backend, &args.control).await?)[..] {
        [log] => Ok(log.clone()),
        logs => {
            Err(Failure::new(Exit::Usage, format!("choose a control log with `--log`: {}", logs.join(", "))))
        }
    }
}

async fn queues_to_search(args: &CancelArgs, context: &Context) -> Vec<String> {
    match &args.queue {
        _ if args.ids.is_empty() => Vec::new(),
        Some(queue) => vec![queue.clone()],
        None => context.queues_with_dead_letters().await.unwrap_or_else(|_| {
            message!("cannot check if the jobs are dead letters: give `--queue`, `--spec` or `--mgmt-url`");
            Vec::new()
        }),
    }
}

async fn find_dead_letters(
    backend: &Arc<RabbitMqBackend>,
    queue: &str,
    ids: &[Uuid],
) -> Result<Vec<Uuid>, Error> {
    let filter = ids.iter().copied().fold(Filter::new(), Filter::id);
    let mut scan = DeadLetters::open(backend, queue).await?.scan(filter, u64::MAX).await?;
    let mut found = Vec::new();
    while let Some(dead) = scan.next().await? {
        found.extend(dead.id);
    }
    if scan.unseen() > 0 {
        message!("the search for the ids skipped {} dead letters of `{queue}`", scan.unseen());
    }
    scan.end().await;
    Ok(found)
}

/// Prints a line for each id and tag. `dead` has the queue of each id that is a dead letter. `holders` has the
/// jobs that keep a unique key, and is `None` if they are unknown.
fn report(
    args: &CancelArgs,
    dead: &BTreeMap<Uuid, String>,
    holders: Option<&[Uuid]>,
    context: &Context,
) -> Result<Exit> {
    for id in &args.ids {
        let queue = dead.get(id);
        let mut text = match queue {
            Some(queue) => {
                format!("{id} is a dead letter of `{queue}` and can't be cancelled; see `queuey dead rm`")
            }
            None => format!("{id} is cancelled, unless it has already finished"),
        };
        let mut object = json!({ "id": id, "cancelled": queue.is_none(), "dead_letter_of": queue });
        if let Some(holds_key) = holders.map(|ids| ids.contains(id)) {
            object["holds_key"] = holds_key.into();
            text += match holds_key {
                true => "; it keeps its unique key, which `queuey outbox release --job` frees",
                false => "; it holds no unique key now",
            };
        }
        context.output.report(&sanitize_line(&text), &object)?;
    }
    for tag in &args.tags {
        let text = format!("the unfinished jobs with the tag `{tag}` are cancelled");
        context.output.report(&sanitize_line(&text), &json!({ "tag": tag, "cancelled": true }))?;
    }
    let are_all_dead = args.tags.is_empty() && args.ids.iter().all(|id| dead.contains_key(id));
    Ok(match dead.len() {
        0 => Exit::Done,
        _ if are_all_dead => Exit::Failed,
        _ => Exit::PartlyDone,
    })
}
