//! `queuey queue peek`.

use std::sync::Arc;

use clap::{Args, value_parser};
use queuey_core::operate::Operate;
use queuey_ops::{peek, total_ready};
use serde_json::json;

use crate::{Context, Exit, Failure, Result, output::format_count, time::format_time};

const COLUMNS: [&str; 5] = ["id", "type", "attempt", "enqueued_at", "size"];

#[derive(Debug, Args)]
pub(crate) struct PeekArgs {
    /// The queue, such as myapp.emails
    queue: String,
    /// The maximum number of jobs to show
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = value_parser!(u64).range(1..=1000))]
    limit: u64,
    /// Also show the payloads, which may contain sensitive data
    #[arg(long)]
    payload: bool,
    /// Required. Accept that peeking counts towards the delivery limit of each job shown
    #[arg(long)]
    count_a_delivery: bool,
}

pub(crate) async fn run(args: &PeekArgs, context: &Context) -> Result<Exit> {
    if !args.count_a_delivery {
        let why = "peeking counts as a delivery of each job, and the broker gives up on a job at its delivery limit: \
                   pass `--count-a-delivery` to accept this";
        return Err(Failure::new(Exit::Refused, why));
    }
    let backend: Arc<dyn Operate> = Arc::new(context.connect().await?);
    let management = context.management()?;
    let mut columns = COLUMNS.to_vec();
    columns.extend(args.payload.then_some("payload"));
    let (letters, warning) = peek(&backend, Some(&management), &args.queue, args.limit).await?;
    // Warn first, because the reader of the output may close it early.
    if let Some(warning) = &warning {
        message!("queuey: {warning}");
    }
    for letter in letters {
        let info = &letter.info;
        let mut object = json!({
            "id": info.id, "type": info.job_type, "attempt": letter.envelope.as_ref().map(|job| job.attempt),
            "enqueued_at": info.enqueued_at.and_then(format_time), "size": info.size,
        });
        if let (true, Some(job)) = (args.payload, &letter.envelope) {
            object["payload"] = job.payload.get().into();
        }
        context.output.row(&columns, &object)?;
    }
    context.output.finish_table(&columns)?;
    if let ready @ 1.. = total_ready(&context.shards(&*backend, &args.queue).await?) {
        message!(
            "{} more jobs are in the queue's shards, and peeking would reorder them",
            format_count(ready)
        );
    }
    Ok(if warning.is_some() { Exit::PartlyDone } else { Exit::Done })
}
