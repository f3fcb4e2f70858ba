//! One queue: what is ready, what is held, what was given up on, and who waits for more.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use futures_util::task::AtomicWaker;
use tokio::time::Instant;

use super::{
    body::Body,
    dead_letters::DeadLetterQueue,
    delay::{DelayQueue, due_after},
    schedule_queue::ScheduleQueue,
};
use crate::{
    envelope::Envelope,
    error::{Error, Result},
    queue::{QueueConfig, QueueKind},
};

/// Priorities above this are served like it, on a quorum queue (RabbitMQ 4.3 has 32 levels).
const MAX_QUORUM_PRIORITY: u8 = 31;

/// A message may be this large, as on a RabbitMQ of the 4.x series that is not told otherwise.
const MAX_MESSAGE_BYTES: usize = 16 * 1024 * 1024;

pub(super) struct MemoryQueue {
    config: QueueConfig,
    /// How much is in the hands of consumers.
    pub(super) unsettled: AtomicUsize,
    /// What is told of its schedules.
    pub(super) schedules: ScheduleQueue,
    state: Mutex<State>,
}

struct State {
    /// The highest level first; within one the order of their numbers.
    ready: BTreeMap<Reverse<u8>, VecDeque<Message>>,
    delayed: DelayQueue<Message>,
    dead: DeadLetterQueue,
    /// The streams of consumers that found nothing.
    idle: Vec<Arc<AtomicWaker>>,
    consumers: Vec<Arc<AtomicWaker>>,
    next_sequence: u64,
    /// How often anything came in or was handed out.
    activity: u64,
}

/// A message on a queue.
pub(super) struct Message {
    pub(super) body: Body,
    pub(super) meta: MessageMeta,
}

