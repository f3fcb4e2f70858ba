//! Duration literals: `"1h 30m"`, or a number of seconds with or without quotes.

use std::fmt;

use syn::Lit;

use crate::value::Value;

/// A duration in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Millis(pub(crate) u64);

/// Units with their length in milliseconds. `Display` relies on the descending order.
const UNITS: [(&str, u64); 5] = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

const EXPECTED: &str =
    "integers with a unit of ms, s, m, h or d such as \"30s\" or \"1h 30m\", or a bare integer of seconds";

/// Reads a positive duration that fits in `u64` milliseconds.
pub(crate) fn read(value: &Value<'_>) -> syn::Result<Millis> {
    let millis = match value.literal(EXPECTED)? {
        Lit::Str(text) if text.suffix().is_empty() => parse(&text.value()),
        Lit::Int(int) if int.suffix().is_empty() => parse_seconds(int.base10_digits()),
        Lit::Int(int) if UNITS.iter().any(|(unit, _)| *unit == int.suffix()) => {
            return Err(value.expected_error(format!("a duration with a unit in quotes, \"{int}\"")));
        }
        _ => return Err(value.expected_error(EXPECTED)),
    };
    millis.map(Millis).map_err(|error| match error {
        ParseError::Malformed => value.expected_error(EXPECTED),
        ParseError::Zero => value.zero_error("a duration above zero"),
        ParseError::TooLong => value.expected_error(format!("a duration of at most {} ms", u64::MAX)),
    })
}

#[derive(Debug, PartialEq, Eq)]
enum ParseError {
    Malformed,
    Zero,
    TooLong,
}

/// Parses a positive number of seconds into milliseconds.
fn parse_seconds(digits: &str) -> Result<u64, ParseError> {
    let seconds: u64 = digits.parse().map_err(|_| ParseError::TooLong)?;
    require_nonzero(seconds.checked_mul(1_000).ok_or(ParseError::TooLong)?)
}

/// Parses integers with units, or a bare number of seconds, into milliseconds. Whitespace is allowed around
/// integers and units.
fn parse(text: &str) -> Result<u64, ParseError> {
    let (mut rest, mut total) = (text.trim(), 0_u64);
    if !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit()) {
        return parse_seconds(rest);
    }
    if rest.is_empty() {
        return Err(ParseError::Malformed);
    }
    while !rest.is_empty() {
        let (digits, after) = split_where(rest, |c| !c.is_ascii_digit());
        let (unit, after) = split_where(after.trim_start(), |c| !c.is_ascii_alphabetic());
        let &(_, scale) = UNITS.iter().find(|(name, _)| *name == unit).ok_or(ParseError::Malformed)?;
        if digits.is_empty() {
            return Err(ParseError::Malformed);
        }
        let count: u64 = digits.parse().map_err(|_| ParseError::TooLong)?;
        let part = count.checked_mul(scale).ok_or(ParseError::TooLong)?;
        total = total.checked_add(part).ok_or(ParseError::TooLong)?;
        rest = after.trim_start();
    }
    require_nonzero(total)
}

fn split_where(text: &str, ends: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(ends).unwrap_or(text.len()))
}

fn require_nonzero(millis: u64) -> Result<u64, ParseError> {
    if millis == 0 { Err(ParseError::Zero) } else { Ok(millis) }
}

impl fmt::Display for Millis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (mut rest, mut space) = (self.0, "");
        for (unit, scale) in UNITS {
            if rest >= scale {
                write!(f, "{space}{}{unit}", rest / scale)?;
                (rest, space) = (rest % scale, " ");
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{Millis, ParseError, parse, parse_seconds};

    #[test]
    fn valid_durations_are_parsed() {
        for (text, millis) in [
            ("500ms", 500),
            ("5s", 5_000),
            ("2 m", 120_000),
            ("2   m", 120_000),
            ("1h 30m", 5_400_000),
            ("1h30m", 5_400_000),
            ("1d 1ms", 86_400_001),
            ("1m1ms", 60_001),
            ("1 ms 1 s", 1_001),
            ("0h 5m", 300_000),
            (" 5s ", 5_000),
            ("45", 45_000),
            (" 045 ", 45_000),
            ("007s", 7_000),
            ("18446744073709551615ms", u64::MAX),
        ] {
            assert_eq!(parse(text), Ok(millis), "{text}");
        }
    }

    #[test]
    fn invalid_durations_are_rejected() {
        for text in [
            "", " ", "5 5", "s", "5 sec", "5S", "1.5s", "-5s", "+5s", "1_000ms", "5s,", "1h 30", "5 s5",
            "5us", "1w", "5minutes", "٥s", "5 m s", "5µs", "s5", "5 5s", "0x5s",
        ] {
            assert_eq!(parse(text), Err(ParseError::Malformed), "{text:?}");
        }
        for text in ["0s", "0d 0ms", "000ms", "0"] {
            assert_eq!(parse(text), Err(ParseError::Zero), "{text}");
        }
        for text in [
            "18446744073709551616ms",
            "18446744073709551615s",
            "18446744073709551615ms 1ms",
            "99999999999999999999999d",
            "18446744073709552",
        ] {
            assert_eq!(parse(text), Err(ParseError::TooLong), "{text}");
        }
    }

    #[test]
    fn a_bare_integer_is_seconds() {
        assert_eq!(parse_seconds("90"), Ok(90_000));
        assert_eq!(parse_seconds("0"), Err(ParseError::Zero));
        assert_eq!(parse_seconds("18446744073709552"), Err(ParseError::TooLong));
        assert_eq!(parse_seconds("99999999999999999999999"), Err(ParseError::TooLong));
    }

    #[test]
    fn a_duration_prints_as_it_would_be_written() {
        for (millis, text) in [(1, "1ms"), (5_400_000, "1h 30m"), (2_147_483_647, "24d 20h 31m 23s 647ms")] {
            assert_eq!(Millis(millis).to_string(), text);
            assert_eq!(parse(text), Ok(millis));
        }
    }
}
