//! One in-memory queue with its ready messages, delayed messages, dead letters and consumers.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use futures_util::task::AtomicWaker;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::{
    body::Body,
    dead_letters::DeadLetterQueue,
    delay::{DelayQueue, Position, due_after},
    single_active::SingleActiveQueue,
};
use crate::{Envelope, Error, QueueConfig, QueueKind, Result, recurring::Received};

/// Highest priority on a quorum queue; higher values are clamped. RabbitMQ 4.3 has 32 levels.
const MAX_QUORUM_PRIORITY: u8 = 31;

/// Maximum message size, the default of RabbitMQ 4.x.
const MAX_MESSAGE_BYTES: usize = 16 * 1024 * 1024;

static NEXT_QUEUE_ID: AtomicUsize = AtomicUsize::new(0);

pub(super) struct MemoryQueue {
    /// Number that is unique in this process.
    pub(super) id: usize,
    config: QueueConfig,
    pub(super) is_shard: bool,
    /// Number of unsettled deliveries over all consumers.
    pub(super) unsettled: AtomicUsize,
    /// The schedule queue, which stores the last run of each schedule.
    pub(super) schedules: Mutex<SingleActiveQueue<Received>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Ready messages by priority, the highest first. Each level is sorted by sequence number. In a
    /// shard, each delivery assigns a new number, and returned messages come first.
    ready: BTreeMap<Reverse<u8>, VecDeque<Message>>,
    delayed: DelayQueue<Message>,
    dead: DeadLetterQueue,
    /// Wakers of the consumers that wait for a message.
    idle: Vec<Arc<AtomicWaker>>,
    consumers: Vec<Arc<AtomicWaker>>,
    next_sequence: u64,
    /// Counter of publishes and deliveries. Reveals activity between two idle checks.
    activity: u64,
}

/// A message on a queue.
pub(super) struct Message {
    pub(super) body: Body,
    pub(super) meta: MessageMeta,
}

/// Position and delivery history of a message. Kept during a delivery, so that a requeue restores the order.
#[derive(Clone, Copy, Default)]
pub(super) struct MessageMeta {
    /// Priority, clamped to the queue's maximum once the message is ready.
    priority: u8,
    /// Position within the priority level.
    sequence: u64,
    expires_at: Option<Instant>,
    /// True if the message was delivered before.
    pub(super) redelivered: bool,
    /// Number of requeues that count towards the delivery limit.
    pub(super) delivery_count: u32,
    /// End of the message's delay. `None` if it had no delay.
    pub(super) due: Option<Instant>,
}

impl Message {
    pub(super) fn new(envelope: Envelope) -> Self {
        let meta = MessageMeta { priority: envelope.priority, ..MessageMeta::default() };
        Message { body: Body::Job(Box::new(envelope)), meta }
    }

    pub(super) fn from_bytes(body: Vec<u8>) -> Self {
        let body = Body::parse(body);
        let priority = if let Body::Job(envelope) = &body { envelope.priority } else { 0 };
        Message { body, meta: MessageMeta { priority, ..MessageMeta::default() } }
    }

    fn envelope(&self) -> Option<&Envelope> {
        match &self.body {
            Body::Job(envelope) => Some(envelope),
            Body::Malformed(..) => None,
        }
    }
}

impl MemoryQueue {
    pub(super) fn new(config: QueueConfig) -> Self {
        let id = NEXT_QUEUE_ID.fetch_add(1, SeqCst);
        let unsettled = AtomicUsize::new(0);
        let is_shard = queuey_syntax::queue::shard_owner(&config.name).is_some();
        MemoryQueue { id, config, is_shard, unsettled, schedules: Mutex::default(), state: Mutex::default() }
    }

    pub(super) fn config(&self) -> &QueueConfig {
        &self.config
    }

    /// Adds a job that becomes ready after `delay`. Fails if the job is too large or the delay too long.
    pub(super) fn publish(&self, envelope: Envelope, delay: Duration) -> Result<()> {
        check_envelope_size(&envelope)?;
        if delay.is_zero() {
            self.push(Message::new(envelope));
            return Ok(());
        }
        let due = due_after(delay)?;
        let mut state = self.state.lock();
        state.activity += 1;
        state.delayed.insert(due, Message::new(envelope));
        state.wake();
        Ok(())
    }

    /// Adds a job at `priority` or at the queue's highest, ignoring the envelope's priority.
    pub(super) fn publish_at_priority(&self, envelope: Envelope, priority: u8) -> Result<()> {
        check_envelope_size(&envelope)?;
        let meta = MessageMeta { priority, ..MessageMeta::default() };
        self.push(Message { body: Body::Job(Box::new(envelope)), meta });
        Ok(())
    }

    /// Appends a message to its priority level, behind delayed messages that are already due.
    pub(super) fn push(&self, message: Message) {
        let mut state = self.current_state();
        self.push_locked(&mut state, message, None);
        state.wake();
    }

