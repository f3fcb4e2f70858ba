//! Parsed message bodies.

use crate::{Envelope, error::format_error_chain};

/// Body of a message. Boxed, so that moving a message is cheap.
pub(super) enum Body {
    Job(Box<Envelope>),
    /// Bytes that aren't a valid envelope, and the parse error.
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
