//! `queuey queue pause --marker` and `resume --marker`.

use std::time::Duration;

use queuey_core::operate::Operate;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::{Context, Exit, Result};

/// Time limit for the consumers to leave. Workers check the markers every ten seconds.
const APPLY_TIMEOUT: Duration = Duration::from_secs(15);

const CONSUMER_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Creates or deletes the markers of `queues`. Such workers send no reports, so a pause waits for their consumers.
pub(super) async fn set(
    queues: &[String],
    is_paused: bool,
    dry_run: bool,
    context: &Context,
) -> Result<Exit> {
    let (names, verb) = (queues.join(", "), if is_paused { "Pause" } else { "Resume" });
    let done = format!("{}d", verb.to_lowercase());
    context.ensure_confirmable_unless(dry_run, &format!("to {} queues", verb.to_lowercase()))?;
    let backend = context.connect().await?;
    if is_paused {
        count_consumers(&backend, queues).await?;
    }
    let mut object = json!({ "dry_run": dry_run, "queues": queues, "paused": is_paused, "until": null });
    if dry_run {
        context.output.report(&format!("{names} would be {done}"), &object)?;
        return Ok(Exit::Done);
    }
    context.confirm(&format!("{verb} {names} on all workers?")).await?;
    for queue in queues {
        backend.set_marker(queue, is_paused).await?;
    }
    let left = if is_paused { wait_for_consumers(&backend, queues).await? } else { 0 };
    object["consumers"] = json!(is_paused.then_some(left));
    let sentence = match left {
        _ if !is_paused => format!("{names} {done}; workers notice that within ten seconds"),
        0 => format!("{names} {done}"),
        _ => format!(
            "{names} marked, but {left} consumers remain: their jobs still run, or their workers lack `pause_by_markers`"
        ),
    };
    context.output.report(&sentence, &object)?;
    Ok(if left == 0 { Exit::Done } else { Exit::PartlyDone })
}

/// Waits until the queues have no consumers. Returns their number at the time limit.
async fn wait_for_consumers(backend: &dyn Operate, queues: &[String]) -> Result<u64> {
    let deadline = Instant::now() + APPLY_TIMEOUT;
    loop {
        let left = count_consumers(backend, queues).await?;
        if left == 0 || Instant::now() > deadline {
            return Ok(left);
        }
        sleep(CONSUMER_POLL_INTERVAL).await;
    }
}

async fn count_consumers(backend: &dyn Operate, queues: &[String]) -> Result<u64> {
    let mut consumers = 0;
    for queue in queues {
        consumers += backend.level(queue).await?.consumers;
    }
    Ok(consumers)
}
