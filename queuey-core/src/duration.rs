//! Parsing and formatting of durations such as `"1h 30m"`, for configuration and messages.

use std::time::Duration;

use queuey_syntax::duration::{self as syntax, ParseError, UNITS};
use serde::{Deserialize, Deserializer, Serializer, de};

/// Parses integers with the units `ms`, `s`, `m`, `h` or `d`, such as `"500ms"`, `"2 m"` or `"1h 30m"`. A
/// bare integer means seconds. Zero is an error.
pub(crate) fn parse(text: &str) -> Result<Duration, String> {
    let why = match syntax::parse(text) {
        Ok(millis) => return Ok(Duration::from_millis(millis)),
        Err(ParseError::Malformed(why) | ParseError::TooLong(why)) => why,
        Err(ParseError::Zero) => "it is zero",
    };
    let advice = "write integers with a unit of ms, s, m, h or d, such as \"1h 30m\"";
    Err(format!("`{text}` is not a duration: {why}; {advice}"))
}

/// Formats a duration, rounded up to whole milliseconds. [`parse`] accepts the result unless it is zero.
pub(crate) fn format_exact(duration: Duration) -> String {
    syntax::format(duration.as_nanos().div_ceil(1_000_000), UNITS.len())
}

/// Formats the three largest non-zero units, for messages: `24d 20h 31m`.
pub(crate) fn format_short(duration: Duration) -> String {
    syntax::format(duration.as_nanos().div_ceil(1_000_000), 3)
}

/// A duration in a configuration: a string that [`parse`] accepts, or a positive whole number of seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConfigDuration(pub(crate) Duration);

impl serde::Serialize for ConfigDuration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format_exact(self.0))
    }
}

impl<'de> Deserialize<'de> for ConfigDuration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = ConfigDuration;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a duration such as \"1h 30m\", or a whole number of seconds above zero")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<ConfigDuration, E> {
                parse(text).map(ConfigDuration).map_err(E::custom)
            }

            fn visit_u64<E: de::Error>(self, seconds: u64) -> Result<ConfigDuration, E> {
                match seconds {
                    0 => Err(E::invalid_value(de::Unexpected::Unsigned(0), &self)),
                    _ => Ok(ConfigDuration(Duration::from_secs(seconds))),
                }
            }

            fn visit_i64<E: de::Error>(self, seconds: i64) -> Result<ConfigDuration, E> {
                let whole = u64::try_from(seconds)
                    .map_err(|_| E::invalid_value(de::Unexpected::Signed(seconds), &self))?;
                self.visit_u64(whole)
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn integers_with_units_are_read() {
        for (text, millis) in [
            ("500ms", 500),
            ("2 m", 120_000),
            ("1h 30m", 5_400_000),
            ("1h30m", 5_400_000),
            (" 5s ", 5_000),
            ("1d 1ms", 86_400_001),
            ("007s", 7_000),
            ("45", 45_000),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn an_invalid_duration_is_rejected_with_the_allowed_units() {
        for text in [
            "",
            " ",
            "5 5",
            "1h 30",
            "0",
            "s",
            "5S",
            "5 sec",
            "1.5s",
            "-1s",
            "0s",
            "0ms 0h",
            "5s,",
            "٣s",
            "999999999999999999999s",
            "18446744073709551615d",
        ] {
            let why = parse(text).expect_err(text);
            assert!(why.contains("ms, s, m, h or d"), "{why}");
        }
    }

    #[test]
    fn formatting_shows_three_units_and_rounds_up_to_milliseconds() {
        assert_eq!(format_short(Duration::from_millis(2_147_483_647)), "24d 20h 31m");
        assert_eq!(format_short(Duration::from_secs(30 * 86_400)), "30d");
        assert_eq!(format_short(Duration::ZERO), "0s");
        assert_eq!(format_exact(Duration::from_micros(1)), "1ms");
        assert!(!format_exact(Duration::MAX).is_empty());
    }

    proptest! {
        #[test]
        fn a_round_trip_preserves_the_value(millis in 1..=u64::MAX) {
            let duration = Duration::from_millis(millis);
            prop_assert_eq!(parse(&format_exact(duration)), Ok(duration));
        }

        #[test]
        fn parsing_never_panics(text in ".{0,40}") {
            let _ = parse(&text);
        }
    }
}
