//! Duration literals: `"1h 30m"`, or a number of seconds with or without quotes.

use std::fmt;

use queuey_syntax::duration::{ParseError, UNITS, format, parse};
use syn::Lit;

use crate::value::Value;

/// A duration in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Millis(pub(crate) u64);

const EXPECTED: &str =
    "integers with a unit of ms, s, m, h or d such as \"30s\" or \"1h 30m\", or a bare integer of seconds";

/// Reads a positive duration that fits in `u64` milliseconds.
pub(crate) fn read(value: &Value<'_>) -> syn::Result<Millis> {
    let millis = match value.literal(EXPECTED)? {
        Lit::Str(text) if text.suffix().is_empty() => parse(&text.value()),
        Lit::Int(int) if int.suffix().is_empty() => parse(int.base10_digits()),
        Lit::Int(int) if UNITS.iter().any(|(unit, _)| *unit == int.suffix()) => {
            return Err(value.expected_error(format!("a duration with a unit in quotes, \"{int}\"")));
        }
        _ => return Err(value.expected_error(EXPECTED)),
    };
    millis.map(Millis).map_err(|error| match error {
        ParseError::Malformed(_) => value.expected_error(EXPECTED),
        ParseError::Zero => value.zero_error("a duration above zero"),
        ParseError::TooLong(_) => value.expected_error(format!("a duration of at most {} ms", u64::MAX)),
    })
}

impl fmt::Display for Millis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format(self.0.into(), UNITS.len()))
    }
}
