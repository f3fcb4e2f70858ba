//! `queuey queue pause` and `resume`.

use std::{
    collections::BTreeSet,
    pin::pin,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use clap::Args;
use queuey_core::{Backend, Pause, operate::Operate};
use queuey_ops::{Fleet, Reached, possible_logs};
use queuey_rabbitmq::RabbitMqBackend;
use serde_json::json;

use super::markers;
use crate::{
    Context, Exit, Failure, Result,
    fleet::{self, ControlLogArg, operator_name},
    signal::shutdown_signal,
    time::{format_time, parse_duration},
};

#[derive(Debug, Args)]
pub(crate) struct PauseArgs {
    #[command(flatten)]
    selection: QueueSelection,
    /// The duration of the pause: 30s, 10m, 2h. Default: until resumed
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration, conflicts_with = "marker")]
    time: Option<Duration>,
    /// The reason for the pause, shown by `queuey workers`
    #[arg(long, value_name = "TEXT", default_value = "", conflicts_with = "marker")]
    why: String,
}

#[derive(Debug, Args)]
pub(crate) struct QueueSelection {
    /// The queues, such as myapp.emails
    #[arg(value_name = "QUEUE", required_unless_present = "all")]
    queues: Vec<String>,
    /// All queues that workers consume
    #[arg(long, conflicts_with = "queues")]
    all: bool,
    /// Use the marker queue QUEUE.paused, for workers with `pause_by_markers`. Needs no stream
    ///
    /// A pause waits up to 15 s for the queue's consumers to leave, and exits with 4 if some remain. Any
    /// other tool can create and delete the marker too
    #[arg(long, conflicts_with_all = ["all", "log"])]
    marker: bool,
    /// Show what would be done without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    control: ControlLogArg,
}

pub(crate) async fn pause(args: PauseArgs, context: &Context) -> Result<Exit> {
    let pause = Pause::new(operator_name(), args.why);
    let until = args.time.and_then(|time| SystemTime::now().checked_add(time));
    let millis = until.and_then(|until| until.duration_since(UNIX_EPOCH).ok()).map(|until| until.as_millis());
    let pause = match millis.and_then(|millis| u64::try_from(millis).ok()) {
        Some(millis) => pause.until_ms(millis),
        None => pause,
    };
    pause_or_resume(&args.selection, Some(&pause), context).await
}

/// The queues of a confirmed change, and the connection to their workers.
struct Plan {
    backend: Arc<RabbitMqBackend>,
    targets: Vec<(Fleet, Vec<String>)>,
    queues: Vec<String>,
}

/// Pauses the selected queues, or resumes them if `pause` is `None`, and reports how many workers did so.
pub(crate) async fn pause_or_resume(
    selection: &QueueSelection,
    pause: Option<&Pause>,
    context: &Context,
) -> Result<Exit> {
    if selection.marker {
        return markers::set(&selection.queues, pause.is_some(), selection.dry_run, context).await;
    }
    // One listener serves all steps, because a later listener would miss an earlier signal.
    let mut interrupted = pin!(shutdown_signal());
    let Plan { backend, mut targets, queues } = tokio::select! {
        biased;
        () = &mut interrupted => return Err(Failure::interrupted()),
        plan = plan(selection, pause, context) => plan?,
    };
    let (names, verb) = (queues.join(", "), verb(pause).to_lowercase());
    if selection.all {
        context.audit.record(&names);
    }
    let until = pause.and_then(Pause::until).and_then(format_time);
    if selection.dry_run {
        let object = json!({ "dry_run": true, "queues": queues, "paused": pause.is_some(), "until": until });
        context.output.report(&format!("{names} would be {verb}d"), &object)?;
        return Ok(Exit::Done);
    }
    let mut progress = "may have been sent";
    let applying = async {
        publish_change(&mut targets, pause, &backend).await?;
        progress = "was sent";
        wait_until_applied(&mut targets, pause.is_some(), &*backend).await
    };
    let Reached { workers, done, running, .. } = tokio::select! {
        biased;
        reached = applying => reached?,
        () = interrupted => {
            let outcome = format!("{names}: the request to {verb} {progress}; interrupted before the workers confirmed it");
            context.output.report_as_message(&outcome);
            return Ok(Exit::PartlyDone);
        }
    };
    let sentence = match pause {
        Some(_) => format!("paused on {done} of {workers} workers; {running} jobs still running"),
        None => format!("resumed on {done} of {workers} workers"),
    };
    let object = json!({
        "dry_run": false, "queues": queues, "paused": pause.is_some(), "until": until,
        "workers": workers, "done": done, "running": running,
    });
    context.output.report(&sentence, &object)?;
    if workers == 0 {
        message!("no worker consumes these queues now; the change applies to workers that start later");
    }
    Ok(if done == workers { Exit::Done } else { Exit::PartlyDone })
}