    /// Appends a message to its priority level. The TTL of a delayed message starts at `due`.
    fn push_locked(&self, state: &mut State, message: Message, due: Option<Instant>) {
        let sequence = state.next_sequence;
        state.next_sequence += 1;
        state.activity += 1;
        let expires_at = self.config.message_ttl.map(|ttl| due.unwrap_or_else(Instant::now) + ttl);
        let priority = message.meta.priority.min(highest_priority(&self.config));
        let meta = MessageMeta { priority, sequence, expires_at, due, ..message.meta };
        state.ready_at(priority).push_back(Message { meta, ..message });
    }

    /// Requeues a message at its original position, or dead-letters it if it exceeds the delivery limit.
    ///
    /// As on RabbitMQ 4.3, an explicit requeue on a quorum queue sets `redelivered` but isn't counted. In a shard,
    /// the message goes behind the messages that were returned before its delivery.
    pub(super) fn requeue(&self, mut message: Message, is_explicit: bool) {
        message.meta.redelivered = true;
        if !(is_explicit && self.config.kind == QueueKind::Quorum) {
            message.meta.delivery_count = message.meta.delivery_count.saturating_add(1);
        }
        let mut state = self.state.lock();
        if self.exceeds_delivery_limit(&message) {
            let reason = "delivered too often without being settled";
            self.dead_letter_locked(&mut state, message.body, "redelivered", reason);
            return;
        }
        let level = state.ready_at(message.meta.priority);
        let index = level.partition_point(|other| {
            other.meta.sequence < message.meta.sequence && (other.meta.redelivered || !self.is_shard)
        });
        level.insert(index, message);
        state.wake();
    }

    /// Returns true if the message exceeds a quorum queue's own limit, which is twice the worker's.
    fn exceeds_delivery_limit(&self, message: &Message) -> bool {
        let limit = self.config.redelivery_limit.unwrap_or(u32::MAX).saturating_mul(2);
        self.config.kind == QueueKind::Quorum && message.meta.delivery_count > limit
    }

    /// Takes the next ready message and counts it as unsettled. If there is none, registers `waker` and
    /// returns `Err` with the due time of the next delayed message, if any.
    pub(super) fn pop_or_register(&self, waker: &Arc<AtomicWaker>) -> Result<Message, Option<Instant>> {
        let mut state = self.current_state();
        let mut next = state.ready.values_mut().find_map(VecDeque::pop_front);
        if let Some(message) = &mut next {
            if self.is_shard {
                message.meta.sequence = state.next_sequence;
                state.next_sequence += 1;
            }
            self.unsettled.fetch_add(1, SeqCst);
            state.activity += 1;
        }
        next.ok_or_else(|| {
            if !state.idle.iter().any(|idle| Arc::ptr_eq(idle, waker)) {
                state.idle.push(waker.clone());
            }
            state.delayed.next_due()
        })
    }

