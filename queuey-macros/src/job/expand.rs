//! Generates the `Job` impl and its registration.

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::ext::IdentExt;

use crate::{
    fallback,
    key_fields::KeyFields,
    keys::Given,
    paths::{RuntimePath, generated_ident, generated_span},
    priority,
};

use super::{bindings, parse::Job};

impl Job<'_> {
    /// Generates the `Job` impl, and registers the job and its schedules with `inventory`.
    pub(super) fn expand(&self, rt: &RuntimePath) -> TokenStream {
        let ident = generated_ident(&self.item.ident);
        let where_clause = &self.item.generics.where_clause;
        // Copy the type's `#[allow]` attributes, so that they also cover a deprecated queue.
        let allowed = self.item.attrs.iter().filter(|attribute| attribute.path().is_ident("allow"));
        let name = self.expand_name(rt);
        let name_check = self.expand_name_check(rt);
        let priority_check = self.expand_priority_check(rt);
        let rules = self.expand_rules(rt);
        let question = self.expand_answer(rt);
        let tracked = self.is_tracked().then(|| quote!(const IS_TRACKED: #rt::bool = true;));
        let signal = self.signal.value().map(|signal| {
            quote!(const JOB_SIGNAL: #rt::Option<#rt::SignalType> = #rt::Option::Some(#rt::SignalType::of::<#signal>());)
        });
        let queue = self.queue.value().map(|queue| queue.expand());
        let choice = self.queue.value().and_then(|queue| queue.expand_choice(self.item, rt));
        let aliases = self.aliases.value().map(|aliases| {
            let names = aliases.iter().map(|(name, _)| name);
            quote!(const ALIASES: &'static [&'static #rt::str] = &[#(#names),*];)
        });
        let ignores = self
            .ignores
            .value()
            .map(|fields| quote!(const IGNORED_FIELDS: &'static [&'static #rt::str] = &[#(#fields),*];));
        let bindings = bindings::expand(&self.bindings, rt);
        let options = self.expand_options(rt);
        let keys = self.expand_keys(rt);
        let concurrency = self.expand_concurrency(rt);
        let location = rt.location(self.item.ident.span());
        let schedules = (!self.schedules.is_empty()).then(|| {
            let schedules = self.schedules.iter().map(|schedule| schedule.expand(rt));
            quote! {
                #rt::inventory::submit! {
                    #rt::ScheduleRegistration::of::<#ident>(#location, || #rt::schedules([#(#schedules),*]))
                }
            }
        });
        quote! {
            #[automatically_derived]
            #(#allowed)*
            impl #rt::Job for #ident #where_clause {
                #queue
                const NAME: &'static #rt::str = #name;
                #aliases
                #ignores
                #tracked
                #signal
                #bindings
                #options
                #keys
                #concurrency
                #rules
            }
            #question
            #choice
            const _: () = {
                #rt::inventory::submit! { #rt::JobRegistration::of::<#ident>(#location) }
                #schedules
                #priority_check
                #name_check
            };
        }
    }

    /// Generates the impls of `Question`, `Tracked` and `Signalled`, if the job has their keys.
    fn expand_answer(&self, rt: &RuntimePath) -> TokenStream {
        let ident = generated_ident(&self.item.ident);
        let where_clause = &self.item.generics.where_clause;
        let answer = self.answer.value();
        let mut traits = Vec::new();
        if answer.is_some() {
            traits.push(quote!(Question));
        }
        if self.is_tracked() {
            traits.push(quote!(Tracked));
        }
        let answer = answer.cloned().unwrap_or_else(|| quote!(()));
        let signal = self.signal.value().into_iter();
        quote! {
            #(
                #[automatically_derived]
                impl #rt::#traits for #ident #where_clause {
                    type Answer = #answer;
                }
            )*
            #(
                #[automatically_derived]
                impl #rt::Signalled for #ident #where_clause {
                    type Signal = #signal;
                }
            )*
        }
    }

    fn is_tracked(&self) -> bool {
        self.tracked.value() == Some(&true) || !self.concurrency.is_absent() || !self.signal.is_absent()
    }

    /// Generates the items of `Job` for `concurrency`, if the job has that key.
    fn expand_concurrency(&self, rt: &RuntimePath) -> Option<TokenStream> {
        let limit = self.concurrency.value()?;
        let key = self.concurrency_by.given().map(|field| expand_key(field, rt));
        let by_key = key.as_ref().map(|_| quote!(.by_key()));
        let fields = self.concurrency_by.value();
        let across = self.rate_by.value().filter(|rate_by| fields.is_none_or(|it| !it.includes(rate_by)));
        let across = across.map(|_| quote!(.across_rate_keys()));
        let group = self.concurrency_group.value().map(|name| quote!(.group(#name)));
        let key =
            key.map(|key| quote!(fn job_concurrency_key(__job: &Self) -> #rt::Option<#rt::String> { #key }));
        Some(quote! {
            const JOB_CONCURRENCY: #rt::Option<#rt::Concurrency> =
                #rt::Option::Some(#rt::Concurrency::of(#limit) #by_key #group #across);
            #key
        })
    }

    /// Generates the items of `Job` for `priority` and `unique`.
    fn expand_rules(&self, rt: &RuntimePath) -> TokenStream {
        let priority = self.priority.value().into_iter();
        let unique = self.unique.value().map(|until| rt.variant("Uniqueness", until)).into_iter();
        let key = self.unique_by.given().map(|field| expand_key(field, rt)).into_iter();
        quote! {
            #(const JOB_PRIORITY: #rt::Option<#rt::u8> = #rt::Option::Some(#priority);)*
            #(const JOB_UNIQUE: #rt::Option<#rt::Uniqueness> = #rt::Option::Some(#unique);)*
            #(fn job_unique_key(__job: &Self) -> #rt::Option<#rt::String> { #key })*
        }
    }

    /// Generates the assertions that each queue of the job has its priority.
    fn expand_priority_check(&self, rt: &RuntimePath) -> Option<TokenStream> {
        let priority = self.priority.given()?;
        let ident = generated_ident(&self.item.ident);
        let check = |queue: String| {
            priority::expand_check(&quote!(#rt::job_priority_error::<#ident>(#queue)), priority.span, rt)
        };
        Some(self.queue.value()?.variant_names().map(check).collect())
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

    /// Generates the error of a job without a `name`. Only the compiler knows the path that the error suggests.
    fn expand_name_check(&self, rt: &RuntimePath) -> Option<TokenStream> {
        let ident = generated_ident(&self.item.ident);
        let span = generated_span(self.item.ident.span());
        let rt = rt.with_span(span);
        let error = quote!(#rt::missing_name_error(<#ident as #rt::Job>::NAME));
        self.name.is_absent().then(|| quote_spanned!(span=> #rt::panic!("{}", #error.as_str());))
    }

    /// Generates the optional `Job` methods whose keys are set.
    fn expand_options(&self, rt: &RuntimePath) -> TokenStream {
        let mut methods = TokenStream::new();
        let mut add = |name: TokenStream, output: TokenStream, value: TokenStream| {
            methods.extend(quote!(fn #name() -> #rt::Option<#rt::#output> { #rt::Option::Some(#value) }));
        };
        if let Some(retry) = self.retry.value() {
            add(quote!(retry_policy), quote!(RetryPolicy), retry.expand_for_job(rt));
        }
        if let Some(limit) = self.timeout.value() {
            add(quote!(timeout), quote!(Duration), rt.duration_expr(*limit));
        }
        if let Some(limit) = self.expires_after.value() {
            add(quote!(expires_after), quote!(Duration), rt.duration_expr(*limit));
        }
        if let Some(limit) = self.max_deferrals.value() {
            add(quote!(max_deferrals), quote!(u32), quote!(#limit));
        }
        if let Some(rate) = self.rate.value() {
            add(quote!(job_rate), quote!(Rate), quote!(#rt::rate(#rate)));
        }
        methods
    }

    /// Generates the items of `Job` that read the order key, the rate key, the breaker's key and the id of an event from fields.
    fn expand_keys(&self, rt: &RuntimePath) -> TokenStream {
        let mut items = TokenStream::new();
        if let Some(fields) = self.key.given() {
            let key = expand_key(fields, rt);
            items.extend(quote! {
                const HAS_ORDER_KEY: #rt::bool = true;
                fn order_key(__job: &Self) -> #rt::Option<#rt::String> { #key }
            });
        }
        if let Some(fields) = self.rate_by.given() {
            let key = expand_key(fields, rt);
            items.extend(quote!(fn job_rate_key(__job: &Self) -> #rt::Option<#rt::String> { #key }));
        }
        if let Some(fields) = self.breaker_by.given() {
            let key = expand_key(fields, rt);
            items.extend(quote! {
                const JOB_BREAKER_KEY: #rt::Option<fn(&Self) -> #rt::Option<#rt::String>> =
                    #rt::Option::Some(|__job| #key);
            });
        }
        if let Some(fields) = self.bindings.iter().find_map(|on| on.id.given()) {
            let key = expand_key(fields, rt);
            items.extend(quote!(fn job_event_id(__job: &Self) -> #rt::Option<#rt::String> { #key }));
        }
        items
    }

    /// Returns `errors` with an implementation of `Job`, so that the compiler reports no further error at
    /// each use of the job.
    pub(super) fn stub(&self, rt: &RuntimePath, errors: TokenStream) -> TokenStream {
        if let Some(queue) = self.queue.value() {
            let stub = fallback::job(self.item, &queue.expand(), rt);
            let question = stub.as_ref().map(|_| self.expand_answer(rt));
            let choice = stub.as_ref().and_then(|_| queue.expand_choice(self.item, rt));
            return quote!(#errors #stub #question #choice);
        }
        // The errors are part of the type, so the compiler accepts the job for each queue set.
        let unknown = quote! {
            type Queue = #rt::UnknownSet<{ #errors }>;
            const QUEUE: Self::Queue = #rt::UnknownSet;
        };
        fallback::job(self.item, &unknown, rt).unwrap_or(errors)
    }
}

/// Generates the expression that formats a key of `__job`.
fn expand_key(fields: &Given<KeyFields>, rt: &RuntimePath) -> TokenStream {
    fields.value.expand("__job", rt)
}
