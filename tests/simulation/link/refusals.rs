//! A queue at its length limit, which refuses every other job.

use std::cell::Cell;

use queuey::backend::{Envelope, Error, Result};

thread_local! {
    /// Name of the job type whose publishes the broker may refuse now. Other jobs pass, so that their rules hold.
    pub(crate) static REFUSED_TYPE: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Fails for about half of the jobs of [`REFUSED_TYPE`].
pub(super) fn accept(job: &Envelope) -> Result<()> {
    if REFUSED_TYPE.get() == Some(&job.job_type) && fastrand::bool() {
        return Err(Error::Refused { queue: job.queue.clone() });
    }
    Ok(())
}
