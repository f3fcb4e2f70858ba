//! The reason of a job's latest deferral, for operators.

use serde::{Deserialize, Serialize};

use super::{
    Envelope,
    attempt_errors::{MAX_JOB_BYTES, shorten},
};

const FIELD: &str = "deferral";

#[derive(Serialize, Deserialize)]
struct Deferral {
    attempt: u32,
    reason: String,
}

impl Envelope {
    /// Returns the reason why the current attempt was last deferred, by its handler or by a worker. `None` if that is unknown,
    /// or if the attempt was not deferred.
    pub fn deferral_reason(&self) -> Option<String> {
        let deferral: Deferral = self.field(FIELD)?;
        (deferral.attempt == self.attempt).then(|| shorten(&deferral.reason))
    }

    pub(crate) fn record_deferral(&mut self, reason: &str) {
        if self.estimated_size() < MAX_JOB_BYTES {
            self.set_field(FIELD, Deferral { attempt: self.attempt, reason: shorten(reason) });
        }
    }
}

/// Returns a copy without the reason of a deferral.
pub(super) fn without_deferral(job: &Envelope) -> Envelope {
    let mut job = job.clone();
    job.unknown.retain(|(name, _)| name != FIELD);
    job
}
