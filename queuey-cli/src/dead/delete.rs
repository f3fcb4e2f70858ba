//! `queuey dead rm`, `purge` and `prune`.

use std::{fs::OpenOptions, os::unix::fs::OpenOptionsExt, path::PathBuf};

use queuey_ops::{DeadLetters, Filter, SweepReport};
use serde_json::json;

use super::{
    arguments::QueueArg,
    counted::{Counted, count_matches},
    export::{make_private, start_new_line},
    report::{describe_remaining, format_lower_bound, interrupted_or},
};
use crate::{Context, Exit, Failure, Result, output::format_count, signal::unless_interrupted};

/// Returns a handle to the counted dead letters once the user confirms, and fails if the user declines.
async fn confirm_deletion(letters: &DeadLetters, counted: Counted, context: &Context) -> Result<DeadLetters> {
    let (count, queue) = (counted.describe(), letters.queue());
    context.confirm(&format!("Delete {count} dead letters of {queue} permanently?")).await?;
    Ok(counted.restrict(letters))
}

async fn print_dry_run(letters: &DeadLetters, matched: u64, unseen: u64, context: &Context) -> Result<Exit> {
    let remaining = letters.settled_count().await?;
    let object = json!({ "dry_run": true, "removed": matched, "unseen": unseen, "remaining": remaining });
    context.output.report(&format!("{} would be deleted", format_lower_bound(matched, unseen)), &object)?;
    Ok(Exit::Done)
}

async fn print_report(letters: &DeadLetters, report: SweepReport, context: &Context) -> Result<Exit> {
    let SweepReport { done: removed, unseen, gone, .. } = report;
    let mut sentence = format!("{} deleted", format_count(removed));
    let remaining = letters.settled_count().await.inspect_err(|_| context.audit.record(&sentence))?;
    for (number, what) in [(gone, "already gone"), (unseen, "not scanned")] {
        if number > 0 {
            sentence += &format!(", {} {what}", format_count(number));
        }
    }
    sentence += &format!("; {}", describe_remaining(remaining, "left"));
    let object = json!({
        "dry_run": false, "removed": removed, "gone": gone, "unseen": unseen, "remaining": remaining,
    });
    context.output.report(&sentence, &object)?;
    Ok(interrupted_or(letters, if unseen + gone > 0 { Exit::PartlyDone } else { Exit::Done }))
}

/// The dead letters that `rm` or `prune` should delete.
pub(super) struct DeleteRequest {
    pub(super) queue: QueueArg,
    pub(super) filter: Filter,
    /// `true` if dead letters are selected by their ids.
    pub(super) has_ids: bool,
    pub(super) dry_run: bool,
    /// File to which the dead letters are appended before their deletion.
    pub(super) export: Option<PathBuf>,
}

/// Deletes the selected dead letters after a confirmation. Fails if a selection by id finds none.
pub(super) async fn remove(request: DeleteRequest, context: &Context) -> Result<Exit> {
    let DeleteRequest { queue, filter, has_ids, dry_run, export } = request;
    let check_found = |found| match found {
        0 if has_ids => Err(Failure::new(Exit::Failed, "no such dead letters")),
        _ => Ok(()),
    };
    context.ensure_confirmable_unless(dry_run, "deleting dead letters")?;
    let (mut letters, mut uncounted) = (context.dead_letters(&queue.name).await?, 0);
    if dry_run || !context.assume_yes {
        let counted = count_matches(&letters, &filter, context).await?;
        uncounted = counted.unseen;
        check_found(counted.matched() + uncounted)?;
        if dry_run {
            return print_dry_run(&letters, counted.matched(), uncounted, context).await;
        }
        letters = confirm_deletion(&letters, counted, context).await?;
    }
    let progress = letters.progress();
    let mut report = match export {
        Some(path) => {
            let file = OpenOptions::new().create(true).append(true).mode(0o600).open(&path);
            let file = file
                .inspect(make_private)
                .and_then(start_new_line)
                .map_err(|error| Failure::of_file(&path, error))?;
            context.with_progress(progress, letters.export(file, filter, true)).await?
        }
        None => context.with_progress(progress, letters.remove(filter)).await?,
    };
    report.unseen = report.unseen.max(uncounted);
    if !progress.is_stopped() {
        check_found(report.done + report.unseen + report.gone)?;
    }
    print_report(&letters, report, context).await
}

pub(super) async fn purge(queue: QueueArg, dry_run: bool, context: &Context) -> Result<Exit> {
    if !dry_run && !context.assume_yes {
        // The broker's purge would also delete the dead letters that arrive during the prompt.
        let request = DeleteRequest { queue, filter: Filter::new(), has_ids: false, dry_run, export: None };
        return remove(request, context).await;
    }
    context.ensure_confirmable_unless(dry_run, "deleting dead letters")?;
    unless_interrupted(purge_at_once(&queue, dry_run, context)).await
}

async fn purge_at_once(queue: &QueueArg, dry_run: bool, context: &Context) -> Result<Exit> {
    let letters = context.dead_letters(&queue.name).await?;
    // Fail if another scan is running: the count and the purge would both miss its unacked messages.
    letters.scan(Filter::new(), 1).await?.end().await;
    let all = letters.settled_count().await?;
    if dry_run {
        return print_dry_run(&letters, all, 0, context).await;
    }
    let mut report = SweepReport::default();
    report.done = letters.purge().await?;
    print_report(&letters, report, context).await
}
