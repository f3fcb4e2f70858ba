//! Values that errors carry: source locations and message bodies.

use std::{fmt, panic::Location};

/// A place in the source code: `src/main.rs:12`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// The file, as the compiler was given it.
    pub file: &'static str,
    /// The line, from 1.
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

/// Where a handler comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// The path of the function with `#[handler]`, if that is what it is.
    pub function: Option<&'static str>,
    /// Where that function is written, or else where the handler was added to the worker.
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

/// The bytes of a message that is no job. Its `Debug` shows only how many there are, so that no payload gets
/// into a log.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Body(pub Vec<u8>);

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}
