//! Log capture.

use std::{
    io,
    sync::{Arc, LazyLock, Mutex, PoisonError},
};

use tracing::{
    Dispatch,
    subscriber::{DefaultGuard, NoSubscriber},
};
use tracing_subscriber::{EnvFilter, fmt::MakeWriter};

/// A permanent second subscriber. With only one, `tracing` caches a call site's interest from the first
/// thread that reaches it, so a test without a subscriber could disable that line for all tests.
static ANOTHER: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(NoSubscriber::new()));

/// Shared buffer of log output.
#[derive(Debug, Clone, Default)]
pub struct Captured(Arc<Mutex<Vec<u8>>>);

impl Captured {
    /// Returns the output so far.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap_or_else(PoisonError::into_inner)).into_owned()
    }

    /// Counts the lines that contain all `words`.
    pub fn lines_with(&self, words: &[&str]) -> usize {
        self.text().lines().filter(|line| words.iter().all(|word| line.contains(word))).count()
    }
}

impl io::Write for Captured {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for Captured {
    type Writer = Captured;

    fn make_writer(&self) -> Captured {
        self.clone()
    }
}

/// Returns the first line that contains `secret` as text, decimal bytes or hexadecimal, ignoring case.
pub fn line_that_shows<'a>(text: &'a str, secret: &str) -> Option<&'a str> {
    let bytes = |print: fn(&u8) -> String, between| {
        secret.as_bytes().iter().map(print).collect::<Vec<_>>().join(between)
    };
    let shapes = [secret.to_owned(), bytes(u8::to_string, ", "), bytes(|byte| format!("{byte:02x}"), "")];
    text.lines().find(|line| shapes.iter().any(|shape| line.to_lowercase().contains(&shape.to_lowercase())))
}

/// Captures this thread's log at INFO and above until the guard is dropped. Spawned tasks are included only
/// on a current-thread runtime.
pub fn captured() -> (Captured, DefaultGuard) {
    captured_at("info")
}

/// Captures like [`captured`], with a filter such as `trace,lapin=off`.
pub fn captured_at(filter: &str) -> (Captured, DefaultGuard) {
    LazyLock::force(&ANOTHER);
    let log = Captured::default();
    let subscriber = tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::new(filter))
        .with_writer(log.clone())
        .with_ansi(false)
        .without_time()
        .finish();
    (log, tracing::subscriber::set_default(subscriber))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_found_as_text_and_as_bytes() {
        for line in ["it is hunter2", "[104, 117, 110, 116, 101, 114, 50]", "68756E74657232"] {
            assert_eq!(line_that_shows(&format!("one\n{line}\nthree"), "hunter2"), Some(line));
        }
        assert_eq!(line_that_shows("hunter\n2", "hunter2"), None);
    }
}
