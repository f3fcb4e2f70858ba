//! Validation of key combinations in `retry(…)`.

use proc_macro2::Span;
use queuey_syntax::retry::{DEFAULT_BACKOFF, DEFAULT_BASE_MS, MAX_DELAY_MS};

use crate::{
    duration::Millis,
    errors::Errors,
    keys::{Given, Key},
};

use super::parse::{Jitter, Retry};

const MAX_DELAY: Millis = Millis(MAX_DELAY_MS);
const DEFAULT_BASE: Millis = Millis(DEFAULT_BASE_MS);

/// Argument for [`reject_long_delays`] that checks a delay without adding jitter.
const NO_JITTER: f64 = 0.0;

impl Retry {
    /// Reports missing, conflicting and out-of-range keys. `span` is the span of the word `retry`.
    pub(crate) fn check(&self, span: Span, errors: &mut Errors) {
        if self.is_missing(&self.max_attempts, "max_attempts")
            && self.is_missing(&self.give_up_after, "give_up_after")
        {
            let message = "`retry` replaces the whole policy, so it needs a limit, such as `max_attempts = 3` or `give_up_after = \"24h\"`";
            errors.push_at(span, message);
        }
        let (backoff, span) = match self.backoff {
            // The other keys can only be checked against a known backoff.
            Key::Invalid(_) => return,
            Key::Absent => (DEFAULT_BACKOFF, span),
            Key::Given(given) => (given.value, given.span),
        };
        self.reject_keys_of_other_backoffs(backoff, errors);
        let needs = |key, value| format!("`backoff = {backoff:?}` needs the {key}, as in `{key} = {value}`");
        let jitter = match self.jitter.value() {
            Some(Jitter::Fraction(fraction)) => *fraction,
            Some(Jitter::Full(_)) | None => NO_JITTER,
        };
        match backoff {
            "fixed" if self.is_missing(&self.delay, "delay") => {
                errors.push_at(span, needs("delay", "\"30s\""));
            }
            "fixed" => reject_long_delays("delay", self.delay.given(), jitter, errors),
            "steps" if self.is_missing(&self.delays, "delays") => {
                errors.push_at(span, needs("delays", r#"["1s", "10s", "1m"]"#));
            }
            "steps" => {
                reject_long_delays("delays", self.delays.value().into_iter().flatten(), jitter, errors);
            }
            "exponential" => self.check_exponential(errors),
            _ => {}
        }
    }

    /// Returns `true` if `give_up_after` is the only key.
    pub(crate) fn has_only_age(&self) -> bool {
        let Retry {
            max_attempts,
            backoff,
            delay,
            base,
            factor,
            max,
            delays,
            jitter,
            give_up_after,
            unknown: _,
        } = self;
        let others = [
            max_attempts.key_span(),
            backoff.key_span(),
            delay.key_span(),
            base.key_span(),
            factor.key_span(),
            max.key_span(),
            delays.key_span(),
            jitter.key_span(),
        ];
        !give_up_after.is_absent() && others.iter().all(Option::is_none)
    }

    fn reject_keys_of_other_backoffs(&self, backoff: &str, errors: &mut Errors) {
        let owned = [
            ("delay", self.delay.key_span(), "fixed"),
            ("base", self.base.key_span(), "exponential"),
            ("factor", self.factor.key_span(), "exponential"),
            ("max", self.max.key_span(), "exponential"),
            ("delays", self.delays.key_span(), "steps"),
        ];
        let default = if self.backoff.is_absent() { ", the default" } else { "" };
        for (key, span, owner) in owned.into_iter().filter(|(.., owner)| *owner != backoff) {
            let rule = format!("`{key}` is a key of `backoff = {owner:?}`");
            errors.push_if(span, format!("{rule}, but the backoff is {backoff:?}{default}"));
        }
    }

    /// Returns `true` if the key is absent, unless it may have been misspelled.
    fn is_missing<T>(&self, key: &Key<T>, name: &str) -> bool {
        key.is_absent() && !self.unknown.may_be_misspelled(name)
    }

    /// Rejects a `base` above `max`, and either value above `MAX_DELAY`.
    fn check_exponential(&self, errors: &mut Errors) {
        match (&self.base, &self.max) {
            (Key::Given(base), Key::Given(max)) if base.value > max.value => {
                let base_is = base.value;
                let max_is = max.value;
                errors.push_at(
                    base.span,
                    format!("`base` is longer than `max`: {base_is} is more than {max_is}"),
                );
            }
            (_, Key::Given(max)) if max.value < DEFAULT_BASE && self.is_missing(&self.base, "base") => {
                errors.push_at(
                    max.span,
                    format!("`max` is shorter than the default `base` of {DEFAULT_BASE}: give `base` too"),
                );
            }
            _ => reject_long_delays("base", self.base.given(), NO_JITTER, errors),
        }
        // Jitter never goes past `max`.
        reject_long_delays("max", self.max.given(), NO_JITTER, errors);
    }
}

/// Reports delays that can exceed `MAX_DELAY`, including jitter.
fn reject_long_delays<'a>(
    key: &str,
    delays: impl IntoIterator<Item = &'a Given<Millis>>,
    jitter_fraction: f64,
    errors: &mut Errors,
) {
    let note = if jitter_fraction > 0.0 { " with its jitter" } else { "" };
    for delay in delays {
        // Exact, since both numbers are far below 2^53 wherever the comparison is close.
        if delay.value.0 as f64 * (1.0 + jitter_fraction) > MAX_DELAY.0 as f64 {
            errors.push_at(
                delay.span,
                format!("`{key}`: expected at most {MAX_DELAY}{note}, found {}", delay.value),
            );
        }
    }
}
