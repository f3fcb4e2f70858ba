//! A worker's subscription to a schedule queue.
//!
//! The broker delivers to one subscriber at a time (single active consumer), which is the leader. The leader
//! holds the last firing of each schedule unacked. It publishes on the channel on which it consumes, so its
//! publishes can't arrive after another worker has become the leader.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::TryStreamExt;
use lapin::{
    Confirmation,
    options::BasicAckOptions,
    types::{FieldTable, ShortString},
};
use queuey_core::{
    BoxFuture, Envelope, Error, QueueConfig, Result,
    recurring::{Firing, Listing, Notice, Seat, Seated, Told},
};
use tokio::sync::Mutex;
use tracing::debug;

mod notice;
mod listing;
mod dismiss;

pub(crate) use dismiss::dismiss;
pub(crate) use listing::schedules;

use crate::{
    amqp::{
        channels::Channel,
        connection::{ConnectionHandle, LiveConnection},
        message::{Message, short_name},
    },
    context::BackendContext,
    error::{Refusal, describe, failure},
    topology::{schedule_consumer_arguments, schedule_queue_name},
};

/// Timeout for closing the channel.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout for publishing the reply to a listing request.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// A subscription to a schedule queue, which consumes and publishes on one channel.
struct ScheduleSubscription {
    live: Arc<LiveConnection>,
    channel: Channel,
    /// Separate channel for checking that the work queue exists, because a failed check closes its channel.
    check_channel: Mutex<Option<Channel>>,
    program: String,
    /// Name of the work queue.
    queue: ShortString,
    /// Names of the shards of the subscriber's configuration.
    shards: Vec<String>,
    /// Name of the schedule queue.
    schedules: String,
}

/// Waits until the connection accepts publishes, then declares the schedule queue and subscribes to it. With `former`,
/// subscribes to the existing schedule queue of that name instead.
///
/// # Errors
///
/// [`Error::NoQueue`] if the former schedule queue is missing. Also fails if the connection is lost or the broker refuses a request.
pub(crate) async fn take_seat(
    connection: &ConnectionHandle,
    context: &BackendContext,
    config: &QueueConfig,
    former: Option<&str>,
) -> Result<Seated> {
    let live = connection.ready().await?;
    let failed = |error| {
        failure(format!("cannot subscribe to the schedules of queue `{}`: {}", config.name, describe(&error)))
    };
    if former.is_none() {
        // The schedule queue may have been deleted since startup.
        let declared = context.topology.declare_schedules(&live.channels, config).await;
        declared.map_err(|error| error.into_error(failed))?;
    }
    let subscription = ScheduleSubscription {
        channel: live.confirm_channel().await.map_err(failed)?,
        check_channel: Mutex::default(),
        program: context.options.connection_name.clone(),
        queue: short_name(&config.name)?,
        shards: config.shard_names(),
        schedules: schedule_queue_name(former.unwrap_or(&config.name)),
        live,
    };
    // The former queue may be classic, and then refuses the arguments of a quorum queue's consumer.
    let arguments =
        if former.is_some() { FieldTable::default() } else { schedule_consumer_arguments(config) };
    let consumer = subscription.consume(arguments).await.map_err(|error| match Refusal::of(&error) {
        Some(refusal) if former.is_some() && refusal.is_missing() => {
            Error::NoQueue(subscription.schedules.clone())
        }
        _ => failed(error),
    })?;
    let live = subscription.live.clone();
    let queue = config.name.clone();
    let notices = consumer
        .map_ok(|received| (received.delivery_tag, notice::read(&received.properties, &received.data)))
        .inspect_err(move |error| {
            debug!(queue, error = describe(error), "lost the subscription to the schedule queue");
        });
    Ok((Box::new(subscription), live.until_ended(notices)))
}

