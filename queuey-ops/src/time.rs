//! Parses the times of a filter, and describes times.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use jiff::{Span, SpanRelativeTo, Timestamp, civil::DateTime, tz::TimeZone};

/// Parses a point in time. Accepts `2026-12-18T03:00:00Z`, the same text without an offset for UTC, and how
/// long ago it was: `90m`, `2h 30m`, `30d`.
///
/// # Errors
///
/// A message for the user, with examples.
pub fn parse_time(text: &str) -> Result<SystemTime, String> {
    parse(text, "how long ago", SystemTime::checked_sub)
}

/// Parses like [`parse_time`], but takes a duration for the time from now on.
///
/// # Errors
///
/// A message for the user, with examples.
pub fn parse_future_time(text: &str) -> Result<SystemTime, String> {
    parse(text, "how long from now", SystemTime::checked_add)
}

/// Parses a time, or a duration that `shift` applies to the present. `meaning` names that duration in errors.
fn parse(
    text: &str,
    meaning: &str,
    shift: fn(&SystemTime, Duration) -> Option<SystemTime>,
) -> Result<SystemTime, String> {
    if let Ok(time) = text.parse::<Timestamp>() {
        return to_system_time(time);
    }
    if let Ok(time) = text.parse::<DateTime>() {
        if text.contains('[') && !text.ends_with("[UTC]") {
            return Err(format!("`{text}` has a zone without an offset; write `2026-12-18T03:00:00+01:00`"));
        }
        let zoned = time.to_zoned_datetime(TimeZone::UTC).map_err(|error| error.to_string())?;
        return to_system_time(zoned.timestamp());
    }
    // The parser of spans would read `06:45:00` as six hours and 45 minutes.
    if text.contains(':') && text.trim().chars().all(|it| it.is_ascii_digit() || ":.".contains(it)) {
        return Err(format!("`{text}` has no date; write `2026-12-18T03:00:00Z`, or {meaning}: `90m`"));
    }
    let invalid =
        || format!("`{text}` is not a valid time; write `2026-12-18T03:00:00Z`, or {meaning}: `90m`, `30d`");
    let span = text.parse::<Span>().map_err(|_| invalid())?;
    let distance = span.to_duration(SpanRelativeTo::days_are_24_hours()).map_err(|_| invalid())?;
    shift(&SystemTime::now(), distance.abs().try_into().map_err(|_| invalid())?).ok_or_else(invalid)
}

fn to_system_time(time: Timestamp) -> Result<SystemTime, String> {
    time.try_into().map_err(|_| format!("{time} is out of range for the system clock"))
}

pub(crate) fn epoch_ms(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis().try_into().unwrap_or(u64::MAX)
}

/// Describes a time relative to `now_ms`: `45s ago`, `in 12m`.
pub fn describe_time(at_ms: u64, now_ms: u64) -> String {
    let distance = format_duration(now_ms.abs_diff(at_ms));
    if at_ms > now_ms { format!("in {distance}") } else { format!("{distance} ago") }
}

/// Formats a duration in one unit: `45s`, `12m`, `3h`, `5d`. Rounds to the nearest day, and other units down.
pub fn format_duration(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ 0..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds @ 7_200..172_800 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", (seconds + 43_200) / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_distance_has_one_unit() {
        for (seconds, text) in [(119, "119s"), (179, "2m"), (7_200, "2h"), (172_799, "47h"), (259_199, "3d")]
        {
            assert_eq!(describe_time(0, seconds * 1_000), format!("{text} ago"));
        }
    }

    #[test]
    fn a_time_of_day_is_no_age_and_a_zone_is_never_ignored() {
        for (text, cause) in [
            ("06:45:00", "no date"),
            ("06:45", "no date"),
            ("2026-12-18T07:00[Europe/Berlin]", "offset"),
            ("2026-12-18[Europe/Berlin]", "offset"),
        ] {
            assert!(parse_time(text).is_err_and(|why| why.contains(cause)), "{text}");
        }
        for text in ["2026-12-18T07:00+01:00[Europe/Berlin]", "2026-12-18T06:00[UTC]"] {
            assert_eq!(parse_time(text), parse_time("2026-12-18 06:00"), "{text}");
        }
        assert!(parse_time("2d 06:45:00").is_ok());
    }
}
