//! The rules for exchange names and routing keys, which `on(…)` and `#[event(…)]` share.

use proc_macro2::{Span, TokenStream};
use quote::ToTokens;

use crate::{errors::Errors, value::Value};

/// AMQP's limit for an exchange name, a routing key and the property `type`.
const MAX_BYTES: usize = 255;

/// The value of the key `exchange`: a string, or a constant that a shared crate may define.
pub(crate) struct Exchange {
    /// The string, or the path of the constant.
    pub(crate) name: String,
    constant: Option<TokenStream>,
}

impl Exchange {
    pub(crate) fn read(value: &Value<'_>) -> syn::Result<Self> {
        if let Some(constant) = value.constant() {
            return Ok(Exchange { name: constant.to_string(), constant: Some(constant) });
        }
        value.text("an exchange such as \"events\"", |name| Some(Exchange { name, constant: None }))
    }
}

impl PartialEq for Exchange {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl ToTokens for Exchange {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        tokens.extend(self.constant.clone().unwrap_or_else(|| self.name.to_token_stream()));
    }
}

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
