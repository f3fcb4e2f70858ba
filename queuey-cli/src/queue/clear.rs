//! `queuey queue clear`.

use std::{sync::Arc, time::SystemTime};

use clap::Args;
use queuey_core::{QueueConfig, backend::format_error_chain, control::control_name, store::QueueParts};
use queuey_ops::{Clear, ClearReport, Fleet, QueueCounts, QueueError, QueueHandle, parse_time};
use serde_json::json;

use crate::{
    Context, Exit, Failure, Result,
    fleet::{ControlLogArg, operator_name},
    output::{format_count, sanitize_line},
    selection::SelectionArgs,
    signal::unless_interrupted,
    time::format_time,
};

#[derive(Debug, Args)]
pub(crate) struct ClearArgs {
    /// The queue, such as myapp.emails
    queue: String,
    /// The cut-off: jobs that were enqueued later stay. Default: now
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<SystemTime>,
    /// Finish the unfinished clear that has this cut-off, with its own filters. `doctor` prints the command
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with_all = ["until", "SelectionArgs"])]
    finish: Option<SystemTime>,
    /// Count all waiting jobs, regardless of filters and `--until`, without reading or removing any
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    control: ControlLogArg,
    #[command(flatten)]
    selection: SelectionArgs,
}

pub(super) async fn run(args: &ClearArgs, context: &Context) -> Result<Exit> {
    context.ensure_confirmable_unless(args.dry_run, "clearing a queue")?;
    // Jobs that arrive during the prompt stay.
    let until = args.finish.or(args.until).unwrap_or_else(SystemTime::now);
    let Some(queue) = unless_interrupted(prepare(args, until, context)).await? else { return Ok(Exit::Done) };
    let options = match args.finish {
        Some(cut_off) => Clear::finish(cut_off),
        None => Clear::new().until(until).filter(args.selection.filter()),
    };
    let options = options.any_size(context.any_size);
    let progress = options.progress().clone();
    message!("if this command is aborted, the queue stays paused, and `queuey doctor` says how to finish");
    let report = context.with_progress(&progress, queue.clear_with(options)).await.map_err(failure)?;
    print_report(&report, context)?;
    Ok(match report.is_complete() {
        _ if progress.is_stopped() => Exit::Interrupted,
        true => Exit::Done,
        false => Exit::PartlyDone,
    })
}

/// Counts the jobs, and asks for confirmation. Returns `None` after a dry run.
async fn prepare(args: &ClearArgs, until: SystemTime, context: &Context) -> Result<Option<QueueHandle>> {
    let queue = open(args, context).await?;
    let counts = queue.counts().await?;
    let jobs = match args.finish {
        Some(_) => "the remaining jobs of the unfinished clear",
        None if args.selection.filter().is_empty() => "the waiting jobs",
        None => "the matching jobs",
    };
    let subject = format!("{jobs} of {}, which has in all {}", args.queue, describe(&counts));
    if !args.dry_run {
        context.confirm(&format!("Pause the queue, and permanently remove {subject}?")).await?;
        return Ok(Some(queue));
    }
    let object = json!({
        "dry_run": true, "until": format_time(until), "ready": counts.ready, "delayed": counts.delayed,
        "held": counts.held, "asleep": counts.asleep, "set_aside": counts.set_aside,
    });
    context.output.report(&format!("would remove {subject}"), &object)?;
    Ok(None)
}

async fn open(args: &ClearArgs, context: &Context) -> Result<QueueHandle> {
    let database = context.optional_database()?;
    let backend = Arc::new(context.connect_to_publish().await?);
    let log = match &args.control.log {
        Some(log) => Some(log.clone()),
        None => Fleet::log_of(&*backend, &args.queue).await?,
    };
    let mut parts = QueueParts::of(backend);
    if let Some(database) = database {
        let rows = database.survey().await?.queues.into_iter().filter(|rows| rows.queue == args.queue);
        // The rows may belong to an application on another broker.
        if let Some(other) = rows.map(|rows| rows.scope).find(|scope| scope != database.scope()) {
            let why = format!(
                "the outbox has jobs of the scope '{}': name your application's scope with `--scope`, which is '' for none",
                sanitize_line(&other)
            );
            return Err(Failure::new(Exit::Usage, why));
        }
        parts.tables = Some(database.tables_of_one_scope().await?);
        parts.scope = database.has_scope().then(|| database.scope().to_owned());
    } else {
        message!("jobs in an outbox are left out without `--database`");
    }
    let known = context.known_queues.iter().find(|known| known.name == args.queue);
    let config = known.cloned().unwrap_or_else(|| QueueConfig::new(&args.queue));
    let log = log.unwrap_or_else(|| control_name([&*args.queue]));
    Ok(QueueHandle::new(parts, config, log).management(context.management()?).by(operator_name()))
}

/// Formats the numbers of waiting jobs, such as `1,200 ready, 3 delayed`.
fn describe(counts: &QueueCounts) -> String {
    let number = |jobs: Option<u64>| jobs.map_or_else(|| "an unknown number".to_owned(), format_count);
    let mut parts =
        vec![format!("{} ready", number(counts.ready)), format!("{} delayed", number(counts.delayed))];
    for (jobs, state) in [(counts.held, "held"), (counts.asleep, "asleep"), (counts.set_aside, "set aside")] {
        if let Some(jobs @ 1..) = jobs {
            parts.push(format!("{} {state}", format_count(jobs)));
        }
    }
    parts.join(", ")
}

fn print_report(report: &ClearReport, context: &Context) -> Result<()> {
    let gaps = Vec::from_iter(report.gaps.iter().map(|gap| &gap.text));
    for gap in &gaps {
        message!("{}", sanitize_line(gap));
    }
    let until = format_time(report.until);
    let sentence = format!(
        "{} removed; jobs enqueued after {} stay",
        format_count(report.removed),
        until.as_deref().unwrap_or("the start")
    );
    let object = json!({
        "dry_run": false, "until": until, "removed": report.removed, "until_started": report.until_started,
        "complete": report.is_complete(), "gaps": gaps,
    });
    Ok(context.output.report(&sentence, &object)?)
}

fn failure(error: QueueError) -> Failure {
    let exit = match error {
        QueueError::Unchanged(error) => return error.into(),
        QueueError::Refused { .. } => Exit::Refused,
        _ => Exit::Failed,
    };
    Failure::new(exit, sanitize_line(&format_error_chain(&error)))
}
