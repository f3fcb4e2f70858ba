//! Chooses the delivery that starts next. The scheduler does no I/O; the executor acts on its decisions.
//!
//! Events come in through [`push`](Scheduler::push) and the `on_*` methods. The executor then calls
//! [`next`](Scheduler::next) until it returns `None`, and sets its timer to
//! [`deadline`](Scheduler::deadline).
//!
//! # Start order
//!
//! A *suspect* is a suspected poison job, and a *copy* is a redelivery that was republished with a higher
//! count: see [`redelivery`](super::redelivery). Paused and blocked queues are always skipped.
//!
//! Ordinary jobs start in the order of [`queues`](super::queues), within the limits of the worker, their queues and
//! their handlers. For a suspect, the scheduler stops starting jobs, waits until the worker is idle, and runs
//! the suspect in isolation: see [`Phase`]. Ordinary jobs run between two suspects, because one crash loop
//! can turn a whole prefetch into suspects.
//!
//! # Waiting for copies
//!
//! A crash raises the redelivery count of every copy in the backlog, which can turn healthy jobs into dead
//! letters. A suspect therefore lets expected copies run first, and its isolation lasts from its republish
//! to the end of its copy.
//!
//! On a queue without priorities the copy goes to the back, so the isolation ends with the republish. Only
//! the other suspects of that queue wait for the copy.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use tokio::time::Instant;
use uuid::Uuid;

use crate::worker::{
    backlog::{
        batching::{BatchRole, slots_needed},
        queues::{Arrival, Backlog, Entry},
        redelivery::PoisonRisk,
    },
    slots::{QueueSlots, Slots},
};

/// Maximum time that a suspected poison job waits for the running jobs to finish.
const ISOLATION_WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum time that a suspected poison job runs in isolation. A poison job usually crashes its worker at
/// once, but a job that was redelivered because it hangs would block the worker forever.
const MAX_ISOLATION: Duration = Duration::from_secs(5 * 60);

/// Maximum time after an [`ISOLATION_WAIT_TIMEOUT`] in which suspected poison jobs start without isolation.
/// Another wait would probably time out too, because the same long jobs still run.
const WAIT_COOLDOWN: Duration = Duration::from_secs(5 * 60);

/// Interval of the check for lost deliveries among the waiting suspected poison jobs.
const LOST_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum time to wait for the delivery of a copy, which another worker may receive instead.
const COPY_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum number of copies that the scheduler waits for. Beyond it, only isolated jobs are tracked.
const MAX_EXPECTED_COPIES: usize = 1024;

/// State machine that assigns slots to waiting deliveries. `T` is the delivery.
pub(crate) struct Scheduler<T> {
    pub(crate) backlog: Backlog<T>,
    queues: Vec<QueueProperties>,
    pub(crate) slots: Slots,
    /// Free slots of each handler that has a concurrency limit.
    handler_slots: Vec<usize>,
    phase: Phase,
    /// Time until which ordinary jobs go before suspects, to make up for the last isolation.
    ordinary_until: Option<Instant>,
    /// End of the [`WAIT_COOLDOWN`] after a timed-out wait.
    cooldown_until: Option<Instant>,
    /// Jobs that are being republished. Their copies wait until the originals are acked, because each crash
    /// before the ack would add a duplicate.
    republishing: BTreeSet<Uuid>,
    /// Copies that have yet to arrive, by job id.
    expected: BTreeMap<Uuid, ExpectedCopy>,
}

/// Settings of a queue that affect scheduling.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueueProperties {
    pub(crate) prefetch: usize,
    pub(crate) slots: QueueSlots,
    /// True if a copy goes to the front of the queue. Only queues with priorities support this.
    pub(crate) copies_come_first: bool,
}

/// Permit to run one job. It must be returned to the scheduler however the job ends.
#[derive(Debug)]
#[must_use = "a slot must be released, or the worker loses it"]
pub(crate) struct Slot {
    pub(crate) job_id: Uuid,
    pub(crate) mode: StartMode,
    /// True while an isolated job has yet to pass its barrier.
    pub(crate) awaits_barrier: bool,
    /// `None` for a suspect, and for a job without a batch handler.
    pub(crate) batch_role: Option<BatchRole>,
    queue: usize,
    limit_index: Option<usize>,
}

/// Isolation with which a delivery starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StartMode {
    /// The job runs beside others.
    Concurrent,
    /// The job is a suspect, and the worker's only job.
    Isolated,
    /// The job is a suspect that runs beside others, because its wait for isolation has just timed out.
    WaitTimedOut,
}

