//! Acks, nacks and rejects of a consumer channel. One task writes them all, and joins consecutive acks into one frame.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use futures_util::future::join_all;
use lapin::options::{BasicAckOptions, BasicNackOptions, BasicQosOptions, BasicRejectOptions};
use tokio::{
    sync::{Mutex, OwnedMutexGuard, mpsc, oneshot},
    time::Instant,
};
use tokio_util::sync::{CancellationToken, DropGuard};

mod outstanding;

pub(crate) use outstanding::AckMethod;

use crate::amqp::{channels::Channel, connection::LiveConnection};
use outstanding::{Frame, Outstanding};

/// How long a delivery is kept that was dropped unsettled: where its stream is dropped as well, it goes elsewhere.
const DROPPED_REQUEUE_DELAY: Duration = Duration::from_millis(200);

/// How long acknowledgements wait for more of them, where as many came at once.
const BATCH_LINGER: Duration = Duration::from_millis(1);

/// Minimum size of a batch of acks for which the writer waits for more.
const MIN_BATCH_TO_LINGER: usize = 4;

/// How often a channel is looked at that nobody reads.
const CHANNEL_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Where deliveries of one channel are ended, each once.
pub(crate) struct AckSender {
    commands: mpsc::Sender<Command>,
    /// Lets one flush in at a time, so that there is always room for the ends.
    flush_lock: Arc<Mutex<()>>,
}

impl AckSender {
    /// Starts the writer of a channel. It ends, and the token fires, when the last delivery of the channel is gone
    /// and the broker knows of it.
    pub(crate) fn start(
        channel: Channel,
        prefetch: u16,
        signals: ChannelSignals,
    ) -> (Self, CancellationToken) {
        // Every delivery is ended once, and the broker lets no more than the prefetch be out: with one more place for a
        // flush there is always room.
        let (commands, received) = mpsc::channel(usize::from(prefetch) + 1);
        let finished = CancellationToken::new();
        tokio::spawn(AckWriter::new(channel, prefetch, signals, &finished).run(received));
        (AckSender { commands, flush_lock: Arc::default() }, finished)
    }

    /// Ends a delivery; false where the channel is gone, and the broker will hand the delivery out again. It is ended though
    /// nobody waits for the answer.
    pub(crate) async fn send(&self, tag: u64, method: AckMethod) -> bool {
        let (reply, written) = oneshot::channel();
        self.enqueue(AckRequest { tag, method, reply: Some(reply) }) && written.await.unwrap_or(false)
    }

    /// Ends a delivery without waiting for it; false where the channel is gone.
    pub(crate) fn send_now(&self, tag: u64, method: AckMethod) -> bool {
        self.enqueue(AckRequest { tag, method, reply: None })
    }

    /// Resolves when all that was ended before has reached the broker, or the channel is gone.
    pub(crate) async fn flush(&self) {
        let _flush_guard = self.flush_lock.clone().lock_owned().await;
        let (answer, answered) = oneshot::channel();
        if self.commands.try_send(Command::Flush(Flush { answer, _flush_guard })).is_ok() {
            let _ = answered.await;
        }
    }

    /// It fails only when the channel is gone.
    fn enqueue(&self, request: AckRequest) -> bool {
        self.commands.try_send(Command::Settle(request)).is_ok()
    }
}

/// What a writer is told.
enum Command {
    Settle(AckRequest),
    Flush(Flush),
}

impl Command {
    fn is_waited_for(&self) -> bool {
        match self {
            Command::Settle(request) => request.reply.is_some(),
            Command::Flush(_) => true,
        }
    }
}

/// A delivery that has ended.
struct AckRequest {
    tag: u64,
    method: AckMethod,
    /// Who waits to hear whether that was written.
    reply: Option<oneshot::Sender<bool>>,
}

/// Asks the broker something, so that its answer tells that all before has come through.
struct Flush {
    answer: oneshot::Sender<()>,
    /// There is one at a time, whoever still waits for it.
    _flush_guard: OwnedMutexGuard<()>,
}

/// What a writer has to know of its channel.
#[derive(Clone)]
pub(crate) struct ChannelSignals {
    /// The channel is gone.
    pub(crate) lost: CancellationToken,
    /// Nobody wants deliveries any more.
    pub(crate) dropped: CancellationToken,
    /// The broker delivers nothing more.
    pub(crate) consumer_stopped: CancellationToken,
    /// The connection it is on: not closed for want of use before all ends are written.
    pub(crate) _live: Arc<LiveConnection>,
}

