//! The conditions that select jobs.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::search::has_value_at;
use crate::{DelayKind, Letter, Search};

/// Limits on the part of a reason that its pattern covers.
const MAX_PATTERN_WORDS: usize = 40;
const MAX_PATTERN_WORD_BYTES: usize = 60;

/// Length of a group's pattern from which words are no longer split at punctuation.
const MAX_SPLIT_BYTES: usize = 600;

/// Placeholder of [`reason_group`]. It differs from the `…` of [`reason_pattern`], which also covers codes.
const VARYING: &str = "⋯";

/// Characters that separate the parts of a word. Ids, paths and mail addresses contain none of them.
const PUNCTUATION: [char; 16] =
    ['{', '}', '[', ']', '(', ')', '<', '>', '"', '\'', '`', '\\', ',', ';', ':', '='];

/// Words before a code, in lower case and without `_` and `-`.
const CODE_LABELS: [&str; 9] =
    ["code", "errcode", "errno", "errorcode", "http", "httpstatus", "sqlstate", "status", "statuscode"];

/// Words before a number from 400 to 599 that make it an HTTP status.
const STATUS_LABELS: [&str; 9] =
    ["answered", "error", "got", "http/1.1", "http/2", "responded", "response", "returned", "with"];

/// First words of the phrases that follow an HTTP status, as in `502 Bad Gateway`.
const STATUS_PHRASES: [&str; 13] = [
    "Bad",
    "Conflict",
    "Forbidden",
    "Gateway",
    "Gone",
    "Internal",
    "Not",
    "Payment",
    "Request",
    "Service",
    "Too",
    "Unauthorized",
    "Unprocessable",
];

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
    /// `example` is a reason, or a result of [`reason_group`] or [`reason_pattern`].
    pub fn reason_like(self, example: &str) -> Self {
        let like = if example.contains(VARYING) {
            Like::Group(example.to_owned())
        } else if example.split_whitespace().take(MAX_PATTERN_WORDS).any(varies) {
            Like::Group(reason_group(example))
        } else {
            Like::Pattern(reason_pattern(example))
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

/// Returns the first 40 words of a reason, with `…` for each word that is very long or has a digit or `@`.
/// An empty reason becomes `…`. [`Filter::reason_like`] accepts these patterns.
pub fn reason_pattern(reason: &str) -> String {
    let words: Vec<&str> = reason
        .split_whitespace()
        .take(MAX_PATTERN_WORDS)
        .map(|word| if varies(word) { "…" } else { word })
        .collect();
    if words.is_empty() { "…".to_owned() } else { words.join(" ") }
}

/// Returns the first 40 words of a reason, with `⋯` for ids, mail addresses and numbers. Unlike
/// [`reason_pattern`], it keeps error codes, HTTP statuses, and the text around an id in compact JSON. Given
/// the result, [`Filter::reason_like`] matches the reasons with the same result.
///
/// ```
/// assert_eq!(queuey_ops::reason_group("status 503 for order 17"), "status 503 for order ⋯");
/// ```
pub fn reason_group(reason: &str) -> String {
    let (mut group, mut label) = (String::new(), "");
    let mut words = reason.split_whitespace().take(MAX_PATTERN_WORDS).peekable();
    while let Some(word) = words.next() {
        if varies(word) {
            label = push_parts(&mut group, label, word, words.peek().copied().unwrap_or_default());
        } else {
            group.push_str(if word == "…" { VARYING } else { word });
            label = word.rsplit(PUNCTUATION).find(|part| !part.is_empty()).unwrap_or(label);
        }
        group.extend(words.peek().map(|_| ' '));
    }
    if group.is_empty() { VARYING.to_owned() } else { group }
}

/// Appends `word` without its varying parts, and returns its last part. `label` is the part before `word`.
fn push_parts<'a>(group: &mut String, mut label: &'a str, word: &'a str, next_word: &str) -> &'a str {
    for piece in word.split_inclusive(PUNCTUATION) {
        if group.len() > MAX_SPLIT_BYTES {
            group.push_str(VARYING);
            return "";
        }
        let part = piece.trim_end_matches(PUNCTUATION);
        let is_kept = !varies(part) || is_code(label, part.trim_end_matches('.'), next_word);
        group.extend([if is_kept { part } else { VARYING }, &piece[part.len()..]]);
        label = if part.is_empty() { label } else { part };
    }
    label
}

fn varies(text: &str) -> bool {
    text.len() > MAX_PATTERN_WORD_BYTES || text.bytes().any(|byte| byte.is_ascii_digit() || byte == b'@')
}

/// Returns `true` if its neighbours mark `part` as an error code or an HTTP status.
fn is_code(label: &str, part: &str, next_word: &str) -> bool {
    if part.len() > 32 || part.contains(['@', '.']) || part.bytes().filter(u8::is_ascii_digit).count() > 5 {
        return false;
    }
    let letters = label.bytes().filter(|byte| !b"_-".contains(byte)).map(|byte| byte.to_ascii_lowercase());
    let follows = |labels: &[&str]| labels.iter().any(|known| known.bytes().eq(letters.clone()));
    let has_phrase = || STATUS_PHRASES.contains(&next_word.trim_end_matches(PUNCTUATION));
    match part.parse::<u16>() {
        _ if follows(&CODE_LABELS) => true,
        Ok(400..600) => follows(&STATUS_LABELS) || has_phrase(),
        Ok(_) => follows(&["error"]),
        Err(_) => false,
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
    fn codes_split_a_group_and_ids_do_not() {
        let groups = [
            [
                r#"failed: {"code":"rate_limited","request":"req_1"}"#,
                r#"failed: {"code":"rate_limited","request":"r22"}"#,
            ],
            [
                r#"failed: {"code":"charged","request":"req_2"}"#,
                r#"failed: {"code":"charged","request":"req_3"}"#,
            ],
            ["returned 503 for order 402", "returned 503 for order 48000"],
            ["returned 402 for order 1", "returned 402 for order 503"],
            ["returned 17 for order 1", "returned 48000 for order …"],
            [r#"{"status_code":503,"ms":1}"#, r#"{"status_code":503,"ms":20}"#],
            [r#"{"status_code":402,"ms":1}"#, r#"{"status_code":402,"ms":20}"#],
            ["(502 Bad Gateway) for a@b.c", "(502 Bad Gateway) for d.e@f.g"],
            ["(400 Bad Gateway) for a@b.c", "(400 Bad Gateway) for 0190b2c0-abcd-7000"],
            ["os error 104", "os  error 104"],
            ["os error 111", "os error 111\n"],
            ["", "17"],
        ];
        for (index, [example, _]) in groups.iter().enumerate() {
            for (other, reasons) in groups.iter().enumerate() {
                for reason in reasons {
                    assert_eq!(
                        is_like(&reason_group(example), reason),
                        index == other,
                        "{example} / {reason}"
                    );
                    assert!(!is_like(example, reason) || reason_pattern(example) == reason_pattern(reason));
                }
            }
        }
        assert!(reason_group(&"a,1,".repeat(9_000)).len() < 2 * MAX_SPLIT_BYTES);
    }

    #[test]
    fn a_pattern_with_an_ellipsis_matches_every_code() {
        assert!(is_like("status …", "status 503") && is_like("status …", "status 402"));
        assert!(!is_like("status …", "status unknown") && !is_like("status 503", "status 402"));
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
