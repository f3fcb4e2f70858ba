//! The mark of a job whose status is stored.
//!
//! As with a link, the message has a prefix before its job name. A worker that predates the mark therefore finds no
//! handler, instead of running the job unrecorded.

use super::{Envelope, Link};

const FIELD: &str = "tracked";

/// Prefix of the job name in a message. It follows the prefix of a link.
pub(super) const PREFIX: &str = "tracked:";

impl Envelope {
    /// Returns `true` if the job was enqueued as a [tracked](crate::status::Tracked) job or as a member of a group.
    pub fn is_tracked(&self) -> bool {
        self.is_tracked
    }

    /// Returns `true` if the job or a later job of its chain is tracked.
    #[inline]
    #[doc(hidden)]
    pub fn needs_tracker(&self) -> bool {
        let has_tracked_step = || self.rest_of_chain().is_ok_and(|rest| rest.iter().any(Self::is_tracked));
        self.is_tracked || (self.link == Some(Link::Chain) && has_tracked_step())
    }

    /// Recognizes the mark of a parsed message, and removes the prefix from its job name.
    pub(super) fn read_tracked(&mut self) {
        if self.job_type.starts_with(PREFIX) && self.field(FIELD) == Some(true) {
            self.job_type.drain(..PREFIX.len());
            self.is_tracked = true;
            self.read_key_limit();
            self.read_signals();
        }
    }
}

/// Makes a job tracked.
pub fn mark_tracked(job: &mut Envelope) {
    job.set_field(FIELD, true);
    job.is_tracked = true;
}
