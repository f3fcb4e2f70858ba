//! `queuey dead rm`, `purge` and `prune`.

use std::{fs::OpenOptions, path::PathBuf};

use queuey_ops::{DeadLetters, Filter, SweepReport};
use serde_json::json;

use super::{
    arguments::QueueArg,
    export::start_new_line,
    report::{describe_remaining, for_each_match, format_lower_bound, interrupted_or},
};
use crate::{Context, Exit, Failure, Result, output::format_count};

/// Numbers of dead letters that a scan matched and left unread.
struct MatchCount {
    matched: u64,
    unseen: u64,
}

/// Returns `true` once the user confirms the deletion, and fails if the user declines. A dry run only prints
/// the count and returns `false`.
async fn confirm_deletion(
    letters: &DeadLetters,
    MatchCount { matched, unseen }: MatchCount,
    dry_run: bool,
    context: &Context,
) -> Result<bool> {
    let count = format_lower_bound(matched, unseen);
    if dry_run {
        let remaining = letters.settled_count().await?;
        let object = json!({ "dry_run": true, "removed": matched, "unseen": unseen, "remaining": remaining });
        context.output.report(&format!("{count} would be deleted"), &object)?;
        return Ok(false);
    }
    context.confirm(&format!("Delete {count} dead letters of {} permanently?", letters.queue())).await?;
    Ok(true)
}

async fn print_report(letters: &DeadLetters, report: SweepReport, context: &Context) -> Result<Exit> {
    let (removed, unseen, remaining) = (report.done, report.unseen, letters.settled_count().await?);
    let unseen_note =
        if unseen > 0 { format!(", {} not scanned", format_count(unseen)) } else { String::new() };
    let left = describe_remaining(remaining, "left");
    let sentence = format!("{} deleted{unseen_note}; {left}", format_count(removed));
    let object = json!({ "dry_run": false, "removed": removed, "unseen": unseen, "remaining": remaining });
    context.output.report(&sentence, &object)?;
    Ok(interrupted_or(letters, if unseen > 0 { Exit::PartlyDone } else { Exit::Done }))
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
    let letters = context.dead_letters(&queue.name).await?;
    let progress = letters.progress();
    if dry_run || !context.assume_yes {
        let scanning = for_each_match(letters.scan(filter.clone(), u64::MAX), |_| Ok::<_, Failure>(()));
        let unseen = context.with_progress(progress, scanning).await?;
        if progress.is_stopped() {
            return Err(Failure::interrupted());
        }
        let matched = progress.done();
        check_found(matched + unseen)?;
        if !confirm_deletion(&letters, MatchCount { matched, unseen }, dry_run, context).await? {
            return Ok(Exit::Done);
        }
    }
    let report = match export {
        Some(path) => {
            let file = OpenOptions::new().create(true).append(true).open(&path);
            let file = file.and_then(start_new_line).map_err(|error| Failure::of_file(&path, error))?;
            context.with_progress(progress, letters.export(file, filter, true)).await?
        }
        None => context.with_progress(progress, letters.remove(filter)).await?,
    };
    if !progress.is_stopped() {
        check_found(report.done + report.unseen)?;
    }
    print_report(&letters, report, context).await
}

pub(super) async fn purge(queue: &QueueArg, dry_run: bool, context: &Context) -> Result<Exit> {
    context.ensure_confirmable_unless(dry_run, "deleting dead letters")?;
    let letters = context.dead_letters(&queue.name).await?;
    // Fail if another scan is running: the count and the purge would both miss its unacked messages.
    letters.scan(Filter::new(), 1).await?.end().await;
    let all = MatchCount { matched: letters.settled_count().await?, unseen: 0 };
    if !confirm_deletion(&letters, all, dry_run, context).await? {
        return Ok(Exit::Done);
    }
    let mut report = SweepReport::default();
    report.done = letters.purge().await?;
    print_report(&letters, report, context).await
}
