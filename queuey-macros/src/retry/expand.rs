//! Code generation for `retry(…)`.

use proc_macro2::TokenStream;
use quote::quote;

use crate::paths::RuntimePath;

use super::parse::{Jitter, Retry};

impl Retry {
    /// Generates the `RetryPolicy` expression inside an `impl Job`.
    pub(crate) fn expand_for_job(&self, rt: &RuntimePath) -> TokenStream {
        let policy = self.expand(rt);
        if self.has_only_age() { quote!(#rt::retry_until_age::<Self>(#policy)) } else { policy }
    }

    /// Generates the `RetryPolicy` expression.
    pub(crate) fn expand(&self, rt: &RuntimePath) -> TokenStream {
        let max_attempts = self.max_attempts.value().map(|attempts| quote!(.max_attempts(#attempts)));
        let backoff = self.backoff.value().map(|word| quote!(.backoff(#word)));
        let delay = rt.duration_call("delay", &self.delay);
        let base = rt.duration_call("base", &self.base);
        let factor =
            self.factor.value().map(|factor| rt.f64_expr(*factor)).map(|factor| quote!(.factor(#factor)));
        let max = rt.duration_call("max", &self.max);
        let delays = self.delays.value().map(|delays| {
            let delays = delays.iter().map(|delay| rt.duration_expr(delay.value));
            quote!(.delays(&[#(#delays),*]))
        });
        let jitter = self.jitter.value().map(|jitter| match jitter {
            Jitter::Full(full) => quote!(.jitter(#full)),
            Jitter::Fraction(fraction) => {
                let fraction = rt.f64_expr(*fraction);
                quote!(.jitter(#fraction))
            }
        });
        let give_up_after = rt.duration_call("give_up_after", &self.give_up_after);
        quote! {
            #rt::RetryKeys::new()
                #max_attempts #backoff #delay #base #factor #max #delays #jitter #give_up_after
                .policy()
        }
    }
}
