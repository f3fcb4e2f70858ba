//! `queuey queue retire`.

use clap::Args;
use queuey_ops::{Retired, retire};
use serde_json::json;

use crate::{Context, Exit, Failure, Result, output::format_count};

#[derive(Debug, Args)]
pub(crate) struct RetireArgs {
    /// The queue, such as myapp.emails
    queue: String,
    /// Delete the queue even if publish statistics or the management API are unavailable. Without that API,
    /// delayed jobs of a classic queue, or of a queue that retries in place, go undetected and are lost
    #[arg(long)]
    blind: bool,
}

pub(crate) async fn run(args: &RetireArgs, context: &Context) -> Result<Exit> {
    let queue = &args.queue;
    context.ensure_confirmable("deleting a queue")?;
    context.confirm(&format!("Delete {queue} if it is unused?")).await?;
    let (backend, management) = (context.connect().await?, context.management()?);
    match retire(&backend, Some(&management), queue, args.blind).await? {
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
