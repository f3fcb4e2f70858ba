//! Generates the registration of a handler.
//!
//! The generated code infers all types from the call instead of naming them. The compiler therefore reports
//! an unknown, deprecated or non-job type only once.

use proc_macro2::{Ident, Literal, Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::{PatType, ReturnType, ext::IdentExt, spanned::Spanned};

use crate::paths::{RuntimePath, generated_span};

use super::{check::is_named, parse::Handler};

impl Handler {
    /// Generates the `inventory` registration of the handler, without the function itself.
    pub(super) fn expand(&self, rt: &RuntimePath) -> TokenStream {
        let path = self.signature.ident.unraw().to_string();
        let location = rt.location(self.signature.ident.span());
        let factory = self.expand_factory(rt);
        // Only deprecated handlers get the `allow`, because it is an error under `forbid(deprecated)`.
        let allowed = self.is_deprecated.then(|| quote!(#[allow(deprecated)]));
        // An `impl` block allows no constant without a name.
        let marker = format_ident!("__IN_IMPL_{path}");
        let registration = format_ident!("__HANDLER_{path}");
        quote! {
            const #marker: #rt::bool = false;
            #allowed
            const #registration: () = {
                #rt::assert_free_function!(#marker);
                #rt::inventory::submit! {
                    #rt::HandlerRegistration::new(
                        #rt::path!(#path), #location, #factory
                    )
                }
            };
        }
    }

    /// Generates the closure that resolves the extractors and builds the handler.
    fn expand_factory(&self, rt: &RuntimePath) -> TokenStream {
        let mut parameters = self.parameters();
        let job = parameters.next().map_or_else(Span::call_site, type_span);
        let spans: Vec<Span> = parameters.map(type_span).collect();
        let args: Vec<Ident> =
            (0..spans.len()).map(|index| hygienic_ident(&format!("__arg{index}"))).collect();
        let wanted = hygienic_ident("__wanted");
        let job_arg = hygienic_ident("__job");
        let ctx = hygienic_ident("__ctx");
        let size = self.batch.value().map(|size| quote!(#size,));
        // Trait errors should point at the parameter's type.
        let extractors = args.iter().zip(spans).map(|(arg, span)| match size {
            Some(_) => quote_spanned!(span=> let #arg = #wanted.batch_arg();),
            None => quote_spanned!(span=> let #arg = #wanted.arg();),
        });
        let options = self.expand_options(rt);
        let run = self.expand_run(&job_arg, &args, rt);
        let handler = match size {
            Some(_) => quote_spanned!(job=> .batch_handler),
            None if self.takes("JobBatch") => quote_spanned!(job=> .handler_without_batch),
            None => quote_spanned!(job=> .handler),
        };
        let signals = self.parameters().skip(1).zip(&args).filter(|(it, _)| is_named(&it.ty, "Signals"));
        let checks = signals.map(|(parameter, arg)| {
            let span = type_span(parameter);
            let rt = rt.with_span(span);
            let arg = Ident::new(&arg.to_string(), arg.span().located_at(span));
            quote_spanned!(span=> #rt::assert_own_signals(&#job_arg, &#arg);)
        });
        quote! {
            |#wanted| {
                #(#extractors)*
                #wanted #options #handler(#size move |#job_arg, #ctx| {
                    #(let #args = #args.get(&#ctx);)*
                    #(#checks)*
                    #run
                })
            }
        }
    }

    /// Generates a call such as `.timeout(…)` for each key that is set.
    fn expand_options(&self, rt: &RuntimePath) -> TokenStream {
        let timeout = rt.duration_call("timeout", &self.timeout);
        let concurrency = self.concurrency.value().map(|limit| {
            let limit = Literal::u32_unsuffixed(*limit);
            quote!(.concurrency(#limit))
        });
        let within = rt.duration_call("within", &self.within);
        let breaker = self.breaker.value().map(|breaker| {
            let failures = breaker.failures.value().map(|jobs| quote!(.failures(#jobs)));
            let max_pause = rt.duration_call("max_pause", &breaker.max_pause);
            let at_once = breaker.at_once.value().map(|at_once| quote!(.at_once(#at_once)));
            quote!(.breaker(#rt::Breaker::new() #failures #max_pause #at_once))
        });
        quote!(#timeout #concurrency #within #breaker)
    }

    /// Generates the future that calls the function and converts its return value to a `JobResult`.
    fn expand_run(&self, job: &Ident, args: &[Ident], rt: &RuntimePath) -> TokenStream {
        let function = &self.signature.ident;
        let output = match &self.signature.output {
            ReturnType::Default => Span::call_site(),
            ReturnType::Type(_, output) => generated_span(output.span()),
        };
        let kind = Ident::new("__kind", Span::mixed_site().located_at(output));
        let ctx = hygienic_ident("__ctx");
        let converter = quote_spanned!(output=> #kind.__convert(&#ctx));
        // A `Send` error should point at the function, because the cause is in its body.
        let span = generated_span(function.span());
        let in_name = rt.with_span(span);
        // The call comes before the converter, whose lookup needs the inferred type of the job.
        let run = quote_spanned!(span=> #in_name::run_then(#function(#job #(, #args)*), #converter));
        quote!(let #kind = #rt::JobKind::of(&#job); #run)
    }
}

/// Returns a span for generated code, located at the parameter's type.
fn type_span(parameter: &PatType) -> Span {
    generated_span(parameter.ty.span())
}

/// Creates a variable name that cannot collide with the user's variables.
fn hygienic_ident(name: &str) -> Ident {
    Ident::new(name, Span::mixed_site())
}
