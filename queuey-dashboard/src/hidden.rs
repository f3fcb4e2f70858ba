//! Hides payloads, or fields of them. No I/O.
//!
//! Filters, summaries and pages get a dead letter only after [`Hidden::apply`], so they can't reveal a hidden
//! value, not even by a number of matches.

use std::{
    borrow::Cow,
    hash::{BuildHasher, Hash, RandomState},
};

use queuey_core::{
    raw_json::{members, parse_pointer},
    status::Status,
};
use queuey_ops::{Edit, Fingerprint, Letter};
use serde::Serialize;
use serde_json::{Value, value::RawValue};

use crate::{
    format::{epoch_ms, timestamp},
    payload::{self, PLACEHOLDER},
};

/// Depth from which a value that may contain a hidden field is hidden as a whole.
const MAX_DEPTH: usize = 32;

/// Causes whose errors come from a parser, which quotes its input.
const QUOTING_CAUSES: [&str; 2] = ["decode", "malformed"];

/// The hidden parts of all payloads.
#[derive(Default)]
pub(crate) struct Hidden {
    /// Keys from the root of a payload. An empty path hides the whole payload.
    paths: Vec<Vec<String>>,
    key: RandomState,
}

/// A dead letter without the hidden parts of its own payload. The rest of its chain still has them.
pub(crate) struct Shown {
    pub(crate) letter: Letter,
    /// Name of the dead letter in pages and requests. See [`Hidden::mask`].
    pub(crate) fingerprint: Fingerprint,
    /// `true` if the payload has lost a part.
    pub(crate) is_hidden: bool,
}

impl Hidden {
    /// Hides the field with this JSON pointer or dotted name. An empty text hides the whole payload.
    pub(crate) fn add(&mut self, field: &str) {
        self.paths.push(parse_path(field));
        if field.contains('.') && !field.starts_with('/') {
            self.paths.push(vec![field.to_owned()]);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Returns the JSON text of a payload, with a placeholder for each hidden value. The text is borrowed exactly
    /// if nothing was replaced.
    pub(crate) fn payload<'a>(&self, payload: &'a RawValue) -> Cow<'a, str> {
        let paths: Vec<&[String]> = self.paths.iter().map(Vec::as_slice).collect();
        replace(payload.get(), &paths, 0)
    }

    /// Returns `true` if an order key may be shown. A key can come from any field, so it is hidden together with
    /// any field, unless `payload` is known and shows the same value.
    pub(crate) fn shows_order_key(&self, key: &str, payload: Option<&RawValue>) -> bool {
        let has_key = |payload| {
            let shown = RawValue::from_string(self.payload(payload).into_owned());
            shown.is_ok_and(|shown| payload::fields(&shown).iter().any(|(_, value)| value == key))
        };
        self.is_empty() || payload.is_some_and(has_key)
    }

    /// Returns a text that may come from a payload, such as a key. It is hidden together with any field.
    pub(crate) fn text(&self, text: &str) -> String {
        if self.is_empty() || text.is_empty() { text } else { PLACEHOLDER }.to_owned()
    }

    /// Returns `true` if a filter's field is hidden. This only explains why the filter would match nothing.
    pub(crate) fn covers(&self, field: &str) -> bool {
        let field = parse_path(field);
        let covers = |path: &Vec<String>| {
            path.len() <= field.len() && path.iter().zip(&field).all(|(own, key)| own == "*" || own == key)
        };
        self.paths.iter().any(covers)
    }

    /// Removes the hidden parts of a dead letter. A message that is not a job loses its whole body.
    pub(crate) fn apply(&self, mut letter: Letter) -> Shown {
        let fingerprint = Fingerprint::of(&letter);
        if self.is_empty() {
            return Shown { letter, fingerprint, is_hidden: false };
        }
        letter.message.body = PLACEHOLDER.into();
        if letter.envelope.is_none() || QUOTING_CAUSES.contains(&&*letter.info.cause) {
            PLACEHOLDER.clone_into(&mut letter.info.reason);
            letter.message.death = None;
        }
        // A payload that doesn't fit its type may have a hidden value under another name.
        let is_undecodable = QUOTING_CAUSES.contains(&&*letter.info.cause);
        let is_hidden = letter.envelope.as_mut().is_none_or(|job| {
            let shown = if is_undecodable { replace("", &[&[]], 0) } else { self.payload(&job.payload) };
            let Cow::Owned(text) = shown else { return false };
            job.payload = RawValue::from_string(text).unwrap_or_default();
            true
        });
        let fingerprint = self.mask(fingerprint).parse();
        let fingerprint = fingerprint.unwrap_or_else(|error| unreachable!("a mask is hexadecimal: {error}"));
        Shown { letter, fingerprint, is_hidden }
    }

