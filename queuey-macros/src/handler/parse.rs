//! Parsing of the function signature and the `#[handler]` keys.

use proc_macro2::{Ident, Literal, Span, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{
    Attribute, FnArg, MacroDelimiter, MetaList, PatType, Path, Signature, Visibility,
    parse::{Parse, ParseStream},
};

use crate::{
    duration::{self, Millis},
    errors::Errors,
    keys::{Key, Keys},
    paths,
    value::Value,
};

/// A parsed `#[handler]` function and its keys.
pub(super) struct Handler {
    pub(super) is_deprecated: bool,
    pub(super) signature: Signature,
    pub(super) concurrency: Key<u32>,
    pub(super) timeout: Key<Millis>,
    /// A number, or the path of a constant.
    pub(super) batch: Key<TokenStream>,
    pub(super) within: Key<Millis>,
    pub(super) breaker: Key<Breaker>,
    pub(super) runtime: Key<Path>,
}

/// The keys of `breaker(…)`.
pub(super) struct Breaker {
    pub(super) failures: Key<u16>,
    pub(super) max_pause: Key<Millis>,
    pub(super) at_once: Key<bool>,
}

impl Handler {
    /// Parses the keys and the signature, and reports errors in both. Returns `None` unless `item` is a
    /// function.
    pub(super) fn parse(keys: TokenStream, item: &TokenStream, errors: &mut Errors) -> Option<Self> {
        let list = MetaList {
            path: Ident::new("handler", Span::call_site()).into(),
            delimiter: MacroDelimiter::Paren(Default::default()),
            tokens: keys,
        };
        let mut keys = Keys::from_list(&list, errors);
        let concurrency = keys.take("concurrency", |value| value.integer_in(1..=u32::MAX));
        let timeout = keys.take("timeout", duration::read);
        let batch = keys.take("batch", read_batch_size);
        let within = keys.take("within", duration::read);
        let breaker = keys.take_optional_list("breaker", Breaker::parse);
        let runtime = keys.take("crate", paths::read_crate_path);
        if !keys.finish().may_be_misspelled("batch") && batch.is_absent() {
            errors.push_if(within.key_span(), "`within` needs a batch size: add `batch = 100`");
        }
        if !batch.is_absent() {
            errors.push_if(
                breaker.key_span(),
                "a breaker tries one job at a time, and a batch runs many: leave out `breaker` or `batch`",
            );
        }
        let Function { is_deprecated, signature } = errors.ok_or_push(syn::parse2(item.clone()))?;
        Some(Handler { is_deprecated, signature, concurrency, timeout, batch, within, breaker, runtime })
    }

    /// Returns the parameters except `self`.
    pub(super) fn parameters(&self) -> impl Iterator<Item = &PatType> {
        self.signature.inputs.iter().filter_map(|parameter| match parameter {
            FnArg::Typed(parameter) => Some(parameter),
            FnArg::Receiver(_) => None,
        })
    }
}

impl Breaker {
    fn parse(list: &MetaList, errors: &mut Errors) -> Self {
        let mut keys = Keys::from_list(list, errors);
        let failures = keys.take("failures", |value| value.integer_in(2..=u16::MAX));
        let max_pause = keys.take("max_pause", duration::read);
        let at_once = keys.take("at_once", |value| value.flag());
        keys.finish();
        Breaker { failures, max_pause, at_once }
    }
}

/// Reads a number or a constant. `build()` checks the value of a constant.
fn read_batch_size(value: &Value<'_>) -> syn::Result<TokenStream> {
    if let Some(constant) = value.constant() {
        return Ok(constant);
    }
    if value.is_expression() {
        let expected = "a whole number or a `usize` constant (for a size from the environment, use `FnBatchHandler::new(size, …)`)";
        return Err(value.expected_error(expected));
    }
    // The prefetch must hold two batches.
    let size = value.integer_in(1..=u16::MAX / 2)?;
    Ok(Literal::u16_unsuffixed(size).to_token_stream())
}

/// Returns the span of the first identifier `word`, if any. Searches nested groups too.
pub(super) fn find_keyword(word: &str, tokens: TokenStream) -> Option<Span> {
    tokens.into_iter().find_map(|token| match token {
        TokenTree::Ident(ident) if ident == word => Some(ident.span()),
        TokenTree::Group(group) => find_keyword(word, group.stream()),
        _ => None,
    })
}

/// The signature and deprecation status of a function. Parsing skips the body.
struct Function {
    is_deprecated: bool,
    signature: Signature,
}

impl Parse for Function {
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        let attributes = input.call(Attribute::parse_outer)?;
        // `deprecated` may be nested in a `cfg_attr`.
        let is_deprecated = attributes
            .iter()
            .any(|attribute| find_keyword("deprecated", attribute.to_token_stream()).is_some());
        input.parse::<Visibility>()?;
        let message = "`#[handler]` belongs on a function, as in `async fn send_email(job: SendEmail)`";
        let error = input.error(message);
        let signature = input.parse().map_err(|_| error)?;
        while !input.is_empty() {
            input.parse::<TokenTree>()?;
        }
        Ok(Function { is_deprecated, signature })
    }
}
