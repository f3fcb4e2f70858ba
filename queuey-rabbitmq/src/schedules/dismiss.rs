//! Removes the record of a schedule that no worker fires.

use futures_util::StreamExt;
use lapin::{
    options::{BasicAckOptions, BasicConsumeOptions},
    types::{FieldTable, ShortString},
};
use queuey_core::{
    Result,
    recurring::{Firing, Notice},
};
use tokio::time::timeout;

use super::{listing::IDLE_TIMEOUT, notice};
use crate::{
    amqp::{channels::Channel, connection::ConnectionHandle, message::short_name},
    error::{describe, failure},
    topology::schedule_queue_name,
};

/// Removes `record` from the schedule queue, or asks the leader to do so. A leader that has renewed the record meanwhile
/// ignores the request.
pub(crate) async fn dismiss(connection: &ConnectionHandle, queue: &str, record: &Firing) -> Result<()> {
    let schedules = short_name(&schedule_queue_name(queue))?;
    let request = notice::message(&Notice::Fired(record.dismissal()), schedules.as_str())?;
    let failed =
        |error| failure(format!("cannot dismiss the schedule of queue `{queue}`: {}", describe(&error)));
    let channel = connection.ready().await?.confirm_channel().await.map_err(failed)?;
    // The number of consumers can't tell whether there is a leader: it includes a listing that has just ended.
    if !remove_records(&channel, schedules, &record.schedule).await.map_err(failed)? {
        channel.publish(&request, false).await.map_err(failed)?;
    }
    channel.close().await;
    Ok(())
}

/// Acknowledges the schedule's records, and the messages that only a leader could have used. Returns `false` if no message
/// has arrived, as while a leader holds them.
async fn remove_records(channel: &Channel, schedules: ShortString, schedule: &str) -> lapin::Result<bool> {
    let options = BasicConsumeOptions::default();
    let left = channel.basic_consume(schedules.clone(), "".into(), options, FieldTable::default()).await?;
    let mut left = channel.keep_until_close(left);
    let mut has_received = false;
    while let Ok(Some(message)) = timeout(IDLE_TIMEOUT, left.next()).await {
        let message = message?;
        has_received = true;
        let is_obsolete = match notice::read(&message.properties, &message.data) {
            Notice::Fired(firing) => firing.schedule == schedule,
            Notice::Barrier(_) | Notice::Question { .. } => true,
            // A job in doubt may never have reached its queue.
            _ => false,
        };
        if is_obsolete {
            channel.basic_ack(message.delivery_tag, BasicAckOptions::default()).await?;
        }
    }
    // The reply shows that the broker has handled the acks.
    channel.declare_passive(schedules).await?;
    Ok(has_received)
}
