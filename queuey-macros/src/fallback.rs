//! Stub impls for invalid items. They prevent follow-up errors at each use of the item.

use proc_macro2::TokenStream;
use quote::quote;
use syn::{Data, DeriveInput};

use crate::paths::{RuntimePath, generated_ident};

/// Generates a `QueueSet` impl without queues.
///
/// Returns `None` for structs, unions and generic enums, whose missing supertraits would cause more errors.
pub(crate) fn queue_set(item: &DeriveInput, rt: &RuntimePath) -> Option<TokenStream> {
    if !matches!(item.data, Data::Enum(_)) || !item.generics.params.is_empty() {
        return None;
    }
    let ident = generated_ident(&item.ident);
    let where_clause = &item.generics.where_clause;
    Some(quote! {
        #[automatically_derived]
        impl #rt::QueueSet for #ident #where_clause {
            fn all() -> &'static [Self] {
                &[]
            }
            fn name(&self) -> &'static #rt::str {
                ""
            }
            fn config(&self) -> #rt::QueueConfig {
                #rt::QueueConfig::new("")
            }
            fn from_name(__name: &#rt::str) -> #rt::Option<Self> {
                #rt::by_name(__name)
            }
        }
    })
}

/// Generates a stub `Job` impl. `queue` contains the associated items `Queue` and `QUEUE`.
///
/// Returns `None` for unions and generic types, whose missing supertraits would cause more errors.
pub(crate) fn job(item: &DeriveInput, queue: &TokenStream, rt: &RuntimePath) -> Option<TokenStream> {
    if matches!(item.data, Data::Union(_)) || !item.generics.params.is_empty() {
        return None;
    }
    let ident = generated_ident(&item.ident);
    let where_clause = &item.generics.where_clause;
    Some(quote! {
        #[automatically_derived]
        impl #rt::Job for #ident #where_clause {
            #queue
            const NAME: &'static #rt::str = "";
        }
    })
}

/// Returns the stub for an item whose crate can't find the runtime.
///
/// The trait can't be named then. An impl of an unresolved trait stops the compiler before it checks the uses
/// of the item. Recent compilers omit the unresolved path beside a `compile_error!`; older ones report it
/// instead of each use.
pub(crate) fn without_runtime() -> TokenStream {
    quote!(impl path_to_queuey::Missing for () {})
}
