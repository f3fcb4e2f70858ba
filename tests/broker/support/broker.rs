//! Finds the shared broker, and skips tests if it is missing.

use std::{env, io::Write};

/// Returns the URL of the shared broker, from `AMQP_URL`.
///
/// If the variable is unset or empty, reports the test as skipped and returns `None`:
/// `let Some(url) = shared_broker() else { return };`.
///
/// # Panics
///
/// Panics instead of skipping if `QUEUEY_BROKER_REQUIRED` is set.
pub fn shared_broker() -> Option<String> {
    let url = env::var("AMQP_URL").ok().filter(|url| !url.is_empty());
    if url.is_none() {
        skip("QUEUEY_BROKER_REQUIRED", "AMQP_URL is not set");
    }
    url
}

/// Reports the current test as skipped.
///
/// # Panics
///
/// Panics if the environment variable named by `required` is set.
pub(crate) fn skip(required: &str, why: &str) {
    assert!(env::var_os(required).is_none(), "{why}, and {required} is set");
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    // The test harness captures `eprintln!` and shows the output only for failed tests.
    let _ = writeln!(std::io::stderr(), "SKIPPED: {test}: {why} (scripts/test sets up a broker)");
}
