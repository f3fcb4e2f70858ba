//! Rates such as `100/s` or `100/15m`.

use std::num::NonZeroU32;

/// Largest limit on the jobs of one key that run at once. One row of the database lists them all.
pub const MAX_CONCURRENCY: u32 = 10_000;

/// Units with their lengths in seconds, longest first. The first name of a length is the usual one.
const UNITS: [(&str, u64); 5] = [("d", 86_400), ("h", 3_600), ("m", 60), ("min", 60), ("s", 1)];

/// The longest period is a day.
const MAX_SECONDS: u64 = 86_400;

/// Parses a rate into a number of jobs and a period in seconds. Returns `None` for any other text.
pub fn parse(text: &str) -> Option<(NonZeroU32, u64)> {
    let (count, period) = text.split_once('/')?;
    let (digits, unit) = period.trim().split_at(period.trim().find(|c: char| !c.is_ascii_digit())?);
    let (_, seconds) = UNITS.into_iter().find(|(name, _)| *name == unit.trim())?;
    let seconds = seconds.checked_mul(if digits.is_empty() { 1 } else { digits.parse().ok()? })?;
    (1..=MAX_SECONDS).contains(&seconds).then_some((count.trim().parse().ok()?, seconds))
}

/// Formats a period in the longest unit that divides it, such as `s` or `15m`.
pub fn format_period(seconds: u64) -> String {
    match UNITS.into_iter().find(|(_, length)| seconds.is_multiple_of(*length)).unwrap_or(("s", 1)) {
        (unit, length) if length == seconds => unit.to_owned(),
        (unit, length) => format!("{}{unit}", seconds / length),
    }
}
