//! Concurrency limits: for the worker, for each handler, and during an isolation.

use uuid::Uuid;

/// Counts of the slots in use, with their limits.
#[derive(Debug)]
pub(crate) struct Slots {
    max: usize,
    running: usize,
    /// Id of the job that runs in isolation. No other job starts while this is set.
    isolated: Option<Uuid>,
    limits: Vec<HandlerLimit>,
}

#[derive(Debug)]
struct HandlerLimit {
    max: usize,
    running: usize,
}

/// Permit to run one job. It must be returned to the scheduler however the job ends.
#[derive(Debug)]
#[must_use = "a slot must be released, or the worker loses it"]
pub(crate) struct Slot {
    pub(crate) job_id: Uuid,
    pub(crate) queue: usize,
    limit_index: Option<usize>,
    isolated: bool,
}

impl Slots {
    /// Creates `max` slots. `limits` has the concurrency of each handler that sets one.
    pub(crate) fn new(max: usize, limits: &[usize]) -> Self {
        let limits = limits.iter().map(|max| HandlerLimit { max: *max, running: 0 }).collect();
        Slots { max, running: 0, isolated: None, limits }
    }

    /// Returns `true` if a slot is free and no job is isolated. Ignores handler limits.
    pub(crate) fn has_free(&self) -> bool {
        self.running < self.max && self.isolated.is_none()
    }

    /// Returns `true` if the handler is below its concurrency limit or has none.
    pub(crate) fn handler_has_free(&self, limit_index: Option<usize>) -> bool {
        limit_index.is_none_or(|limit_index| self.limits[limit_index].running < self.limits[limit_index].max)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.running == 0
    }

    /// Takes a slot. The caller must have checked `has_free` and `handler_has_free`.
    pub(crate) fn acquire(
        &mut self,
        job_id: Uuid,
        queue: usize,
        limit_index: Option<usize>,
        isolated: bool,
    ) -> Slot {
        self.running += 1;
        if let Some(limit_index) = limit_index {
            self.limits[limit_index].running += 1;
        }
        if isolated {
            self.isolated = Some(job_id);
        }
        Slot { job_id, queue, limit_index, isolated }
    }

    /// Frees a slot, and ends the isolation if the slot was isolated.
    #[expect(clippy::needless_pass_by_value, reason = "a released slot must not be used again")]
    pub(crate) fn release(&mut self, slot: Slot) {
        self.running -= 1;
        if let Some(limit_index) = slot.limit_index {
            self.limits[limit_index].running -= 1;
        }
        if slot.isolated {
            self.isolated = None;
        }
    }

    /// Returns `true` if the slot was acquired in isolation and the isolation still lasts.
    pub(crate) fn is_still_isolated(&self, slot: &Slot) -> bool {
        slot.isolated && self.isolated.is_some()
    }

    /// Lets other jobs start again. Returns the id of the isolated job, if there was one.
    pub(crate) fn end_isolation(&mut self) -> Option<Uuid> {
        self.isolated.take()
    }
}

impl Slot {
    /// Returns `true` if the slot was acquired in isolation, even if the isolation has since expired.
    pub(crate) fn is_isolated(&self) -> bool {
        self.isolated
    }
}
