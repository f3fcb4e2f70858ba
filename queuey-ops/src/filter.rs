//! Selects dead letters.

use std::time::SystemTime;

use uuid::Uuid;

use crate::{json_pointer::has_value_at, letter::Letter};

/// Limits on the part of a reason that its pattern covers.
const MAX_PATTERN_WORDS: usize = 40;
const MAX_PATTERN_WORD_BYTES: usize = 60;

/// Conditions that a dead letter must all match. The default filter matches every dead letter.
///
/// ```
/// use queuey_ops::Filter;
///
/// let filter = Filter::new().job_type("emails.send").payload("/order/id", "17");
/// assert!(!filter.is_empty());
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct Filter {
    job_type: Option<String>,
    cause: Option<String>,
    reason_contains: Option<String>,
    reason_pattern: Option<String>,
    dead_after: Option<SystemTime>,
    dead_before: Option<SystemTime>,
    attempts: Option<u32>,
    ids: Vec<Uuid>,
    payload: Vec<(String, String)>,
}

impl Filter {
    /// Creates a filter that matches every dead letter.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns `true` if no condition is set.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Matches jobs of this type.
    pub fn job_type(self, name: impl Into<String>) -> Self {
        Filter { job_type: Some(name.into()), ..self }
    }

    /// Matches this cause, such as `exhausted`, `fatal` or `malformed`.
    pub fn cause(self, cause: impl Into<String>) -> Self {
        Filter { cause: Some(cause.into()), ..self }
    }

    /// Matches reasons that contain this text. The comparison is case-sensitive.
    pub fn reason_contains(self, text: impl Into<String>) -> Self {
        Filter { reason_contains: Some(text.into()), ..self }
    }

    /// Matches reasons that equal `example`, except for words with digits or `@`, such as ids.
    pub fn reason_like(self, example: &str) -> Self {
        Filter { reason_pattern: Some(reason_pattern(example)), ..self }
    }

    /// Matches jobs dead-lettered at or after `time`. Dead letters record their time in whole seconds.
    pub fn dead_after(self, time: SystemTime) -> Self {
        Filter { dead_after: Some(time), ..self }
    }

    /// Matches jobs dead-lettered before `time`.
    pub fn dead_before(self, time: SystemTime) -> Self {
        Filter { dead_before: Some(time), ..self }
    }

    /// Matches jobs dead-lettered on exactly this attempt.
    pub fn attempts(self, attempts: u32) -> Self {
        Filter { attempts: Some(attempts), ..self }
    }

    /// Matches this job id. If called several times, matches any of the ids.
    pub fn id(mut self, id: Uuid) -> Self {
        self.ids.push(id);
        self
    }

    /// Matches payloads with `value` at a JSON pointer (RFC 6901) such as `/order/id`. Numbers are compared
    /// as text, without rounding. If called several times, all values must match.
    pub fn payload(mut self, pointer: impl Into<String>, value: impl Into<String>) -> Self {
        self.payload.push((pointer.into(), value.into()));
        self
    }

    /// Returns `true` if the dead letter meets all conditions.
    pub fn matches(&self, letter: &Letter) -> bool {
        let (info, envelope) = (&letter.info, letter.envelope.as_ref());
        let is =
            |wanted: &Option<String>, found: Option<&str>| wanted.is_none() || wanted.as_deref() == found;
        let has = |(pointer, value): &(String, String)| {
            envelope.is_some_and(|envelope| has_value_at(&envelope.payload, pointer, value))
        };
        is(&self.job_type, info.job_type.as_deref())
            && is(&self.cause, Some(&info.cause))
            && self.reason_contains.as_ref().is_none_or(|text| info.reason.contains(text))
            && self.reason_pattern.as_ref().is_none_or(|pattern| *pattern == reason_pattern(&info.reason))
            && self.dead_after.is_none_or(|after| info.dead_at.is_some_and(|at| at >= after))
            && self.dead_before.is_none_or(|before| info.dead_at.is_some_and(|at| at < before))
            && self.attempts.is_none_or(|attempts| info.attempts == Some(attempts))
            && (self.ids.is_empty() || info.id.is_some_and(|id| self.ids.contains(&id)))
            && self.payload.iter().all(has)
    }
}

/// Returns the first 40 words of a reason, with `…` for each word that is very long or has a digit or `@`.
/// An empty reason becomes `…`. [`Filter::reason_like`] compares these patterns.
pub fn reason_pattern(reason: &str) -> String {
    let varies = |word: &str| {
        word.len() > MAX_PATTERN_WORD_BYTES || word.bytes().any(|byte| byte.is_ascii_digit() || byte == b'@')
    };
    let words: Vec<&str> = reason
        .split_whitespace()
        .take(MAX_PATTERN_WORDS)
        .map(|word| if varies(word) { "…" } else { word })
        .collect();
    if words.is_empty() { "…".to_owned() } else { words.join(" ") }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use queuey_core::{
        Envelope,
        operate::{Death, Message},
    };

    use super::*;

    #[test]
    fn a_dead_letter_must_match_all_conditions() {
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let payload = serde_json::value::RawValue::from_string(r#"{"to":"ada","n":1.0}"#.to_owned()).unwrap();
        let envelope = Envelope::raw("mails.send", "mails", payload);
        let id = envelope.job_id;
        let death = Death::new("mails", "exhausted", "timeout after 30s")
            .with_attempts(Some(5))
            .with_time(Some(at(100)));
        let letter = Letter::from_message(Message::new(envelope.to_bytes()).with_death(death));
        let all = Filter::new;
        for fits in [
            all(),
            all().job_type("mails.send").cause("exhausted").reason_contains("timeout").attempts(5),
            all().dead_after(at(100)).dead_before(at(101)),
            all().id(Uuid::nil()).id(id),
            all().payload("/to", "ada").payload("/n", "1.0"),
        ] {
            assert!(fits.matches(&letter), "{fits:?}");
        }
        for does_not in [
            all().job_type("mails"),
            all().cause("fatal"),
            all().reason_contains("Timeout"),
            all().dead_after(at(101)),
            all().dead_before(at(100)),
            all().attempts(4),
            all().id(Uuid::nil()),
            all().payload("/n", "1"),
            all().payload("/to", "ada").payload("/n", "2"),
        ] {
            assert!(!does_not.matches(&letter) && !does_not.is_empty(), "{does_not:?}");
        }
        let foreign = Letter::from_message(Message::new("no job"));
        assert!(all().matches(&foreign) && !all().job_type("mails.send").matches(&foreign));
        assert!(
            !all().payload("", "no job").matches(&foreign) && !all().dead_before(at(1)).matches(&foreign)
        );
    }
}
