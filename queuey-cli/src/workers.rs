//! `queuey workers` and `queuey worker`.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use clap::{Args, Subcommand};
use queuey_core::{
    backend::now_ms,
    control::{QueueReport, WorkerReport},
    observe::StallReason,
};
use queuey_ops::format_duration;
use serde_json::{Value, json};

use crate::{
    Context, Exit, Failure, Result,
    fleet::{self, ControlLogArg},
    stats::show_if_blocked,
};

/// Time limit for a worker to begin its shutdown.
const DRAIN_START_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct WorkersArgs {
    /// List the workers on the control log of this queue, such as myapp.emails. Default: all workers, which
    /// needs `--spec`, `--log` or the management API
    queue: Option<String>,
    #[command(flatten)]
    control: ControlLogArg,
}

#[derive(Debug, Subcommand)]
pub(crate) enum WorkerCommand {
    /// Shuts a worker down gracefully, as SIGTERM does. Running jobs may finish, and the rest are requeued
    Drain {
        /// The worker id, as shown by `queuey workers`
        id: String,
        /// Show what would be done without changing anything
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        control: ControlLogArg,
    },
}

pub(crate) async fn list(args: &WorkersArgs, context: &Context) -> Result<Exit> {
    const COLUMNS: [&str; 8] = ["id", "host", "pid", "version", "slots", "running", "oldest", "queues"];
    let backend = Arc::new(context.connect().await?);
    let request = async {
        let mut fleets = fleet::join_all(context, &backend, args.queue.as_deref(), &args.control).await?;
        fleet::worker_reports(&mut fleets).await
    };
    let workers = match fleet::await_replies(&backend, request).await {
        Ok(workers) => workers,
        Err(Failure { exit, why }) => {
            let failure = Failure::new(exit, format!("{why}; `queuey stats` shows what the broker knows"));
            return show_if_blocked(&backend, failure, args.queue.as_deref(), context).await;
        }
    };
    for worker in &workers {
        context.output.row_with(&COLUMNS, &worker_to_json(worker), |object| {
            object["oldest"] = worker.oldest_ms.map(format_duration).into();
            let names = worker.queues.keys().cloned().collect::<Vec<_>>().join(", ");
            let pauses = worker.queues.iter().filter_map(|(name, queue)| {
                Some(format!("{name} is {}", queue.paused.as_ref()?.told(now_ms())))
            });
            let stalls = worker
                .queues
                .iter()
                .filter_map(|(name, queue)| Some(format!("{name} stands still ({})", stall_reason(queue)?)));
            object["queues"] =
                [names].into_iter().chain(pauses).chain(stalls).collect::<Vec<_>>().join("; ").into();
        })?;
    }
    context.output.finish_table(&COLUMNS)?;
    if workers.is_empty() {
        message!("no worker answers");
    }
    Ok(Exit::Done)
}

fn worker_to_json(worker: &WorkerReport) -> Value {
    let queues = worker.queues.iter().map(|(name, queue)| {
        let pause = queue.paused.as_ref();
        json!({
            "name": name, "running": queue.running, "succeeded": queue.succeeded, "failed": queue.failed,
            "latency_ms": queue.latency_ms, "paused": pause.is_some(),
            "paused_by": pause.map(|pause| &pause.by), "paused_why": pause.map(|pause| &pause.why),
            "stall_reason": stall_reason(queue),
        })
    });
    json!({
        "id": worker.id, "host": worker.host, "pid": worker.pid, "version": worker.version, "slots": worker.slots,
        "running": worker.running, "oldest_ms": worker.oldest_ms, "drains": worker.drains,
        "queues": queues.collect::<Vec<_>>(),
    })
}

/// Returns the label of the reason why a queue stands still. `None` if it moves, or if only its rate holds jobs back.
fn stall_reason(queue: &QueueReport) -> Option<&str> {
    queue.stall.as_deref().filter(|reason| *reason != StallReason::Rate.as_str())
}

pub(crate) async fn run(command: WorkerCommand, context: &Context) -> Result<Exit> {
    let WorkerCommand::Drain { id, dry_run, control } = command;
    context.ensure_confirmable_unless(dry_run, "to shut a worker down")?;
    let backend = Arc::new(context.connect().await?);
    for (_, mut fleet) in fleet::join_all(context, &backend, None, &control).await? {
        let reports = fleet.workers().await?;
        let Some(worker) = reports.iter().find(|worker| worker.id == id) else {
            continue;
        };
        let description =
            format!("{id} ({}, process {}), which runs {} jobs", worker.host, worker.pid, worker.running);
        if dry_run {
            let object = json!({ "dry_run": true, "id": id });
            context.output.report(&format!("{description}, would shut down"), &object)?;
            return Ok(Exit::Done);
        }
        let queues = Vec::from_iter(worker.queues.keys().cloned());
        let silent =
            async |reports: &[WorkerReport]| queuey_ops::count_silent(&*backend, &queues, reports).await.ok();
        let silent_before = silent(&reports).await;
        context.confirm(&format!("Shut down worker {description}?")).await?;
        fleet.drain(&id).await?;
        let (started, mut drains) = (Instant::now(), false);
        while !drains && started.elapsed() < DRAIN_START_TIMEOUT {
            let reports = fleet.workers().await?;
            drains = match reports.iter().find(|worker| worker.id == id) {
                Some(worker) => worker.drains,
                // A worker that has exited sends no report. Neither does a frozen one, but that keeps its consumers.
                None => silent(&reports).await <= silent_before,
            };
        }
        let pending = "was asked to shut down but has not started to; check `queuey workers`";
        let sentence = format!("worker {id} {}", if drains { "shuts down" } else { pending });
        context.output.report(&sentence, &json!({ "dry_run": false, "id": id, "drains": drains }))?;
        return Ok(if drains { Exit::Done } else { Exit::PartlyDone });
    }
    Err(Failure::new(
        Exit::Failed,
        format!(
            "no worker {id} answers: it has ended or is frozen, or the id is wrong; see `queuey workers`"
        ),
    ))
}