/// Step in the cycle that isolates one suspect.
#[derive(Debug, Clone, Copy)]
enum Phase {
    /// Ordinary jobs start. `starts` of them have overtaken the next suspect.
    Open { starts: usize },
    /// A suspect waits for the running jobs and the expected copies. Only those copies start.
    Draining { since: Instant, next_poll: Instant },
    /// A suspect runs, or is replaced by its copy. Ordinary jobs have been blocked from `since` on.
    Isolated { job_id: Uuid, awaits_copy: bool, since: Instant, until: Instant },
}

/// A copy that this worker publishes and expects to receive.
struct ExpectedCopy {
    queue: usize,
    is_suspect: bool,
    /// End of the wait for the copy. `None` while the copy is being published.
    deadline: Option<Instant>,
}

impl<T> Scheduler<T> {
    /// Creates a scheduler with `concurrency` slots. `limits` has the concurrency of each handler that sets
    /// one.
    pub(crate) fn new(concurrency: usize, limits: &[usize], queues: Vec<QueueProperties>) -> Self {
        Scheduler {
            backlog: Backlog::new(queues.len()),
            slots: Slots::new(concurrency, queues.iter().map(|queue| (queue.slots, 0))),
            queues,
            handler_slots: limits.to_vec(),
            phase: Phase::Open { starts: 0 },
            ordinary_until: None,
            cooldown_until: None,
            republishing: BTreeSet::new(),
            expected: BTreeMap::new(),
        }
    }

    /// Returns `false` if the job's handler is at its concurrency limit.
    pub(crate) fn has_handler_slot(&self, job: &Arrival) -> bool {
        has_handler_slot(job, &self.handler_slots)
    }

    /// Adds a received delivery.
    pub(crate) fn push(&mut self, mut arrival: Arrival, item: T) {
        let is_copy = self.expected.remove(&arrival.job_id).is_some();
        arrival.goes_first = is_copy && self.queues[arrival.queue].copies_come_first;
        self.backlog.push(arrival, item);
    }

    /// Records that a copy has replaced a redelivery.
    pub(crate) fn on_republished(&mut self, job_id: Uuid, now: Instant) {
        self.republishing.remove(&job_id);
        self.expected.entry(job_id).and_modify(|copy| copy.deadline = Some(now + COPY_TIMEOUT));
    }

    /// Stops waiting for a job's copy, unless the copy was published.
    pub(crate) fn on_not_republished(&mut self, job_id: Uuid) {
        if self.republishing.remove(&job_id) {
            self.expected.remove(&job_id);
        }
    }

    /// Frees the slot of a job that has ended or never ran.
    #[expect(clippy::needless_pass_by_value, reason = "a released slot must not be used again")]
    pub(crate) fn on_released(&mut self, slot: Slot) {
        self.on_not_republished(slot.job_id);
        self.slots.release(slot.queue);
        if let Some(index) = slot.limit_index {
            self.handler_slots[index] += slots_needed(slot.batch_role);
        }
    }

    /// Returns an unstarted job to its place in the backlog, and frees its slot.
    pub(crate) fn withdraw(&mut self, entry: Entry<T>, slot: Slot) {
        self.on_released(slot);
        self.backlog.insert(entry);
    }

    /// Ends the expired waits for copies, and drops the suspects whose delivery is lost. If an isolation has
    /// reached its time limit, ends the isolation and returns the id of its job.
    pub(crate) fn on_timer(&mut self, now: Instant, is_lost: impl Fn(&T) -> bool) -> Option<Uuid> {
        self.expected.retain(|_, copy| copy.deadline.is_none_or(|deadline| deadline > now));
        match self.phase {
            Phase::Draining { since, next_poll } if next_poll <= now => {
                self.phase = Phase::Draining { since, next_poll: now + LOST_POLL_INTERVAL };
                drop(self.backlog.take_suspects(is_lost));
                None
            }
            Phase::Isolated { job_id, since, until, .. } if until <= now => {
                self.end_isolation(since, now);
                Some(job_id)
            }
            _ => None,
        }
    }

    /// Returns the id of the job that is isolated, if any.
    pub(crate) fn isolated_job(&self) -> Option<Uuid> {
        let Phase::Isolated { job_id, .. } = self.phase else { return None };
        Some(job_id)
    }

    /// Returns `true` if a suspect keeps the other jobs from starting.
    pub(crate) fn is_isolating(&self) -> bool {
        !matches!(self.phase, Phase::Open { .. })
    }

