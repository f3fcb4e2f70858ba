//! `queuey queue move` with a filter. A read counts as a delivery, so the prompt reads no ready job.

use std::time::SystemTime;

use queuey_core::{QueueConfig, QueueKind};
use queuey_ops::{
    Filter, Move, MoveReport, OperationProgress, Ticket, ensure_selectable, is_quorum, relocate,
};
use serde_json::json;

use super::{
    move_steps::{
        MoveArgs, Queues, declare_parking, ensure_movable, explain_failures, explain_shards, refusal,
    },
    outbox_part::OutboxPart,
};
use crate::{
    Context, Exit, Failure, Result, delayed::scan::Scanned, output::format_count, selection::explain_no_match,
};

const SIDE_EFFECT: &str = "The other ready jobs keep their attempts, but may gain a delivery.";

/// The matching jobs in the delay queues.
#[derive(Default)]
struct DelayedPart {
    /// `None` without `--holds`.
    scanned: Option<Scanned>,
    tickets: Vec<Ticket>,
    moved: u64,
}

pub(super) async fn run(args: &MoveArgs, context: &Context) -> Result<Exit> {
    if args.rate.is_some() {
        return Err(Failure::new(
            Exit::Usage,
            "a filter excludes `--rate`, because the skipped jobs wait until the move ends",
        ));
    }
    let filter = args.selection.filter();
    let Queues { backend, ready, is_new } = Queues::open(args, context).await?;
    let counted_at = SystemTime::now();
    let api = context.management()?;
    ensure_selectable(&*backend, Some(&api), &args.from).await.map_err(refusal)?;
    let mut delayed = DelayedPart::scan(args, &filter, context).await?;
    let mut outbox = OutboxPart::plan(args.rows(), &filter, context).await;
    let jobs = format!(
        "the matches among {} ready jobs{}{}",
        format_count(ready),
        delayed.describe(),
        outbox.describe(" and")
    );
    if args.dry_run {
        let held = args.holds.then_some(delayed.tickets.len());
        let mut object = json!({ "dry_run": true, "moved": null, "held": held, "remaining": ready });
        outbox.add_to(&mut object);
        context.output.report(&format!("{jobs} would be moved. {SIDE_EFFECT}"), &object)?;
        outbox.explain();
        return Ok(delayed.exit());
    }
    ensure_movable(&*backend, Some(&api), args).await?;
    context.confirm(&format!("{SIDE_EFFECT}\nMove {jobs} of {} to {}?", args.from, args.to)).await?;
    if is_new {
        declare_parking(&*backend, args, context).await?;
    }
    let mut to = args.destination(context);
    if args.holds {
        let is_quorum = is_quorum(&*backend, Some(&api), &args.to).await?;
        to = to.kind(if is_quorum { QueueKind::Quorum } else { QueueKind::Classic });
    }
    delayed.move_to(&to, context).await;
    let progress = OperationProgress::default();
    if delayed.exit() == Exit::Interrupted {
        progress.stop();
    }
    let mut request = Move::new(&args.from, to).filter(filter, api);
    if !context.assume_yes {
        request = request.enqueued_until(counted_at);
    }
    let moving = async {
        outbox.run(&progress).await;
        relocate(&backend, None, &request, &progress).await
    };
    let mut report = context.with_progress(&progress, moving).await?;
    report.held = delayed.moved;
    let is_complete = print_report(args, &report, &outbox, context)?;
    Ok(match is_complete {
        _ if progress.is_stopped() => Exit::Interrupted,
        true => delayed.exit(),
        false => Exit::PartlyDone,
    })
}

/// Returns `true` if no matching job is left in the queue, its shards or the outbox.
fn print_report(
    args: &MoveArgs,
    report: &MoveReport,
    outbox: &OutboxPart<'_>,
    context: &Context,
) -> Result<bool> {
    let sentence = format!(
        "{} jobs moved, {} of them delayed{}; {} others skipped",
        format_count(report.moved + report.held),
        format_count(report.held),
        outbox.describe(", and"),
        format_count(report.skipped)
    );
    let mut object = json!({
        "dry_run": false, "moved": report.moved, "held": report.held, "skipped": report.skipped,
        "remaining": report.remaining + outbox.remaining, "unconfirmed": report.unconfirmed, "in_shards": report.in_shards,
    });
    outbox.add_to(&mut object);
    context.output.report(&sentence, &object)?;
    outbox.explain();
    explain_shards(&args.from, report.in_shards);
    explain_failures(report);
    if report.is_partial && report.refused.is_none() {
        message!(
            "queuey: further jobs may match, because they arrived after the count or wait behind too many others: repeat the \
             move when workers have run the skipped jobs"
        );
    } else if !report.is_partial
        && report.moved + report.held == 0
        && report.skipped > 0
        && !outbox.has_rows()
    {
        explain_no_match(&args.selection.filter());
    }
    let has_failed = report.is_partial || report.refused.is_some() || outbox.has_failed();
    Ok(!has_failed && report.unconfirmed + report.in_shards + outbox.remaining == 0)
}

impl DelayedPart {
    async fn scan(args: &MoveArgs, filter: &Filter, context: &Context) -> Result<Self> {
        let mut part = DelayedPart::default();
        if args.holds {
            let scanning = Scanned::of(&args.from, filter, context, |job| {
                // A job with a scope is a row, and moves with the other rows.
                if job.scope.is_none() && !job.is_cancelled {
                    part.tickets.push(job.ticket);
                }
            });
            part.scanned = Some(scanning.await?);
        }
        Ok(part)
    }

    /// Returns the words that follow the number of the ready jobs.
    fn describe(&self) -> String {
        match self.tickets.len() as u64 {
            0 => String::new(),
            jobs => format!(" and {} delayed jobs", format_count(jobs)),
        }
    }

    async fn move_to(&mut self, to: &QueueConfig, context: &Context) {
        let Some(scanned) = &mut self.scanned else { return };
        let report =
            context.with_progress(scanned.jobs.progress(), scanned.jobs.move_to(&self.tickets, to)).await;
        self.moved = report.released;
        scanned.note(report.gaps);
        if report.missed > 0 {
            message!(
                "queuey: {} delayed jobs were missed, and may have become due and started",
                format_count(report.missed)
            );
            scanned.exit = Exit::PartlyDone;
        }
    }

    fn exit(&self) -> Exit {
        self.scanned.as_ref().map_or(Exit::Done, Scanned::exit_after_change)
    }
}
