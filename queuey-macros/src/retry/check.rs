//! Validation of key combinations in `retry(…)`.
//!
//! The runtime owns the defaults. Three of them are duplicated here for validation only, and never appear in
//! generated code.

use proc_macro2::Span;

use crate::{
    duration::Millis,
    errors::Errors,
    keys::{Given, Key},
};

use super::parse::{Backoff, Jitter, Retry};

/// Maximum delay of a job. The expiry of a hold queue is twice its delay and must fit in 32 bits.
const MAX_DELAY: Millis = Millis(u32::MAX as u64 / 2);

/// Argument for [`reject_long_delays`] that checks a delay without adding jitter.
const NO_JITTER: f64 = 0.0;

const DEFAULT_BACKOFF: Backoff = Backoff::Exponential;
const DEFAULT_BASE: Millis = Millis(1_000);

impl Retry {
    /// Reports missing, conflicting and out-of-range keys. `span` is the span of the word `retry`.
    pub(crate) fn check(&self, span: Span, errors: &mut Errors) {
        match self.backoff {
            // The other keys can only be checked against a known backoff.
            Key::Invalid(_) => {}
            Key::Absent => self.check_backoff(DEFAULT_BACKOFF, span, errors),
            Key::Given(given) => self.check_backoff(given.value, given.span, errors),
        }
    }

    /// Checks the keys against `backoff`. Reports a missing `delay` or `delays` at `span`.
    fn check_backoff(&self, backoff: Backoff, span: Span, errors: &mut Errors) {
        self.reject_keys_of_other_backoffs(backoff, errors);
        match backoff {
            Backoff::None => {}
            Backoff::Fixed => {
                if self.is_missing(&self.delay, "delay") {
                    errors.push_at(span, "`backoff = \"fixed\"` needs the delay, as in `delay = \"30s\"`");
                }
                reject_long_delays("delay", self.delay.given(), self.jitter_fraction(), errors);
            }
            Backoff::Exponential => self.check_exponential(errors),
            Backoff::Steps => {
                if self.is_missing(&self.delays, "delays") {
                    errors.push_at(
                        span,
                        "`backoff = \"steps\"` needs the delays, as in `delays = [\"1s\", \"10s\", \"1m\"]`",
                    );
                }
                reject_long_delays(
                    "delays",
                    self.delays.value().into_iter().flatten(),
                    self.jitter_fraction(),
                    errors,
                );
            }
        }
    }

    fn reject_keys_of_other_backoffs(&self, backoff: Backoff, errors: &mut Errors) {
        let owned = [
            ("delay", self.delay.key_span(), Backoff::Fixed),
            ("base", self.base.key_span(), Backoff::Exponential),
            ("factor", self.factor.key_span(), Backoff::Exponential),
            ("max", self.max.key_span(), Backoff::Exponential),
            ("delays", self.delays.key_span(), Backoff::Steps),
        ];
        let chosen = backoff.as_str();
        let default = if self.backoff.is_absent() { ", the default" } else { "" };
        for (key, span, owner) in owned {
            if let Some(span) = span.filter(|_| owner != backoff) {
                let owner = owner.as_str();
                errors.push_at(
                    span,
                    format!(
                        "`{key}` is a key of `backoff = \"{owner}\"`, but the backoff is \"{chosen}\"{default}"
                    ),
                );
            }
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
                let (base_is, max_is) = (base.value, max.value);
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

    /// Returns the largest fraction by which jitter can lengthen a delay.
    fn jitter_fraction(&self) -> f64 {
        match self.jitter.value() {
            Some(Jitter::Fraction(fraction)) => *fraction,
            Some(Jitter::Full(_)) | None => NO_JITTER,
        }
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
