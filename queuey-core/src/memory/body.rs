//! What a message says.

use crate::{envelope::Envelope, error::format_error_chain};

/// What a message says. It is behind a pointer, so that it is not copied each time a message goes on.
pub(super) enum Body {
    Job(Box<Envelope>),
    /// Bytes that are no envelope, and why.
    Malformed(Box<(Vec<u8>, String)>),
}

impl Body {
    pub(super) fn parse(bytes: Vec<u8>) -> Self {
        match Envelope::from_bytes(&bytes) {
            Ok(envelope) => Body::Job(Box::new(envelope)),
            Err(error) => Body::Malformed(Box::new((bytes, format_error_chain(&error)))),
        }
    }
}
