//! Decides whether a job that a worker has tried to claim runs. Pure.

use uuid::Uuid;

/// Input of [`decide`].
pub(crate) struct Facts {
    pub(crate) job_id: Uuid,
    pub(crate) is_tracked: bool,
    /// True if another worker has a claim.
    pub(crate) is_busy: bool,
    /// True if a newer job has taken over the job's unique key.
    pub(crate) is_replaced: bool,
    /// The jobs that have marked the key as done.
    pub(crate) finishers: Vec<Uuid>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Claimed,
    Busy,
    Replaced,
    /// The job with this id has finished.
    Done(Uuid),
}

pub(crate) fn decide(facts: &Facts) -> Decision {
    // A crash may have come between the mark and the record of the outcome, so only the tracker can skip the job.
    match facts.finishers.iter().find(|job_id| **job_id != facts.job_id || !facts.is_tracked) {
        Some(job_id) => Decision::Done(*job_id),
        None if facts.is_replaced => Decision::Replaced,
        None if facts.is_busy => Decision::Busy,
        None => Decision::Claimed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_skips_a_job_unless_it_is_the_own_mark_of_a_tracked_job() {
        let own = Uuid::nil();
        let other = Uuid::max();
        for (finishers, is_tracked, is_busy, decision) in [
            (vec![], false, false, Decision::Claimed),
            (vec![], false, true, Decision::Busy),
            (vec![own], false, true, Decision::Done(own)),
            (vec![own], true, false, Decision::Claimed),
            (vec![own, other], true, false, Decision::Done(other)),
        ] {
            assert_eq!(
                decide(&Facts { job_id: own, is_tracked, is_busy, is_replaced: false, finishers }),
                decision
            );
        }
    }
}
