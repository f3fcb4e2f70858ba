//! Keeps a worker subscribed to the cancel log.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use tracing::{info, warn};

use super::{
    state::Cancellations,
    subscription::{IDLE_READ_INTERVAL, Subscription},
};
use crate::{
    Backend, Error, Result,
    cancel::{CancelStreams, cancel_stream_names},
    clock::scale_for_paused_clock,
    control::{Problem, ProblemKind},
    fleet::cancel_log::{record::CancelMessage, transport::slow_link_name},
    observe::{Observation, Observers},
    signal::Signal,
    worker::{
        log_search::wait_for_stream,
        subscription::{Outages, Resubscribe, Topic},
    },
};

/// Outage of a log without cancellations after which jobs start again.
const MAX_UNUSED_OUTAGE: Duration = Duration::from_secs(10);

/// Time within which a log must confirm a message to count as writable.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// Result of a write to the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Probe {
    /// The log takes messages, so cancellations succeed.
    Writable,
    Missing,
    /// The broker replies to this worker, but the log takes no messages.
    Broken,
    /// The worker is cut off or blocked, so the cancellations of other programs may succeed.
    Unknown,
}

async fn probe(streams: &dyn CancelStreams, control_log: &str) -> Probe {
    let append = async |queue: &str, body| timeout(WRITE_TIMEOUT, streams.append(queue, body)).await;
    let [log, _] = cancel_stream_names(control_log);
    match append(&log, CancelMessage::new(Vec::new()).to_bytes()).await {
        Ok(Ok(())) => Probe::Writable,
        Ok(Err(Error::NoQueue(_))) => Probe::Missing,
        _ => match append(&slow_link_name(control_log), Vec::new()).await {
            Ok(Ok(()) | Err(Error::NoQueue(_))) => Probe::Broken,
            _ => Probe::Unknown,
        },
    }
}

/// The parts of a worker that the task of the log uses.
pub(crate) struct Follower {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) control_log: String,
    /// True if the worker recreates a missing log. Otherwise it waits until another worker does.
    pub(crate) declares: bool,
    pub(crate) known: Arc<Cancellations>,
    pub(crate) observers: Observers,
    /// Makes the worker leave its queues to the others, or return to them.
    pub(crate) stand_back: Box<dyn Fn(bool) + Send + Sync>,
}

/// Spawns the task that follows the log, and waits for its first read or a shutdown. Dropping the result
/// aborts the task.
pub(crate) async fn spawn_follower(
    follower: Follower,
    outages: &Arc<Outages>,
    shutdown: &Signal,
) -> JoinSet<()> {
    let known = follower.known.clone();
    known.lease.end();
    let mut task = JoinSet::new();
    let tries = Resubscribe::new(outages, Topic::CancelLog, &cancel_stream_names(&follower.control_log)[0]);
    task.spawn(follow(follower, tries));
    tokio::select! {
        biased;
        () = known.lease.wait() => {}
        () = shutdown.cancelled() => {}
        // The backend is closed, which the worker finds out when it subscribes to its queues.
        _ = task.join_next() => {}
    }
    task
}

/// Lets jobs start with the known cancellations whenever the log has been unreadable for `limit`. Never returns.
pub(crate) async fn limit_waits(
    control_log: String,
    known: Arc<Cancellations>,
    outages: Arc<Outages>,
    limit: Duration,
) {
    let text = "the cancel log can't be read, so jobs start although they may have been cancelled meanwhile";
    loop {
        // The time counts without jobs too, because the same failure may keep them from arriving.
        while timeout(limit, known.lease.wait()).await.is_ok() {
            sleep(scale_for_paused_clock(IDLE_READ_INTERVAL)).await;
        }
        warn!(control_log, "{text}");
        let _outage = outages.begin(
            Topic::CancelLog,
            (&control_log, "suspended"),
            Problem::new(ProblemKind::NoSubscription, text),
        );
        known.lease.suspend().await;
        info!(control_log, "the worker reads the cancel log again");
    }
}

/// A time without a subscription.
#[derive(Default)]
struct Outage {
    /// `None` before the first subscription.
    since: Option<Instant>,
    /// True once the log has taken a message.
    was_writable: AtomicBool,
}

/// Result of a try to subscribe.
enum Opened<'a> {
    Subscribed(Box<Subscription<'a>>),
    /// The log is missing, and the worker doesn't declare it.
    Missing,
    /// The backend is closed or has given up.
    Closed,
}