    /// Returns the time at which the executor must call the scheduler again. `None` if no timer is needed.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        let phase = match self.phase {
            Phase::Open { .. } if !self.backlog.has_suspects() => return self.backlog.deadline(),
            Phase::Open { .. } => None,
            Phase::Draining { next_poll: at, .. } | Phase::Isolated { until: at, .. } => Some(at),
        };
        let copies = self.expected.values().filter_map(|copy| copy.deadline);
        copies.chain(phase).chain(self.backlog.deadline()).min()
    }

    /// Returns the next delivery to start with its slot, or `None` if nothing may start now. Drops the lost
    /// deliveries that it comes across, because the broker redelivers them.
    pub(crate) fn next(&mut self, now: Instant, is_lost: impl Fn(&T) -> bool) -> Option<(Entry<T>, Slot)> {
        self.backlog.blocks.expire(now);
        self.backlog.expire_batch_waits(now);
        while self.slots.taken < self.slots.total {
            let (entry, mode) = self.choose(now)?;
            if !is_lost(&entry.item) {
                let slot = self.acquire(&entry.arrival, mode);
                return Some((entry, slot));
            }
        }
        None
    }

    /// Advances the phase, and removes the next job from the backlog. Returns `None` if no job may start.
    fn choose(&mut self, now: Instant) -> Option<(Entry<T>, StartMode)> {
        if let Phase::Isolated { job_id, awaits_copy, since, until } = self.phase {
            if !self.is_idle() {
                return None;
            }
            let is_copy = |job: &Arrival| awaits_copy && job.job_id == job_id && !job.needs_republish;
            if let Some(copy) = self.backlog.pop_suspect(is_copy) {
                self.phase = Phase::Isolated { job_id, awaits_copy: false, since, until };
                return Some((copy, StartMode::Isolated));
            }
            self.end_isolation(since, now);
        }
        if self.backlog.has_suspects() {
            return self.choose_beside_suspects(now);
        }
        self.reopen()
    }

    /// Removes an ordinary job that may overtake the waiting suspects, or otherwise a suspect.
    fn choose_beside_suspects(&mut self, now: Instant) -> Option<(Entry<T>, StartMode)> {
        let blocked = self.queues_awaiting_copy();
        let is_ready = self.backlog.has_ready_suspect(|job| !blocked.contains(&job.queue));
        match self.phase {
            // Keep counting while suspects are blocked, because a reset would starve them.
            Phase::Open { .. } if !is_ready => self.pop_ordinary(|_| true),
            Phase::Open { starts } => self.pop_overtaking(starts, now).or_else(|| {
                self.phase = Phase::Draining { since: now, next_poll: now + LOST_POLL_INTERVAL };
                self.pop_draining(now, now, &blocked)
            }),
            Phase::Draining { since, .. } if is_ready => self.pop_draining(since, now, &blocked),
            _ => self.reopen(),
        }
    }

    /// Returns the queues whose suspects wait for another suspect's copy at the back of the queue.
    ///
    /// If all were republished at once, one crash would raise all their redelivery counts. A queue is left
    /// out if suspects fill its prefetch, because the copy could never arrive.
    fn queues_awaiting_copy(&self) -> BTreeSet<usize> {
        let waits = |queue: &usize| {
            let QueueProperties { prefetch, copies_come_first, .. } = self.queues[*queue];
            !copies_come_first && self.backlog.suspect_count(*queue) < prefetch
        };
        self.expected.values().filter(|copy| copy.is_suspect).map(|copy| copy.queue).filter(waits).collect()
    }

    /// Removes an ordinary job that goes before the next suspect: one job per slot, and more until
    /// `ordinary_until`. A further prefetch of redelivered jobs follows, because a crash would raise their count.
    fn pop_overtaking(&mut self, starts: usize, now: Instant) -> Option<(Entry<T>, StartMode)> {
        if starts < self.slots.total || self.ordinary_until.is_some_and(|until| now < until) {
            return self.pop_ordinary(|_| true);
        }
        let has_quota = starts - self.slots.total < self.queues.iter().map(|queue| queue.prefetch).sum();
        self.pop_ordinary(|job| has_quota && job.poison_risk == PoisonRisk::Redelivered)
    }

    /// Removes an expected copy, or a suspect whose wait is over. Skips the suspects of `blocked` queues.
    fn pop_draining(
        &mut self,
        since: Instant,
        now: Instant,
        blocked: &BTreeSet<usize>,
    ) -> Option<(Entry<T>, StartMode)> {
        if let Some(copy) = self.pop_ordinary(|job| job.goes_first) {
            return Some(copy);
        }
        let mode = self.suspect_start_mode(since, now)?;
        let may_start = |job: &Arrival| {
            can_start(job, &self.slots, &self.handler_slots, &self.republishing)
                && !blocked.contains(&job.queue)
        };
        let Some(suspect) = self.backlog.pop_suspect(may_start) else { return self.reopen() };
        let Arrival { job_id, needs_republish: awaits_copy, .. } = suspect.arrival;
        self.phase = match mode {
            StartMode::Isolated => Phase::Isolated { job_id, awaits_copy, since, until: now + MAX_ISOLATION },
            _ => Phase::Open { starts: 0 },
        };
        Some((suspect, mode))
    }

    /// Decides how a suspect starts that has waited from `since` on. Returns `None` if it keeps waiting.
    fn suspect_start_mode(&mut self, since: Instant, now: Instant) -> Option<StartMode> {
        if self.slots.taken == 0 {
            self.cooldown_until = None;
            self.is_idle().then_some(StartMode::Isolated)
        } else if self.cooldown_until.is_some_and(|until| now < until) {
            Some(StartMode::Concurrent)
        } else if now >= since + ISOLATION_WAIT_TIMEOUT {
            self.cooldown_until = Some(now + WAIT_COOLDOWN);
            Some(StartMode::WaitTimedOut)
        } else {
            None
        }
    }

    /// Returns `true` if all slots are free and all expected copies are at the back of their queues.
    fn is_idle(&self) -> bool {
        self.slots.taken == 0 && !self.expected.values().any(|copy| self.queues[copy.queue].copies_come_first)
    }

    /// Lets ordinary jobs go first for as long as they were blocked.
    fn end_isolation(&mut self, blocked_since: Instant, now: Instant) {
        self.ordinary_until = Some(now + (now - blocked_since));
        self.phase = Phase::Open { starts: 0 };
    }

    /// Restarts the cycle because no suspect can start, and removes the next ordinary job, if any.
    fn reopen(&mut self) -> Option<(Entry<T>, StartMode)> {
        self.phase = Phase::Open { starts: 0 };
        self.pop_ordinary(|_| true)
    }

    /// Removes the next ordinary job that can start and that `accepts` accepts, if any.
    fn pop_ordinary(&mut self, accepts: impl Fn(&Arrival) -> bool) -> Option<(Entry<T>, StartMode)> {
        let entry = self.backlog.pop(|job| {
            can_start(job, &self.slots, &self.handler_slots, &self.republishing) && accepts(job)
        })?;
        if let Phase::Open { starts } = &mut self.phase {
            *starts = starts.saturating_add(1);
        }
        Some((entry, StartMode::Concurrent))
    }

    /// Takes a slot for a job. Expects its copy from now on, because a copy may arrive before its confirm.
    fn acquire(&mut self, job: &Arrival, mode: StartMode) -> Slot {
        self.slots.take(job.queue);
        if let Some(index) = job.limit_index {
            self.handler_slots[index] -= slots_needed(job.batch_role());
        }
        if job.needs_republish {
            self.republishing.insert(job.job_id);
            if self.expected.len() < MAX_EXPECTED_COPIES || mode == StartMode::Isolated {
                let is_suspect = job.poison_risk == PoisonRisk::Suspect;
                self.expected
                    .insert(job.job_id, ExpectedCopy { queue: job.queue, is_suspect, deadline: None });
            }
        }
        let awaits_barrier = mode == StartMode::Isolated;
        Slot {
            job_id: job.job_id,
            mode,
            awaits_barrier,
            batch_role: job.batch_role(),
            queue: job.queue,
            limit_index: job.limit_index,
        }
    }
}

/// Returns `false` if the job's queue or handler is at its limit, or if the job is a copy whose original is unsettled.
fn can_start(job: &Arrival, slots: &Slots, handler_slots: &[usize], republishing: &BTreeSet<Uuid>) -> bool {
    slots.free(job.queue) > 0 && has_handler_slot(job, handler_slots) && !republishing.contains(&job.job_id)
}

fn has_handler_slot(job: &Arrival, handler_slots: &[usize]) -> bool {
    job.limit_index.is_none_or(|index| handler_slots[index] >= slots_needed(job.batch_role()))
}

#[cfg(test)]
mod tests;
