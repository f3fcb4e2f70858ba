//! `queuey dead rm`, `purge` and `prune`.

use std::{fs::OpenOptions, path::Path};

use queuey_ops::{DeadLetters, Filter, SweepReport};
use serde_json::json;

use super::{
    arguments::QueueArg,
    export::start_new_line,
    report::{describe_remaining, format_lower_bound, interrupted_or},
};
use crate::{
    context::Context,
    exit::{Exit, Failure, display_path},
    output::{Output, format_count},
    progress::with_progress,
    prompt,
};

/// Numbers of dead letters that a scan matched and left unread.
#[derive(Default)]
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
    output: &Output,
) -> Result<bool, Failure> {
    if dry_run {
        let remaining = letters.settled_count().await?;
        let object = json!({ "dry_run": true, "removed": matched, "unseen": unseen, "remaining": remaining });
        output.report(&format!("{} would be deleted", format_lower_bound(matched, unseen)), &object)?;
        return Ok(false);
    }
    let question = format!(
        "Delete {} dead letters of {} permanently?",
        format_lower_bound(matched, unseen),
        letters.queue()
    );
    prompt::confirm(context, &question).await?;
    Ok(true)
}

/// Scans the dead letters and returns how many matched and how many were left unread. With `--yes`, skips the
/// scan and returns zeros, except in a dry run.
async fn count_matches(
    letters: &DeadLetters,
    filter: &Filter,
    dry_run: bool,
    context: &Context,
    output: &Output,
) -> Result<MatchCount, Failure> {
    if context.assume_yes && !dry_run {
        return Ok(MatchCount::default());
    }
    let scanning = async {
        let mut scan = letters.scan(filter.clone(), u64::MAX).await?;
        let mut matched = 0;
        while scan.next().await?.is_some() {
            matched += 1;
        }
        let unseen = scan.unseen();
        scan.end().await;
        Ok::<_, queuey_core::Error>(MatchCount { matched, unseen })
    };
    let matches = with_progress(output, letters.progress(), scanning).await?;
    if letters.progress().is_stopped() { Err(Failure::interrupted()) } else { Ok(matches) }
}

async fn print_report(letters: &DeadLetters, report: SweepReport, output: &Output) -> Result<Exit, Failure> {
    let (removed, unseen, remaining) = (report.done, report.unseen, letters.settled_count().await?);
    let unseen_note =
        if unseen > 0 { format!(", {} not scanned", format_count(unseen)) } else { String::new() };
    let left = describe_remaining(remaining, "left");
    let sentence = format!("{} deleted{unseen_note}; {left}", format_count(removed));
    let object = json!({ "dry_run": false, "removed": removed, "unseen": unseen, "remaining": remaining });
    output.report(&sentence, &object)?;
    Ok(interrupted_or(letters, if unseen > 0 { Exit::PartlyDone } else { Exit::Done }))
}

/// The dead letters that `rm` or `prune` should delete.
pub(super) struct DeleteRequest<'a> {
    pub(super) queue: &'a QueueArg,
    pub(super) filter: Filter,
    /// `true` if dead letters are selected by their ids.
    pub(super) has_ids: bool,
    pub(super) dry_run: bool,
}

impl DeleteRequest<'_> {
    /// Checks that a selection by id found at least one dead letter.
    ///
    /// # Errors
    ///
    /// [`Exit::Failed`] if dead letters were selected by their ids and none exists.
    fn check_found(&self, found: u64) -> Result<(), Failure> {
        match found {
            0 if self.has_ids => Err(Failure::new(Exit::Failed, "no such dead letters")),
            _ => Ok(()),
        }
    }

    /// Opens the dead letters and asks the user to confirm the deletion. Returns `None` after a dry run.
    async fn open_if_confirmed(
        &self,
        context: &Context,
        output: &Output,
    ) -> Result<Option<DeadLetters>, Failure> {
        if !self.dry_run {
            prompt::ensure_confirmable(context, "deleting dead letters")?;
        }
        let letters = context.dead_letters(&self.queue.name).await?;
        let matches = count_matches(&letters, &self.filter, self.dry_run, context, output).await?;
        let is_known = self.dry_run || !context.assume_yes;
        if is_known && matches.matched + matches.unseen == 0 {
            self.check_found(0)?;
        }
        Ok(confirm_deletion(&letters, matches, self.dry_run, context, output).await?.then_some(letters))
    }
}

pub(super) async fn remove(
    request: DeleteRequest<'_>,
    context: &Context,
    output: &Output,
) -> Result<Exit, Failure> {
    let Some(letters) = request.open_if_confirmed(context, output).await? else { return Ok(Exit::Done) };
    let report = with_progress(output, letters.progress(), letters.remove(request.filter.clone())).await?;
    if !letters.progress().is_stopped() {
        request.check_found(report.done + report.unseen)?;
    }
    print_report(&letters, report, output).await
}

/// Appends the matching dead letters to the file `export` and deletes them.
pub(super) async fn prune(
    request: DeleteRequest<'_>,
    export: &Path,
    context: &Context,
    output: &Output,
) -> Result<Exit, Failure> {
    let Some(letters) = request.open_if_confirmed(context, output).await? else { return Ok(Exit::Done) };
    let unwritable = |error| Failure::new(Exit::Usage, format!("{}: {error}", display_path(export)));
    let file = OpenOptions::new().create(true).append(true).open(export);
    let file = file.and_then(start_new_line).map_err(unwritable)?;
    let report =
        with_progress(output, letters.progress(), letters.export(file, request.filter, true)).await?;
    print_report(&letters, report, output).await
}

pub(super) async fn purge(
    queue: &QueueArg,
    dry_run: bool,
    context: &Context,
    output: &Output,
) -> Result<Exit, Failure> {
    if !dry_run {
        prompt::ensure_confirmable(context, "deleting dead letters")?;
    }
    let letters = context.dead_letters(&queue.name).await?;
    // Fail if another scan is running: the count and the purge would both miss its unacked messages.
    letters.scan(Filter::new(), 1).await?.end().await;
    let all = MatchCount { matched: letters.settled_count().await?, unseen: 0 };
    if !confirm_deletion(&letters, all, dry_run, context, output).await? {
        return Ok(Exit::Done);
    }
    let mut report = SweepReport::default();
    report.done = letters.purge().await?;
    print_report(&letters, report, output).await
}
