//! Counts the ready messages and the consumers of a queue with a passive declare.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use lapin::{
    options::QueueDeclareOptions,
    types::{FieldTable, ShortString},
};
use queuey_core::{Error, Result, operate::Level};

use crate::{
    amqp::connection::LiveConnection,
    error::{ACCESS_REFUSED, Refusal, failure, said},
};

/// How soon a broker answers that a queue is empty where that is true, beside the way to it. A quorum queue that is busy is told as empty as well, but
/// only once the broker has waited for it (for 250 ms, observed on 3.10).
const MAX_TRUSTED_LATENCY: Duration = Duration::from_millis(200);

/// How often a queue is asked that may be busy.
const MAX_POLLS: u32 = 100;

pub(crate) async fn level(live: &Arc<LiveConnection>, queue: &ShortString) -> Result<Level> {
    let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
    let look = async {
        let begun = Instant::now();
        let channel = live.channel().await?;
        let soon = MAX_TRUSTED_LATENCY + begun.elapsed();
        let mut looks = 0;
        let found = loop {
            let asked = Instant::now();
            let found = channel.queue_declare(queue.clone(), passive, FieldTable::default()).await?;
            looks += 1;
            if found.message_count() > 0 || asked.elapsed() < soon || looks == MAX_POLLS {
                break found;
            }
        };
        channel.close().await;
        Ok(Level::new(found.message_count().into(), found.consumer_count().into()))
    };
    look.await.map_err(|error| refused(&error, queue))
}

/// What the broker answers to an operator.
pub(crate) fn refused(error: &lapin::Error, queue: &ShortString) -> Error {
    match Refusal::of(error) {
        Some(refusal) if refusal.is_missing() => Error::NoQueue(queue.to_string()),
        Some(refusal) if refusal.code == ACCESS_REFUSED => refusal.access_refused(),
        _ => failure(format!("queue `{queue}` could not be read: {}", said(error))),
    }
}
