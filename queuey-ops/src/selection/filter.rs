//! The conditions that select jobs.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{
    reasons::{VARYING, is_pattern, reason_group, reason_pattern},
    search::has_value_at,
};
use crate::{DelayKind, Letter, Search};

/// Conditions that a ready, delayed or dead job must all match. The default filter matches every job.
///
/// ```
/// use queuey::ops::Filter;
///
/// let filter = Filter::new().job_type("emails.send").payload("/order/id", "17");
/// assert!(!filter.is_empty());
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
// An unfinished clear stores its filter. Without a condition of a later version, that filter would match more jobs.
#[serde(deny_unknown_fields)]
#[must_use]
pub struct Filter {
    job_type: Option<String>,
    cause: Option<String>,
    reason_contains: Option<String>,
    reason_like: Option<Like>,
    dead_after: Option<SystemTime>,
    dead_before: Option<SystemTime>,
    enqueued_after: Option<SystemTime>,
    enqueued_before: Option<SystemTime>,
    attempts: Option<u32>,
    ids: Vec<Uuid>,
    payload: Vec<(String, String)>,
    searches: Vec<Search>,
    tags: Vec<String>,
}

/// A result of [`reason_pattern`] or of [`reason_group`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Like {
    Pattern(String),
    Group(String),
}

impl Filter {
    /// Creates a filter that matches every job.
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

    /// Matches reasons that equal `example`, except for ids, mail addresses and numbers other than codes.
    /// `example` is a reason, or the name of a group in the dashboard. In a reason without numbers, the word `…` stands for
    /// any id, number or code.
    pub fn reason_like(self, example: &str) -> Self {
        let like = if example.contains(VARYING) {
            Like::Group(example.to_owned())
        } else if is_pattern(example) {
            Like::Pattern(reason_pattern(example))
        } else {
            Like::Group(reason_group(example))
        };
        Filter { reason_like: Some(like), ..self }
    }

    /// Matches jobs dead-lettered at or after `time`. Dead letters record their time in whole seconds.
    pub fn dead_after(self, time: SystemTime) -> Self {
        Filter { dead_after: Some(time), ..self }
    }

    /// Matches jobs dead-lettered before `time`.
    pub fn dead_before(self, time: SystemTime) -> Self {
        Filter { dead_before: Some(time), ..self }
    }

    /// Matches jobs enqueued at or after `time`, by the clock of their producer.
    pub fn enqueued_after(self, time: SystemTime) -> Self {
        Filter { enqueued_after: Some(time), ..self }
    }

    /// Matches jobs enqueued before `time`.
    pub fn enqueued_before(self, time: SystemTime) -> Self {
        Filter { enqueued_before: Some(time), ..self }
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

    /// Matches jobs with this tag. If called several times, a job must have all the tags.
    pub fn tag(mut self, tag: impl Into<String>) -> Self {
        self.tags.push(tag.into());
        self
    }

    /// Matches payloads in which `search` finds its value. If called several times, all searches must match.
    pub fn search(mut self, search: Search) -> Self {
        self.searches.push(search);
        self
    }

    /// Returns `true` if the job meets all conditions. Conditions on the payload read only the payload
    /// of [`Letter::envelope`], so a caller can first remove hidden fields there.
    pub fn matches(&self, letter: &Letter) -> bool {
        self.matches_with_reason(letter, &letter.info.reason)
    }

    /// Returns a sentence on what may keep the filter from matching. `None` if the filter compares no text.
    pub fn advice(&self) -> Option<String> {
        if let Some(search) = self.searches.iter().find_map(Search::with_equals_sign) {
            return Some(format!("to search a field, write `{search}`; letter case counts"));
        }
        if self.job_type.is_some() || self.searches.len() + self.payload.len() + self.tags.len() > 0 {
            return Some(
                "a type, a tag or a payload value must match as a whole, and letter case counts".to_owned(),
            );
        }
        self.reason_contains.is_some().then(|| "letter case counts in a reason".to_owned())
    }

    /// Matches a job in a work queue or in the outbox, whose reason is that of its last retry or deferral.
    pub(crate) fn matches_waiting(&self, letter: &Letter) -> bool {
        self.is_empty()
            || letter
                .envelope
                .as_ref()
                .is_some_and(|job| self.matches_with_reason(letter, &DelayKind::of(job).1))
    }

    fn matches_with_reason(&self, letter: &Letter, reason: &str) -> bool {
        let (info, envelope) = (&letter.info, letter.envelope.as_ref());
        let is = |wanted: &Option<String>, found: Option<&str>| {
            wanted.as_ref().is_none_or(|wanted| found.is_some_and(|found| is_name(wanted, found)))
        };
        let has = |(pointer, value): &(String, String)| {
            envelope.is_some_and(|envelope| has_value_at(&envelope.payload, pointer, value))
        };
        is(&self.job_type, info.job_type.as_deref())
            && is(&self.cause, Some(&info.cause))
            && self.reason_contains.as_ref().is_none_or(|text| reason.contains(text))
            && self.reason_like.as_ref().is_none_or(|like| like.matches(reason))
            && self.dead_after.is_none_or(|after| info.dead_at.is_some_and(|at| at >= after))
            && self.dead_before.is_none_or(|before| info.dead_at.is_some_and(|at| at < before))
            && self.enqueued_after.is_none_or(|after| info.enqueued_at.is_some_and(|at| at >= after))
            && self.enqueued_before.is_none_or(|before| info.enqueued_at.is_some_and(|at| at < before))
            && self.attempts.is_none_or(|attempts| info.attempts == Some(attempts))
            && (self.ids.is_empty() || info.id.is_some_and(|id| self.ids.contains(&id)))
            && self.tags.iter().all(|tag| envelope.is_some_and(|job| job.tags().any(|own| is_name(tag, own))))
            && self.payload.iter().all(has)
            && self.searches.iter().all(|search| envelope.is_some_and(|job| search.matches(&job.payload)))
    }
}

/// Compares names, also without the white space that pasting may have added.
fn is_name(wanted: &str, found: &str) -> bool {
    found == wanted || found == wanted.trim()
}

impl Like {
    fn matches(&self, reason: &str) -> bool {
        match self {
            Like::Pattern(pattern) => *pattern == reason_pattern(reason),
            Like::Group(group) => *group == reason_group(reason),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use queuey_core::{
        Envelope,
        operate::{Death, Message},
    };

    use super::*;

    fn is_like(example: &str, reason: &str) -> bool {
        Filter::new().reason_like(example).reason_like.unwrap().matches(reason)
    }

    #[test]
    fn a_pattern_with_an_ellipsis_matches_every_code() {
        assert!(is_like("status …", "status 503") && is_like("status …", "status 402"));
        assert!(!is_like("status …", "status unknown") && !is_like("status 503", "status 402"));
    }

    #[test]
    fn the_group_of_a_reason_matches_it_and_no_other_ending() {
        for words in [0, 45, 500] {
            let reason = |end| format!("{}{end}", "cannot charge: ".repeat(words));
            let group = reason_group(&reason("timed out"));
            assert!(is_like(&group, &reason("timed out")) && !is_like(&group, &reason("already charged")));
        }
    }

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
