//! The rules for exchange names and routing keys, which `on(…)` and `#[event(…)]` share.

use proc_macro2::Span;

use crate::errors::Errors;

/// AMQP's limit for an exchange name, a routing key and the property `type`.
const MAX_BYTES: usize = 255;

/// Rejects a value of the key `name` that is too long for AMQP.
pub(crate) fn check_length(name: &str, bytes: usize, span: Span, errors: &mut Errors) {
    if bytes > MAX_BYTES {
        errors.push_at(span, format!("`{name}` has {bytes} bytes, but AMQP allows {MAX_BYTES}: shorten it"));
    }
}

/// Returns `true` if `word`, a part of a key between dots, is a wildcard on a topic exchange.
pub(crate) fn is_wildcard(word: &str) -> bool {
    word == "*" || word == "#"
}
