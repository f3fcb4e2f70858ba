//! `queuey queue move`.

use std::{sync::Arc, time::SystemTime};

use clap::Args;
use queuey_core::{QueueConfig, Rate, operate::Operate};
use queuey_ops::{
    Management, Move, OperationProgress, OutboxMove, delayed_in_place, held_for, is_quorum, is_shard,
    refuse_delay_queue, relocate,
};
use serde_json::json;

use super::outbox_part::OutboxPart;
use crate::{Context, Exit, Failure, Result, output::format_count, shards};

#[derive(Debug, Args)]
pub(crate) struct MoveArgs {
    /// The source queue
    from: String,
    /// The destination queue, which must exist
    to: String,
    /// Also move delayed jobs, keeping their remaining delay. Jobs that `retry_in_place` delays stay.
    /// Needs the management API
    ///
    /// On a quorum queue of RabbitMQ 4.3, counting the jobs that wait in place takes 12 s or longer
    #[arg(long)]
    holds: bool,
    /// The maximum rate: 50/s, 100/m, 10/h
    #[arg(long)]
    rate: Option<Rate>,
    /// Allow a shard of an ordered queue as the source, although its jobs lose the order of their keys
    #[arg(long)]
    reorder: bool,
    /// Show what would be done without changing anything
    #[arg(long)]
    dry_run: bool,
}

pub(crate) async fn run(args: MoveArgs, context: &Context) -> Result<Exit> {
    context.ensure_confirmable_unless(args.dry_run, "moving jobs")?;
    let backend: Arc<dyn Operate> = Arc::new(context.connect_to_publish().await?);
    let ready = backend.level(&args.from).await?.ready;
    backend.level(&args.to).await?;
    refuse_delay_queue(&*backend, &args.from)
        .await
        .map_err(|error| Failure { exit: Exit::Refused, ..error.into() })?;
    if !args.reorder && is_shard(&*backend, &args.from).await {
        let why = format!(
            "`{}` is a shard of an ordered queue, and moving would reorder its jobs: let workers with `drains_shards` \
             empty it, or pass `--reorder`",
            args.from
        );
        return Err(Failure::new(Exit::Refused, why));
    }
    let shards = shards::existing(&*backend, &args.from, context).await?;
    let management = if args.holds { Some(context.management()?) } else { None };
    let (held, in_place) = if args.holds {
        let queues = context.list_queues("").await?;
        let in_place = delayed_in_place(&queues, &args.from).unwrap_or_default();
        (held_for(&queues, &args.from).map(|all| all - in_place), in_place)
    } else {
        (None, 0)
    };
    let counted_at = SystemTime::now();
    let all = match held {
        Some(held) => format!("{} jobs, {} of them delayed,", format_count(ready + held), format_count(held)),
        None if args.holds => format!("{} jobs and an unknown number of delayed ones", format_count(ready)),
        None => format!("{} jobs", format_count(ready)),
    };
    let rows = OutboxMove {
        from: &args.from,
        to: &args.to,
        takes_delayed: args.holds,
        may_reorder: args.reorder,
        rate: args.rate,
    };
    let mut outbox = OutboxPart::plan(rows, context).await;
    let all = all + &outbox.describe(" and");
    if args.dry_run {
        let in_shards = shards::total_ready(&shards);
        let mut object = json!({
            "dry_run": true, "moved": ready, "held": held, "remaining": ready + in_shards, "in_shards": in_shards,
        });
        outbox.add_to(&mut object);
        context.output.report(&format!("{all} would be moved"), &object)?;
        outbox.explain();
        explain_delayed_in_place(&args.from, in_place);
        explain_shards(&args.from, in_shards);
        return Ok(Exit::Done);
    }
    context.confirm(&format!("Move {all} of {} to {}?", args.from, args.to)).await?;
    let known = context.known_queues.iter().find(|queue| queue.name == args.to).cloned();
    let mut request = Move::new(&args.from, known.unwrap_or_else(|| QueueConfig::new(&args.to)))
        .shards(shards.into_iter().map(|shard| shard.name))
        .reorder(args.reorder);
    if let Some(rate) = args.rate {
        request = request.rate(rate);
    }
    if !context.assume_yes {
        // A read counts as a delivery, so the prompt knows only the number of jobs and the time.
        request = request.enqueued_until(counted_at);
        if held.is_some() || !args.holds {
            request = request.limit(ready + held.unwrap_or_default());
        }
    }
    let progress = OperationProgress::default();
    let moved = async {
        if outbox.has_rows() {
            ensure_movable(&*backend, management.as_ref(), &args).await?;
            outbox.run(&progress).await;
        }
        Ok::<_, Failure>(relocate(&backend, management.as_ref(), &request, &progress).await?)
    };
    let report = context.with_progress(&progress, moved).await?;
    let remaining = report.remaining + outbox.remaining;
    let sentence = format!(
        "{} jobs moved, {} of them delayed{}; {} are left",
        format_count(report.moved + report.held),
        format_count(report.held),
        outbox.describe(", and"),
        format_count(remaining)
    );
    let mut object = json!({
        "dry_run": false, "moved": report.moved, "held": report.held, "remaining": remaining,
        "unconfirmed": report.unconfirmed, "in_shards": report.in_shards,
    });
    outbox.add_to(&mut object);
    context.output.report(&sentence, &object)?;
    outbox.explain();
    explain_delayed_in_place(&args.from, report.delayed_in_place);
    explain_shards(&args.from, report.in_shards);
    let has_failed = progress.is_stopped() || report.refused.is_some() || report.unconfirmed > 0;
    if !context.assume_yes && !has_failed && report.remaining > report.in_shards + report.delayed_in_place {
        message!("queuey: jobs that arrived after the count stay: repeat the move, or pass `--yes`");
    }
    if let Some(why) = &report.refused {
        message!("queuey: some jobs were not moved: {why}");
    }
    if report.unconfirmed > 0 {
        let jobs = format_count(report.unconfirmed);
        message!(
            "queuey: {jobs} jobs were sent and not confirmed: they may be on both queues, and run twice"
        );
        return Ok(Exit::PartlyDone);
    }
    Ok(match remaining {
        _ if progress.is_stopped() => Exit::Interrupted,
        0 if report.refused.is_none() && !outbox.has_failed() => Exit::Done,
        _ => Exit::PartlyDone,
    })
}

