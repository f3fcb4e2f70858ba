//! Builds a job from the name of its type and a JSON payload, for the command line.

use crate::{BoxError, Envelope, Job, job::payload::read_payload};

/// A derived job type of this program.
#[derive(Debug, Clone, Copy)]
pub struct JobReader {
    /// [`Job::NAME`].
    pub name: &'static str,
    /// True if an enqueue must take a unique key.
    pub is_unique: bool,
    /// Checks a payload against the type, and returns the envelope of the first attempt.
    pub read: fn(&str) -> Result<Envelope, BoxError>,
}

impl JobReader {
    pub(super) const fn of<J: Job>() -> Self {
        JobReader {
            name: J::NAME,
            is_unique: J::JOB_UNIQUE.is_some(),
            read: |json| Ok(Envelope::new(&read_payload::<J>(json)?)?),
        }
    }
}
