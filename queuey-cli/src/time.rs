//! Parses and formats times and durations.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::{Span, SpanRelativeTo, Timestamp};
pub(crate) use queuey_ops::parse_time;

/// Parses a positive duration: `30s`, `10m`, `2h 30m`.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    let invalid = || format!("`{text}` is not a valid duration; write `30s`, `10m` or `2h 30m`");
    let span = text.parse::<Span>().map_err(|_| invalid())?;
    let length = span.to_duration(SpanRelativeTo::days_are_24_hours()).map_err(|_| invalid())?;
    length.try_into().ok().filter(|length: &Duration| !length.is_zero()).ok_or_else(invalid)
}

/// Formats a time as RFC 3339 in UTC. `None` if it is out of range.
pub(crate) fn format_time(time: SystemTime) -> Option<String> {
    Timestamp::try_from(time).ok().map(|time| time.to_string())
}

/// Formats milliseconds since the Unix epoch like [`format_time`].
pub(crate) fn format_epoch_ms(at_ms: u64) -> Option<String> {
    format_time(UNIX_EPOCH.checked_add(Duration::from_millis(at_ms))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absolute_and_relative_times_are_parsed() {
        let seconds = |text| {
            let time = parse_time(text).unwrap();
            time.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs()
        };
        assert_eq!(seconds("2023-11-14T22:13:20Z"), 1_700_000_000);
        assert_eq!(seconds("2023-11-14T23:13:20+01:00"), 1_700_000_000);
        assert_eq!(seconds("2023-11-14 22:13:20"), 1_700_000_000);
        for (text, ago) in [("90m", 5_400), ("2h 30m", 9_000), ("30d", 2_592_000), ("1w", 604_800)] {
            let found = SystemTime::now().duration_since(parse_time(text).unwrap()).unwrap();
            assert!(found.abs_diff(Duration::from_secs(ago)) < Duration::from_secs(5), "{text}: {found:?}");
        }
        for text in ["", "yesterday", "5", "2023-13-01"] {
            assert!(parse_time(text).unwrap_err().contains("how long ago"), "{text}");
        }
        assert_eq!(parse_duration("2h 30m"), Ok(Duration::from_secs(9_000)));
        assert!(
            parse_duration("0s").is_err() && parse_duration("-5m").is_err() && parse_duration("5").is_err()
        );
        assert_eq!(format_time(parse_time("2023-11-14T22:13:20Z").unwrap()).unwrap(), "2023-11-14T22:13:20Z");
    }
}