    /// Removes the hidden parts of a job's state before an edit.
    pub(crate) fn edit(&self, mut edit: Edit) -> Edit {
        if self.is_empty() {
            return edit;
        }
        let is_undecodable = QUOTING_CAUSES.contains(&&*edit.cause);
        let payload = serde_json::from_str::<&RawValue>(&edit.payload).ok().filter(|_| !is_undecodable);
        edit.order_key.take_if(|key| !self.shows_order_key(key, payload));
        edit.payload = payload.map_or(PLACEHOLDER.into(), |payload| self.payload(payload)).into_owned();
        if is_undecodable {
            PLACEHOLDER.clone_into(&mut edit.reason);
        }
        edit
    }

    /// Removes the hidden parts of a stored status, and converts its answer to JSON text. The answer loses the same
    /// fields as a payload. The errors lose their texts, because no stored cause marks the errors of a parser.
    /// Tags and the name of a wait are hidden like keys.
    pub(crate) fn status(&self, mut status: Status) -> Status<String> {
        for error in status.errors.iter_mut().filter(|_| !self.is_empty()) {
            PLACEHOLDER.clone_into(&mut error.message);
        }
        if !self.is_empty() {
            status.tags.fill(PLACEHOLDER.to_owned());
        }
        status.wait_reason = status.wait_reason.map(|reason| self.text(&reason));
        status.awaited_signal = status.awaited_signal.map(|name| self.text(&name));
        let answer = status.answer.as_deref().map(|answer| self.payload(answer).into_owned());
        status.with_answer(answer)
    }

    /// Hashes a hash of hidden data again, with a secret of this process. A reader could otherwise compute the
    /// hash for each guess.
    pub(crate) fn mask(&self, hash: impl Hash) -> String {
        format!("{:016x}", self.key.hash_one(hash))
    }

    /// Returns the export line of a dead letter. If anything is hidden, the line has a format that an import
    /// refuses.
    pub(crate) fn export_line(&self, letter: Letter) -> Vec<u8> {
        #[derive(Serialize)]
        struct Line<'a> {
            redacted: bool,
            queue: &'a str,
            dead_at: Option<String>,
            cause: &'a str,
            reason: &'a str,
            attempts: Option<u32>,
            id: Option<String>,
            job_type: Option<&'a str>,
            payload: Option<&'a RawValue>,
        }
        if self.is_empty() {
            return letter.to_export_line();
        }
        let Letter { info, envelope, .. } = &self.apply(letter).letter;
        let line = Line {
            redacted: true,
            queue: &info.queue,
            dead_at: info.dead_at.map(|at| timestamp(epoch_ms(at))),
            cause: &info.cause,
            reason: &info.reason,
            attempts: info.attempts,
            id: info.id.map(|id| id.to_string()),
            job_type: info.job_type.as_deref(),
            payload: envelope.as_ref().map(|job| &*job.payload),
        };
        let line = serde_json::to_string(&line);
        let line = line.unwrap_or_else(|error| unreachable!("a line is always JSON: {error}"));
        (payload::compact(&line) + "\n").into_bytes()
    }
}

fn parse_path(field: &str) -> Vec<String> {
    match field {
        _ if field.is_empty() || field.starts_with('/') => parse_pointer(field),
        _ => field.split('.').map(str::to_owned).collect(),
    }
}

