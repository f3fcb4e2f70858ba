//! Converts dead letters to and from export lines, preserving the body byte for byte.

use std::time::SystemTime;

use base64::{Engine, engine::general_purpose::STANDARD};
use jiff::Timestamp;
use queuey_core::operate::{Death, Message};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, value::RawValue};

use crate::{
    Letter,
    dead::json_numbers::{equal_as_doubles, numbers_round_trip_as_doubles},
};

/// Version of the export format, written to the field `v` of each line.
const VERSION: u32 = 1;

/// Reason reported for a line whose JSON ends early.
pub(crate) const TRUNCATED_REASON: &str = "it is cut off";

/// Sample text that changes if a program decodes the export wrongly or saves it in a lossy encoding.
const UTF_8_SAMPLE: &str = "ß𝄞";

/// One line of an export. The body is in `envelope` if it is a single-line job, otherwise in `body_base64`.
#[derive(Serialize, Deserialize)]
struct ExportRecord {
    v: u32,
    queue: String,
    dead_at: Option<Timestamp>,
    cause: String,
    reason: String,
    attempts: Option<u32>,
    #[serde(default)]
    properties: Map<String, Value>,
    #[serde(default)]
    headers: Map<String, Value>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    envelope: Option<Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    body_base64: Option<String>,
    /// Encoding check: [`UTF_8_SAMPLE`] if the line contains non-ASCII characters, otherwise `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    utf8: Option<String>,
    /// Copy of the line as a JSON string, set if it has numbers that other programs round. Numbers inside a
    /// string are safe from rounding.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    original: Option<String>,
}

impl Letter {
    /// Returns the line that an export has for this dead letter, including the newline.
    pub fn to_export_line(&self) -> Vec<u8> {
        write(self)
    }
}

/// Serializes a dead letter as one line, including the newline.
pub(crate) fn write(letter: &Letter) -> Vec<u8> {
    let Letter { info, envelope, message } = letter;
    let text = envelope.as_ref().and_then(|_| std::str::from_utf8(&message.body).ok());
    let text = text.filter(|text| !text.contains(['\n', '\r']) && text.trim() == *text);
    let envelope = text.and_then(|text| RawValue::from_string(text.to_owned()).ok());
    let mut line = ExportRecord {
        v: VERSION,
        queue: info.queue.clone(),
        dead_at: info.dead_at.and_then(|at| Timestamp::try_from(at).ok()),
        cause: info.cause.clone(),
        reason: info.reason.clone(),
        attempts: message.death.as_ref().and_then(|death| death.attempts),
        properties: message.properties.clone(),
        headers: message.headers.clone(),
        body_base64: envelope.is_none().then(|| STANDARD.encode(&message.body)),
        envelope,
        utf8: None,
        original: None,
    };
    let written = |line: &ExportRecord| {
        serde_json::to_string(line).unwrap_or_else(|error| unreachable!("a line is always JSON: {error}"))
    };
    let mut text = written(&line);
    if !text.is_ascii() {
        line.utf8 = Some(UTF_8_SAMPLE.to_owned());
        text = written(&line);
    }
    if !numbers_round_trip_as_doubles(&text) {
        line.original = Some(text);
        text = written(&line);
    }
    text.push('\n');
    text.into_bytes()
}

/// Parses a line, and restores its numbers if another program has only rounded them. A line that differs from
/// its `original` in other ways is accepted, unchanged, only if `is_edited` is set.
///
/// # Errors
///
/// A description of the fault. It never quotes the line, which may contain sensitive data.
pub(crate) fn read(text: &str, is_edited: bool) -> Result<Letter, String> {
    let mut line = parse(text)?;
    if line.utf8.as_ref().is_some_and(|sample| sample != UTF_8_SAMPLE) {
        let why = "a program has garbled its characters, as Windows PowerShell does when it reads UTF-8 without `-Encoding utf8`: import the \
                   file as it was exported";
        return Err(why.to_owned());
    }
    if let Some(original) = line.original.take() {
        if is_unedited(text, &original) {
            line = parse(&original)?;
        } else if !is_edited {
            let why = "it was edited after its export, by a program that may have rounded its numbers: compare them with those in its \
                       `original`, then import it with `--edited`";
            return Err(why.to_owned());
        }
    }
    if line.v != VERSION {
        return Err(format!(
            "it has format version {}, but this program supports only version {VERSION}",
            line.v
        ));
    }
    let body = match (line.envelope, line.body_base64) {
        (Some(envelope), None) => envelope.get().as_bytes().to_vec(),
        (None, Some(body)) => {
            STANDARD.decode(body).map_err(|_| "its `body_base64` is not valid Base64".to_owned())?
        }
        _ => return Err("it must have either `envelope` or `body_base64`".to_owned()),
    };
    let death = Death::new(line.queue, line.cause, line.reason)
        .with_attempts(line.attempts)
        .with_time(line.dead_at.and_then(|at| SystemTime::try_from(at).ok()));
    let mut message = Message::new(body).with_death(death);
    (message.properties, message.headers) = (line.properties, line.headers);
    Ok(Letter::from_message(message))
}

