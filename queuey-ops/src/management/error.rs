//! Errors of the management API.

use std::fmt;

/// Error from the management API. It never contains a password.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ManagementError {
    /// The API can't be reached, or its URL is invalid.
    Unreachable {
        /// Host and port.
        at: String,
        /// Description of the failure.
        why: String,
    },
    /// The user lacks a tag that the request needs.
    Refused {
        /// The request, and the tag that it needs.
        what: String,
    },
    /// The broker does not accept the login.
    WrongLogin {
        /// The user.
        user: String,
        /// The answer of the broker.
        why: String,
    },
    /// The requested resource does not exist, or this version of the broker does not know it.
    Missing {
        /// The requested resource.
        what: String,
    },
    /// No management API was configured.
    NotAsked,
    /// The broker has no statistics for the request, or only old ones.
    NoFigures {
        /// The reason, and advice.
        why: String,
    },
    /// The response has an unexpected status or an invalid body.
    Answer {
        /// The requested resource, and the status or parse error.
        what: String,
    },
}

impl fmt::Display for ManagementError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable { at, why } => write!(f, "the management API can't be reached at {at}: {why}"),
            Self::Refused { what } => write!(f, "the management API refuses {what}"),
            Self::WrongLogin { user, why } => write!(
                f,
                "the management API refuses the login of `{user}` ({why}): check its password, or give another login in `--mgmt-url`"
            ),
            Self::Missing { what } => write!(
                f,
                "the management API does not show {what}: the user has no permission on the virtual host, or this version does not know it"
            ),
            Self::NoFigures { why } => f.write_str(why),
            Self::NotAsked => f.write_str("the management API was not asked"),
            Self::Answer { what } => write!(f, "the management API sent an unexpected response: {what}"),
        }
    }
}

impl std::error::Error for ManagementError {}