/// Finds the selected queues, and asks for confirmation except in a dry run. Changes nothing.
async fn plan(selection: &QueueSelection, pause: Option<&Pause>, context: &Context) -> Result<Plan> {
    let verb = verb(pause);
    context.ensure_confirmable_unless(selection.dry_run, &format!("to {} queues", verb.to_lowercase()))?;
    let backend = Arc::new(context.connect().await?);
    let targets = resolve_targets(selection, pause, context, &backend).await;
    // The broker reports an alarm only after a publish, and joining a control log publishes.
    if targets.is_err() || !selection.dry_run {
        ensure_unblocked(&*backend, "nothing was changed").await?;
    }
    let targets = targets?;
    let queues: Vec<String> = targets.iter().flat_map(|(_, queues)| queues.clone()).collect();
    if queues.is_empty() {
        return Err(Failure::new(
            Exit::Failed,
            "no worker answers, so the queues are unknown: name them, or pass `--spec`",
        ));
    }
    if !selection.dry_run {
        context.confirm(&format!("{verb} {} on all workers?", queues.join(", "))).await?;
    }
    Ok(Plan { backend, targets, queues })
}

fn verb(pause: Option<&Pause>) -> &'static str {
    if pause.is_some() { "Pause" } else { "Resume" }
}

/// Publishes the pause, or a resume if `pause` is `None`, to the control log of each target.
async fn publish_change(
    targets: &mut [(Fleet, Vec<String>)],
    pause: Option<&Pause>,
    backend: &RabbitMqBackend,
) -> Result<()> {
    for (fleet, queues) in targets {
        let changed = match pause {
            Some(pause) => fleet.pause(queues.clone(), pause.clone()).await,
            None => fleet.resume(queues.clone()).await,
        };
        if changed.is_err() {
            ensure_unblocked(backend, "the change may still apply").await?;
        }
        changed?;
    }
    Ok(())
}

/// Fails with [`Exit::NoAccess`] if the broker blocks publishers. The message includes `outcome`.
async fn ensure_unblocked(backend: &impl Backend, outcome: &str) -> Result<()> {
    let Some(reason) = backend.health().await.blocked else { return Ok(()) };
    let why = format!("the broker blocks publishers ({reason}): {outcome}; clear the alarm and try again");
    Err(Failure::new(Exit::NoAccess, why))
}

/// Waits for the workers of each fleet to apply the change, and sums the results.
async fn wait_until_applied(
    targets: &mut [(Fleet, Vec<String>)],
    is_pause: bool,
    backend: &dyn Operate,
) -> Result<Reached> {
    let mut reached = Reached::default();
    for (fleet, queues) in targets {
        let of_fleet = fleet.await_change(backend, queues, is_pause).await?;
        reached.workers += of_fleet.workers;
        reached.done += of_fleet.done;
        reached.running += of_fleet.running;
    }
    Ok(reached)
}

/// Groups the selected queues by control log, and joins each log.
async fn resolve_targets(
    selection: &QueueSelection,
    pause: Option<&Pause>,
    context: &Context,
    backend: &Arc<RabbitMqBackend>,
) -> Result<Vec<(Fleet, Vec<String>)>> {
    if selection.all {
        let mut targets = Vec::new();
        for (log, mut fleet) in fleet::join_all(context, backend, None, &selection.control).await? {
            let consumed = fleet
                .workers()
                .await?
                .into_iter()
                .flat_map(|worker| worker.queues.into_keys().chain(worker.left_alone));
            let mut queues: BTreeSet<String> = consumed.collect();
            if pause.is_none() {
                queues.extend(fleet.paused().keys().cloned());
            }
            // Include known queues, because their workers may be unable to reply right now.
            for known in &context.known_queues {
                if possible_logs(&**backend, &known.name).await?.contains(&log)
                    && backend.level(&known.name).await.is_ok()
                {
                    queues.insert(known.name.clone());
                }
            }
            targets.push((fleet, queues.into_iter().collect()));
        }
        return Ok(targets);
    }
    let mut targets: Vec<(String, Fleet, Vec<String>)> = Vec::new();
    for queue in &selection.queues {
        if pause.is_some() {
            backend.level(queue).await?;
        }
        let log = match &selection.control.log {
            Some(log) => log.clone(),
            None => Fleet::log_of(&**backend, queue).await?.unwrap_or_default(),
        };
        match targets.iter_mut().find(|(known, ..)| *known == log) {
            Some((.., queues)) => queues.push(queue.clone()),
            None => targets.push((
                log,
                fleet::join_for_queue(backend, queue, &selection.control).await?,
                vec![queue.clone()],
            )),
        }
    }
    Ok(targets.into_iter().map(|(_, fleet, queues)| (fleet, queues)).collect())
}
