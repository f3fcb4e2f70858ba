//! Acks, nacks and rejects of a consumer channel. One task writes them all, and joins consecutive acks into
//! one frame.

use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicU16, Ordering::SeqCst},
    },
    time::Duration,
};

use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared, join_all},
};
use lapin::options::{BasicAckOptions, BasicNackOptions, BasicQosOptions, BasicRejectOptions};
use tokio::{
    sync::{Mutex, OwnedMutexGuard, mpsc, oneshot},
    time::Instant,
};
use tokio_util::sync::{CancellationToken, DropGuard};

mod after_cancel;
mod outstanding;

pub(crate) use outstanding::AckMethod;

use crate::amqp::{channels::Channel, connection::LiveConnection};
use after_cancel::AfterCancel;
use outstanding::{Frame, Outstanding};

/// Delay before a delivery that was dropped unsettled is requeued. If its stream is dropped meanwhile, the
/// message goes to another consumer.
const DROPPED_REQUEUE_DELAY: Duration = Duration::from_millis(200);

/// Maximum time that a batch of acks waits for more acks.
const BATCH_LINGER: Duration = Duration::from_millis(1);

/// Minimum size of a batch of acks for which the writer waits for more.
const MIN_BATCH_TO_LINGER: usize = 4;

/// Interval for checking that the channel is still open after its consumer has stopped.
const CHANNEL_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Capacity of the queue of commands, which is allocated on demand. Each delivery is settled once, and a worker
/// holds far fewer deliveries of a channel, even with those of replaced consumers.
const MAX_COMMANDS: usize = 1 << 20;

/// Handle for settling the deliveries of one channel. Each delivery must be settled only once.
#[derive(Clone)]
pub(crate) struct AckSender {
    commands: mpsc::Sender<Command>,
    /// Allows one flush at a time, so that `commands` always has capacity for settlements.
    flush_lock: Arc<Mutex<()>>,
    /// Prefetch of the channel's latest consumer.
    prefetch: Arc<AtomicU16>,
    signals: Arc<ChannelSignals>,
}

impl AckSender {
    /// Spawns the writer of a channel. The returned token fires when the writer exits: after all senders were
    /// dropped and all settlements were flushed.
    pub(crate) fn start(
        channel: Channel,
        prefetch: u16,
        signals: ChannelSignals,
    ) -> (Self, CancellationToken) {
        let (commands, received) = mpsc::channel(MAX_COMMANDS);
        let prefetch = Arc::new(AtomicU16::new(prefetch));
        let finished = CancellationToken::new();
        tokio::spawn(AckWriter::new(channel, prefetch.clone(), signals.clone(), &finished).run(received));
        (AckSender { commands, flush_lock: Arc::default(), prefetch, signals: Arc::new(signals) }, finished)
    }

    pub(crate) fn signals(&self) -> &ChannelSignals {
        &self.signals
    }

    /// Notes the prefetch of the channel's next consumer.
    pub(crate) fn set_prefetch(&self, prefetch: u16) {
        self.prefetch.store(prefetch, SeqCst);
    }

    /// Settles a delivery and waits until the frame is written. Returns false if the channel is closed; the
    /// broker then redelivers the message. Dropping the future after its first poll doesn't cancel the
    /// settlement.
    ///
    /// Use [`Self::send_now`] for [`AckMethod::RejectRequeue`], which is delayed and always returns false
    /// here.
    pub(crate) async fn send(&self, tag: u64, method: AckMethod) -> bool {
        let (reply, written) = oneshot::channel();
        self.enqueue(AckRequest { tag, method, reply: Some(reply) }) && written.await.unwrap_or(false)
    }

    /// Queues a settlement without waiting for the write. Returns false if the writer has exited.
    pub(crate) fn send_now(&self, tag: u64, method: AckMethod) -> bool {
        self.enqueue(AckRequest { tag, method, reply: None })
    }

    /// Waits until all earlier settlements have reached the broker, or the channel is closed.
    pub(crate) async fn flush(&self) {
        let _flush_guard = self.flush_lock.clone().lock_owned().await;
        let (answer, answered) = oneshot::channel();
        if self.commands.try_send(Command::Flush(Flush { answer, _flush_guard })).is_ok() {
            let _ = answered.await;
        }
    }

    /// Passes a request to the writer. Returns false if the writer has exited.
    fn enqueue(&self, request: AckRequest) -> bool {
        self.commands.try_send(Command::Settle(request)).is_ok()
    }
}

/// Message from an [`AckSender`] to its writer.
enum Command {
    Settle(AckRequest),
    Flush(Flush),
}

impl Command {
    /// Returns true if a caller waits for the result of this command.
    fn is_waited_for(&self) -> bool {
        match self {
            Command::Settle(request) => request.reply.is_some(),
            Command::Flush(_) => true,
        }
    }
}

/// Request to settle one delivery.
struct AckRequest {
    tag: u64,
    method: AckMethod,
    /// Receives true if the frame was written. `None` if the caller doesn't wait.
    reply: Option<oneshot::Sender<bool>>,
}