struct AckWriter {
    channel: Channel,
    prefetch: u16,
    signals: ChannelSignals,
    outstanding: Outstanding,
    /// Deliveries that nobody settled, and when they go back.
    dropped_deliveries: VecDeque<(u64, Instant)>,
    _finished: DropGuard,
}

impl AckWriter {
    /// A writer whose token fires when it has ended, and all that it wrote has reached the broker.
    fn new(channel: Channel, prefetch: u16, signals: ChannelSignals, finished: &CancellationToken) -> Self {
        AckWriter {
            channel,
            prefetch,
            signals,
            outstanding: Outstanding::new(),
            dropped_deliveries: VecDeque::new(),
            _finished: finished.clone().drop_guard(),
        }
    }

    /// Writes until nobody is left who could end a delivery.
    async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        // More at once would have the broker wait for room in the prefetch.
        let max = usize::from(self.prefetch / 4).max(1);
        let mut batch = Vec::with_capacity(max);
        loop {
            let due = self.dropped_deliveries.front().map(|(_, due)| *due);
            let postponed = self.outstanding.has_postponed().then(|| Instant::now() + BATCH_LINGER);
            tokio::select! {
                biased;
                () = sleep_until(due) => self.requeue_dropped(|due| due <= Instant::now()).await,
                received = commands.recv_many(&mut batch, max) => {
                    if received == 0 {
                        // Its end is taken for a sign that all is through: a program may end right behind it.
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

    /// Resolves when the channel is gone and nobody reads it any more, who would notice. What was delivered over it still runs, and
    /// the broker hands that out again.
    async fn closed_after_consumer_stopped(&self) {
        self.signals.consumer_stopped.cancelled().await;
        while self.channel.status().connected() {
            tokio::time::sleep(CHANNEL_POLL_INTERVAL).await;
        }
    }

    async fn execute(&mut self, commands: impl Iterator<Item = Command>) {
        let (mut done, mut requeues, mut flush) = (Vec::new(), Vec::new(), None);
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
        // What goes back may have to wait, and would take with it what was left.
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

    async fn flush(&mut self) {
        self.requeue_dropped(|_| true).await;
        // Setting the prefetch to what it is changes nothing, and is answered in its turn.
        let asking = self.channel.basic_qos(self.prefetch, BasicQosOptions::default());
        tokio::select! {
            _ = asking => {}
            () = self.signals.lost.cancelled() => {}
        }
    }

    async fn requeue_dropped(&mut self, is_due: impl Fn(Instant) -> bool) {
        let due = self.dropped_deliveries.iter().take_while(|(_, due)| is_due(*due)).count();
        let due = self.dropped_deliveries.drain(..due);
        let requests =
            due.map(|(tag, _)| AckRequest { tag, method: AckMethod::RejectRequeue, reply: None }).collect();
        self.settle(requests, false).await;
    }

    async fn settle(&mut self, requests: Vec<AckRequest>, may_postpone: bool) {
        let frames = self
            .outstanding
            .frames_for(requests.iter().map(|request| (request.tag, request.method)), may_postpone);
        let written = self.write(&frames).await;
        for reply in requests.into_iter().filter_map(|request| request.reply) {
            let _ = reply.send(written);
        }
    }

    async fn write(&self, frames: &[Frame]) -> bool {
        let requeues = frames.iter().any(|frame| frame.method.requeues());
        if requeues && self.signals.dropped.is_cancelled() {
            // Before the subscription has ended, it would only come here again, and be counted once more.
            tokio::select! {
                () = self.signals.consumer_stopped.cancelled() => {}
                () = self.signals.lost.cancelled() => {}
            }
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

/// Gives those that are about to end a delivery their turn, for as long as more come: what they end goes into the same
/// frame. Where many end, a millisecond more is worth it, for the broker takes one frame as fast as another.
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

fn take(commands: &mut mpsc::Receiver<Command>, batch: &mut Vec<Command>, max: usize) {
    while batch.len() < max
        && let Ok(command) = commands.try_recv()
    {
        batch.push(command);
    }
}

async fn sleep_until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}