    /// Locks the state, makes due messages ready, and drops or dead-letters expired messages.
    fn current_state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        if state.delayed.is_empty() && self.config.message_ttl.is_none() {
            return state;
        }
        let now = Instant::now();
        while let Some((due, mut message)) = state.delayed.pop_due(now) {
            // All jobs of a shard have the top priority. A work queue may have the name of a shard.
            if self.is_shard && message.envelope().is_some_and(|job| job.queue != self.config.name) {
                message.meta.priority = u8::MAX;
            }
            self.push_locked(&mut state, message, Some(due));
        }
        if self.config.message_ttl.is_some() {
            self.expire(&mut state, now);
        }
        state
    }

    /// Removes the expired messages at the head of each priority level. They are dead-lettered, unless the queue
    /// drops them.
    fn expire(&self, state: &mut State, now: Instant) {
        let is_expired =
            |message: &Message| message.meta.expires_at.is_some_and(|expires_at| expires_at <= now);
        let mut expired = Vec::new();
        for level in state.ready.values_mut() {
            while level.front().is_some_and(is_expired) {
                expired.extend(level.pop_front());
            }
        }
        if self.config.keeps_expired() {
            for message in expired {
                self.dead_letter_locked(state, message.body, "expired", "expired before it was consumed");
            }
        }
    }

    pub(super) fn dead_letter(&self, body: Body, cause: &str, reason: &str) {
        self.dead_letter_locked(&mut self.state.lock(), body, cause, reason);
    }

    fn dead_letter_locked(&self, state: &mut State, body: Body, cause: &str, reason: &str) {
        state.dead.add(&self.config.name, body, cause, reason.to_owned());
    }

    /// Calls `act` with the dead-letter queue, after processing expired messages.
    pub(super) fn with_dead_letters<T>(&self, act: impl FnOnce(&mut DeadLetterQueue) -> T) -> T {
        act(&mut self.current_state().dead)
    }

    /// Deletes all ready messages and returns their number.
    pub(super) fn purge(&self) -> usize {
        std::mem::take(&mut self.current_state().ready).values().map(VecDeque::len).sum()
    }

    pub(super) fn ready(&self) -> Vec<Envelope> {
        self.current_state().ready.values().flatten().filter_map(Message::envelope).cloned().collect()
    }

    pub(super) fn count_ready(&self) -> usize {
        self.current_state().ready.values().map(VecDeque::len).sum()
    }

    /// Takes the next ready message without delivering it.
    pub(super) fn take_first(&self) -> Option<Message> {
        self.current_state().ready.values_mut().find_map(VecDeque::pop_front)
    }

    /// Returns a message of [`take_first`](Self::take_first) to the front of its priority.
    pub(super) fn put_first(&self, message: Message) {
        let mut state = self.state.lock();
        state.ready_at(message.meta.priority).push_front(message);
        state.wake();
    }

    pub(super) fn delayed(&self) -> Vec<(Position, Envelope)> {
        let state = self.current_state();
        state.delayed.iter().filter_map(|(at, message)| Some((*at, message.envelope()?.clone()))).collect()
    }

    pub(super) fn take_delayed(&self) -> Vec<(Position, Envelope)> {
        let taken = self.current_state().delayed.extract(|message| message.envelope().is_some());
        taken.iter().filter_map(|(at, message)| Some((*at, message.envelope()?.clone()))).collect()
    }

    pub(super) fn return_delayed(&self, position: Position, job: Envelope) {
        let mut state = self.state.lock();
        state.delayed.insert_at(position, Message::new(job));
        state.wake();
    }

    /// Moves the delayed jobs that `is_wanted` accepts to the queue `to`. They keep their due times.
    pub(super) fn move_delayed(&self, to: &MemoryQueue, is_wanted: impl Fn(&Envelope) -> bool) {
        let moved =
            self.current_state().delayed.extract(|message| message.envelope().is_some_and(&is_wanted));
        if !moved.is_empty() {
            let mut state = to.state.lock();
            state.activity += 1;
            state.delayed.merge(moved);
            state.wake();
        }
    }

    pub(super) fn add_consumer(&self, waker: Arc<AtomicWaker>) {
        self.state.lock().consumers.push(waker);
    }

    pub(super) fn remove_consumer(&self, waker: &Arc<AtomicWaker>) {
        let mut state = self.state.lock();
        state.consumers.retain(|consumer| !Arc::ptr_eq(consumer, waker));
        state.idle.retain(|idle| !Arc::ptr_eq(idle, waker));
    }

    pub(super) fn consumers(&self) -> usize {
        self.state.lock().consumers.len()
    }

    /// Wakes all consumers, including those at their prefetch limit.
    pub(super) fn wake_all(&self) {
        self.state.lock().consumers.iter().for_each(|waker| waker.wake());
    }

    /// Returns the time until the queue has work, which is zero if a message is ready or unsettled.
    pub(super) fn time_until_work(&self) -> Duration {
        let state = self.current_state();
        if state.ready.values().any(|level| !level.is_empty()) || self.unsettled.load(SeqCst) > 0 {
            return Duration::ZERO;
        }
        state.delayed.next_due().map_or(Duration::MAX, |due| due - Instant::now())
    }

    pub(super) fn advance_delays(&self, by: Duration) {
        let mut state = self.current_state();
        state.delayed.advance(by, Instant::now());
        state.wake();
    }

    /// Returns the activity counter, or `None` if a message is ready, delayed or unsettled.
    pub(super) fn activity_if_idle(&self) -> Option<u64> {
        let state = self.current_state();
        let ready = state.ready.values().any(|level| !level.is_empty());
        let idle = !ready && state.delayed.is_empty() && self.unsettled.load(SeqCst) == 0;
        idle.then_some(state.activity)
    }
}

impl State {
    /// Returns the ready messages of one priority.
    fn ready_at(&mut self, priority: u8) -> &mut VecDeque<Message> {
        self.ready.entry(Reverse(priority)).or_default()
    }

    fn wake(&mut self) {
        self.idle.drain(..).for_each(|waker| waker.wake());
    }
}

/// Returns the priority to which a queue lowers all higher ones.
pub(super) fn highest_priority(queue: &QueueConfig) -> u8 {
    match queue.kind {
        QueueKind::Quorum => MAX_QUORUM_PRIORITY,
        QueueKind::Classic => queue.max_priority.unwrap_or(0),
    }
}

fn check_envelope_size(envelope: &Envelope) -> Result<()> {
    // Skip the serialization if the estimate is far below the limit.
    match envelope.estimated_size() {
        size if size < MAX_MESSAGE_BYTES / 8 => Ok(()),
        _ => check_size(envelope.to_bytes().len()),
    }
}

/// Fails with [`Error::TooLarge`] if `size` exceeds the maximum message size.
pub(super) fn check_size(size: usize) -> Result<()> {
    if size > MAX_MESSAGE_BYTES { Err(Error::TooLarge { size, limit: MAX_MESSAGE_BYTES }) } else { Ok(()) }
}