/// Request for a round trip to the broker, whose reply proves that all earlier frames have arrived.
struct Flush {
    answer: oneshot::Sender<()>,
    /// Blocks the next flush until this flush is done, even if its caller has stopped waiting.
    _flush_guard: OwnedMutexGuard<()>,
}

/// Future that resolves when the delivery stream is dropped, or its owner stops the subscription.
pub(crate) type Stopping = Shared<BoxFuture<'static, ()>>;

/// Lifecycle signals of a consumer channel.
#[derive(Clone)]
pub(crate) struct ChannelSignals {
    /// Fires when the channel is lost.
    pub(crate) lost: CancellationToken,
    pub(crate) stopping: Stopping,
    /// Fires before the consumer is cancelled.
    pub(crate) cancelling: CancellationToken,
    /// Fires when the consumer has ended and receives no more deliveries.
    pub(crate) consumer_stopped: CancellationToken,
    /// Keeps a replaced connection open until all settlements are written.
    pub(crate) _live: Arc<LiveConnection>,
}

impl ChannelSignals {
    /// Waits for the cancel of a consumer that is told to stop. Returns at once for any other consumer.
    ///
    /// Until the cancel, the broker would deliver a requeued message or a copy to this consumer. A quorum queue requeues
    /// the deliveries that are on their way at a cancel, which counts as a redelivery before RabbitMQ 4.3.
    pub(crate) async fn wait_if_stopping(&self) {
        if self.stopping.clone().now_or_never().is_some() {
            tokio::select! {
                () = self.consumer_stopped.cancelled() => {}
                () = self.lost.cancelled() => {}
            }
        }
    }
}

/// Task that writes all acks, nacks and rejects of one channel.
struct AckWriter {
    channel: Channel,
    prefetch: Arc<AtomicU16>,
    signals: ChannelSignals,
    outstanding: Outstanding,
    after_cancel: AfterCancel,
    /// Tags of the deliveries that were dropped unsettled, each with its time to be requeued.
    dropped_deliveries: VecDeque<(u64, Instant)>,
    _finished: DropGuard,
}

impl AckWriter {
    /// Creates a writer that cancels `finished` when the writer is dropped.
    fn new(
        channel: Channel,
        prefetch: Arc<AtomicU16>,
        signals: ChannelSignals,
        finished: &CancellationToken,
    ) -> Self {
        AckWriter {
            channel,
            prefetch,
            signals,
            outstanding: Outstanding::default(),
            after_cancel: AfterCancel::default(),
            dropped_deliveries: VecDeque::new(),
            _finished: finished.clone().drop_guard(),
        }
    }

