//! Formats numbers, times and long texts. Times are milliseconds since the Unix epoch.

use std::time::{SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
pub(crate) use queuey_ops::format_duration as duration;

/// Formats a number with thousands separators.
pub(crate) fn count(number: u64) -> String {
    if number < 1_000 {
        number.to_string()
    } else {
        format!("{},{:03}", count(number / 1_000), number % 1_000)
    }
}

/// Formats a number like [`count`], with `≥` before a lower bound.
pub(crate) fn bounded_count(number: u64, is_lower_bound: bool) -> String {
    format!("{}{}", if is_lower_bound { "≥ " } else { "" }, count(number))
}

/// Formats a number with a noun: `1 job`, `2 jobs`.
pub(crate) fn counted(number: u64, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

/// Formats a time as RFC 3339 in whole seconds. The text is empty if the time is out of range.
pub(crate) fn timestamp(ms: u64) -> String {
    Timestamp::from_second((ms / 1_000) as i64).map(|time| time.to_string()).unwrap_or_default()
}

pub(crate) fn epoch_ms(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis().try_into().unwrap_or(u64::MAX)
}

/// Cuts `text` after `limit` characters, and marks the cut.
pub(crate) fn truncate(text: &str, limit: usize) -> String {
    text.char_indices().nth(limit).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

/// Cuts the middle out of a text with more than `limit` characters, because a chain of errors has its cause at the end.
pub(crate) fn abridge(text: &str, limit: usize) -> String {
    let end = text.char_indices().nth_back(limit / 2).map_or(0, |(index, last)| index + last.len_utf8());
    match text.chars().nth(limit) {
        Some(_) => format!("{} {}", truncate(text, limit / 2), &text[end..]),
        None => text.to_owned(),
    }
}

/// Converts the first character to upper case.
pub(crate) fn capitalize(text: &str) -> String {
    text.chars().take(1).flat_map(char::to_uppercase).chain(text.chars().skip(1)).collect()
}

/// Returns `true` for a control character other than white space, and for one that would reverse the text around it.
pub(crate) fn is_invisible(character: char) -> bool {
    let is_direction = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    is_direction || (character.is_control() && !matches!(character, '\n' | '\r' | '\t'))
}