/// Where a message stands in its queue; it keeps that while it is handed out.
#[derive(Clone, Copy, Default)]
pub(super) struct MessageMeta {
    /// The level it is served at.
    priority: u8,
    /// Its place within the level.
    sequence: u64,
    expires_at: Option<Instant>,
    /// Whether it was handed out before.
    pub(super) redelivered: bool,
    /// How often it was handed out and never settled, as the queue counts.
    pub(super) delivery_count: u32,
    /// When its wait was over, where it was held.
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
        let state = State {
            ready: BTreeMap::new(),
            delayed: DelayQueue::new(),
            dead: DeadLetterQueue::default(),
            idle: Vec::new(),
            consumers: Vec::new(),
            next_sequence: 0,
            activity: 0,
        };
        let unsettled = AtomicUsize::new(0);
        MemoryQueue { config, unsettled, schedules: ScheduleQueue::default(), state: Mutex::new(state) }
    }

    pub(super) fn config(&self) -> &QueueConfig {
        &self.config
    }

    /// Takes an envelope in, at once or after a delay.
    pub(super) fn publish(&self, envelope: Envelope, delay: Duration) -> Result<()> {
        check_envelope_size(&envelope)?;
        if delay.is_zero() {
            self.push(Message::new(envelope));
            return Ok(());
        }
        let due = due_after(delay, self.config.kind)?;
        let mut state = self.lock();
        state.activity += 1;
        state.delayed.insert(due, Message::new(envelope));
        state.wake();
        Ok(())
    }

    /// Takes an envelope in ahead of everything, whatever its own priority.
    pub(super) fn publish_at_top_priority(&self, envelope: Envelope) -> Result<()> {
        check_envelope_size(&envelope)?;
        let meta = MessageMeta { priority: u8::MAX, ..MessageMeta::default() };
        self.push(Message { body: Body::Job(Box::new(envelope)), meta });
        Ok(())
    }

    /// Puts a message at the back of its level, behind all that fell due before.
    pub(super) fn push(&self, message: Message) {
        let mut state = self.lock();
        self.process_timers(&mut state);
        self.push_locked(&mut state, message, None);
        state.wake();
    }

    /// Puts a message at the back of its level; one that was held entered when it was due.
    fn push_locked(&self, state: &mut State, message: Message, due: Option<Instant>) {
        let sequence = state.next_sequence;
        state.next_sequence += 1;
        state.activity += 1;
        let expires_at = self.config.message_ttl.map(|ttl| due.unwrap_or_else(Instant::now) + ttl);
        let priority = self.effective_priority(message.meta.priority);
        let meta = MessageMeta { priority, sequence, expires_at, due, ..message.meta };
        state.ready_at(priority).push_back(Message { meta, ..message });
    }

    fn effective_priority(&self, priority: u8) -> u8 {
        match self.config.kind {
            QueueKind::Quorum => priority.min(MAX_QUORUM_PRIORITY),
            QueueKind::Classic => priority.min(self.config.max_priority.unwrap_or(0)),
        }
    }

    /// Takes back a message that was handed out and never settled, to the place it had.
    ///
    /// What was `given` back does not count on a quorum queue, and is flagged all the same (RabbitMQ 4.3).
    pub(super) fn requeue(&self, mut message: Message, is_explicit: bool) {
        message.meta.redelivered = true;
        if !(is_explicit && self.config.kind == QueueKind::Quorum) {
            message.meta.delivery_count = message.meta.delivery_count.saturating_add(1);
        }
        let mut state = self.lock();
        if self.exceeds_delivery_limit(&message) {
            self.dead_letter_locked(
                &mut state,
                message,
                "redelivered",
                "delivered too often without being settled",
            );
            return;
        }
        let level = state.ready_at(message.meta.priority);
        let index = level.partition_point(|other| other.meta.sequence < message.meta.sequence);
        level.insert(index, message);
        state.wake();
    }

    /// A quorum queue has a limit of its own, twice the worker's.
    fn exceeds_delivery_limit(&self, message: &Message) -> bool {
        let limit = self.config.redelivery_limit.unwrap_or(u32::MAX).saturating_mul(2);
        self.config.kind == QueueKind::Quorum && message.meta.delivery_count > limit
    }

    /// The next message, in hand from now on, or when it is worth looking again. A consumer that finds nothing is woken by the next one.
    pub(super) fn pop_or_register(&self, waker: &Arc<AtomicWaker>) -> Result<Message, Option<Instant>> {
        let mut state = self.lock();
        self.process_timers(&mut state);
        let next = state.ready.values_mut().find_map(VecDeque::pop_front);
        if next.is_some() {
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

    /// Moves what has fallen due, and drops what has expired.
    fn process_timers(&self, state: &mut State) {
        if state.delayed.is_empty() && self.config.message_ttl.is_none() {
            return;
        }
        let now = Instant::now();
        while let Some((due, message)) = state.delayed.pop_due(now) {
            self.push_locked(state, message, Some(due));
        }
        if self.config.message_ttl.is_some() {
            self.expire(state, now);
        }
    }

    fn expire(&self, state: &mut State, now: Instant) {
        let is_expired =
            |message: &Message| message.meta.expires_at.is_some_and(|expires_at| expires_at <= now);
        let mut expired = Vec::new();
        for level in state.ready.values_mut() {
            while level.front().is_some_and(is_expired) {
                expired.extend(level.pop_front());
            }
        }
        if self.config.dead_letter_expired || self.config.kind == QueueKind::Quorum {
            for message in expired {
                self.dead_letter_locked(state, message, "expired", "expired before it was consumed");
            }
        }
    }

    /// Keeps a message as a dead letter.
    pub(super) fn dead_letter(&self, message: Message, cause: &str, reason: &str) {
        self.dead_letter_locked(&mut self.lock(), message, cause, reason);
    }

    fn dead_letter_locked(&self, state: &mut State, message: Message, cause: &str, reason: &str) {
        state.dead.add(&self.config.name, message.body, cause, reason.to_owned());
    }

    /// Does something with the dead letters, once those that have expired by now are among them.
    pub(super) fn with_dead_letters<T>(&self, act: impl FnOnce(&mut DeadLetterQueue) -> T) -> T {
        let mut state = self.lock();
        self.process_timers(&mut state);
        act(&mut state.dead)
    }

    /// Drops all that is ready, and gives how much that was.
    pub(super) fn purge(&self) -> usize {
        let mut state = self.lock();
        self.process_timers(&mut state);
        std::mem::take(&mut state.ready).values().map(VecDeque::len).sum()
    }

    pub(super) fn ready(&self) -> Vec<Envelope> {
        let mut state = self.lock();
        self.process_timers(&mut state);
        state.ready.values().flatten().filter_map(Message::envelope).cloned().collect()
    }

    pub(super) fn delayed(&self) -> Vec<Envelope> {
        let mut state = self.lock();
        self.process_timers(&mut state);
        state.delayed.iter().filter_map(Message::envelope).cloned().collect()
    }

    pub(super) fn dead_letters(&self) -> Vec<(Envelope, String)> {
        self.with_dead_letters(|dead| dead.jobs())
    }

    pub(super) fn malformed(&self) -> Vec<(Vec<u8>, String)> {
        self.with_dead_letters(|dead| dead.malformed())
    }

    pub(super) fn add_consumer(&self, waker: Arc<AtomicWaker>) {
        self.lock().consumers.push(waker);
    }

    pub(super) fn remove_consumer(&self, waker: &Arc<AtomicWaker>) {
        let mut state = self.lock();
        state.consumers.retain(|consumer| !Arc::ptr_eq(consumer, waker));
        state.idle.retain(|idle| !Arc::ptr_eq(idle, waker));
    }

    pub(super) fn consumers(&self) -> usize {
        self.lock().consumers.len()
    }

    /// Wakes every consumer, whatever it waits for.
    pub(super) fn wake_all(&self) {
        self.lock().consumers.iter().for_each(|waker| waker.wake());
    }

    /// How often anything came in or was handed out so far, unless something is ready, held or in hand.
    pub(super) fn activity_if_idle(&self) -> Option<u64> {
        let mut state = self.lock();
        self.process_timers(&mut state);
        let ready = state.ready.values().any(|level| !level.is_empty());
        let idle = !ready && state.delayed.is_empty() && self.unsettled.load(SeqCst) == 0;
        idle.then_some(state.activity)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn ready_at(&mut self, priority: u8) -> &mut VecDeque<Message> {
        self.ready.entry(Reverse(priority)).or_default()
    }

    fn wake(&mut self) {
        self.idle.drain(..).for_each(|waker| waker.wake());
    }
}

fn check_envelope_size(envelope: &Envelope) -> Result<()> {
    // What is far below the limit is not worth writing out.
    match envelope.estimated_size() {
        size if size < MAX_MESSAGE_BYTES / 8 => Ok(()),
        _ => check_size(envelope.to_bytes().len()),
    }
}

/// Refuses what is larger than a message may be.
pub(super) fn check_size(size: usize) -> Result<()> {
    if size > MAX_MESSAGE_BYTES { Err(Error::TooLarge { size, limit: MAX_MESSAGE_BYTES }) } else { Ok(()) }
}
