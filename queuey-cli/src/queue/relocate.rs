//! `queuey queue move` without a filter.

use std::time::SystemTime;

use queuey_ops::{
    Filter, Move, OperationProgress, delayed_in_place, held_for, is_shard, relocate, total_ready,
};
use serde_json::json;

use super::{
    move_steps::{MoveArgs, Queues, declare_parking, ensure_movable, explain_failures, explain_shards},
    outbox_part::OutboxPart,
};
use crate::{Context, Exit, Failure, Result, output::format_count};

pub(crate) async fn run(args: MoveArgs, context: &Context) -> Result<Exit> {
    let Queues { backend, ready, is_new } = Queues::open(&args, context).await?;
    if !args.reorder && is_shard(&*backend, &args.from).await {
        let why = format!(
            "`{}` is a shard of an ordered queue, and moving would reorder its jobs: let workers with `drains_shards` \
             empty it, or pass `--reorder`",
            args.from
        );
        return Err(Failure::new(Exit::Refused, why));
    }
    let shards = context.shards(&*backend, &args.from).await?;
    let management = if args.holds { Some(context.management()?) } else { None };
    let mut held = None;
    let mut in_place = 0;
    if args.holds {
        let queues = context.list_queues("").await?;
        in_place = delayed_in_place(&queues, &args.from).unwrap_or_default();
        held = held_for(&queues, &args.from).map(|all| all - in_place);
    }
    let counted_at = SystemTime::now();
    let all = match held {
        Some(held) => format!("{} jobs, {} of them delayed,", format_count(ready + held), format_count(held)),
        None if args.holds => format!("{} jobs and an unknown number of delayed ones", format_count(ready)),
        None => format!("{} jobs", format_count(ready)),
    };
    let mut outbox = OutboxPart::plan(args.rows(), &Filter::new(), context).await;
    let all = all + &outbox.describe(" and");
    if args.dry_run {
        let in_shards = total_ready(&shards);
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
    if is_new {
        declare_parking(&*backend, &args, context).await?;
    }
    let mut request = Move::new(&args.from, args.destination(context))
        .shards(shards.into_iter().map(|shard| shard.name))
        .reorder(args.reorder)
        .any_size(context.any_size);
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
    let remaining = report.remaining + in_place + outbox.remaining;
    let sentence = format!(
        "{} jobs moved, {} of them delayed{}; {} are left{}",
        format_count(report.moved + report.held),
        format_count(report.held),
        outbox.describe(", and"),
        format_count(remaining),
        outbox.describe_reach()
    );
    let mut object = json!({
        "dry_run": false, "moved": report.moved, "held": report.held, "remaining": remaining,
        "unconfirmed": report.unconfirmed, "in_shards": report.in_shards,
    });
    outbox.add_to(&mut object);
    context.output.report(&sentence, &object)?;
    outbox.explain();
    explain_delayed_in_place(&args.from, in_place);
    explain_shards(&args.from, report.in_shards);
    let has_failed = progress.is_stopped() || report.refused.is_some() || report.unconfirmed > 0;
    if !context.assume_yes && !has_failed && report.remaining > report.in_shards {
        message!("queuey: jobs that arrived after the count stay: repeat the move, or pass `--yes`");
    }
    explain_failures(&report);
    if report.unconfirmed > 0 {
        return Ok(Exit::PartlyDone);
    }
    Ok(match remaining {
        _ if progress.is_stopped() => Exit::Interrupted,
        0 if report.refused.is_none() && !outbox.has_failed() => Exit::Done,
        _ => Exit::PartlyDone,
    })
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
