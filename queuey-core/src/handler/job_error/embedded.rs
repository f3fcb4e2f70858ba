//! Finds the `JobError`s and `Fatal`s that another error holds in its message.
//!
//! anyhow and eyre keep a message or a context behind `Display` alone, and so does a thiserror variant with a `JobError`.
//! No downcast reaches such a value. So the search formats the outer error, and each value announces its kind when it is
//! formatted. A text that only quotes an error announces nothing.

use std::{
    cell::Cell,
    fmt::{self, Display, Write},
};

use super::JobErrorKind;

/// The request of an error, or of all errors that one message shows side by side.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Request {
    Kind(JobErrorKind),
    /// The errors differ, and none is fatal. Only a retry is safe for all of them.
    Conflict,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Search {
    Off,
    Running(Option<Request>),
}

thread_local! {
    static SEARCH: Cell<Search> = const { Cell::new(Search::Off) };
}

impl Request {
    pub(super) fn kind(self) -> JobErrorKind {
        match self {
            Request::Kind(kind) => kind,
            Request::Conflict => JobErrorKind::Retryable,
        }
    }

    /// Combines the request of an error with that of its source.
    pub(super) fn around(self, inner: Request) -> Request {
        match (self, inner) {
            (Request::Kind(JobErrorKind::Retryable), _) | (_, Request::Kind(JobErrorKind::Fatal)) => inner,
            _ => self,
        }
    }

    /// Combines the requests of the errors of one message. Of two delays for the same action, the longer one counts.
    fn beside(self, other: JobErrorKind) -> Request {
        use JobErrorKind::{Deferred, Fatal, KeyLimited, RateLimited, RetryAfter};
        let kind = match (self, other) {
            (Request::Kind(Fatal), _) | (_, Fatal) => Fatal,
            (Request::Kind(RetryAfter(one)), RetryAfter(other)) => RetryAfter(one.max(other)),
            (Request::Kind(Deferred(one)), Deferred(other)) => Deferred(one.max(other)),
            (Request::Kind(RateLimited(one)), RateLimited(other)) => RateLimited(one.max(other)),
            (Request::Kind(KeyLimited(one)), KeyLimited(other)) => KeyLimited(one.max(other)),
            (Request::Kind(one), other) if one == other => one,
            _ => return Request::Conflict,
        };
        Request::Kind(kind)
    }
}

/// Returns the request of the values that the message of `error` displays, or `None` if it displays none.
pub(super) fn request_in(error: &dyn Display) -> Option<Request> {
    let _outer = Restore(SEARCH.replace(Search::Running(None)));
    let _ = write!(Sink, "{error}");
    match SEARCH.get() {
        Search::Running(request) => request,
        Search::Off => None,
    }
}

/// Passes a kind to the running search of this thread, if there is one.
///
/// The search pauses until the guard is dropped, because the sources of an error are nested in it, and not beside it.
pub(super) fn announce(kind: impl FnOnce() -> JobErrorKind) -> Restore {
    let mut search = SEARCH.get();
    if let Search::Running(request) = &mut search {
        let kind = kind();
        *request = Some(request.map_or(Request::Kind(kind), |earlier| earlier.beside(kind)));
    }
    SEARCH.set(Search::Off);
    Restore(search)
}

/// Guard that restores the state of a search, also after a panic.
#[must_use]
pub(super) struct Restore(Search);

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
