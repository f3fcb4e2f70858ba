//! `Debug` for errors: the message and its sources, without payloads.

use std::fmt;

use super::{BuildError, Error, fmt_with_sources, redact_values};

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Serde { source: Some(source), .. } => {
                write!(f, "{self}\ncaused by: {}", redact_values(&source.to_string()))
            }
            Error::Malformed { .. } => f.write_str(&redact_values(&self.to_string())),
            _ => fmt_with_sources(self, f),
        }
    }
}

impl fmt::Debug for BuildError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt_with_sources(self, f)
    }
}