    /// Executes commands in batches until the [`AckSender`] is dropped, then flushes.
    async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        let mut batch = Vec::new();
        loop {
            // Larger batches would use up the prefetch and stall deliveries.
            let max = usize::from(self.prefetch.load(SeqCst) / 4).max(1);
            let due = self.dropped_deliveries.front().map(|(_, due)| *due);
            let postponed = self.outstanding.has_postponed().then(|| Instant::now() + BATCH_LINGER);
            tokio::select! {
                biased;
                () = sleep_until(due) => self.requeue_dropped(|due| due <= Instant::now()).await,
                () = sleep_until(self.after_cancel.commit_at) => self.commit().await,
                received = commands.recv_many(&mut batch, max) => {
                    if received == 0 {
                        // The program may exit as soon as the writer has finished.
                        return self.flush().await;
                    }
                    fill_batch(&mut commands, &mut batch, max).await;
                    self.execute(batch.drain(..)).await;
                }
                () = sleep_until(postponed) => self.settle(Vec::new(), false).await,
                () = self.closed_after_consumer_stopped(), if !self.signals.lost.is_cancelled() => self.signals.lost.cancel(),
            }
        }
    }

    /// Waits until the consumer has stopped and the channel is closed. Without a consumer, only polling
    /// detects a closed channel. Running jobs need to know, because the broker redelivers their messages.
    async fn closed_after_consumer_stopped(&self) {
        self.signals.consumer_stopped.cancelled().await;
        while self.channel.status().connected() {
            tokio::time::sleep(CHANNEL_POLL_INTERVAL).await;
        }
    }

    /// Executes one batch: acks and rejects, then requeues, then the flush.
    async fn execute(&mut self, commands: impl Iterator<Item = Command>) {
        let mut done = Vec::new();
        let mut requeues = Vec::new();
        let mut flush = None;
        for command in commands {
            match command {
                Command::Flush(asked) => flush = Some(asked),
                Command::Settle(AckRequest { tag, method: AckMethod::RejectRequeue, .. }) => {
                    self.dropped_deliveries.push_back((tag, Instant::now() + DROPPED_REQUEUE_DELAY));
                }
                Command::Settle(request) if request.method.requeues() => requeues.push(request),
                Command::Settle(request) => done.push(request),
            }
        }
        // Writing a requeue may wait for the consumer to stop, which would delay postponed acks too.
        let nothing_else = requeues.is_empty() && self.dropped_deliveries.is_empty() && flush.is_none();
        let may_postpone = nothing_else
            && done.len() >= MIN_BATCH_TO_LINGER
            && done.iter().all(|request| request.reply.is_none());
        self.settle(done, may_postpone).await;
        if !requeues.is_empty() {
            self.settle(requeues, false).await;
        }
        if let Some(flush) = flush {
            self.flush().await;
            let _ = flush.answer.send(());
        }
    }

    /// Writes all delayed requeues and postponed acks, and waits for a round trip to the broker.
    async fn flush(&mut self) {
        self.requeue_dropped(|_| true).await;
        if self.after_cancel.commit_at.is_some() {
            return self.commit().await;
        }
        // Setting the same prefetch has no effect, and the broker replies only after all earlier frames.
        let asking = self.channel.basic_qos(self.prefetch.load(SeqCst), BasicQosOptions::default());
        tokio::select! {
            _ = asking => {}
            () = self.signals.lost.cancelled() => {}
        }
    }

    async fn commit(&mut self) {
        self.after_cancel.commit_at = None;
        if let Some(Err(_)) = self.signals.lost.run_until_cancelled(self.channel.tx_commit()).await {
            self.signals.lost.cancel();
        }
    }

    /// Requeues the deliveries that were dropped unsettled and whose requeue time satisfies `is_due`.
    async fn requeue_dropped(&mut self, is_due: impl Fn(Instant) -> bool) {
        let due = self.dropped_deliveries.iter().take_while(|(_, due)| is_due(*due)).count();
        let due = self.dropped_deliveries.drain(..due);
        let requests =
            due.map(|(tag, _)| AckRequest { tag, method: AckMethod::RejectRequeue, reply: None }).collect();
        self.settle(requests, false).await;
    }

    /// Writes the frames for `requests` and replies to the waiting callers. With `may_postpone`, an
    /// out-of-order ack may wait for the next call.
    async fn settle(&mut self, requests: Vec<AckRequest>, may_postpone: bool) {
        let settled = requests.iter().map(|request| (request.tag, request.method));
        let frames = self.outstanding.frames_for(settled, may_postpone);
        let written = self.write(&frames).await;
        for reply in requests.into_iter().filter_map(|request| request.reply) {
            let _ = reply.send(written);
        }
    }

    /// Writes the frames. Returns false if the channel is lost.
    async fn write(&mut self, frames: &[Frame]) -> bool {
        if frames.iter().any(|frame| frame.method.requeues()) {
            self.signals.wait_if_stopping().await;
        }
        if self.signals.cancelling.is_cancelled() {
            // After a failure, the frames fail too.
            self.signals.lost.run_until_cancelled(self.after_cancel.add(&self.channel, frames.len())).await;
        }
        if self.signals.lost.is_cancelled() {
            return false;
        }
        // Joined, so that they share a write to the socket.
        let written = join_all(frames.iter().map(|frame| self.write_one(frame))).await;
        let done = written.iter().all(Result::is_ok);
        if !done {
            self.signals.lost.cancel();
        }
        done
    }

    async fn write_one(&self, &Frame { tag, method, multiple }: &Frame) -> lapin::Result<()> {
        match method {
            AckMethod::Ack => self.channel.basic_ack(tag, BasicAckOptions { multiple }).await,
            AckMethod::NackRequeue => {
                self.channel.basic_nack(tag, BasicNackOptions { multiple, requeue: true }).await
            }
            AckMethod::RejectRequeue => {
                self.channel.basic_reject(tag, BasicRejectOptions { requeue: true }).await
            }
            AckMethod::Reject => self.channel.basic_reject(tag, BasicRejectOptions { requeue: false }).await,
        }
    }
}

/// Adds commands to `batch` until it has `max` commands or no more arrive after a yield.
///
/// A large batch then waits up to [`BATCH_LINGER`] for more commands, because fewer frames cost the broker
/// less. The wait is skipped if a caller awaits one of the commands.
async fn fill_batch(commands: &mut mpsc::Receiver<Command>, batch: &mut Vec<Command>, max: usize) {
    while batch.len() < max {
        let before = batch.len();
        tokio::task::yield_now().await;
        take(commands, batch, max);
        if batch.len() == before {
            break;
        }
    }
    if batch.len() < MIN_BATCH_TO_LINGER || batch.iter().any(Command::is_waited_for) {
        return;
    }
    let full = async { while batch.len() < max && commands.recv_many(batch, max - batch.len()).await > 0 {} };
    let _ = tokio::time::timeout(BATCH_LINGER, full).await;
}

/// Moves queued commands into `batch`, up to `max`, without waiting.
fn take(commands: &mut mpsc::Receiver<Command>, batch: &mut Vec<Command>, max: usize) {
    while batch.len() < max
        && let Ok(command) = commands.try_recv()
    {
        batch.push(command);
    }
}

/// Sleeps until `time`, or forever if `time` is `None`.
pub(crate) async fn sleep_until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}
