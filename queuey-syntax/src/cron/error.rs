//! The error for an invalid cron expression.

use std::{fmt, ops::Range};

/// An error in a cron expression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mistake {
    /// Byte range of the invalid part of the expression.
    pub at: Range<usize>,
    /// Description of the error, including the allowed values.
    pub why: String,
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.why)
    }
}

impl std::error::Error for Mistake {}
