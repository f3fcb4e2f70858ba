//! Durations such as `1h 30m`.

/// Units with their lengths in milliseconds, longest first.
pub const UNITS: [(&str, u64); 5] =
    [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// An error in a duration.
#[derive(Debug, PartialEq, Eq)]
pub enum ParseError {
    /// The text has another form, for this reason.
    Malformed(&'static str),
    /// A number or the sum of milliseconds exceeds `u64`, as this reason says.
    TooLong(&'static str),
    /// The duration is zero.
    Zero,
}

/// Parses integers with units, such as `500ms`, `2 m` or `1h 30m`, into milliseconds. A bare integer means
/// seconds.
///
/// # Errors
///
/// Returns the first error found.
pub fn parse(text: &str) -> Result<u64, ParseError> {
    use ParseError::{Malformed, TooLong, Zero};
    let (mut rest, mut total) = (text.trim(), 0_u64);
    if rest.is_empty() {
        return Err(Malformed("it is empty"));
    }
    let is_bare = rest.bytes().all(|byte| byte.is_ascii_digit());
    while !rest.is_empty() {
        let (digits, after) = split_where(rest, |c| !c.is_ascii_digit());
        let (unit, after) = split_where(after.trim_start(), |c| !c.is_ascii_alphabetic());
        let invalid = if digits.is_empty() { Malformed } else { TooLong };
        let count: u64 = digits.parse().map_err(|_| invalid("a whole number is missing or too large"))?;
        let unit = UNITS.into_iter().find(|(name, _)| *name == if is_bare { "s" } else { unit });
        let (_, millis) = unit.ok_or(Malformed("a unit is missing or unknown"))?;
        let sum = count.checked_mul(millis).and_then(|part| total.checked_add(part));
        (total, rest) = (sum.ok_or(TooLong("it is too long"))?, after.trim_start());
    }
    if total == 0 { Err(Zero) } else { Ok(total) }
}

/// Formats `millis` with the largest non-zero units, at most `max_units` of them. Zero is `0s`.
pub fn format(mut millis: u128, max_units: usize) -> String {
    let mut parts = Vec::new();
    for (unit, length) in UNITS {
        let count = millis / u128::from(length);
        millis %= u128::from(length);
        if count > 0 && parts.len() < max_units {
            parts.push(format!("{count}{unit}"));
        }
    }
    if parts.is_empty() { "0s".to_owned() } else { parts.join(" ") }
}

fn split_where(text: &str, ends: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(ends).unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert!(matches!(parse(text), Err(ParseError::Malformed(_))), "{text:?}");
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
            assert!(matches!(parse(text), Err(ParseError::TooLong(_))), "{text}");
        }
    }

    #[test]
    fn a_bare_integer_is_seconds() {
        assert_eq!(parse("90"), Ok(90_000));
        assert_eq!(parse("0"), Err(ParseError::Zero));
        assert!(matches!(parse("18446744073709552"), Err(ParseError::TooLong(_))));
        assert!(matches!(parse("99999999999999999999999"), Err(ParseError::TooLong(_))));
    }

    #[test]
    fn a_duration_prints_as_it_would_be_written() {
        for (millis, text) in
            [(1_u64, "1ms"), (5_400_000, "1h 30m"), (2_147_483_647, "24d 20h 31m 23s 647ms")]
        {
            assert_eq!(format(u128::from(millis), UNITS.len()), text);
            assert_eq!(parse(text), Ok(millis));
        }
    }
}
