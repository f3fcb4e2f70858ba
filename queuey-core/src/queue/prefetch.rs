//! The setting `prefetch`: a number, or `auto`.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

const EXPECTED: &str = "\"auto\", or a number from 1 to 65535";

/// Maximum number of a queue's jobs that one worker has received and not yet acknowledged.
///
/// ```
/// use queuey::queue_settings::Prefetch;
///
/// assert_eq!("auto".parse(), Ok(Prefetch::Auto));
/// assert_eq!("32".parse(), Ok(Prefetch::Fixed(32)));
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Prefetch {
    /// The worker holds enough jobs to keep its slots busy while it waits for the broker. It returns the jobs that it
    /// can't start soon, and those that an idle worker could start.
    ///
    /// The worker adjusts the prefetch up to ten times per second, and each adjustment replaces its consumer.
    /// A quorum queue counts the former consumer until its jobs have ended. The reserve of jobs is limited to
    /// 16 MiB, which one reserve can exceed if the jobs suddenly become larger. The prefetch never falls
    /// below the number that the queue's batch handlers need.
    Auto,
    /// This many jobs, from 1 to 65535.
    Fixed(u16),
}

impl From<u16> for Prefetch {
    fn from(jobs: u16) -> Self {
        Prefetch::Fixed(jobs)
    }
}

impl FromStr for Prefetch {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.trim() {
            word if word.eq_ignore_ascii_case("auto") => Ok(Prefetch::Auto),
            number => {
                let jobs = number.parse().ok().filter(|jobs| *jobs > 0);
                jobs.map(Prefetch::Fixed)
                    .ok_or_else(|| format!("{text:?} is not a prefetch; write {EXPECTED}"))
            }
        }
    }
}

impl Serialize for Prefetch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match *self {
            Prefetch::Auto => serializer.serialize_str("auto"),
            Prefetch::Fixed(jobs) => serializer.serialize_u16(jobs),
        }
    }
}

impl<'de> Deserialize<'de> for Prefetch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NumberOrText)
    }
}

struct NumberOrText;

impl de::Visitor<'_> for NumberOrText {
    type Value = Prefetch;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(EXPECTED)
    }

    fn visit_u64<E: de::Error>(self, jobs: u64) -> Result<Prefetch, E> {
        jobs.try_into()
            .map(Prefetch::Fixed)
            .map_err(|_| E::invalid_value(de::Unexpected::Unsigned(jobs), &self))
    }

    fn visit_i64<E: de::Error>(self, jobs: i64) -> Result<Prefetch, E> {
        jobs.try_into()
            .map(Prefetch::Fixed)
            .map_err(|_| E::invalid_value(de::Unexpected::Signed(jobs), &self))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Prefetch, E> {
        text.parse().map_err(E::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefetch_is_read_as_people_write_it() {
        let read = |json| serde_json::from_str::<Prefetch>(json).map_err(|error| error.to_string());
        assert_eq!([r#"" Auto\n""#, r#""8""#, "8"].map(read), [Prefetch::Auto, 8.into(), 8.into()].map(Ok));
        for json in [r#""automatic""#, r#""0""#, "-1", "65536", "1.5", "true"] {
            assert!(read(json).unwrap_err().contains(EXPECTED), "{json}");
        }
    }
}
