//! The W3C Trace Context of a job.

use std::{borrow::Cow, sync::Arc};

/// Size of a version 00 `traceparent`, and of the fixed part of later versions.
const TRACEPARENT_BYTES: usize = 55;

/// Maximum size of a `traceparent` or a `tracestate`. Both become message headers.
const MAX_HEADER_BYTES: usize = 512;

/// Minimum size of an entry that is removed first from a `tracestate` that is too long, in bytes.
const LONG_ENTRY_BYTES: usize = 129;

/// The trace and span in which a job was enqueued: `traceparent` and `tracestate` of
/// [W3C Trace Context][w3c].
///
/// A [`Propagator`](crate::propagator::Propagator) sets the context. Retries, deferrals and dead letters keep
/// it, even in workers without a propagator.
///
/// ```
/// use queuey::worker_monitoring::TraceContext;
///
/// let text = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
/// let context = TraceContext::new(text, Some("vendor=1")).expect("it is well-formed");
/// assert_eq!(context.trace_id(), "4bf92f3577b34da6a3ce929d0e0e4736");
/// assert_eq!((context.parent_id(), context.flags()), ("00f067aa0ba902b7", 1));
/// assert_eq!(TraceContext::new("no trace", None), None);
/// ```
///
/// [w3c]: https://www.w3.org/TR/trace-context/
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct TraceContext {
    parent: Arc<str>,
    state: Option<Arc<str>>,
}

impl TraceContext {
    /// Parses both header values. Returns `None` if `traceparent` is not well-formed. Version 00 has 55
    /// characters. A later version may continue after a dash, up to 512 characters.
    ///
    /// A `tracestate` that is empty or not printable is ignored. One that is longer than 512 bytes loses
    /// whole entries from its end: first those over 128 bytes, then others.
    pub fn new(traceparent: &str, tracestate: Option<&str>) -> Option<Self> {
        let state =
            tracestate.map(truncate_tracestate).filter(|state| !state.is_empty() && is_valid_header(state));
        is_valid_traceparent(traceparent)
            .then(|| TraceContext { parent: traceparent.into(), state: state.map(Arc::from) })
    }

    /// Returns the `traceparent` header value.
    pub fn traceparent(&self) -> &str {
        &self.parent
    }

    /// Returns the vendor-specific `tracestate` header value, or `None` if it was missing or invalid.
    pub fn tracestate(&self) -> Option<&str> {
        self.state.as_deref()
    }

    /// Returns the trace id: 32 hexadecimal digits.
    pub fn trace_id(&self) -> &str {
        &self.parent[3..35]
    }

    /// Returns the id of the parent span: 16 hexadecimal digits.
    pub fn parent_id(&self) -> &str {
        &self.parent[36..52]
    }

    /// Returns the trace flags. The lowest bit is set if the trace is sampled.
    pub fn flags(&self) -> u8 {
        u8::from_str_radix(&self.parent[53..TRACEPARENT_BYTES], 16).unwrap_or(0)
    }
}

/// Removes whole entries from `state` until it fits into a header, in the order that W3C Trace Context
/// recommends.
fn truncate_tracestate(state: &str) -> Cow<'_, str> {
    if state.len() <= MAX_HEADER_BYTES {
        return state.into();
    }
    let mut entries = state.split(',').collect::<Vec<_>>();
    let mut length = state.len();
    for removable in [LONG_ENTRY_BYTES, 0] {
        for at in (0..entries.len()).rev() {
            if length > MAX_HEADER_BYTES && entries[at].len() >= removable {
                length = length.saturating_sub(entries.remove(at).len() + 1);
            }
        }
    }
    entries.join(",").into()
}

/// Returns `true` for `00-<trace, 32 digits>-<span, 16 digits>-<flags, 2 digits>` with non-zero ids. A later
/// version may continue after a dash.
fn is_valid_traceparent(text: &str) -> bool {
    let Some((parent, rest)) = text.split_at_checked(TRACEPARENT_BYTES) else { return false };
    let parent = parent.as_bytes();
    let version = &parent[..2];
    let trace = &parent[3..35];
    let span = &parent[36..52];
    // Counting has no early exit, so the compiler checks many digits at once.
    let digits: u8 = parent.iter().map(|byte| u8::from(is_lower_hex(*byte))).sum();
    let has_valid_shape = digits == 2 + 32 + 16 + 2 && [parent[2], parent[35], parent[52]] == *b"---";
    let is_set = |id: &[u8]| id.iter().any(|digit| *digit != b'0');
    let has_valid_suffix = match version {
        b"00" => rest.is_empty(),
        b"ff" => false,
        _ => rest.is_empty() || (rest.starts_with('-') && is_valid_header(text)),
    };
    has_valid_shape && is_set(trace) && is_set(span) && has_valid_suffix
}

