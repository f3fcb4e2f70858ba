//! `queuey dead replay`.

use std::collections::BTreeMap;

use queuey_core::Error;
use queuey_ops::{DeadLetters, Filter, Replay, ReplayReport};
use serde_json::json;

use super::{
    arguments::ReplayArgs,
    counted::Counted,
    edit::EditRequest,
    report::{describe_remaining, describe_unseen, interrupted_or},
};
use crate::{Context, Exit, Failure, Result, output::format_count, selection::explain_no_match};

/// Maximum number of reasons printed for dead letters that were not replayed.
const MAX_PRINTED_REASONS: usize = 10;

pub(super) async fn run(args: &ReplayArgs, context: &Context) -> Result<Exit> {
    let filter = args.ids.add_to(args.filters.filter());
    if filter.is_empty() && args.limit.is_none() && !args.all {
        return Err(Failure::new(
            Exit::Usage,
            "no dead letters selected: pass a filter, `--limit N`, or `--all`",
        ));
    }
    let edit = EditRequest::read(args)?;
    context.ensure_confirmable_unless(args.dry_run, "a replay")?;
    let (mut letters, mut uncounted) = (context.dead_letters(&args.queue.name).await?, 0);
    let mut replay = replay_options(filter.clone(), args);
    if let Some(edit) = edit {
        letters = edit.confirm(&letters, &filter, context).await?;
        replay = edit.add_to(replay);
    } else if !args.dry_run && !context.assume_yes {
        let question =
            context.with_progress(letters.progress(), confirmation_question(&letters, &filter, args)).await;
        if letters.progress().is_stopped() {
            return Ok(Exit::Interrupted);
        }
        let (question, counted) =
            question?.ok_or_else(|| Failure::new(Exit::Failed, "no such dead letters"))?;
        context.confirm(&question).await?;
        uncounted = counted.unseen;
        letters = counted.restrict(&letters);
    }
    let mut report = context.with_progress(letters.progress(), letters.replay(replay)).await?;
    report.unseen = report.unseen.max(uncounted);
    let found =
        report.replayed + report.skipped + report.failed + report.unconfirmed + report.unseen + report.gone;
    if found == 0 {
        explain_no_match(&filter);
    }
    if found == 0 && args.ids.are_given(&args.filters) && !letters.progress().is_stopped() {
        return Err(Failure::new(Exit::Failed, "no such dead letters"));
    }
    print_report(&letters, &report, args.dry_run, context)
}

fn replay_options(filter: Filter, args: &ReplayArgs) -> Replay {
    let mut replay = Replay::of(filter);
    if let Some(limit) = args.limit {
        replay = replay.limit(limit);
    }
    if let Some(rate) = args.rate {
        replay = replay.rate(rate);
    }
    if let Some(to) = &args.to {
        replay = replay.to(to);
    }
    if args.keep_attempts {
        replay = replay.keep_attempts();
    }
    if args.new_id {
        replay = replay.new_id();
    }
    if args.dry_run { replay.dry_run() } else { replay }
}

/// Builds the confirmation prompt with the number and types of the matching jobs. `None` if the scan finds no
/// match among all dead letters. An incomplete scan without a match is an error.
async fn confirmation_question(
    letters: &DeadLetters,
    filter: &Filter,
    args: &ReplayArgs,
) -> Result<Option<(String, Counted)>, Error> {
    let mut types = BTreeMap::<String, u64>::new();
    let scanning = Counted::scan(letters, filter, args.limit.unwrap_or(u64::MAX), |letter| {
        *types.entry(letter.info.job_type.unwrap_or_else(|| "no type".to_owned())).or_default() += 1;
    });
    let counted = scanning.await?;
    let (all, unseen) = (counted.matched(), counted.unseen);
    let of = match types.len() {
        0 if unseen > 0 => {
            return Err(Error::backend(format!("no dead letter matched, and {}", describe_unseen(unseen))));
        }
        0 => return Ok(None),
        1..=3 => crate::output::sanitize_line(&types.into_keys().collect::<Vec<_>>().join(", ")),
        many => format!("{many} types"),
    };
    let (to, jobs) = (args.to.as_deref().unwrap_or(letters.queue()), if all == 1 { "job" } else { "jobs" });
    Ok(Some((format!("Replay {} {jobs} of {of} to {to}?", counted.describe()), counted)))
}

