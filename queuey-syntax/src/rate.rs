//! Rates such as `100/s`.

use std::num::NonZeroU32;

/// Units with their lengths in seconds. The first name of a length is the usual one.
pub const UNITS: [(&str, u64); 4] = [("s", 1), ("m", 60), ("min", 60), ("h", 3_600)];

/// Parses a rate into a number of jobs and a period in seconds. Returns `None` for any other text.
pub fn parse(text: &str) -> Option<(NonZeroU32, u64)> {
    let (count, unit) = text.split_once('/')?;
    let (_, seconds) = UNITS.into_iter().find(|(name, _)| *name == unit.trim())?;
    Some((count.trim().parse().ok()?, seconds))
}
