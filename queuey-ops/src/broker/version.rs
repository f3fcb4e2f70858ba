//! Parses the version of a broker.

/// Returns the first two numbers of a version, or `None` if there are fewer.
pub(crate) fn major_and_minor(version: &str) -> Option<(u32, u32)> {
    let mut numbers = version.split('.').map_while(|part| part.parse().ok());
    numbers.next().zip(numbers.next())
}
