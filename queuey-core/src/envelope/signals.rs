//! The envelope fields of a job that can wait for a signal.
//!
//! As with a link, the message has a prefix before its job name. A worker that predates the mark therefore finds no
//! handler, instead of running the job without its wait.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Envelope, tracked::mark_tracked};
use crate::clock;

const MARK: &str = "signals";
const WAIT: &str = "wait";

/// Prefix of the job name in a message. It follows the prefixes of a tracked and of a limited job.
const PREFIX: &str = "signals:";

/// The latest wait of a job for a signal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignalWait {
    /// Name of the wait.
    pub name: String,
    /// Its deadline, or the time at which a relay has published the woken job, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

impl Envelope {
    /// Returns `true` if only a handler with a [signal](crate::Signalled) may run the job.
    #[inline]
    #[doc(hidden)]
    pub fn takes_signals(&self) -> bool {
        self.takes_signals
    }

    /// Returns `None` for a job that has never waited for a signal.
    #[doc(hidden)]
    pub fn signal_wait(&self) -> Option<SignalWait> {
        if self.takes_signals { self.field(WAIT) } else { None }
    }

    /// Records that a run has ended with a wait.
    #[doc(hidden)]
    pub fn begin_wait(&mut self, wait: &SignalWait) {
        self.mark_takes_signals();
        self.mark_started();
        self.redeliveries = 0;
        self.set_field(WAIT, wait);
    }

    /// Records that the job's wait, if it has had one, is over by now.
    #[doc(hidden)]
    pub fn end_wait(&mut self) {
        if let Some(wait) = self.signal_wait() {
            self.set_field(WAIT, SignalWait { until_ms: wait.until_ms.min(clock::now_ms()), ..wait });
        }
    }

    /// Returns the [`age`](Self::age), but at most the time since the end of the latest wait.
    pub(crate) fn age_awake(&self) -> Duration {
        let since_wait =
            |wait: SignalWait| Duration::from_millis(clock::now_ms().saturating_sub(wait.until_ms));
        self.signal_wait().map_or(Duration::MAX, since_wait).min(self.age())
    }

    pub(super) fn mark_takes_signals(&mut self) {
        mark_tracked(self);
        self.set_field(MARK, true);
        self.takes_signals = true;
    }

    /// Recognizes the mark of a parsed, tracked message, and removes the prefix from its job name.
    pub(super) fn read_signals(&mut self) {
        if self.job_type.starts_with(PREFIX) && self.field(MARK) == Some(true) {
            self.job_type.drain(..PREFIX.len());
            self.takes_signals = true;
        }
    }

    /// Returns the prefix of the job name for the mark, or an empty text.
    pub(super) fn signals_prefix(&self) -> &'static str {
        if self.takes_signals { PREFIX } else { "" }
    }
}