impl ScheduleSubscription {
    /// Sets the maximum prefetch and subscribes to the schedule queue.
    async fn consume(&self, arguments: FieldTable) -> lapin::Result<lapin::Consumer> {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let tag = format!("queuey.schedules.{}", NEXT.fetch_add(1, Relaxed));
        // Without an explicit prefetch, quorum queues apply their own limit.
        self.channel.consume(&self.schedules, &tag, u16::MAX, arguments).await
    }

    /// Publishes the message of a scheduled job to its shard. A job without one of `shards`, or whose shard is
    /// missing, goes to the work queue, unless that is missing too.
    async fn publish_job(&self, job: &Envelope, message: Result<Message>) -> Told {
        if let Some(shard) = job.shard().filter(|shard| self.shards.contains(shard)) {
            match self.check_queue_exists(job, &shard).await {
                Err(Error::Unroutable { .. }) => {}
                found => {
                    return self.publish(found.and(message).and_then(|it| it.routed_to_shard(job))).await;
                }
            }
        }
        self.publish(self.check_queue_exists(job, self.queue.as_str()).await.and(message)).await
    }

    /// Publishes a message and waits for the confirm. There is no timeout, because a blocked broker still
    /// accepts the message after its alarm.
    async fn publish(&self, message: Result<Message>) -> Told {
        let message = match message {
            Ok(message) => message,
            Err(error) => return Told::Refused(error),
        };
        tokio::select! {
            confirmed = self.channel.publish(&message, false) => match confirmed {
                Ok(Confirmation::Ack(_)) => Told::Kept,
                Ok(Confirmation::Nack(_)) => Told::Refused(Error::Refused { job_id: message.id, queue: message.key.to_string() }),
                Ok(Confirmation::NotRequested) | Err(_) => Told::InDoubt,
            },
            () = self.live.lost.cancelled() => Told::InDoubt,
        }
    }

    /// Fails if `queue` is missing. The broker would confirm a job that only the schedule queue got.
    async fn check_queue_exists(&self, job: &Envelope, queue: &str) -> Result<()> {
        let mut check_channel = self.check_channel.lock().await;
        let lost = |error| failure(describe(&error));
        let channel = self.live.reuse_channel(check_channel.take()).await.map_err(lost)?;
        match channel.declare_passive(short_name(queue)?).await {
            Ok(_) => {
                *check_channel = Some(channel);
                Ok(())
            }
            Err(error) if Refusal::of(&error).is_some_and(|refusal| refusal.is_missing()) => {
                Err(Error::Unroutable { job_id: job.job_id, queue: queue.to_owned() })
            }
            // RabbitMQ 4.3 hides from a user without permissions whether a queue exists. This worker consumes
            // the queue, so the queue most likely exists.
            Err(error) if Refusal::of(&error).is_some_and(|refusal| refusal.is_forbidden()) => Ok(()),
            Err(error) => Err(lost(error)),
        }
    }
}

impl Seat for ScheduleSubscription {
    fn name(&self) -> &str {
        &self.program
    }

    fn fire<'a>(&'a self, job: &'a Envelope, firing: &'a Firing) -> BoxFuture<'a, Told> {
        Box::pin(self.publish_job(job, notice::fired(job, firing, &self.schedules)))
    }

    fn tell<'a>(&'a self, notice: &'a Notice) -> BoxFuture<'a, Told> {
        Box::pin(self.publish(notice::message(notice, &self.schedules)))
    }

    fn repeat<'a>(&'a self, job: &'a Envelope) -> BoxFuture<'a, Told> {
        Box::pin(self.publish_job(job, Message::job(job, &job.queue, true)))
    }

    fn answer<'a>(&'a self, reply_to: &'a str, listing: &'a Listing) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let answering = self.channel.reply(reply_to, listing.to_bytes());
            let _ = tokio::time::timeout(ANSWER_TIMEOUT, answering).await;
        })
    }

    fn let_go(&self, number: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // If the ack fails, the channel is lost and the broker redelivers the notice.
            let _ = self.channel.basic_ack(number, BasicAckOptions::default()).await;
        })
    }

    fn leave(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.channel.close()).await;
        })
    }
}