fn print_report(
    letters: &DeadLetters,
    report: &ReplayReport,
    dry_run: bool,
    context: &Context,
) -> Result<Exit> {
    let ReplayReport { replayed, skipped, failed, unconfirmed, remaining, unseen, gone, .. } = report;
    for (id, why) in report.stayed.iter().take(MAX_PRINTED_REASONS) {
        let id = id.map_or_else(|| "a message".to_owned(), |id| id.to_string());
        message!("{id} stays: {why}");
    }
    if let Some(more) =
        (skipped + failed + unconfirmed).checked_sub(MAX_PRINTED_REASONS as u64).filter(|more| *more > 0)
    {
        message!("{} more dead letters stay on the queue", format_count(more));
    }
    let stayed: Vec<_> = report.stayed.iter().map(|(id, why)| json!({ "id": id, "why": why })).collect();
    let verb = if dry_run { "would be replayed" } else { "replayed" };
    let mut sentence = format!("{} {verb}", format_count(*replayed));
    for (number, what) in [
        (skipped, "skipped"),
        (failed, "failed"),
        (unconfirmed, "sent and not confirmed, which may run"),
        (gone, "already gone"),
        (unseen, "not scanned"),
    ] {
        if *number > 0 {
            sentence += &format!(", {} {what}", format_count(*number));
        }
    }
    let left = if dry_run { "there" } else { "left" };
    sentence += &format!("; {}", describe_remaining(*remaining, left));
    context.output.report(
        &sentence,
        &json!({
            "dry_run": dry_run, "replayed": replayed, "skipped": skipped, "failed": failed,
            "unconfirmed": unconfirmed, "unseen": unseen, "remaining": remaining, "stayed": stayed,
            "gone": gone,
        }),
    )?;
    if *unconfirmed > 0 {
        return Ok(Exit::PartlyDone);
    }
    let otherwise = match (skipped + failed + unseen, replayed) {
        (0, _) if *gone > 0 => Exit::PartlyDone,
        (0, _) => Exit::Done,
        _ if dry_run => Exit::Done,
        (_, 0) => Exit::Failed,
        _ => Exit::PartlyDone,
    };
    Ok(interrupted_or(letters, otherwise))
}

#[cfg(test)]
mod tests {
    use clap::{Args, Command, FromArgMatches};
    use queuey_core::{
        Backend, MemoryBackend, QueueConfig,
        operate::{Message, Operate},
    };

    use super::*;

    #[tokio::test]
    async fn an_incomplete_scan_without_a_match_reports_the_unread_dead_letters() {
        let backend = std::sync::Arc::new(MemoryBackend::new());
        backend.declare(&[QueueConfig::new("mails")]).await.unwrap();
        backend.put("mails.dead", &[Message::new("a"), Message::new("b")]).await;
        let letters = DeadLetters::open(&backend, "mails").await.unwrap();
        let command = ReplayArgs::augment_args(Command::new("replay"));
        let matches = command.get_matches_from(["replay", "mails"]);
        let args = ReplayArgs::from_arg_matches(&matches).unwrap();
        let filter = Filter::new().cause("expired");
        assert!(confirmation_question(&letters, &filter, &args).await.unwrap().is_none());
        // A stop ends the scan early, as its limits do.
        letters.progress().stop();
        let error = confirmation_question(&letters, &filter, &args).await.err().unwrap();
        assert!(error.to_string().contains("2 were not scanned"), "{error}");
    }
}
