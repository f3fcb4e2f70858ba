//! `#[derive(Event)]`.

mod check;
mod expand;
mod parse;
mod template;
#[cfg(test)]
mod tests;

use proc_macro2::TokenStream;
use syn::DeriveInput;

use crate::{errors::Errors, fallback, paths};

use parse::Event;

/// Expands to the `Event` impl, or to all errors and a stub.
pub(crate) fn derive(item: &DeriveInput) -> TokenStream {
    let mut errors = Errors::default();
    let event = Event::parse(item, &mut errors);
    event.check(&mut errors);
    match paths::find_runtime(&event.runtime, "event", &mut errors) {
        Some(rt) if errors.is_empty() => event.expand(&rt),
        Some(rt) => event.stub(&rt, &errors.to_compile_errors()),
        None => TokenStream::from_iter([errors.to_compile_errors(), fallback::without_runtime()]),
    }
}
