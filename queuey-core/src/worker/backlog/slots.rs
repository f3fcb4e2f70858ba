//! How many jobs run at once: in all, per limited handler, and one alone. Pure.

use uuid::Uuid;

/// How many slots are taken, and of which kind.
#[derive(Debug)]
pub(crate) struct Slots {
    most: usize,
    running: usize,
    /// The job beside which nothing starts.
    alone: Option<Uuid>,
    limits: Vec<Limit>,
}

#[derive(Debug)]
struct Limit {
    most: usize,
    running: usize,
}

/// A place to run one job. It comes back to the scheduler, whatever becomes of the run.
#[derive(Debug)]
#[must_use = "a slot that does not come back is lost to the worker"]
pub(crate) struct Slot {
    pub(crate) job_id: Uuid,
    pub(crate) queue: usize,
    limit: Option<usize>,
    alone: bool,
}

impl Slots {
    /// `most` in all, and as many as `limits` says for each limited handler.
    pub(crate) fn new(most: usize, limits: &[usize]) -> Self {
        let limits = limits.iter().map(|most| Limit { most: *most, running: 0 }).collect();
        Slots { most, running: 0, alone: None, limits }
    }

    /// Whether one more may run, as far as its handler does not matter.
    pub(crate) fn are_free(&self) -> bool {
        self.running < self.most && self.alone.is_none()
    }

    /// Whether a limited handler may run one more.
    pub(crate) fn allow(&self, limit: Option<usize>) -> bool {
        limit.is_none_or(|limit| self.limits[limit].running < self.limits[limit].most)
    }

    pub(crate) fn nothing_runs(&self) -> bool {
        self.running == 0
    }

    /// Takes a slot. Whether there is one was asked before.
    pub(crate) fn take(&mut self, job_id: Uuid, queue: usize, limit: Option<usize>, alone: bool) -> Slot {
        self.running += 1;
        if let Some(limit) = limit {
            self.limits[limit].running += 1;
        }
        if alone {
            self.alone = Some(job_id);
        }
        Slot { job_id, queue, limit, alone }
    }

    /// Takes a slot back.
    #[expect(clippy::needless_pass_by_value, reason = "a slot that was given back is gone")]
    pub(crate) fn give_back(&mut self, slot: Slot) {
        self.running -= 1;
        if let Some(limit) = slot.limit {
            self.limits[limit].running -= 1;
        }
        if slot.alone {
            self.alone = None;
        }
    }

    /// Whether nothing starts beside what has this slot.
    pub(crate) fn is_still_alone(&self, slot: &Slot) -> bool {
        slot.alone && self.alone.is_some()
    }

    /// Others may start beside the job that runs alone.
    pub(crate) fn let_others_in(&mut self) -> Option<Uuid> {
        self.alone.take()
    }
}

impl Slot {
    /// Whether it was taken while nothing ran, for one that runs alone.
    pub(crate) fn is_isolated(&self) -> bool {
        self.alone
    }
}
