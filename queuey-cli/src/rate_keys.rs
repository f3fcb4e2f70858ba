//! `queuey rate-keys`.

use std::sync::Arc;

use clap::{Args, Subcommand};
use queuey_core::{control::PausedKey, outbox::LimitedKey};
use queuey_ops::{Fleet, JobSearch, paused_keys};
use serde_json::{Value, json};

use crate::{
    Context, Exit, Failure, Result,
    database::{Database, database_failure},
    fleet::{self, ControlLogArg},
    job::{describe_silent_workers, print_gaps},
    outbox::{ensure_one_scope, unless_empty},
    output::sanitize_line,
    time::format_epoch_ms,
};

const COLUMNS: [&str; 7] = ["queue", "type", "key", "since", "until", "reason", "wait_ms"];

#[derive(Debug, Args)]
pub(crate) struct RateKeysArgs {
    #[command(subcommand)]
    command: Option<RateKeysCommand>,
    #[command(flatten)]
    workers: WorkerArgs,
}

#[derive(Debug, Subcommand)]
enum RateKeysCommand {
    /// Ends the pause of a key. Its held jobs start at once. Deferred jobs keep their due times, which `queuey delayed run` can end
    Resume {
        /// The name of the job type, or of its concurrency group. '' selects the keys that an earlier version has paused
        #[arg(value_name = "TYPE")]
        job_type: String,
        /// The key. Leave it out for a job type without `rate_by`, `concurrency_by` or `breaker_by`
        #[arg(default_value = "", hide_default_value = true, allow_negative_numbers = true)]
        key: String,
        #[command(flatten)]
        workers: WorkerArgs,
    },
}

#[derive(Debug, Args)]
struct WorkerArgs {
    /// Only the keys of this queue. Default: all queues, which needs `--spec`, `--log` or the management API
    #[arg(long, value_name = "QUEUE")]
    queue: Option<String>,
    #[command(flatten)]
    control: ControlLogArg,
}

/// The pauses that workers report.
#[derive(Default)]
struct Reported {
    fleets: Vec<Fleet>,
    /// Each pause with the index of its fleet, and its queue.
    pauses: Vec<(usize, String, PausedKey)>,
    /// Sentences about the workers whose pauses are missing.
    gaps: Vec<String>,
}

/// The paused keys of all sources.
struct Pauses {
    reported: Reported,
    /// The paused keys of a concurrency.
    stored: Vec<LimitedKey>,
    /// The reason why the database's keys are missing, if they are.
    unread: Option<String>,
}

pub(crate) async fn run(args: &RateKeysArgs, context: &Context) -> Result<Exit> {
    let workers =
        args.command.as_ref().map_or(&args.workers, |RateKeysCommand::Resume { workers, .. }| workers);
    let queue = workers.queue.as_deref().or(args.workers.queue.as_deref());
    let name =
        args.command.as_ref().map(|RateKeysCommand::Resume { job_type, key, .. }| (&**job_type, &**key));
    let (stored, unread) = match context.optional_database()? {
        None => (Vec::new(), None),
        Some(database) => match read_stored(database, queue, name).await {
            Ok(keys) => (keys, None),
            Err(failure) => {
                (Vec::new(), Some(format!("the keys of a concurrency are missing: {}", failure.why)))
            }
        },
    };
    let reported = match ask_workers(queue, &workers.control, context).await {
        Err(failure) if !stored.is_empty() => {
            Reported { gaps: vec![format!("no worker was asked: {}", failure.why)], ..Reported::default() }
        }
        reported => reported?,
    };
    let pauses = Pauses { reported, stored, unread };
    match name {
        None => list(&pauses, context),
        Some(name) => resume(pauses, name, context).await,
    }
}

/// Returns the paused keys of the queue's set, or of all sets. `name` selects a group and a key.
async fn read_stored(
    database: &Database,
    queue: Option<&str>,
    name: Option<(&str, &str)>,
) -> Result<Vec<LimitedKey>> {
    let mut keys = match name {
        None => database.survey().await?.keys,
        Some((group, key)) => {
            database.tables().await?.limited_keys(Some(group), key).await.map_err(database_failure)?
        }
    };
    let is_of_queue =
        |set: &str| set.is_empty() || queue.is_none_or(|queue| queue.starts_with(&format!("{set}.")));
    keys.retain(|key| key.pause.is_some() && is_of_queue(&key.set));
    Ok(keys)
}

async fn ask_workers(queue: Option<&str>, control: &ControlLogArg, context: &Context) -> Result<Reported> {
    let backend = Arc::new(context.connect().await?);
    let (logs, mut fleets): (Vec<_>, Vec<_>) =
        fleet::join_all(context, &backend, queue, control).await?.into_iter().unzip();
    let mut search = JobSearch::default();
    let mut pauses = Vec::new();
    for (index, fleet) in fleets.iter_mut().enumerate() {
        let reports = fleet::await_replies(&backend, fleet.workers()).await?;
        pauses.extend(paused_keys(&reports).into_iter().map(|(queue, pause)| (index, queue, pause)));
        search.workers.extend(reports);
    }
    pauses.retain(|(_, own, _)| queue.is_none_or(|queue| queue == own));
    let mut gaps = describe_silent_workers(&backend, &logs, &[], &search).await;
    if search.workers.is_empty() {
        gaps.push("no worker answers, and only workers know the paused rate keys".to_owned());
    }
    Ok(Reported { fleets, pauses, gaps })
}

