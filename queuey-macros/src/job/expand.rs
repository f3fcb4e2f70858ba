//! The impl of `Job` and its registration.

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::{ext::IdentExt, spanned::Spanned};

use crate::{
    fallback,
    paths::{RuntimePath, generated_ident, generated_span},
};

use super::parse::{Job, QueuePath};

impl Job<'_> {
    pub(super) fn expand(&self, rt: &RuntimePath) -> TokenStream {
        let ident = generated_ident(&self.item.ident);
        let where_clause = &self.item.generics.where_clause;
        // What is allowed on the type is allowed where it names its queue, such as a deprecated one.
        let allowed = self.item.attrs.iter().filter(|attribute| attribute.path().is_ident("allow"));
        let name = self.expand_name(rt);
        let queue = self.queue.value().map(|queue| queue.expand());
        let options = self.expand_options(rt);
        // Spanned like this the two macros tell where the job is declared.
        let (file, line) = {
            let span = self.item.ident.span();
            (quote_spanned!(span=> #rt::file!()), quote_spanned!(span=> #rt::line!()))
        };
        let schedules = (!self.schedules.is_empty()).then(|| {
            let schedules = self.schedules.iter().map(|schedule| schedule.expand(rt));
            quote! {
                #rt::inventory::submit! {
                    #rt::ScheduleRegistration::of::<#ident>(#file, #line, || #rt::schedules([#(#schedules),*]))
                }
            }
        });
        quote! {
            #[automatically_derived]
            #(#allowed)*
            impl #rt::Job for #ident #where_clause {
                #queue
                const NAME: &'static #rt::str = #name;
                #options
            }
            const _: () = {
                #rt::inventory::submit! { #rt::JobRegistration::of::<#ident>(#file, #line) }
                #schedules
            };
        }
    }

    fn expand_name(&self, rt: &RuntimePath) -> TokenStream {
        match self.name.value() {
            Some(name) => quote!(#name),
            None => {
                let ident = self.item.ident.unraw().to_string();
                quote!(#rt::path!(#ident))
            }
        }
    }

    /// The methods that answer `None` unless the user gave their key.
    fn expand_options(&self, rt: &RuntimePath) -> TokenStream {
        let retry = self.retry.value().map(|retry| {
            let policy = retry.expand(rt);
            quote! {
                fn retry_policy() -> #rt::Option<#rt::RetryPolicy> {
                    #rt::Option::Some(#policy)
                }
            }
        });
        let timeout = self.timeout.value().map(|timeout| {
            let timeout = rt.duration_expr(*timeout);
            quote! {
                fn timeout() -> #rt::Option<#rt::Duration> {
                    #rt::Option::Some(#timeout)
                }
            }
        });
        let max_deferrals = self.max_deferrals.value().map(|limit| {
            quote! {
                fn max_deferrals() -> #rt::Option<#rt::u32> {
                    #rt::Option::Some(#limit)
                }
            }
        });
        quote!(#retry #timeout #max_deferrals)
    }

    /// Returns `errors` with an implementation of `Job`, so that the compiler reports no further error at each use of
    /// the job.
    pub(super) fn stub(&self, rt: &RuntimePath, errors: TokenStream) -> TokenStream {
        if let Some(queue) = self.queue.value() {
            let stub = fallback::job(self.item, &queue.expand(), rt);
            return quote!(#errors #stub);
        }
        // The errors are part of the type, so the compiler accepts the job for each queue set.
        let unknown = quote! {
            type Queue = #rt::UnknownSet<{ #errors }>;
            const QUEUE: Self::Queue = #rt::UnknownSet;
        };
        fallback::job(self.item, &unknown, rt).unwrap_or(errors)
    }
}

impl QueuePath {
    /// The two items of a `Job` that name its queue.
    ///
    /// The set is named as a type each time, so that one which does not exist is one error. All of the path is laid to
    /// the user's variant, so that a deprecated one is warned of.
    fn expand(&self) -> TokenStream {
        let QueuePath { set, variant } = self;
        let queue = quote_spanned!(variant.ident.span()=> <#set>::#variant);
        // rustc lays a set that is less visible than its job to the whole of this.
        let item = quote_spanned!(generated_span(set.span())=> type Queue = #set;);
        quote! {
            #item
            const QUEUE: #set = #queue;
        }
    }
}