fn parse(text: &str) -> Result<ExportRecord, String> {
    serde_json::from_str(text).map_err(|error| match text.trim() {
        list if list.starts_with('[') => {
            "it is a list, and each dead letter needs a line of its own: `jq -c '.[]'` converts the file"
                .to_owned()
        }
        "{" => "its object spans several lines but must be on one: `jq -c .` converts the file".to_owned(),
        _ if error.is_eof() => TRUNCATED_REASON.to_owned(),
        _ => {
            format!("it is not a valid export line, near column {}: {}", error.column(), cause(text, &error))
        }
    })
}

/// Describes a parse error without the line's values, which serde quotes in its messages about data.
fn cause(text: &str, error: &serde_json::Error) -> String {
    let message = error.to_string();
    let message = message.rsplit_once(" at line ").map_or(&*message, |(message, _)| message);
    if error.is_syntax() && text.trim().contains('\r') {
        "its lines end with a carriage return alone: `tr '\\r' '\\n'` converts the file".to_owned()
    } else if error.is_syntax()
        || message.starts_with("missing field")
        || message.starts_with("duplicate field")
    {
        message.to_owned()
    } else {
        let expected = match message.rsplit_once(", expected ").map(|(_, expected)| expected) {
            Some("u32") => "a whole number without a decimal point",
            Some("a string") => "a string",
            Some("a map" | "struct ExportRecord") => "an object",
            _ => return "the value there is invalid".to_owned(),
        };
        format!("the value there must be {expected}")
    }
}

