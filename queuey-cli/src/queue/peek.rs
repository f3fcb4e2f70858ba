//! `queuey queue peek`.

use std::sync::Arc;

use clap::{Args, value_parser};
use queuey_core::operate::Operate;
use queuey_ops::peek;
use serde_json::json;

use crate::{
    context::Access,
    exit::{Exit, Failure},
    output::Output,
    time::written,
};

const HEADS: [&str; 5] = ["id", "type", "attempt", "enqueued_at", "size"];

#[derive(Debug, Args)]
pub(crate) struct Peek {
    /// The queue, such as myapp.emails
    queue: String,
    /// The most that are looked at
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = value_parser!(u64).range(1..=1000))]
    limit: u64,
    /// The payloads as well. They may hold what is nobody's business
    #[arg(long)]
    payload: bool,
    /// Needed, for a look is not free: the broker counts it as a delivery, and a job has a limited number of those
    #[arg(long)]
    count_a_delivery: bool,
}

pub(crate) async fn run(wish: &Peek, access: &Access, output: &Output) -> Result<Exit, Failure> {
    if !wish.count_a_delivery {
        let why = "each job that is looked at is delivered once more, and after some deliveries the broker gives a job up: \
                   say `--count-a-delivery` where that is all right";
        return Err(Failure::new(Exit::Refused, why));
    }
    let backend: Arc<dyn Operate> = Arc::new(access.connect().await?);
    let management = access.management()?;
    let mut heads = HEADS.to_vec();
    heads.extend(wish.payload.then_some("payload"));
    for letter in peek(&backend, Some(&management), &wish.queue, wish.limit).await? {
        let info = &letter.info;
        let mut object = json!({
            "id": info.id, "type": info.job_type, "attempt": letter.envelope.as_ref().map(|job| job.attempt),
            "enqueued_at": info.enqueued_at.and_then(written), "size": info.size,
        });
        if let (true, Some(job)) = (wish.payload, &letter.envelope) {
            object["payload"] = job.payload.get().into();
        }
        output.row(&heads, &object)?;
    }
    output.end(&heads)?;
    Ok(Exit::Done)
}
