//! Finds a `JobError` or a `Fatal` that another error holds as its message.
//!
//! anyhow and eyre keep a message or a context behind `Display` alone, and so does a thiserror variant with a `JobError`.
//! No downcast reaches such a value. So the search formats the outer error, and the value announces its kind when it is
//! formatted. A text that only quotes an error announces nothing.

use std::{
    cell::Cell,
    fmt::{self, Display, Write},
};

use super::JobErrorKind;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Search {
    Off,
    Running,
    Found(JobErrorKind),
}

thread_local! {
    static SEARCH: Cell<Search> = const { Cell::new(Search::Off) };
}

/// Returns the kind of the first value that the message of `error` displays, if there is one.
pub(super) fn kind_in(error: &dyn Display) -> Option<JobErrorKind> {
    let _outer = Restore(SEARCH.replace(Search::Running));
    let _ = write!(Sink, "{error}");
    match SEARCH.get() {
        Search::Found(kind) => Some(kind),
        Search::Off | Search::Running => None,
    }
}

/// Passes a kind to the running search of this thread, if there is one.
pub(super) fn announce(kind: impl FnOnce() -> JobErrorKind) {
    if SEARCH.get() == Search::Running {
        SEARCH.set(Search::Found(kind()));
    }
}

/// Guard that restores the state of an outer search, also after a panic.
struct Restore(Search);

impl Drop for Restore {
    fn drop(&mut self) {
        SEARCH.set(self.0);
    }
}

struct Sink;

impl Write for Sink {
    fn write_str(&mut self, _: &str) -> fmt::Result {
        Ok(())
    }
}
