//! Values that errors carry: source locations and message bodies.

use std::{fmt, panic::Location};

/// A location in the source code. Displays as `src/main.rs:12`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// Path of the file, as passed to the compiler.
    pub file: &'static str,
    /// Line number, starting at 1.
    pub line: u32,
}

impl From<&Location<'static>> for Place {
    fn from(at: &Location<'static>) -> Self {
        Place { file: at.file(), line: at.line() }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// The source location of a handler, for error messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// Path of the `#[handler]` function. `None` for any other handler.
    pub function: Option<&'static str>,
    /// Location of the `#[handler]` function, or of the call that added the handler to the worker.
    pub place: Place,
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.function {
            Some(function) => write!(f, "`{function}` ({})", self.place),
            None => write!(f, "the one added at {}", self.place),
        }
    }
}

/// The body of a malformed message. `Debug` prints only its size, to keep payloads out of logs.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Body(pub Vec<u8>);

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}
