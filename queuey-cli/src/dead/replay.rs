//! `queuey dead replay`.

use std::collections::BTreeMap;

use queuey_core::Error;
use queuey_ops::{DeadLetters, Filter, Replay, ReplayReport};
use serde_json::json;

use super::{
    arguments,
    report::{at_least, dead_letters_are, exit},
};
use crate::{
    context::Access,
    exit::{Exit, Failure},
    output::{Output, count},
    progress::watch,
    prompt,
};

/// How many letters are named that stay.
const MOST_NAMED: usize = 10;

pub(super) async fn run(
    asked: &arguments::Replay,
    access: &Access,
    output: &Output,
) -> Result<Exit, Failure> {
    let filter = asked.ids.add_to(asked.filters.filter());
    if filter.is_empty() && asked.limit.is_none() && !asked.all {
        return Err(Failure::new(Exit::Usage, "which dead letters? Give a filter, `--limit N`, or `--all`"));
    }
    if !asked.dry_run {
        prompt::check(access, "a replay")?;
    }
    let letters = access.dead_letters(&asked.queue.name).await?;
    if !asked.dry_run && !access.yes {
        let question = watch(output, letters.progress(), question(&letters, &filter, asked)).await?;
        if letters.progress().is_stopped() {
            return Ok(Exit::Interrupted);
        }
        match question {
            Some(question) => prompt::confirm(access, &question).await?,
            None => return Err(Failure::new(Exit::Failed, "no such dead letters")),
        }
    }
    let report = watch(output, letters.progress(), letters.replay(replay(filter, asked))).await?;
    let found = report.replayed + report.skipped + report.failed + report.unconfirmed + report.unseen;
    if found == 0 && asked.ids.are_given(&asked.filters) && !letters.progress().is_stopped() {
        return Err(Failure::new(Exit::Failed, "no such dead letters"));
    }
    tell(&letters, &report, asked.dry_run, output)
}

fn replay(filter: Filter, asked: &arguments::Replay) -> Replay {
    let mut replay = Replay::of(filter);
    if let Some(limit) = asked.limit {
        replay = replay.limit(limit);
    }
    if let Some(rate) = asked.rate {
        replay = replay.rate(rate);
    }
    if let Some(to) = &asked.to {
        replay = replay.to(to);
    }
    if asked.keep_attempts {
        replay = replay.keep_attempts();
    }
    if asked.new_id {
        replay = replay.new_id();
    }
    if asked.dry_run { replay.dry_run() } else { replay }
}

/// What is asked before anything is done: `Replay 1,204 jobs of emails.send to myapp.emails?`.
async fn question(
    letters: &DeadLetters,
    filter: &Filter,
    asked: &arguments::Replay,
) -> Result<Option<String>, Error> {
    let mut types = BTreeMap::<String, u64>::new();
    let mut scan = letters.scan(filter.clone(), asked.limit.unwrap_or(u64::MAX)).await?;
    while let Some(info) = scan.next().await? {
        *types.entry(info.job_type.unwrap_or_else(|| "no type".to_owned())).or_default() += 1;
    }
    let unseen = scan.unseen();
    scan.end().await;
    let all: u64 = types.values().sum();
    // What a limit leaves out is not meant.
    let unseen = if Some(all) == asked.limit { 0 } else { unseen };
    let of = match types.len() {
        0 => return Ok(None),
        1..=3 => types.into_keys().collect::<Vec<_>>().join(", "),
        many => format!("{many} types"),
    };
    let (to, jobs) = (asked.to.as_deref().unwrap_or(letters.queue()), if all == 1 { "job" } else { "jobs" });
    Ok(Some(format!("Replay {} {jobs} of {of} to {to}?", at_least(all, unseen))))
}

fn tell(
    letters: &DeadLetters,
    report: &ReplayReport,
    dry_run: bool,
    output: &Output,
) -> Result<Exit, Failure> {
    let ReplayReport { replayed, skipped, failed, unconfirmed, remaining, unseen, .. } = report;
    for (id, why) in report.stayed.iter().take(MOST_NAMED) {
        let id = id.map_or_else(|| "a message".to_owned(), |id| id.to_string());
        output.say(&format!("{id} stays: {why}"));
    }
    if let Some(more) =
        (skipped + failed + unconfirmed).checked_sub(MOST_NAMED as u64).filter(|more| *more > 0)
    {
        output.say(&format!("and so do {} more", count(more)));
    }
    let stayed: Vec<_> = report.stayed.iter().map(|(id, why)| json!({ "id": id, "why": why })).collect();
    let verb = if dry_run { "would be replayed" } else { "replayed" };
    let mut sentence = format!("{} {verb}", count(*replayed));
    for (number, what) in [
        (skipped, "skipped"),
        (failed, "failed"),
        (unconfirmed, "sent and not confirmed, which may run"),
        (unseen, "not looked at"),
    ] {
        if *number > 0 {
            sentence += &format!(", {} {what}", count(*number));
        }
    }
    let left = if dry_run { "there" } else { "left" };
    sentence += &format!("; {}", dead_letters_are(*remaining, left));
    output.report(
        &sentence,
        &json!({
            "dry_run": dry_run, "replayed": replayed, "skipped": skipped, "failed": failed,
            "unconfirmed": unconfirmed, "unseen": unseen, "remaining": remaining, "stayed": stayed,
        }),
    )?;
    if *unconfirmed > 0 {
        return Ok(Exit::Partly);
    }
    let otherwise = match (skipped + failed + unseen, replayed) {
        (0, _) => Exit::Done,
        _ if dry_run => Exit::Done,
        (_, 0) => Exit::Failed,
        _ => Exit::Partly,
    };
    Ok(exit(letters, otherwise))
}
