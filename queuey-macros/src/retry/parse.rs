//! Parsing of `retry(…)`.

use queuey_syntax::retry::BACKOFFS;
use syn::{Lit, MetaList};

use crate::{
    duration::{self, Millis},
    errors::Errors,
    keys::{Given, Key, Keys, UnknownKeys},
    value::Value,
};

/// The parsed keys of `retry(…)`. The runtime supplies defaults for absent keys.
pub(crate) struct Retry {
    pub(super) max_attempts: Key<u32>,
    pub(super) backoff: Key<&'static str>,
    pub(super) delay: Key<Millis>,
    pub(super) base: Key<Millis>,
    pub(super) factor: Key<f64>,
    pub(super) max: Key<Millis>,
    pub(super) delays: Key<Vec<Given<Millis>>>,
    pub(super) jitter: Key<Jitter>,
    pub(super) give_up_after: Key<Millis>,
    pub(super) unknown: UnknownKeys,
}

#[derive(Clone, Copy)]
pub(super) enum Jitter {
    /// Full jitter, uniform in `0..=delay`, if `true`. No jitter if `false`.
    Full(bool),
    /// Jitter of up to this fraction of the delay, in either direction.
    Fraction(f64),
}

impl Retry {
    pub(crate) fn parse(list: &MetaList, errors: &mut Errors) -> Retry {
        let mut keys = Keys::from_list(list, errors);
        Retry {
            max_attempts: keys.take("max_attempts", |value| value.integer_in(1..=u32::MAX)),
            backoff: keys.take("backoff", |value| value.one_of(&BACKOFFS)),
            delay: keys.take("delay", duration::read),
            base: keys.take("base", duration::read),
            factor: keys.take("factor", |value| value.positive_number()),
            max: keys.take("max", duration::read),
            delays: keys.take("delays", read_delays),
            jitter: keys.take("jitter", read_jitter),
            give_up_after: keys.take("give_up_after", duration::read),
            unknown: keys.finish(),
        }
    }
}

fn read_delays(list: &Value<'_>) -> syn::Result<Vec<Given<Millis>>> {
    let mut errors: Option<syn::Error> = None;
    let mut delays = Vec::new();
    for element in list.elements("a list of durations such as [\"1s\", \"10s\", \"1m\"]")? {
        match duration::read(&element) {
            Ok(value) => delays.push(Given { key: list.span(), span: element.span(), value }),
            Err(error) => match &mut errors {
                Some(errors) => errors.combine(error),
                None => errors = Some(error),
            },
        }
    }
    errors.map_or(Ok(delays), Err)
}

fn read_jitter(value: &Value<'_>) -> syn::Result<Jitter> {
    const EXPECTED: &str = "`true` (full jitter), `false`, or a fraction from 0.0 to 1.0 such as 0.2";
    value.convert(EXPECTED, |literal| match literal {
        Lit::Bool(full) => Some(Jitter::Full(full.value)),
        // Integers are rejected, because `1` could mean `1.0` or `true`.
        Lit::Float(float) => {
            float.base10_parse().ok().filter(|n| (0.0..=1.0).contains(n)).map(Jitter::Fraction)
        }
        _ => None,
    })
}
