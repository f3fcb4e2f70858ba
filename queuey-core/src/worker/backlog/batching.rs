//! Decides when the waiting jobs of a batch handler may start.
//!
//! A batch fills in the backlog, so that pauses, shutdowns and lost deliveries need no further handling.

use tokio::time::Instant;

/// Properties of a waiting job that has a batch handler.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Batching {
    pub(crate) role: BatchRole,
    /// Time at which the job stops waiting for more jobs.
    pub(crate) due_at: Instant,
}

/// Kind of call in which a job runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BatchRole {
    /// The job shares one call and one slot with up to `size` jobs in all.
    Member { size: u16 },
    /// The job is an uncounted redelivery, whose copy will be a member. Up to `size` such jobs are republished together. They
    /// take all `slots` of their handler, because a crash before their acks would duplicate them.
    Uncounted { size: u16, slots: u16 },
    /// The job is a repeated redelivery. It takes all `slots` of its handler, so that a crash repeats no other call.
    Single { slots: u16 },
}

impl BatchRole {
    /// Returns the maximum number of jobs that start together.
    pub(crate) fn size(self) -> usize {
        match self {
            BatchRole::Member { size } | BatchRole::Uncounted { size, .. } => size.into(),
            BatchRole::Single { .. } => 1,
        }
    }
}

/// Returns the number of its handler's slots that a job takes. `role` is `None` for an ordinary job.
pub(crate) fn slots_needed(role: Option<BatchRole>) -> usize {
    match role {
        Some(BatchRole::Single { slots } | BatchRole::Uncounted { slots, .. }) => slots.into(),
        _ => 1,
    }
}

/// Returns `true` if the jobs with `role` may start. `lanes` has the oldest job and the length of each lane
/// of their handler.
pub(crate) fn is_ready(
    role: BatchRole,
    lanes: impl Iterator<Item = (Batching, usize)>,
    now: Instant,
) -> bool {
    let mut count = 0;
    let mut is_due = false;
    let mut has_other_role = false;
    for (oldest, length) in lanes {
        if oldest.role == role {
            count += length;
            is_due |= oldest.due_at <= now;
        } else {
            has_other_role = true;
        }
    }
    match role {
        // The other roles go first, because overlapping batches would never leave all slots free.
        BatchRole::Member { size } => !has_other_role && (is_due || count >= size.into()),
        BatchRole::Single { .. } | BatchRole::Uncounted { .. } => is_due,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_batch_is_ready_if_it_is_full_or_due_and_no_single_job_waits() {
        let (now, member, single) =
            (Instant::now(), BatchRole::Member { size: 5 }, BatchRole::Single { slots: 2 });
        let lane = |role, ms, length| (Batching { role, due_at: now + Duration::from_millis(ms) }, length);
        for (role, lanes, expected) in [
            (member, vec![lane(member, 1, 4)], false),
            (member, vec![lane(member, 1, 4), lane(member, 1, 1)], true),
            (member, vec![lane(member, 1, 1), lane(member, 0, 1)], true),
            (member, vec![lane(member, 0, 5), lane(single, 1, 1)], false),
            (single, vec![lane(member, 0, 5), lane(single, 1, 9)], false),
            (single, vec![lane(member, 1, 5), lane(single, 0, 1)], true),
        ] {
            assert_eq!(is_ready(role, lanes.iter().copied(), now), expected, "{role:?} in {lanes:?}");
        }
    }
}