fn list(pauses: &Pauses, context: &Context) -> Result<Exit> {
    let exit = pauses.print_gaps();
    let reported = pauses.reported.pauses.iter().map(|(_, queue, pause)| to_json(queue, pause));
    let rows = Vec::from_iter(reported.chain(pauses.stored.iter().filter_map(stored_to_json)));
    let has_database = context.optional_database()?.is_some();
    if rows.is_empty() {
        let database =
            if has_database && pauses.unread.is_none() { ", and the database has none" } else { "" };
        message!("no worker reports a paused key{database}");
    }
    let columns = if has_database { [&COLUMNS[..], &["held"]].concat() } else { COLUMNS.to_vec() };
    context.output.list(&columns, rows)?;
    Ok(exit)
}

async fn resume(mut pauses: Pauses, (job_type, key): (&str, &str), context: &Context) -> Result<Exit> {
    let name = sanitize_line(&if key.is_empty() {
        job_type.to_owned()
    } else {
        format!("the key '{key}' of {job_type}")
    });
    pauses.reported.pauses.retain(|(.., pause)| pause.job_type == job_type && pause.key == key);
    // No worker takes part in a pause that the database has.
    let needs_workers = pauses.stored.is_empty() || !pauses.reported.pauses.is_empty();
    let mut exit = if needs_workers { pauses.print_gaps() } else { Exit::Done };
    let Pauses { reported: Reported { mut fleets, pauses, .. }, stored, .. } = pauses;
    if pauses.is_empty() && stored.is_empty() {
        return Err(Failure::new(Exit::Failed, format!("found no pause of {name}; see `queuey rate-keys`")));
    }
    ensure_one_scope(&stored.iter().map(|key| key.scope.clone()).collect())?;
    context.ensure_confirmable("resuming a key")?;
    for key in &stored {
        resume_stored(key, &name, context).await?;
    }
    for (index, queue, pause) in pauses {
        context.confirm(&format!("Resume {name} on {queue}?")).await?;
        let is_resumed = fleets[index].resume_key(&queue, &pause).await?;
        let sentence = if is_resumed {
            format!(
                "{name} is resumed; `queuey delayed run {queue} --deferrals` with a filter starts its deferred jobs now"
            )
        } else {
            exit = Exit::PartlyDone;
            format!("the workers have not confirmed that {name} is resumed; see `queuey rate-keys`")
        };
        context.output.report(
            &sentence,
            &json!({ "queue": queue, "type": job_type, "key": key, "resumed": is_resumed }),
        )?;
    }
    Ok(exit)
}

async fn resume_stored(key: &LimitedKey, name: &str, context: &Context) -> Result<()> {
    let place = if key.set.is_empty() {
        String::new()
    } else {
        format!(" on the queues of {}", sanitize_line(&key.set))
    };
    context.confirm(&format!("Resume {name}{place}?")).await?;
    let was_paused = context.database()?.tables().await?.resume_key(key).await.map_err(database_failure)?;
    let sentence = match (was_paused, key.limit) {
        (false, _) => format!("the pause of {name} has ended meanwhile"),
        (true, 0) => {
            format!("{name} is resumed, but its jobs wait until `queuey outbox limit` raises its limit of 0")
        }
        (true, _) => format!("{name} is resumed, and its held jobs start now"),
    };
    let object = json!({ "queue": null, "type": key.group, "key": key.key, "resumed": true });
    Ok(context.output.report(&sentence, &object)?)
}

impl Pauses {
    /// Prints the sources that are missing, and returns the exit code for that.
    fn print_gaps(&self) -> Exit {
        let gaps = [&self.reported.gaps, self.unread.as_slice()].concat();
        print_gaps(&gaps);
        if gaps.is_empty() { Exit::Done } else { Exit::PartlyDone }
    }
}

fn to_json(queue: &str, pause: &PausedKey) -> Value {
    json!({
        "queue": queue, "type": pause.job_type, "key": pause.key, "reason": pause.reason,
        "since": format_epoch_ms(pause.since_ms), "until": format_epoch_ms(pause.until_ms),
        "wait_ms": pause.wait_ms,
    })
}

/// Returns `None` for a key without a pause.
fn stored_to_json(key: &LimitedKey) -> Option<Value> {
    let pause = key.pause.as_ref()?;
    Some(json!({
        "queue": null, "type": key.group, "key": key.key, "reason": pause.reason,
        "since": null, "until": format_epoch_ms(pause.until_ms),
        "wait_ms": key.waited.map(|waited| waited.as_millis() as u64), "held": key.held,
        "set": unless_empty(&key.set), "scope": unless_empty(&key.scope),
    }))
}