fn is_lower_hex(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'a'..=b'f')
}

/// Returns `true` if `text` is printable ASCII and fits into a header.
fn is_valid_header(text: &str) -> bool {
    text.len() <= MAX_HEADER_BYTES && text.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const GOOD: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    #[test]
    fn only_a_valid_traceparent_is_accepted() {
        let of_version = |version: &str, rest: &str| version.to_owned() + &GOOD[2..] + rest;
        let table = [
            (GOOD.to_owned(), true),
            (of_version("00", "-"), false),
            (of_version("00", "-more"), false),
            (of_version("01", ""), true),
            (of_version("cc", "-what comes later"), true),
            (of_version("cc", "more"), false),
            (of_version("cc", "-\n"), false),
            (of_version("cc", &("-".to_owned() + &"x".repeat(456))), true),
            (of_version("cc", &("-".to_owned() + &"x".repeat(457))), false),
            (of_version("ff", ""), false),
            (of_version("0", ""), false),
            (GOOD.to_uppercase(), false),
            (GOOD[..54].to_owned(), false),
            (GOOD.replace("4bf92f3577b34da6a3ce929d0e0e4736", &"0".repeat(32)), false),
            (GOOD.replace("00f067aa0ba902b7", &"0".repeat(16)), false),
            (GOOD.replace("-00f0", "00-f0"), false),
            (String::new(), false),
            ("ä".repeat(28), false),
        ];
        for (text, expected) in table {
            assert_eq!(TraceContext::new(&text, None).is_some(), expected, "{text}");
        }
    }

    #[test]
    fn an_invalid_tracestate_is_ignored() {
        let state = |state: &str| {
            TraceContext::new(GOOD, Some(state)).and_then(|context| context.tracestate().map(str::to_owned))
        };
        assert_eq!(state("a=1,b=2"), Some("a=1,b=2".to_owned()));
        assert_eq!(state(&"x".repeat(512)).map(|kept| kept.len()), Some(512));
        for dropped in [String::new(), "x".repeat(513), "a=\n".to_owned(), "a=ä".to_owned()] {
            assert_eq!(state(&dropped), None, "{dropped}");
        }
    }

    #[test]
    fn a_state_that_is_too_long_loses_entries_from_its_end() {
        let entry = |key: char, length: usize| format!("{key}={}", "x".repeat(length - 2));
        let state = |entries: &[String]| {
            let context = TraceContext::new(GOOD, Some(&entries.join(","))).expect("it is well-formed");
            context
                .tracestate()
                .unwrap_or_default()
                .split(',')
                .map(|entry| entry[..1].to_owned())
                .collect::<String>()
        };
        let short: Vec<_> = "abcdef".chars().map(|key| entry(key, 100)).collect();
        assert_eq!(state(&short[..5]), "abcde");
        assert_eq!(state(&short), "abcde");
        let with_long_ones =
            [entry('a', 100), entry('L', 200), entry('b', 100), entry('M', 129), entry('c', 100)];
        assert_eq!(state(&with_long_ones), "aLbc");
        let long_ones_first = [entry('L', 300), entry('a', 128), entry('M', 300), entry('b', 128)];
        assert_eq!(state(&long_ones_first), "ab");
    }

    proptest! {
        #[test]
        fn accessors_return_the_parts_of_the_traceparent(
            version in "[0-9a-e][0-9a-f]", trace in "[0-9a-f]{31}[1-9a-f]", span in "[1-9a-f][0-9a-f]{15}", flags: u8
        ) {
            let text = format!("{version}-{trace}-{span}-{flags:02x}");
            let context = TraceContext::new(&text, None).expect("it is well-formed");
            prop_assert_eq!((context.trace_id(), context.parent_id()), (trace.as_str(), span.as_str()));
            prop_assert_eq!((context.flags(), context.traceparent()), (flags, text.as_str()));
        }

        #[test]
        fn parsing_never_panics_and_accepts_only_valid_headers(text in "(00|01)?-?[0-9a-f]{0,40}-?\\PC{0,40}", state: String) {
            if let Some(context) = TraceContext::new(&text, Some(&state)) {
                let mut texts = [context.traceparent(), context.tracestate().unwrap_or_default()].into_iter();
                prop_assert!(texts.all(is_valid_header));
            }
        }
    }
}
