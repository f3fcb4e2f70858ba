//! `queuey queue move`.

use std::sync::Arc;

use clap::Args;
use queuey_core::{QueueConfig, Rate, operate::Operate};
use queuey_ops::{Move, Progress, held_for, relocate};
use serde_json::json;

use crate::{
    context::Access,
    exit::{Exit, Failure},
    output::{Output, count},
    progress::watch,
    prompt,
};

#[derive(Debug, Args)]
pub(crate) struct Relocate {
    /// The queue that they are on
    from: String,
    /// The queue that they go to. It must be there
    to: String,
    /// Those that wait for their time as well, with what is left of it. It takes the management API
    #[arg(long)]
    holds: bool,
    /// The maximum rate: 50/s, 100/m, 10/h
    #[arg(long)]
    rate: Option<Rate>,
    /// Only say what would be done
    #[arg(long)]
    dry_run: bool,
}

pub(crate) async fn run(wish: Relocate, access: &Access, output: &Output) -> Result<Exit, Failure> {
    if !wish.dry_run {
        prompt::check(access, "moving jobs")?;
    }
    let backend: Arc<dyn Operate> = Arc::new(access.connect_to_publish().await?);
    let ready = backend.level(&wish.from).await?.ready;
    backend.level(&wish.to).await?;
    let management = if wish.holds { Some(access.management()?) } else { None };
    let held = match &management {
        Some(api) => {
            let queues =
                api.queues().await.map_err(|error| Failure::new(Exit::NoAccess, error.to_string()))?;
            held_for(&queues, &wish.from)
        }
        None => None,
    };
    let all = match held {
        Some(held) => format!("{} jobs, {} of them delayed,", count(ready + held), count(held)),
        None if wish.holds => format!("{} jobs and an unknown number of delayed ones", count(ready)),
        None => format!("{} jobs", count(ready)),
    };
    if wish.dry_run {
        let object = json!({ "dry_run": true, "moved": ready, "held": held, "remaining": ready });
        output.report(&format!("{all} would be moved"), &object)?;
        return Ok(Exit::Done);
    }
    prompt::confirm(access, &format!("Move {all} of {} to {}?", wish.from, wish.to)).await?;
    let known = access.known.iter().find(|queue| queue.name == wish.to).cloned();
    let mut moving = Move::new(&wish.from, known.unwrap_or_else(|| QueueConfig::new(&wish.to)));
    if let Some(rate) = wish.rate {
        moving = moving.rate(rate);
    }
    let progress = Progress::default();
    let moved = relocate(&backend, management.as_ref(), &moving, &progress);
    let report = watch(output, &progress, moved).await?;
    let sentence = format!(
        "{} jobs moved, {} of them with a time to wait; {} are left",
        count(report.moved + report.held),
        count(report.held),
        count(report.remaining)
    );
    let object = json!({
        "dry_run": false, "moved": report.moved, "held": report.held, "remaining": report.remaining,
        "unconfirmed": report.unconfirmed,
    });
    output.report(&sentence, &object)?;
    if let Some(why) = &report.refused {
        output.say(&format!("queuey: some stayed: {why}"));
    }
    if report.unconfirmed > 0 {
        let jobs = count(report.unconfirmed);
        output.say(&format!(
            "queuey: {jobs} jobs were sent and not confirmed: they may be on both queues, and run twice"
        ));
        return Ok(Exit::Partly);
    }
    Ok(match report.remaining {
        _ if progress.is_stopped() => Exit::Interrupted,
        0 if report.refused.is_none() => Exit::Done,
        _ => Exit::Partly,
    })
}
