//! `queuey workers` and `queuey worker`.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use clap::{Args, Subcommand};
use queuey_core::{__private::now_ms, control::WorkerReport};
use serde_json::{Value, json};

use crate::{
    context::Access,
    exit::{Exit, Failure},
    fleet::{self, Of},
    output::Output,
    prompt,
    stats::show_if_blocked,
    time::short,
};

/// How long a worker may take to begin its shutdown.
const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct Workers {
    /// Those that hear of this queue, such as myapp.emails. Without it all that can be found, which takes `--spec`, `--log` or
    /// the management API
    queue: Option<String>,
    #[command(flatten)]
    of: Of,
}

#[derive(Debug, Subcommand)]
pub(crate) enum WorkerCommand {
    /// Shuts one worker down, as SIGTERM does: its jobs may finish, and the rest goes to others
    Drain {
        /// Its id, as `queuey workers` shows it
        id: String,
        /// Only say what would be done
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        of: Of,
    },
}

pub(crate) async fn list(wish: &Workers, access: &Access, output: &Output) -> Result<Exit, Failure> {
    const HEADS: [&str; 8] = ["id", "host", "pid", "version", "slots", "running", "oldest", "queues"];
    let backend = Arc::new(access.connect().await?);
    let asking = async {
        let mut fleets = match &wish.queue {
            Some(queue) => vec![(String::new(), fleet::of_queue(&backend, queue, &wish.of).await?)],
            None => fleet::all(access, &backend, &wish.of).await?,
        };
        fleet::reports(&mut fleets).await
    };
    let workers = match fleet::answered(&backend, asking).await {
        Ok(workers) => workers,
        Err(Failure { exit, why }) => {
            let failure = Failure::new(exit, format!("{why}; `queuey stats` shows what the broker knows"));
            return show_if_blocked(&backend, failure, wish.queue.as_deref(), access, output).await;
        }
    };
    for worker in &workers {
        output.row_with(&HEADS, &object(worker), |object| {
            object["oldest"] = worker.oldest_ms.map(|millis| short(Duration::from_millis(millis))).into();
            let names = worker.queues.keys().cloned().collect::<Vec<_>>().join(", ");
            let pauses = worker.queues.iter().filter_map(|(name, queue)| {
                Some(format!("{name} is {}", queue.paused.as_ref()?.told(now_ms())))
            });
            object["queues"] = [names].into_iter().chain(pauses).collect::<Vec<_>>().join("; ").into();
        })?;
    }
    output.end(&HEADS)?;
    if workers.is_empty() {
        output.say("no worker answers");
    }
    Ok(Exit::Done)
}

fn object(worker: &WorkerReport) -> Value {
    let queues = worker.queues.iter().map(|(name, queue)| {
        let pause = queue.paused.as_ref();
        json!({
            "name": name, "running": queue.running, "succeeded": queue.succeeded, "failed": queue.failed,
            "latency_ms": queue.latency_ms, "paused": pause.is_some(),
            "paused_by": pause.map(|pause| &pause.by), "paused_why": pause.map(|pause| &pause.why),
        })
    });
    json!({
        "id": worker.id, "host": worker.host, "pid": worker.pid, "version": worker.version, "slots": worker.slots,
        "running": worker.running, "oldest_ms": worker.oldest_ms, "drains": worker.drains,
        "queues": queues.collect::<Vec<_>>(),
    })
}

pub(crate) async fn run(command: WorkerCommand, access: &Access, output: &Output) -> Result<Exit, Failure> {
    let WorkerCommand::Drain { id, dry_run, of } = command;
    if !dry_run {
        prompt::check(access, "to shut a worker down")?;
    }
    let backend = Arc::new(access.connect().await?);
    for (_, mut fleet) in fleet::all(access, &backend, &of).await? {
        let Some(worker) = fleet.workers().await?.into_iter().find(|worker| worker.id == id) else {
            continue;
        };
        let whom =
            format!("{id} ({}, process {}), which runs {} jobs", worker.host, worker.pid, worker.running);
        if dry_run {
            output.report(&format!("{whom}, would shut down"), &json!({ "dry_run": true, "id": id }))?;
            return Ok(Exit::Done);
        }
        prompt::confirm(access, &format!("Shut down worker {whom}?")).await?;
        fleet.drain(&id).await?;
        let begun = Instant::now();
        while begun.elapsed() < PATIENCE {
            let workers = fleet.workers().await?;
            // One that has gone does not answer.
            if workers.iter().find(|worker| worker.id == id).is_none_or(|worker| worker.drains) {
                output.report(
                    &format!("worker {id} shuts down"),
                    &json!({ "dry_run": false, "id": id, "drains": true }),
                )?;
                return Ok(Exit::Done);
            }
        }
        output.report(
            &format!("worker {id} was told to shut down, and does not yet"),
            &json!({ "dry_run": false, "id": id, "drains": false }),
        )?;
        return Ok(Exit::Partly);
    }
    Err(Failure::new(Exit::Failed, format!("there is no worker {id}; `queuey workers` lists them")))
}
