//! Confirms that a queue is empty.
//!
//! A passive declare reports no message and no consumer, at once, if a quorum queue has no leader. A subscription needs the leader
//! and a majority. So a count that includes a consumer of our own comes from a queue that works.

use std::{sync::Arc, time::Duration};

use lapin::{
    options::{BasicCancelOptions, BasicConsumeOptions, BasicQosOptions},
    types::{FieldTable, ShortString},
};
use queuey_core::{Error, Result, operate::Level};
use tokio::time::{sleep, timeout};

use super::queue_level::{level, operator_error};
use crate::{
    amqp::connection::LiveConnection,
    error::{ACCESS_REFUSED, Refusal},
};

/// Time limit of a confirmation. The election after a frozen leader takes about six seconds.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause between two counts, while the broker still asks the former leader.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Counts like [`level`], and confirms an empty queue.
pub(crate) async fn confirmed_level(live: &Arc<LiveConnection>, queue: &ShortString) -> Result<Level> {
    match level(live, queue).await? {
        found if found == Level::default() => confirm(live, queue).await,
        found => Ok(found),
    }
}

/// Counts a queue that seems empty. The connection ends if the queue has no leader.
pub(crate) async fn confirm(live: &Arc<LiveConnection>, queue: &ShortString) -> Result<Level> {
    let is_refusal = |error: &lapin::Error| {
        Refusal::of(error).is_some_and(|it| it.is_missing() || it.code == ACCESS_REFUSED)
    };
    match timeout(CONFIRM_TIMEOUT, live.while_connected(count_as_consumer(live, queue))).await {
        Ok(Some(Ok(level))) => Ok(level),
        Ok(Some(Err(error))) if is_refusal(&error) => Err(operator_error(&error, queue)),
        _ => {
            // The broker would answer a close only after the request that hangs.
            live.abort();
            Err(unconfirmed(queue.as_str()))
        }
    }
}

pub(crate) fn unconfirmed(queue: &str) -> Error {
    Error::Unavailable { queue: queue.to_owned(), why: "no leader confirms that it is empty".to_owned() }
}

async fn count_as_consumer(live: &Arc<LiveConnection>, queue: &ShortString) -> lapin::Result<Level> {
    let channel = live.channel().await?;
    channel.basic_qos(1, BasicQosOptions { global: false }).await?;
    let options = BasicConsumeOptions::default();
    let consumer =
        channel.basic_consume(queue.clone(), "count".into(), options, FieldTable::default()).await?;
    let during = loop {
        let found = channel.declare_passive(queue.clone()).await?;
        if found.consumer_count() > 0 {
            break found;
        }
        sleep(POLL_INTERVAL).await;
    };
    // A quorum queue still counts a cancelled consumer that has taken a message. The close returns that message.
    channel.basic_cancel(consumer.tag(), BasicCancelOptions::default()).await?;
    let after = channel.declare_passive(queue.clone()).await?;
    channel.close().await;
    let consumers = after.consumer_count().max(during.consumer_count() - 1);
    Ok(Level::new(after.message_count().max(during.message_count()).into(), consumers.into()))
}
