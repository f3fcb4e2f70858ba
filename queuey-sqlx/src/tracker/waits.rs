//! The waits of one run, and the rules that keep them apart. Pure.
//!
//! A job sleeps on one name, and the first outcome under a name stands. So a run has one open wait at a time, and reads each name once.

use std::{collections::BTreeSet, time::Duration};

use queuey_core::{
    JobError,
    store::{UnreadSignal, leave_to_other_worker},
};

use crate::{feature::signals::describe_wait, table::signals::SignalRow};

#[derive(Default)]
pub(super) struct Waits {
    /// The name of the wait that has been polled, and has neither returned nor been dropped.
    open: Option<String>,
    returned: BTreeSet<String>,
    ending: Option<Ending>,
}

/// The result that a wait has given its run. It replaces any result of the handler and its layers.
#[derive(Clone)]
pub(super) enum Ending {
    /// The wait has no outcome.
    Sleep(OpenWait),
    /// This worker can't read the signal in that row whole.
    Unread(Box<SignalRow>, UnreadSignal),
    /// The handler has broken a rule, which this text names with its remedy.
    Mistake(String),
}

/// A wait without an outcome.
#[derive(Clone)]
pub(super) struct OpenWait {
    pub(super) name: String,
    pub(super) timeout: Duration,
}

impl Waits {
    /// Opens a wait, or returns the mistake that it would be.
    pub(super) fn open(&mut self, name: &str) -> Result<(), Ending> {
        if let Some(open) = &self.open {
            return Err(Ending::Mistake(format!(
                "the waits `{open}` and `{name}` overlap: for either signal, wait under one name for an enum; for both, wait for \
                 each in turn"
            )));
        }
        if self.returned.contains(name) {
            return Err(Ending::Mistake(format!(
                "the wait `{name}` has returned before: wait once and keep the outcome, and enqueue the reminder as a delayed job \
                 of its own"
            )));
        }
        self.open = Some(name.to_owned());
        Ok(())
    }

    pub(super) fn close(&mut self, has_returned: bool) {
        let name = self.open.take();
        if has_returned {
            self.returned.extend(name);
        }
    }

    /// Records the end of the run. The first stands, unless a mistake follows it.
    pub(super) fn end(&mut self, ending: Ending) {
        if self.ending.is_none() || matches!(ending, Ending::Mistake(_)) {
            self.ending = Some(ending);
        }
    }

    pub(super) fn ending(&self) -> Option<Ending> {
        self.ending.clone()
    }
}

impl Ending {
    /// Returns the result for the layers.
    pub(super) fn to_error(&self) -> JobError {
        match self {
            Ending::Sleep(wait) => JobError::deferred_msg(wait.timeout, describe_wait(&wait.name)),
            Ending::Unread(_, unread) => leave_to_other_worker(unread.reason.clone()),
            Ending::Mistake(text) => JobError::fatal_msg(text),
        }
    }
}
