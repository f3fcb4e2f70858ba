//! `queuey rate-keys`.

use std::sync::Arc;

use clap::{Args, Subcommand};
use queuey_core::control::PausedKey;
use queuey_ops::{JobSearch, paused_keys};
use serde_json::{Value, json};

use crate::{
    Context, Exit, Failure, Result,
    fleet::{self, ControlLogArg},
    job::{describe_silent_workers, print_gaps},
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
    /// Ends the pause of a key. Its deferred jobs keep their due times, which `queuey delayed run` can end
    Resume {
        /// The name of the job type. '' selects the keys that an earlier version has paused
        #[arg(value_name = "TYPE")]
        job_type: String,
        /// The key. Leave it out for a job type without `rate_by` or `breaker_by`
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

pub(crate) async fn run(args: &RateKeysArgs, context: &Context) -> Result<Exit> {
    let workers =
        args.command.as_ref().map_or(&args.workers, |RateKeysCommand::Resume { workers, .. }| workers);
    let queue = workers.queue.as_ref().or(args.workers.queue.as_ref());
    let backend = Arc::new(context.connect().await?);
    let mut fleets = fleet::join_all(context, &backend, queue.map(String::as_str), &workers.control).await?;
    let mut search = JobSearch::default();
    let mut found = Vec::new();
    for (index, (_, fleet)) in fleets.iter_mut().enumerate() {
        let reports = fleet::await_replies(&backend, fleet.workers()).await?;
        found.extend(paused_keys(&reports).into_iter().map(|(queue, pause)| (index, queue, pause)));
        search.workers.extend(reports);
    }
    found.retain(|(_, own, _)| queue.is_none_or(|queue| queue == own));
    let logs = Vec::from_iter(fleets.iter().map(|(log, _)| log.clone()));
    search.gaps = describe_silent_workers(&backend, &logs, &[], &search).await;
    if search.workers.is_empty() {
        search.gaps.push("no worker answers, and only workers know the paused keys".to_owned());
    }
    print_gaps(&search.gaps);
    let mut exit = if search.gaps.is_empty() { Exit::Done } else { Exit::PartlyDone };

    let Some(RateKeysCommand::Resume { job_type, key, .. }) = &args.command else {
        if found.is_empty() {
            message!("no worker reports a paused key");
        }
        context.output.list(&COLUMNS, found.iter().map(|(_, queue, pause)| to_json(queue, pause)))?;
        return Ok(exit);
    };
    let name = sanitize_line(&if key.is_empty() {
        job_type.clone()
    } else {
        format!("the key '{key}' of {job_type}")
    });
    found.retain(|(.., pause)| pause.job_type == *job_type && pause.key == *key);
    if found.is_empty() {
        return Err(Failure::new(
            Exit::Failed,
            format!("no worker reports a pause of {name}; see `queuey rate-keys`"),
        ));
    }
    context.ensure_confirmable("resuming a key")?;
    for (index, queue, pause) in found {
        context.confirm(&format!("Resume {name} on {queue}?")).await?;
        let is_resumed = fleets[index].1.resume_key(&queue, &pause).await?;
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

fn to_json(queue: &str, pause: &PausedKey) -> Value {
    json!({
        "queue": queue, "type": pause.job_type, "key": pause.key, "reason": pause.reason,
        "since": format_epoch_ms(pause.since_ms), "until": format_epoch_ms(pause.until_ms),
        "wait_ms": pause.wait_ms,
    })
}
