//! `queuey queue retire`.

use clap::Args;
use queuey_core::backend::shard_owner;
use queuey_ops::{Retired, retire};
use queuey_syntax::auxiliary::INTAKE_INFIX;
use serde_json::json;

use crate::{Context, Exit, Failure, Result, output::format_count};

#[derive(Debug, Args)]
pub(crate) struct RetireArgs {
    /// The queue, such as myapp.emails
    queue: String,
    /// Delete the queue even if publish statistics or the management API are unavailable. Without that API,
    /// delayed jobs of a classic queue, and jobs that wait inside a quorum queue, go undetected and are lost,
    /// and intake queues may stay bound
    #[arg(long)]
    blind: bool,
}

pub(crate) async fn run(args: &RetireArgs, context: &Context) -> Result<Exit> {
    let queue = &args.queue;
    context.ensure_confirmable("deleting a queue")?;
    let database = context.optional_database()?;
    context.confirm(&format!("Delete {queue} if it is unused?")).await?;
    let (backend, management) = (context.connect().await?, context.management()?);
    // The database comes first, so a row that a relay moves meanwhile is seen on the broker.
    let rows = match database {
        Some(database) => database.count_rows(queue).await?,
        None => 0,
    };
    let retired = match rows {
        0 => retire(&backend, Some(&management), queue, args.blind).await?,
        rows => Retired::Refused(vec![describe_rows(queue, rows)]),
    };
    if args.blind && !matches!(retired, Retired::Refused(_)) && management.queues().await.is_err() {
        message!(
            "queuey: only the management API lists intake queues; if {queue} had subscriptions, retire each `{queue}{INTAKE_INFIX}*`, or it keeps filling"
        );
    }
    match retired {
        Retired::Refused(why) => {
            context.output.report(
                &format!("{queue} stays"),
                &json!({ "queue": queue, "deleted": false, "why": why }),
            )?;
            Err(Failure::new(Exit::Refused, why.join("\nqueuey: ")))
        }
        Retired::Deleted { dead_letters, .. } => {
            let left = match dead_letters {
                0 => String::new(),
                some => format!("; its {} dead letters stay", format_count(some)),
            };
            let object = json!({ "queue": queue, "deleted": true, "dead_letters": dead_letters });
            context.output.report(&format!("{queue} is deleted{left}"), &object)?;
            Ok(Exit::Done)
        }
        Retired::PartlyDeleted { dead_letters, left, why } => {
            let object = json!({
                "queue": queue, "deleted": true, "dead_letters": dead_letters, "left": left, "why": [why],
            });
            context.output.report(&format!("{queue} is deleted"), &object)?;
            let left = match &left[..] {
                [first, .., last] => format!("{first} to {last}"),
                few => few.concat(),
            };
            message!("queuey: its auxiliary queues may still exist ({left}): {why}");
            Ok(Exit::PartlyDone)
        }
        _ => Ok(Exit::Done),
    }
}

fn describe_rows(queue: &str, rows: u64) -> String {
    let (from, to) = shard_owner(queue).map_or((queue, "NEW_QUEUE"), |owner| (owner, owner));
    format!(
        "the outbox has {} {} for it; wait until their jobs have run, or run `queuey outbox put-back --queue {from} --all --to {to}`",
        format_count(rows),
        if rows == 1 { "row" } else { "rows" }
    )
}
