//! `#[derive(Queues)]`.

mod check;
mod expand;
mod names;
mod parse;
#[cfg(test)]
mod tests;

use proc_macro2::TokenStream;
use syn::DeriveInput;

use crate::{errors::Errors, fallback, paths};

use parse::QueueSet;

/// Expands to the `QueueSet` impl, or to all errors and a stub.
pub(crate) fn derive(item: &DeriveInput) -> TokenStream {
    let mut errors = Errors::default();
    let set = QueueSet::parse(item, &mut errors);
    set.check(&mut errors);
    let stub = match paths::find_runtime(&set.runtime, "queues", &mut errors) {
        Some(rt) if errors.is_empty() => return set.expand(&rt),
        Some(rt) => fallback::queue_set(item, &rt).unwrap_or_default(),
        None => fallback::without_runtime(),
    };
    TokenStream::from_iter([errors.to_compile_errors(), stub])
}
