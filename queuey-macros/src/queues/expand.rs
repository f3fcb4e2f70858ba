//! Generates the `QueueSet` impl.

use proc_macro2::{Literal, TokenStream};
use quote::{ToTokens, quote};
use syn::ext::IdentExt;

use crate::{
    paths::{RuntimePath, generated_ident},
    priority,
};

use super::parse::{Queue, QueueSet};

impl QueueSet<'_> {
    pub(super) fn expand(&self, rt: &RuntimePath) -> TokenStream {
        let ident = generated_ident(&self.item.ident);
        let where_clause = &self.item.generics.where_clause;
        let variants: Vec<_> =
            self.queues.iter().map(|queue| generated_ident(&queue.variant.ident)).collect();
        let names: Vec<_> = self.queues.iter().map(|queue| self.broker_name(queue)).collect();
        let prefix =
            self.prefix.value().map(|prefix| quote!(const QUEUE_PREFIX: &'static #rt::str = #prefix;));
        let former_prefix = self.drains_prefix.value();
        let former_prefix = former_prefix.map(
            |old| quote!(const FORMER_PREFIX: #rt::Option<&'static #rt::str> = #rt::Option::Some(#old);),
        );
        let configs = self.queues.iter().zip(&names).map(|(queue, name)| {
            let config = queue.expand(&quote!(#rt::QueueConfig::new(#name)), rt);
            let drains = self.drained_name(queue).map(|old| quote!(.drains(#old)));
            quote!(#config #drains)
        });
        let priorities = self.expand_priorities(rt);
        // The parameter is `__name`, because a user's constant called `name` would turn it into a pattern.
        quote! {
            #[automatically_derived]
            impl #rt::QueueSet for #ident #where_clause {
                #prefix
                #former_prefix
                #priorities
                fn all() -> &'static [Self] {
                    &[#(Self::#variants),*]
                }
                fn name(&self) -> &'static #rt::str {
                    match self {
                        #(Self::#variants => #names,)*
                    }
                }
                fn config(&self) -> #rt::QueueConfig {
                    match self {
                        #(Self::#variants => #configs,)*
                    }
                }
                fn from_name(__name: &#rt::str) -> #rt::Option<Self> {
                    #rt::by_name(__name)
                }
            }
        }
    }

    /// Generates the highest priority of each queue, and the default priorities if any queue has one.
    fn expand_priorities(&self, rt: &RuntimePath) -> TokenStream {
        let names = self.queues.iter().map(|queue| queue.variant.ident.unraw().to_string());
        let highest = self.queues.iter().map(|queue| self.highest_priority(queue));
        let variants = self.queues.iter().map(|queue| generated_ident(&queue.variant.ident));
        let priorities = self.queues.iter().map(|queue| self.expand_priority(queue, rt));
        let defaults = self.queues.iter().any(|queue| !queue.priority.is_absent()).then(|| {
            quote! {
                fn default_job_priority(__queue: &Self) -> #rt::u8 {
                    match __queue { #(Self::#variants => #priorities,)* }
                }
            }
        });
        quote! {
            const HIGHEST_PRIORITIES: &'static [(&'static #rt::str, #rt::u8)] = &[#((#names, #highest)),*];
            #defaults
        }
    }

    /// Generates the default priority of a queue. A constant comes with the assertion that the queue has that priority.
    fn expand_priority(&self, queue: &Queue<'_>, rt: &RuntimePath) -> TokenStream {
        let Some(priority) = queue.priority.given() else { return quote!(0u8) };
        let Some(constant) = priority.value.constant_outside(&self.item.ident) else {
            return priority.value.to_token_stream();
        };
        let name = queue.variant.ident.unraw().to_string();
        let highest = self.highest_priority(queue);
        let error = quote!(#rt::priority_error(#name, __PRIORITY, #highest));
        let check = priority::expand_check(&error, priority.span, rt);
        // The user's constant is named once, so that a wrong type causes one error.
        quote!({
            const __PRIORITY: #rt::u8 = #constant;
            const _: () = { #check };
            __PRIORITY
        })
    }
}

impl Queue<'_> {
    /// Generates the `QueueConfig` expression, starting from `defaults`.
    fn expand(&self, defaults: &TokenStream, rt: &RuntimePath) -> TokenStream {
        // `kind` must come first, because it resets the settings that the kind doesn't support.
        let kind =
            self.kind.value().map(|kind| rt.variant("QueueKind", kind)).map(|kind| quote!(.kind(#kind)));
        let prefetch = self.prefetch.value().map(|prefetch| {
            prefetch.map_or_else(|| quote!(.auto_prefetch()), |jobs| quote!(.prefetch(#jobs)))
        });
        let concurrency = self.concurrency.value().map(|slots| Literal::u32_unsuffixed(*slots));
        let concurrency = concurrency.map(|slots| quote!(.concurrency(#slots)));
        let durable = self.durable.value().map(|durable| quote!(.durable(#durable)));
        let message_ttl = rt.duration_call("message_ttl", &self.message_ttl);
        let max_priority = self.max_priority.value().map(|highest| quote!(.max_priority(#highest)));
        let redelivery_limit = self.redelivery_limit.value().map(|limit| quote!(.redelivery_limit(#limit)));
        let dead_letter_expired =
            self.dead_letter_expired.value().map(|route| quote!(.dead_letter_expired(#route)));
        let dead_queue = self.dead_letter_queue.value().map(|name| quote!(.dead_letter_queue(#name)));
        let dead_exchange =
            self.dead_letter_exchange.value().map(|name| quote!(.dead_letter_exchange(#name)));
        let dead_key = self.dead_letter_key.value().map(|key| quote!(.dead_letter_key(#key)));
        let ack_timeout = rt.duration_call("ack_timeout", &self.ack_timeout);
        let max_deferrals = self.max_deferrals.value().map(|limit| quote!(.max_deferrals(#limit)));
        let rate = self.rate.value().map(|rate| quote!(.rate(#rt::rate(#rate))));
        let rate_over = self
            .rate_over
            .value()
            .map(|over| rt.variant("RateOver", over))
            .map(|over| quote!(.rate_over(#over)));
        let retry = self.retry.value().map(|retry| retry.expand(rt)).map(|policy| quote!(.retry(#policy)));
        let retry_priority =
            self.retry_keeps_priority.value().map(|keeps| quote!(.retry_keeps_priority(#keeps)));
        let deferral_priority =
            self.deferral_keeps_priority.value().map(|keeps| quote!(.deferral_keeps_priority(#keeps)));
        let start_within = rt.duration_call("start_within", &self.start_within);
        let shards = self.shards.value().map(|count| quote!(.shards(#count)));
        let drains_shards = self.drains_shards.value().map(|count| quote!(.drains_shards(#count)));
        let on_retry = self
            .on_retry
            .value()
            .map(|word| rt.variant("OnRetry", word))
            .map(|rule| quote!(.on_retry(#rule)));
        quote! {
            #defaults
                #kind #prefetch #concurrency #durable #message_ttl #max_priority #redelivery_limit #dead_letter_expired
                #ack_timeout #max_deferrals #rate #rate_over #retry #retry_priority #deferral_priority
                #start_within #shards #drains_shards #on_retry #dead_queue #dead_exchange #dead_key
        }
    }
}
