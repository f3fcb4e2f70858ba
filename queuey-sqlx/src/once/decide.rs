//! Decides whether a job that a worker has tried to claim runs. Pure.

use uuid::Uuid;

/// Input of [`decide`].
pub(super) struct Facts {
    pub(super) job_id: Uuid,
    pub(super) is_tracked: bool,
    /// True if another worker has a claim.
    pub(super) is_busy: bool,
    /// True if a newer job has taken over the job's unique key.
    pub(super) is_replaced: bool,
    /// The jobs that have marked the key as done.
    pub(super) finishers: Vec<Uuid>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Claimed,
    Busy,
    Replaced,
    /// The job with this id has finished.
    Done(Uuid),
}

pub(super) fn decide(facts: &Facts) -> Admission {
    // A crash may have come between the mark and the record of the outcome, so only the tracker can skip the job.
    match facts.finishers.iter().find(|job_id| **job_id != facts.job_id || !facts.is_tracked) {
        Some(job_id) => Admission::Done(*job_id),
        None if facts.is_replaced => Admission::Replaced,
        None if facts.is_busy => Admission::Busy,
        None => Admission::Claimed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_skips_a_job_unless_it_is_the_own_mark_of_a_tracked_job() {
        let (own, other) = (Uuid::nil(), Uuid::max());
        for (finishers, is_tracked, is_busy, admission) in [
            (vec![], false, false, Admission::Claimed),
            (vec![], false, true, Admission::Busy),
            (vec![own], false, true, Admission::Done(own)),
            (vec![own], true, false, Admission::Claimed),
            (vec![own, other], true, false, Admission::Done(other)),
        ] {
            assert_eq!(
                decide(&Facts { job_id: own, is_tracked, is_busy, is_replaced: false, finishers }),
                admission
            );
        }
    }
}