/// Fails like [`relocate`] would, but before any row has moved.
async fn ensure_movable(
    backend: &dyn Operate,
    management: Option<&Management>,
    args: &MoveArgs,
) -> Result<()> {
    let from = &args.from;
    if *from == args.to {
        return Err(Failure::new(Exit::Failed, format!("`{from}` can't be moved to itself")));
    }
    if backend.level(from).await?.consumers > 0 && !is_quorum(backend, management, from).await.unwrap_or(true)
    {
        let why = format!("workers consume `{from}`: pause it, or the queue that drains it, and try again");
        return Err(Failure::new(Exit::Failed, why));
    }
    Ok(())
}

/// Prints advice if any `jobs` wait inside `queue`.
fn explain_delayed_in_place(queue: &str, jobs: u64) {
    if jobs > 0 {
        let jobs = format_count(jobs);
        message!(
            "queuey: {jobs} delayed jobs wait inside {queue} and can't be moved yet: repeat the move when they are due"
        );
    }
}

/// Prints advice if any `jobs` wait in the shards of `queue`.
fn explain_shards(queue: &str, jobs: u64) {
    if jobs > 0 {
        let jobs = format_count(jobs);
        message!(
            "queuey: {jobs} jobs stay in the shards of {queue} to keep their order: let workers run them, or move each shard with `--reorder`"
        );
    }
}
