//! Errors of the management API.

/// Error from the management API. It never contains a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ManagementError {
    /// The API can't be reached, or its URL is invalid.
    #[error("the management API can't be reached at {at}: {why}")]
    Unreachable {
        /// Host and port.
        at: String,
        /// Description of the failure.
        why: String,
    },
    /// The user lacks a tag that the request needs.
    #[error("the management API refuses {what}")]
    Refused {
        /// The request, and the tag that it needs.
        what: String,
    },
    /// The broker does not accept the login.
    #[error(
        "the management API refuses the login of `{user}` ({why}): check its password or token, or give another login in `--mgmt-url`"
    )]
    WrongLogin {
        /// The user.
        user: String,
        /// The answer of the broker.
        why: String,
    },
    /// The requested resource does not exist, or this version of the broker does not know it.
    #[error(
        "the management API does not show {what}: the user has no permission on the virtual host, or this version does not know it; check also that `--mgmt-url` includes any `management.path_prefix`, and that no proxy decodes `%2F`"
    )]
    Missing {
        /// The requested resource.
        what: String,
    },
    /// No management API was configured.
    #[error("the management API was not asked")]
    NotAsked,
    /// The broker has no statistics for the request, or only old ones.
    #[error("{why}")]
    NoFigures {
        /// The reason, and advice.
        why: String,
    },
    /// The response has an unexpected status or an invalid body.
    #[error("the management API sent an unexpected response: {what}")]
    Answer {
        /// The requested resource, and the status or parse error.
        what: String,
    },
}
