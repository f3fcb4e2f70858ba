//! `queuey dead ls`, and the overview that `queuey dead` shows.

use std::{collections::BTreeMap, sync::Arc, time::SystemTime};

use queuey_core::Error;
use queuey_ops::{DeadLetterInfo, DeadLetters, Filter};
use serde_json::json;

use super::{
    arguments::{Filters, Queue},
    report::{exit, object},
};
use crate::{
    context::Access,
    exit::{Exit, Failure},
    output::{Output, count},
    progress::watch,
    time::written,
};

/// Why it is dead, without what the cause says already: `max attempts (5) exhausted after attempt 5: …`.
fn last_words(info: &DeadLetterInfo) -> &str {
    let repeats = matches!(&*info.cause, "exhausted" | "expired" | "deferred" | "undeliverable");
    info.reason.split_once(": ").filter(|_| repeats).map_or(&info.reason, |(_, why)| why)
}

pub(super) async fn overview(access: &Access, output: &Output) -> Result<Exit, Failure> {
    const HEADS: [&str; 4] = ["queue", "cause", "count", "oldest"];
    let (mut all, mut exit) = (0, Exit::Done);
    let queues = access.queues_with_dead_letters().await?;
    let backend = Arc::new(access.connect().await?);
    for queue in queues {
        let letters = match DeadLetters::open(&backend, &queue).await {
            Ok(letters) => letters,
            // It is known here, and was never declared there.
            Err(Error::NoQueue(_)) => continue,
            Err(error) => return Err(error.into()),
        };
        let causes = match causes(&letters, output).await {
            Ok((causes, unseen)) => {
                if unseen > 0 && !letters.progress().is_stopped() {
                    output
                        .say(&format!("{queue}: {} were not looked at: one look is bounded", count(unseen)));
                    exit = Exit::Partly;
                }
                causes
            }
            Err(error @ Error::InUse { .. }) => {
                output.say(&error.to_string());
                exit = Exit::Partly;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        for (cause, (count, oldest)) in causes {
            all += count;
            let row =
                json!({ "queue": queue, "cause": cause, "count": count, "oldest": oldest.and_then(written) });
            output.row(&HEADS, &row)?;
        }
        if letters.progress().is_stopped() {
            exit = Exit::Interrupted;
            break;
        }
    }
    output.end(&HEADS)?;
    if all == 0 && exit == Exit::Done {
        output.say("no dead letters");
    }
    Ok(exit)
}

/// How many there are of each cause, and when the oldest died.
type Causes = BTreeMap<String, (u64, Option<SystemTime>)>;

/// The causes, and how many letters were not looked at.
async fn causes(letters: &DeadLetters, output: &Output) -> Result<(Causes, u64), Error> {
    let look = async {
        let mut causes = Causes::new();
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
    watch(output, letters.progress(), look).await
}

pub(super) async fn run(
    queue: &Queue,
    filters: &Filters,
    limit: u64,
    access: &Access,
    output: &Output,
) -> Result<Exit, Failure> {
    const HEADS: [&str; 5] = ["id", "type", "cause", "dead_at", "reason"];
    let letters = access.dead_letters(&queue.name).await?;
    let (filter, has_ids) = (filters.filter(), filters.have_ids());
    let none = if filter.is_empty() {
        format!("{} has no dead letters", letters.queue())
    } else {
        "no such dead letters".to_owned()
    };
    let look = async {
        let mut scan = letters.scan(filter, limit).await?;
        let mut listed = 0;
        while let Some(info) = scan.next().await? {
            output.row_with(&HEADS, &object(&info), |object| object["reason"] = last_words(&info).into())?;
            listed += 1;
        }
        let unseen = scan.unseen();
        scan.end().await;
        Ok::<_, Failure>((listed, unseen))
    };
    let (listed, unseen) = watch(output, letters.progress(), look).await?;
    output.end(&HEADS)?;
    if listed == 0 {
        output.say(&none);
        if has_ids && unseen == 0 {
            return Ok(exit(&letters, Exit::Failed));
        }
    }
    if listed == limit && unseen > 0 {
        output.say(&format!("the first {} of them; `--limit` shows more", count(limit)));
    } else if unseen > 0 && !letters.progress().is_stopped() {
        output.say(&format!("{} were not looked at: one look is bounded", count(unseen)));
        return Ok(Exit::Partly);
    }
    Ok(exit(&letters, Exit::Done))
}
