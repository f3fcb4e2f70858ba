//! `#[handler]`.

mod check;
mod expand;
mod parse;
#[cfg(test)]
mod tests;

use proc_macro2::TokenStream;
use quote::quote;

use crate::{errors::Errors, paths};

use parse::Handler;

/// Expands to the unchanged function, followed by its registration or by all errors.
pub(crate) fn attribute(keys: TokenStream, item: &TokenStream) -> TokenStream {
    let mut errors = Errors::default();
    let registration = registration(keys, item, &mut errors);
    let errors = errors.to_compile_errors();
    // Emit the function even if it is invalid, to avoid follow-up errors in its callers.
    quote!(#item #errors #registration)
}

/// Generates the registration. Returns `None` if errors were reported.
fn registration(keys: TokenStream, item: &TokenStream, errors: &mut Errors) -> Option<TokenStream> {
    let handler = Handler::parse(keys, item, errors)?;
    handler.check(errors);
    let rt = paths::find_runtime(&handler.runtime, "handler", errors)?;
    errors.is_empty().then(|| handler.expand(&rt))
}