/// Replaces the values at `paths` in valid JSON. A value that can't be parsed is replaced as a whole.
fn replace<'a>(json: &'a str, paths: &[&[String]], depth: usize) -> Cow<'a, str> {
    let placeholder = || Cow::Owned(Value::from(PLACEHOLDER).to_string());
    if paths.iter().any(|path| path.is_empty()) {
        return placeholder();
    }
    if paths.is_empty() || !json.starts_with(['{', '[']) {
        return json.into();
    }
    let Some(members) = members(json).filter(|_| depth < MAX_DEPTH) else { return placeholder() };
    let is_array = json.starts_with('[');
    let replace_member = |(key, value): &(String, &'a RawValue)| {
        let matching = paths.iter().filter(|path| path[0] == "*" || path[0] == *key).map(|path| &path[1..]);
        // A path may leave out the index of an array, and then applies to each element.
        let passing = paths.iter().copied().filter(|_| is_array);
        let mut below: Vec<_> = matching.chain(passing).collect();
        below.sort_unstable();
        below.dedup();
        replace(value.get(), &below, depth + 1)
    };
    let values: Vec<_> = members.iter().map(replace_member).collect();
    if values.iter().all(|value| matches!(value, Cow::Borrowed(_))) {
        return json.into();
    }
    if is_array {
        return format!("[{}]", values.join(",")).into();
    }
    let pairs =
        members.into_iter().zip(values).map(|((key, _), value)| format!("{}:{value}", Value::from(key)));
    format!("{{{}}}", pairs.collect::<Vec<_>>().join(",")).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hiding(field: &str) -> Hidden {
        let mut hidden = Hidden::default();
        hidden.add(field);
        hidden
    }

    #[test]
    fn a_field_is_hidden_in_every_spelling_and_every_element() {
        for (field, json, expected) in [
            ("", "7", "#"),
            ("pin", r#"{"z":1.50,"pin":{"a":1},"p\u0069n":2}"#, r#"{"z":1.50,"pin":#,"pin":#}"#),
            ("pin", r#"{"a": {"pin": 1}}"#, r#"{"a": {"pin": 1}}"#),
            (
                "a.b",
                r#"{"a":[{"b":1},[{"b":2,"c":3}]],"a.b":4}"#,
                r#"{"a":[{"b":#},[{"b":#,"c":3}]],"a.b":#}"#,
            ),
            ("/a~1b/1", r#"{"a/b":[1,2,3]}"#, r#"{"a/b":[1,#,3]}"#),
            ("*.pin", r#"{"Card":{"pin":1},"pin":2}"#, r#"{"Card":{"pin":#},"pin":2}"#),
            ("pin", r#"{"\ud800":1,"pin":2}"#, "#"),
        ] {
            let shown = hiding(field).payload(serde_json::from_str(json).unwrap());
            assert_eq!(shown.replace(r#""[hidden]""#, "#"), expected, "{field} of {json}");
            assert_eq!(matches!(shown, Cow::Borrowed(_)), json == expected);
        }
        let deep = format!(r#"{}{{"pin":17}}{}"#, "[".repeat(20_000), "]".repeat(20_000));
        assert!(!hiding("pin").payload(serde_json::from_str(&deep).unwrap()).contains("17"));
    }

    #[test]
    fn the_state_before_an_edit_is_hidden_too() {
        for (payload, cause) in
            [(r#"{"pin":4711}"#, "fatal"), (r#"{"pin":4711,"cut"#, "fatal"), (r#"{"pni":4711}"#, "decode")]
        {
            let mut edit = Edit::default();
            (edit.payload, edit.order_key) = (payload.to_owned(), Some("4711".to_owned()));
            edit.cause = cause.to_owned();
            edit.reason = if cause == "decode" { "invalid type: 4711".to_owned() } else { String::new() };
            let shown = hiding("pin").edit(edit);
            assert!(!format!("{shown:?}").contains("4711"), "{shown:?}");
        }
    }

    #[test]
    fn an_order_key_is_shown_only_if_the_payload_shows_it() {
        let payload = Some(serde_json::from_str(r#"{"pin":17,"customer":"acme"}"#).unwrap());
        let shows = |(key, payload)| hiding("pin").shows_order_key(key, payload);
        assert_eq!([("acme", payload), ("17", payload), ("acme", None)].map(shows), [true, false, false]);
        assert!(Hidden::default().shows_order_key("17", None));
    }
}
