//! `queuey dead replay`.

use std::collections::BTreeMap;

use queuey_core::Error;
use queuey_ops::{DeadLetters, Filter, Replay, ReplayReport};
use serde_json::json;

use super::{
    arguments::ReplayArgs,
    report::{describe_remaining, describe_unseen, for_each_match, format_lower_bound, interrupted_or},
};
use crate::{Context, Exit, Failure, Result, output::format_count};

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
    context.ensure_confirmable_unless(args.dry_run, "a replay")?;
    let letters = context.dead_letters(&args.queue.name).await?;
    if !args.dry_run && !context.assume_yes {
        let question =
            context.with_progress(letters.progress(), confirmation_question(&letters, &filter, args)).await;
        if letters.progress().is_stopped() {
            return Ok(Exit::Interrupted);
        }
        match question? {
            Some(question) => context.confirm(&question).await?,
            None => return Err(Failure::new(Exit::Failed, "no such dead letters")),
        }
    }
    let report =
        context.with_progress(letters.progress(), letters.replay(replay_options(filter, args))).await?;
    let found = report.replayed + report.skipped + report.failed + report.unconfirmed + report.unseen;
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
) -> Result<Option<String>, Error> {
    let mut types = BTreeMap::<String, u64>::new();
    let scanning = for_each_match(letters.scan(filter.clone(), args.limit.unwrap_or(u64::MAX)), |info| {
        *types.entry(info.job_type.unwrap_or_else(|| "no type".to_owned())).or_default() += 1;
        Ok::<_, Error>(())
    });
    let unseen = scanning.await?;
    let all: u64 = types.values().sum();
    // Once the limit is reached, unread dead letters can't add to the count.
    let unseen = if Some(all) == args.limit { 0 } else { unseen };
    let of = match types.len() {
        0 if unseen > 0 => {
            return Err(Error::backend(format!("no dead letter matched, and {}", describe_unseen(unseen))));
        }
        0 => return Ok(None),
        1..=3 => crate::output::sanitize_line(&types.into_keys().collect::<Vec<_>>().join(", ")),
        many => format!("{many} types"),
    };
    let (to, jobs) = (args.to.as_deref().unwrap_or(letters.queue()), if all == 1 { "job" } else { "jobs" });
    Ok(Some(format!("Replay {} {jobs} of {of} to {to}?", format_lower_bound(all, unseen))))
}

fn print_report(
    letters: &DeadLetters,
    report: &ReplayReport,
    dry_run: bool,
    context: &Context,
) -> Result<Exit> {
    let ReplayReport { replayed, skipped, failed, unconfirmed, remaining, unseen, .. } = report;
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
        }),
    )?;
    if *unconfirmed > 0 {
        return Ok(Exit::PartlyDone);
    }
    let otherwise = match (skipped + failed + unseen, replayed) {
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
        assert_eq!(confirmation_question(&letters, &filter, &args).await.unwrap(), None);
        // A stop ends the scan early, as its limits do.
        letters.progress().stop();
        let error = confirmation_question(&letters, &filter, &args).await.unwrap_err();
        assert!(error.to_string().contains("2 were not scanned"), "{error}");
    }
}
