//! The pause with which a clear keeps the workers from a queue, and the record from which that clear is finished. No I/O.

use jiff::Timestamp;
use queuey_core::{Pause, backend::shell_word};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

use crate::Filter;

const BEGINNING: &str = "a clear began at ";
const ADVICE: &str = "; if its process has ended, ";

/// Age from which a clear counts as abandoned.
const MAX_AGE_MS: u64 = 4 * 60_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClearPause {
    pub(crate) began_ms: u64,
    /// `None` if another version has begun the clear, and has stored no record that this version can read whole.
    pub(crate) record: Option<ClearRecord>,
}

/// The facts that decide which jobs a clear removes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClearRecord {
    pub(crate) until_ms: u64,
    /// An id from the start of the call. It orders that process's jobs within the millisecond of the cut-off.
    pub(crate) newest_id: Uuid,
    pub(crate) filter: Filter,
    /// `None` for all scopes.
    pub(crate) scope: Option<String>,
    pub(crate) has_database: bool,
}

impl ClearPause {
    /// Returns `None` for any other pause.
    pub(crate) fn read(pause: &Pause, record: Option<&Value>) -> Option<Self> {
        let (began, _) = pause.why.strip_prefix(BEGINNING)?.split_once(ADVICE)?;
        let record = record.and_then(|record| ClearRecord::deserialize(record).ok());
        Some(ClearPause { began_ms: parse_ms(began)?, record })
    }

    /// Returns the pause. Its reason omits the filter, because health shows that reason without a login.
    pub(crate) fn to_pause(&self, queue: &str, by: &str) -> Pause {
        Pause::new(by, format!("{BEGINNING}{}{ADVICE}{}", format_ms(self.began_ms), self.advice(queue)))
    }

    pub(crate) fn is_abandoned(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.began_ms) > MAX_AGE_MS
    }

    /// Returns the step that finishes the clear.
    pub(crate) fn advice(&self, queue: &str) -> String {
        match &self.record {
            Some(record) => record.advice(queue),
            None => format!(
                "repeat it yourself, because its filter is unknown: replace its pause with `queuey queue pause {}`, clear with \
                 the original filters and a cut-off no later than {}, and then resume the queue",
                shell_word(queue),
                format_ms(self.began_ms)
            ),
        }
    }
}

impl ClearRecord {
    /// Returns the step that finishes the clear from this stored record.
    pub(crate) fn advice(&self, queue: &str) -> String {
        let mut command =
            format!("queuey queue clear {} --finish {}", shell_word(queue), format_ms(self.until_ms));
        if let Some(scope) = &self.scope {
            command += &format!(" --scope {}", shell_word(scope));
        }
        format!("run `{command}`{}", if self.has_database { " with its `--database`" } else { "" })
    }

    /// Returns the step that finishes a clear whose record isn't stored.
    pub(crate) fn advice_to_repeat(&self) -> String {
        format!("repeat it with the same filters and the cut-off {}", format_ms(self.until_ms))
    }

    /// Returns `true` if this clear repeats another one, or continues an abandoned one up to a later cut-off.
    pub(crate) fn finishes(&self, other: &ClearPause, now_ms: u64) -> bool {
        let Some(record) = &other.record else { return false };
        let is_alike = self.filter == record.filter && self.scope == record.scope;
        let reaches_its_jobs = self.has_database || !record.has_database;
        let covers =
            self.until_ms == record.until_ms || self.until_ms > record.until_ms && other.is_abandoned(now_ms);
        is_alike && reaches_its_jobs && covers
    }
}

fn parse_ms(text: &str) -> Option<u64> {
    text.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok()
}

fn format_ms(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(until_ms: u64) -> ClearRecord {
        let filter = Filter::new().job_type("wrong");
        ClearRecord { until_ms, newest_id: Uuid::max(), filter, scope: None, has_database: true }
    }

    #[test]
    fn only_the_same_filter_in_the_same_scope_finishes_a_clear() {
        let clear = ClearPause { began_ms: 10, record: Some(record(5)) };
        let late = 11 + MAX_AGE_MS;
        for (next, now_ms, finishes) in [
            (record(5), 10, true),
            (record(6), 10, false),
            (record(6), late, true),
            (record(4), late, false),
            (ClearRecord { filter: Filter::new(), ..record(5) }, late, false),
            (ClearRecord { filter: record(5).filter.tag("narrower"), ..record(5) }, late, false),
            (ClearRecord { scope: Some(String::new()), ..record(5) }, late, false),
            (ClearRecord { has_database: false, ..record(5) }, late, false),
        ] {
            assert_eq!(next.finishes(&clear, now_ms), finishes, "{next:?}");
        }
    }

    #[test]
    fn a_record_with_a_condition_of_a_later_version_is_unknown() {
        let clear = ClearPause { began_ms: 10, record: Some(record(5)) };
        let pause = clear.to_pause("q", "ana");
        let mut stored = serde_json::to_value(record(5)).unwrap();
        assert_eq!(ClearPause::read(&pause, Some(&stored)), Some(clear));
        stored["filter"]["priority"] = 3.into();
        assert_eq!(ClearPause::read(&pause, Some(&stored)).unwrap().record, None);
        assert_eq!(ClearPause::read(&Pause::new("ana", "a clear began at noon"), None), None);
    }
}
