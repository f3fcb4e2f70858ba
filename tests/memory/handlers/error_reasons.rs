//! The reason of an error with sources.

use std::fmt;

use crate::fixtures::scripted_backend::*;

#[derive(Debug)]
struct Chain(&'static [&'static str]);
impl fmt::Display for Chain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0[0])
    }
}
impl std::error::Error for Chain {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self.0.len() {
            1 => None,
            _ => Some(Box::leak(Box::new(Chain(&self.0[1..])))),
        }
    }
}

#[test]
fn a_reason_has_each_text_of_the_chain_once() {
    assert_eq!(JobError::retryable(Chain(&["a", "b", "a"])).reason(), "a: b");
}

#[test]
fn a_reason_has_the_whole_chain() {
    assert_eq!(JobError::retryable(Chain(&["io blackout", "out"])).reason(), "io blackout: out");
}

#[test]
fn a_reason_keeps_a_text_that_ends_like_the_one_before() {
    assert_eq!(JobError::retryable(Chain(&["HTTP 1500", "500"])).reason(), "HTTP 1500: 500");
}
