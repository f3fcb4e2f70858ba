//! `queuey delayed ls` and `show`.

use queuey_ops::{DelayedGroup, DelayedJob, DelayedMatches, Filter};
use serde_json::{Value, json};
use uuid::Uuid;

use super::{
    arguments::ListArgs,
    scan::{Scanned, describe, explain_cancelled},
};
use crate::{
    Context, Exit, Failure, Result,
    dead::{format_details, letter_to_json},
    selection::explain_no_match,
    time::{format_epoch_ms, format_time},
};

const COLUMNS: [&str; 6] = ["id", "type", "kind", "attempt", "due_at", "reason"];
const SUMMARY_COLUMNS: [&str; 6] = ["type", "kind", "jobs", "first_failed_at", "next_due_at", "reason"];

pub(super) async fn list(args: &ListArgs, context: &Context) -> Result<Exit> {
    let ListArgs { queue, limit, filters, .. } = args;
    let mut matches = DelayedMatches::new(*limit as usize);
    let mut cancelled = 0;
    let scanned = Scanned::of(queue, &filters.filter(), context, |job| match job.is_cancelled {
        _ if !filters.allow(job.kind) => {}
        true if !filters.cancelled => cancelled += 1,
        false if filters.cancelled => {}
        _ => matches.add(&job, |job| to_json(job, args.payload)),
    })
    .await?;
    if args.summary {
        context.output.list(&SUMMARY_COLUMNS, matches.groups().iter().map(group_to_json))?;
    } else {
        context.output.list(&columns(args, context), matches.first().map(|(_, object)| object.clone()))?;
    }
    if matches.total() == 0 {
        message!("{}", scanned.describe_none());
    } else if matches.total() > u64::from(*limit) && !args.summary {
        message!(
            "showing the first {limit} of {}; `--limit` shows more, and `--summary` counts them",
            describe(&matches)
        );
    }
    if scanned.has_no_match {
        explain_no_match(&filters.filter());
    }
    explain_cancelled(queue, cancelled);
    Ok(scanned.exit)
}

pub(super) async fn show(queue: &str, id: Uuid, payload: bool, context: &Context) -> Result<Exit> {
    let mut found = None;
    Scanned::of(queue, &Filter::new().id(id), context, |job| keep_uncancelled(&mut found, job)).await?;
    let missing = || {
        Failure::new(Exit::Failed, format!("found no delayed job {id} of `{queue}`; try `queuey job {id}`"))
    };
    let job = found.ok_or_else(missing)?;
    let mut object = to_json(&job, payload);
    let mut details = letter_to_json(&job.letter, payload);
    for field in ["job", "earlier_errors", "chain"] {
        object[field] = details[field].take();
    }
    context.output.report(&format_details(&object), &object)?;
    Ok(Exit::Done)
}

/// Keeps one of the jobs with an id, and prefers one that will run.
pub(crate) fn keep_uncancelled(kept: &mut Option<DelayedJob>, job: DelayedJob) {
    if kept.is_none() || !job.is_cancelled {
        *kept = Some(job);
    }
}

fn columns(args: &ListArgs, context: &Context) -> Vec<&'static str> {
    let mut columns = COLUMNS.to_vec();
    // Scripts rely on the columns in a pipe.
    if context.output.stdout_is_terminal {
        columns.insert(COLUMNS.len() - 2, "enqueued_at");
    }
    columns.extend(args.payload.then_some("payload"));
    columns
}

fn group_to_json(group: &DelayedGroup) -> Value {
    json!({
        "type": group.job_type, "kind": group.kind, "jobs": group.jobs, "reason": group.like,
        "first_failed_at": group.first_failed_ms.and_then(format_epoch_ms),
        "next_due_at": group.next_due_ms.and_then(format_epoch_ms),
    })
}

fn to_json(job: &DelayedJob, payload: bool) -> Value {
    let info = &job.letter.info;
    let mut object = json!({
        "id": info.id, "type": info.job_type, "kind": job.kind.as_str(), "attempt": info.attempts,
        "due_at": job.due_ms.and_then(format_epoch_ms), "place": job.place,
        "enqueued_at": info.enqueued_at.and_then(format_time), "cancelled": job.is_cancelled,
        "reason": (!info.reason.is_empty()).then_some(&info.reason),
    });
    if payload {
        // Keep the payload as a string, because parsing it could round large numbers.
        object["payload"] = job.letter.envelope.as_ref().map(|job| job.payload.get()).into();
    }
    object
}
