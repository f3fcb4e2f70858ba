//! `queuey dead ls`, and the overview that `queuey dead` shows.

use std::{collections::BTreeMap, sync::Arc, time::SystemTime};

use queuey_core::Error;
use queuey_ops::{DeadLetterInfo, DeadLetters, Filter};
use serde_json::json;

use super::{
    arguments::{FilterArgs, QueueArg},
    report::{info_to_json, interrupted_or},
};
use crate::{
    context::Context,
    exit::{Exit, Failure},
    output::{Output, format_count},
    progress::with_progress,
    time::format_time,
};

/// Returns the reason without a prefix that repeats the cause, such as
/// `max attempts (5) exhausted after attempt 5: `.
fn short_reason(info: &DeadLetterInfo) -> &str {
    let repeats = matches!(&*info.cause, "exhausted" | "expired" | "deferred" | "undeliverable");
    info.reason.split_once(": ").filter(|_| repeats).map_or(&info.reason, |(_, why)| why)
}

/// Prints the number of dead letters for each queue and cause.
pub(super) async fn overview(context: &Context, output: &Output) -> Result<Exit, Failure> {
    const COLUMNS: [&str; 4] = ["queue", "cause", "count", "oldest"];
    let (mut all, mut exit) = (0, Exit::Done);
    let queues = context.queues_with_dead_letters().await?;
    let backend = Arc::new(context.connect().await?);
    for queue in queues {
        let letters = match DeadLetters::open(&backend, &queue).await {
            Ok(letters) => letters,
            // A known queue may not be declared on this broker yet.
            Err(Error::NoQueue(_)) => continue,
            Err(error) => return Err(error.into()),
        };
        let causes = match summarize_causes(&letters, output).await {
            Ok((causes, unseen)) => {
                if unseen > 0 && !letters.progress().is_stopped() {
                    output.print_message(&format!(
                        "{queue}: {} were not scanned: the scan reached its time or size limit",
                        format_count(unseen)
                    ));
                    exit = Exit::PartlyDone;
                }
                causes
            }
            Err(error @ Error::InUse { .. }) => {
                output.print_message(&error.to_string());
                exit = Exit::PartlyDone;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        for (cause, (count, oldest)) in causes {
            all += count;
            let row = json!({ "queue": queue, "cause": cause, "count": count, "oldest": oldest.and_then(format_time) });
            output.row(&COLUMNS, &row)?;
        }
        if letters.progress().is_stopped() {
            exit = Exit::Interrupted;
            break;
        }
    }
    output.finish_table(&COLUMNS)?;
    if all == 0 && exit == Exit::Done {
        output.print_message("no dead letters");
    }
    Ok(exit)
}

/// Number of dead letters and time of the oldest one, by cause.
type CauseSummary = BTreeMap<String, (u64, Option<SystemTime>)>;

/// Groups the dead letters by cause. Also returns the number that the scan left unread.
async fn summarize_causes(letters: &DeadLetters, output: &Output) -> Result<(CauseSummary, u64), Error> {
    let scanning = async {
        let mut causes = CauseSummary::new();
        let mut scan = letters.scan(Filter::new(), u64::MAX).await?;
        while let Some(info) = scan.next().await? {
            let (count, oldest) = causes.entry(info.cause).or_default();
            *count += 1;
            *oldest = [*oldest, info.dead_at].into_iter().flatten().min();
        }
        let unseen = scan.unseen();
        scan.end().await;
        Ok((causes, unseen))
    };
    with_progress(output, letters.progress(), scanning).await
}

pub(super) async fn run(
    queue: &QueueArg,
    filters: &FilterArgs,
    limit: u64,
    context: &Context,
    output: &Output,
) -> Result<Exit, Failure> {
    const COLUMNS: [&str; 5] = ["id", "type", "cause", "dead_at", "reason"];
    let letters = context.dead_letters(&queue.name).await?;
    let (filter, has_ids) = (filters.filter(), filters.have_ids());
    let none = if filter.is_empty() {
        format!("{} has no dead letters", letters.queue())
    } else {
        "no such dead letters".to_owned()
    };
    let scanning = async {
        let mut scan = letters.scan(filter, limit).await?;
        let mut listed = 0;
        while let Some(info) = scan.next().await? {
            output.row_with(&COLUMNS, &info_to_json(&info), |object| {
                object["reason"] = short_reason(&info).into();
            })?;
            listed += 1;
        }
        let unseen = scan.unseen();
        scan.end().await;
        Ok::<_, Failure>((listed, unseen))
    };
    let (listed, unseen) = with_progress(output, letters.progress(), scanning).await?;
    output.finish_table(&COLUMNS)?;
    if listed == 0 {
        output.print_message(&none);
        if has_ids && unseen == 0 {
            return Ok(interrupted_or(&letters, Exit::Failed));
        }
    }
    if listed == limit && unseen > 0 {
        output.print_message(&format!("showing the first {}; `--limit` shows more", format_count(limit)));
    } else if unseen > 0 && !letters.progress().is_stopped() {
        output.print_message(&format!(
            "{} were not scanned: the scan reached its time or size limit",
            format_count(unseen)
        ));
        return Ok(Exit::PartlyDone);
    }
    Ok(interrupted_or(&letters, Exit::Done))
}