/// Resubscribes after each failure, until the backend is closed or has given up.
///
/// At the broker's channel limit, a worker that can start no job stands back. Other workers then get its jobs, and the log gets
/// the channels of its consumers.
async fn follow(follower: Follower, mut tries: Resubscribe) {
    let Follower { backend, control_log, known, observers, stand_back, .. } = &follower;
    let streams = backend.cancel_streams();
    let mut outage = Outage::default();
    let stood_back = AtomicBool::new(false);
    let try_once = async |outage: &Outage| {
        let opened = open(&follower, &*streams, outage).await;
        let is_stalled = opened.is_err() && !known.lease.is_held();
        let stands_back = is_stalled && backend.health().await.channel_limit.is_some();
        if !stood_back.swap(stands_back, Relaxed) && stands_back {
            warn!(
                "the cancel log gets no channel, so this worker leaves its queues to others until one is free"
            );
        }
        stand_back(stands_back);
        opened
    };
    loop {
        let subscription = match tries.next(|| try_once(&outage)).await {
            Opened::Subscribed(subscription) => subscription,
            Opened::Missing => {
                run_without_log(&follower).await;
                outage = Outage::default();
                continue;
            }
            Opened::Closed => return,
        };
        observers.tell(&Observation::CancelLog { is_readable: true });
        let Err(error) = subscription.follow().await;
        tracing::debug!(control_log, %error, "lost the subscription to the cancel log");
        observers.tell(&Observation::CancelLog { is_readable: false });
        outage = Outage { since: Some(Instant::now()), ..Outage::default() };
    }
}

/// Lets jobs start until the log exists, because every cancellation fails until then.
async fn run_without_log(Follower { backend, control_log, known, observers, .. }: &Follower) {
    let [log, _] = cancel_stream_names(control_log);
    observers.tell(&Observation::CancelLog { is_readable: true });
    known.lease.waive();
    wait_for_stream(&**backend, &log).await;
    known.lease.end();
}

/// Subscribes to the log.
///
/// After a lasting failure, waives the lease on a log that has no cancellations and takes none, because a
/// program that never cancels must not depend on it.
async fn open<'a>(
    follower: &'a Follower,
    streams: &'a dyn CancelStreams,
    outage: &Outage,
) -> Result<Opened<'a>> {
    let Follower { backend, control_log, known, observers, .. } = follower;
    let [log, _] = cancel_stream_names(control_log);
    let opening = async {
        if follower.declares {
            declare(streams, control_log).await?;
        } else if !backend.has_stream(&log).await? {
            return Ok(Opened::Missing);
        }
        let subscription = Subscription::open(&**backend, streams, control_log, known).await?;
        Ok(Opened::Subscribed(Box::new(subscription)))
    };
    let error = match opening.await {
        Err(Error::ShutDown | Error::GaveUp { .. }) => return Ok(Opened::Closed),
        Err(error) => error,
        Ok(opened) => return Ok(opened),
    };
    let is_lasting = is_permanent(&error) || outage.since.is_some_and(|at| at.elapsed() > MAX_UNUSED_OUTAGE);
    if is_lasting && !known.is_used() && !outage.was_writable.load(Relaxed) {
        match probe(streams, control_log).await {
            Probe::Missing => waive(follower),
            // A log that was never read may hold cancellations.
            Probe::Broken if outage.since.is_some() => waive(follower),
            probe => {
                outage.was_writable.store(probe == Probe::Writable, Relaxed);
                known.lease.end();
            }
        }
    }
    observers.tell(&Observation::CancelLog { is_readable: false });
    Err(error)
}

fn waive(Follower { control_log, known, .. }: &Follower) {
    if !known.lease.is_held() {
        warn!(
            control_log,
            "jobs start without the cancel log, in which this worker has seen no cancellation"
        );
        known.lease.waive();
    }
}

async fn declare(streams: &dyn CancelStreams, control_log: &str) -> Result<()> {
    let [log, packs] = cancel_stream_names(control_log);
    streams.declare(&packs).await?;
    streams.declare(&log).await
}

pub(crate) fn is_permanent(error: &Error) -> bool {
    matches!(error, Error::AccessRefused { .. } | Error::InvalidQueue { .. } | Error::QueueMismatch { .. })
}