/// Returns `true` if a line equals its original except for rounded numbers.
fn is_unedited(text: &str, original: &str) -> bool {
    let object = |text| serde_json::from_str::<Map<String, Value>>(text);
    let (Ok(mut line), Ok(original)) = (object(text), object(original)) else { return false };
    line.remove("original");
    equal_as_doubles(&line.into(), &original.into())
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use proptest::prelude::*;

    use super::*;

    const JOB: &str = r#"{"job_id":"0190b2c0-0000-7000-8000-000000000000","job_type":"a","queue":"q","attempt":1,"enqueued_at_ms":1,"payload": {"n":340282366920938463463374607431768211455 },"later":[1]}"#;

    fn letter(body: &[u8]) -> Letter {
        let at = UNIX_EPOCH + Duration::from_secs(1_700_000_000);
        let death = Death::new("q", "fatal", "why \"so\"").with_attempts(Some(3)).with_time(Some(at));
        let mut message = Message::new(body).with_death(death);
        message.headers.insert("x".to_owned(), serde_json::json!({ "$u32": 1 }));
        message.properties.insert("type".to_owned(), "a".into());
        Letter::from_message(message)
    }

    #[test]
    fn a_job_is_exported_verbatim() {
        let text = String::from_utf8(write(&letter(JOB.as_bytes()))).unwrap();
        assert!(text.starts_with(
            r#"{"v":1,"queue":"q","dead_at":"2023-11-14T22:13:20Z","cause":"fatal","reason":"why \"so\"","attempts":3,"#
        ), "{text}");
        assert!(text.contains(&format!("\"envelope\":{JOB},\"original\":")), "{text}");
        let small = JOB.replace("340282366920938463463374607431768211455", "1");
        let text = String::from_utf8(write(&letter(small.as_bytes()))).unwrap();
        assert!(text.ends_with(&format!("\"envelope\":{small}}}\n")), "{text}");
    }

    #[test]
    fn dead_letters_round_trip_byte_for_byte() {
        let pretty = JOB.replace(',', ",\n  ");
        for body in [JOB.as_bytes(), pretty.as_bytes(), format!(" {JOB}").as_bytes(), b"", b"\xff\x00", b"{}"]
        {
            let letter = letter(body);
            let line = String::from_utf8(write(&letter)).unwrap();
            assert_eq!(line.matches('\n').count(), 1);
            assert_eq!(read(line.trim_end(), false).unwrap(), letter);
        }
    }

    /// Returns a line as jq 1.6 writes it, which stores numbers as doubles.
    fn rounded(line: &str) -> String {
        line.replacen(r#""n":340282366920938463463374607431768211455"#, r#""n":3.402823669209385e+38"#, 1)
    }

    #[test]
    fn numbers_rounded_by_another_program_are_restored() {
        let letter = letter(JOB.as_bytes());
        let line = String::from_utf8(write(&letter)).unwrap();
        let line = line.replace(
            ": {\"n\":340282366920938463463374607431768211455 }",
            ":{\"n\":340282366920938463463374607431768211455}",
        );
        assert_ne!(rounded(&line), line);
        assert_eq!(read(&rounded(&line), false).unwrap(), letter);
        let edited = rounded(&line).replacen(r#""job_type":"a""#, r#""job_type":"b""#, 1);
        assert!(read(&edited, false).unwrap_err().contains("--edited"));
        assert_eq!(read(&rounded(&line), true).unwrap(), letter, "this line was not edited");
        let job = read(&edited, true).unwrap().envelope.unwrap();
        assert!(job.job_type == "b" && job.payload.get().contains("e+38"), "{job:?}");
    }

    #[test]
    fn a_line_that_was_read_in_another_encoding_is_refused() {
        let job = JOB.replace("\"job_type\":\"a\"", "\"job_type\":\"Müller\"");
        let letter = letter(job.as_bytes());
        let line = String::from_utf8(write(&letter)).unwrap();
        assert_eq!(read(&line, false).unwrap(), letter);
        // Latin-1, where each byte is a character.
        let garbled: String = line.bytes().map(char::from).collect();
        let lossy: String = line.chars().map(|one| if one > '\u{ff}' { '?' } else { one }).collect();
        for changed in [garbled, lossy] {
            for is_edited in [false, true] {
                let why = read(&changed, is_edited).unwrap_err();
                assert!(why.contains("garbled"), "{why}");
            }
        }
        // Earlier versions wrote no sample.
        let sample = format!("\"utf8\":\"{UTF_8_SAMPLE}\",");
        let escaped = format!("\\\"utf8\\\":\\\"{UTF_8_SAMPLE}\\\"");
        let older = line.replace(&sample, "").replace(&format!(",{escaped}"), "");
        assert!(!older.contains("utf8"), "{older}");
        assert_eq!(read(&older, false).unwrap(), letter);
    }

    #[test]
    fn a_wrong_line_is_not_quoted() {
        for line in
            ["", "secret", r#"{"v":1,"secret":1}"#, r#"{"v":2,"queue":"q","cause":"","reason":"secret"}"#]
        {
            let why = read(line, false).unwrap_err();
            assert!(!why.contains("secret"), "{why}");
        }
    }

    #[test]
    fn a_wrong_line_is_refused_with_its_cause() {
        let line = String::from_utf8(write(&letter(b"x"))).unwrap();
        for (wrong, cause) in [
            (line.replace(r#""v":1"#, r#""v":1.0"#), "a whole number"),
            (line.replace(r#""v":1"#, r#""v":"secret""#), "a whole number"),
            (line.replace("2023-", "secret"), "is invalid"),
            (line.replace(r#""cause""#, r#""secret""#), "missing field `cause`"),
            (line.replace('\n', "\r").repeat(2), "carriage return"),
            (line.replace('\n', "secret"), "trailing characters"),
        ] {
            let why = read(&wrong, false).unwrap_err();
            assert!(why.contains(cause) && !why.contains("secret"), "{why}");
        }
    }

    proptest! {
        #[test]
        fn every_body_round_trips(body in prop::collection::vec(any::<u8>(), 0..40)) {
            let letter = letter(&body);
            let line = String::from_utf8(write(&letter)).unwrap();
            prop_assert_eq!(read(line.trim_end(), false).unwrap(), letter);
        }
    }
}
