//! Parsing of `#[job(…)]` attributes.

use proc_macro2::{Span, TokenStream};
use queuey_syntax::rate::MAX_CONCURRENCY;
use syn::{DeriveInput, Path};

use super::{
    bindings::Bindings,
    queues::Queues,
    schedule::{self, Schedule},
    unique,
};
use crate::{
    duration::{self, Millis},
    errors::Errors,
    key_fields::KeyFields,
    keys::{Key, Keys, UnknownKeys},
    paths,
    priority::Priority,
    retry::Retry,
    value::Value,
};

/// A type that derives `Job`, with its parsed keys.
pub(super) struct Job<'a> {
    pub(super) item: &'a DeriveInput,
    pub(super) queue: Key<Queues>,
    pub(super) name: Key<String>,
    pub(super) aliases: Key<Vec<(String, Span)>>,
    pub(super) ignores: Key<Vec<String>>,
    pub(super) answer: Key<TokenStream>,
    pub(super) signal: Key<TokenStream>,
    pub(super) tracked: Key<bool>,
    pub(super) retry: Key<Retry>,
    pub(super) timeout: Key<Millis>,
    pub(super) expires_after: Key<Millis>,
    pub(super) max_deferrals: Key<u32>,
    pub(super) rate: Key<String>,
    pub(super) rate_by: Key<KeyFields>,
    pub(super) breaker_by: Key<KeyFields>,
    pub(super) concurrency: Key<u32>,
    pub(super) concurrency_by: Key<KeyFields>,
    pub(super) concurrency_group: Key<String>,
    pub(super) priority: Key<Priority>,
    /// The name of a variant of `Uniqueness`.
    pub(super) unique: Key<&'static str>,
    pub(super) unique_by: Key<KeyFields>,
    /// True if an option of `enqueue_unique` is written as a key. The error is already reported.
    pub(super) has_call_option: bool,
    pub(super) key: Key<KeyFields>,
    pub(super) bindings: Vec<Bindings>,
    pub(super) schedules: Vec<Schedule>,
    pub(super) runtime: Key<Path>,
    pub(super) unknown: UnknownKeys,
}

impl<'a> Job<'a> {
    pub(super) fn parse(item: &'a DeriveInput, errors: &mut Errors) -> Self {
        let mut keys = Keys::from_attributes(&item.attrs, "job", &schedule::KEYS, errors);
        Job {
            item,
            queue: keys.take("queue", Queues::read),
            name: keys.take("name", |value| value.string()),
            aliases: keys.take("alias", read_aliases),
            ignores: keys.take("ignores", read_ignored_fields),
            answer: keys.take("answer", |value| value.type_tokens()),
            signal: keys.take("signal", |value| value.type_tokens()),
            tracked: keys.take("tracked", |value| value.flag()),
            retry: keys.take_list("retry", Retry::parse),
            timeout: keys.take("timeout", duration::read),
            expires_after: keys.take("expires_after", duration::read),
            max_deferrals: keys.take("max_deferrals", |value| value.integer_in(0..=u32::MAX)),
            rate: keys.take("rate", |value| value.rate()),
            rate_by: keys.take("rate_by", KeyFields::read),
            breaker_by: keys.take("breaker_by", KeyFields::read),
            concurrency: keys.take("concurrency", |value| value.integer_in(1..=MAX_CONCURRENCY)),
            concurrency_by: keys.take("concurrency_by", KeyFields::read),
            concurrency_group: keys.take("concurrency_group", read_group),
            priority: keys.take("priority", Priority::read),
            unique: keys.take("unique", unique::read),
            unique_by: keys.take("unique_by", KeyFields::read),
            has_call_option: unique::reject_call_options(&mut keys),
            key: keys.take("key", KeyFields::read),
            bindings: keys.take_lists("on", "exchange = \"events\", key = \"user.created\"", Bindings::parse),
            schedules: keys.take_repeated(Schedule::parse),
            runtime: keys.take("crate", paths::read_crate_path),
            unknown: keys.finish(),
        }
    }
}

fn read_ignored_fields(value: &Value<'_>) -> syn::Result<Vec<String>> {
    let values = value.one_or_more("a removed field such as \"coupon\", or a list of them")?;
    values.iter().map(|value| value.text("a removed field such as \"coupon\"", Some)).collect()
}

fn read_group(value: &Value<'_>) -> syn::Result<String> {
    let is_name = |name: &String| !name.trim().is_empty() && !name.contains(char::is_control);
    value.text("a name such as \"account\"", |name| Some(name).filter(is_name))
}

/// Reads one name or a list of names, each with its span.
fn read_aliases(value: &Value<'_>) -> syn::Result<Vec<(String, Span)>> {
    let values = value.one_or_more("a former name such as \"emails.send\", or a list of them")?;
    let read =
        |value: &Value<'_>| Ok((value.text("a former name such as \"emails.send\"", Some)?, value.span()));
    values.iter().map(read).collect()
}
