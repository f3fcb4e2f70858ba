//! A queue at its length limit, which refuses every other job.

use std::{cell::RefCell, collections::BTreeSet};

use queuey::{Envelope, Error, Result};

thread_local! {
    /// Names of the job types whose publishes the broker may refuse now. Other jobs pass, so that their rules hold.
    pub(crate) static REFUSED_TYPES: RefCell<BTreeSet<&'static str>> = RefCell::default();
}

/// Fails for about half of the jobs of [`REFUSED_TYPES`].
pub(super) fn accept(job: &Envelope) -> Result<()> {
    if REFUSED_TYPES.with_borrow(|types| types.contains(&*job.job_type)) && fastrand::bool() {
        return Err(Error::Refused { job_id: job.job_id, queue: job.queue.clone() });
    }
    Ok(())
}

/// Lets the broker refuse jobs of a type, from the first poll until `ms` later.
pub(crate) async fn refuse_for(job_type: &'static str, ms: u64) {
    REFUSED_TYPES.with_borrow_mut(|types| types.insert(job_type));
    crate::driver::wait(ms).await;
    REFUSED_TYPES.with_borrow_mut(|types| types.remove(job_type));
}
