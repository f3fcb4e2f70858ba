//! How many jobs run at once: in all, per limited handler, and one alone. Pure.

use uuid::Uuid;

/// How many slots are taken, and of which kind.
#[derive(Debug)]
pub(crate) struct Slots {
    max: usize,
    running: usize,
    /// The job beside which nothing starts.
    isolated: Option<Uuid>,
    limits: Vec<HandlerLimit>,
}

#[derive(Debug)]
struct HandlerLimit {
    max: usize,
    running: usize,
}

/// A place to run one job. It comes back to the scheduler, whatever becomes of the run.
#[derive(Debug)]
#[must_use = "a slot that does not come back is lost to the worker"]
pub(crate) struct Slot {
    pub(crate) job_id: Uuid,
    pub(crate) queue: usize,
    limit_index: Option<usize>,
    isolated: bool,
}

impl Slots {
    /// `max` in all, and as many as `limits` says for each limited handler.
    pub(crate) fn new(max: usize, limits: &[usize]) -> Self {
        let limits = limits.iter().map(|max| HandlerLimit { max: *max, running: 0 }).collect();
        Slots { max, running: 0, isolated: None, limits }
    }

    /// Whether one more may run, as far as its handler does not matter.
    pub(crate) fn has_free(&self) -> bool {
        self.running < self.max && self.isolated.is_none()
    }

    /// Whether a limited handler may run one more.
    pub(crate) fn handler_has_free(&self, limit_index: Option<usize>) -> bool {
        limit_index.is_none_or(|limit_index| self.limits[limit_index].running < self.limits[limit_index].max)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.running == 0
    }

    /// Takes a slot. Whether there is one was asked before.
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

    /// Takes a slot back.
    #[expect(clippy::needless_pass_by_value, reason = "a slot that was given back is gone")]
    pub(crate) fn release(&mut self, slot: Slot) {
        self.running -= 1;
        if let Some(limit_index) = slot.limit_index {
            self.limits[limit_index].running -= 1;
        }
        if slot.isolated {
            self.isolated = None;
        }
    }

    /// Whether nothing starts beside what has this slot.
    pub(crate) fn is_still_isolated(&self, slot: &Slot) -> bool {
        slot.isolated && self.isolated.is_some()
    }

    /// Others may start beside the job that runs alone.
    pub(crate) fn end_isolation(&mut self) -> Option<Uuid> {
        self.isolated.take()
    }
}

impl Slot {
    /// Whether it was taken while nothing ran, for one that runs alone.
    pub(crate) fn is_isolated(&self) -> bool {
        self.isolated
    }
}
