//! Formatting, truncation and redaction of errors and their sources.

use std::{borrow::Cow, error::Error, fmt};

/// Maximum number of errors read from a source chain, which may be cyclic.
const MAX_CHAIN_LEN: usize = 128;

/// Iterates over an error and its sources, outermost first.
pub(crate) fn chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source()).take(MAX_CHAIN_LEN)
}

/// Joins the messages of an error and its sources with `: `. Skips a source whose message an outer error
/// already ends with.
pub fn format_error_chain(error: &(dyn Error + 'static)) -> String {
    unique_messages(error).join(": ")
}

/// Maximum size of a text in a log line, in bytes. Container platforms cut lines at 16 KiB, and escaping can
/// double the size of a text.
const MAX_LOGGED_BYTES: usize = 4 * 1024;

/// Cuts a text for the log to [`MAX_LOGGED_BYTES`] bytes, and appends its original size.
pub(crate) fn truncate_for_log(text: &str) -> Cow<'_, str> {
    if text.len() <= MAX_LOGGED_BYTES {
        return Cow::Borrowed(text);
    }
    let end = text.floor_char_boundary(MAX_LOGGED_BYTES);
    Cow::Owned(format!("{}… (cut for the log from {} bytes)", &text[..end], text.len()))
}

/// Writes an error and one `caused by:` line per source. Used for `Debug`, which `main` and `unwrap()` print.
pub(crate) fn fmt_with_sources(error: &(dyn Error + 'static), f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str(&unique_messages(error).join("\ncaused by: "))
}

fn unique_messages(error: &(dyn Error + 'static)) -> Vec<String> {
    let mut texts: Vec<String> = Vec::new();
    for error in chain(error) {
        let text = error.to_string();
        // Some errors include the message of their source in their own.
        let already_contains = |earlier: &String| {
            *earlier == text
                || earlier.strip_suffix(text.as_str()).is_some_and(|before| before.ends_with(": "))
        };
        if !texts.iter().any(already_contains) {
            texts.push(text);
        }
    }
    texts
}

/// Removes the quoted value from serde's `invalid type`, `invalid value` and `unknown variant` errors, because
/// payloads may be confidential.
///
/// ```text
/// invalid type: string "hunter2", expected u32 at line 1 column 9
/// invalid type: string, expected u32 at line 1 column 9
/// ```
pub(crate) fn redact_values(text: &str) -> String {
    let quoted = ["invalid type: ", "invalid value: ", "unknown variant "].iter().find_map(|what| {
        let start = text.find(what)? + what.len();
        let quote = text[start..].find(['"', '`'])? + start;
        let end = text.rfind(", expected ")?;
        (quote < end).then_some((quote, end))
    });
    match quoted {
        Some((quote, end)) => format!("{}{}", text[..quote].trim_end(), &text[end..]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_is_cut_for_the_log_between_two_characters() {
        assert_eq!(truncate_for_log("short"), "short");
        let long = "é".repeat(MAX_LOGGED_BYTES);
        let cut = truncate_for_log(&long);
        assert!(
            cut.len() < MAX_LOGGED_BYTES + 50 && cut.ends_with("… (cut for the log from 8192 bytes)"),
            "{cut}"
        );
        assert!(truncate_for_log(&format!("a{long}")).starts_with("aé"));
    }

    #[test]
    fn values_that_serde_quotes_are_left_out() {
        let error = |text: &str| serde_json::from_str::<Vec<u8>>(text).unwrap_err().to_string();
        for (text, said) in [
            (error(r#"["a, expected \"b\" `c`"]"#), "invalid type: string, expected u8 at line 1 column 24"),
            (error("[4111]"), "invalid value: integer, expected u8 at line 1 column 5"),
            (error("[null]"), "invalid type: null, expected u8 at line 1 column 5"),
            (
                serde_json::from_str::<Result<u8, u8>>(r#""hunter2""#).unwrap_err().to_string(),
                "unknown variant, expected `Ok` or `Err` at line 1 column 9",
            ),
            (error("["), "EOF while parsing a list at line 1 column 1"),
        ] {
            assert_eq!(redact_values(&text), said, "{text}");
        }
    }
}
