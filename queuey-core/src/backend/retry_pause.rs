//! Pauses between the tries of an operation on the broker.

use std::time::Duration;

/// A pause that doubles after each use, up to a maximum.
///
/// ```
/// use std::time::Duration;
/// use queuey_core::backend::RetryPause;
///
/// let mut pause = RetryPause::new(Duration::from_secs(1), Duration::from_secs(3));
/// assert_eq!([(); 4].map(|()| pause.next_pause().as_secs()), [1, 2, 3, 3]);
/// ```
#[derive(Debug, Clone, Copy)]
pub struct RetryPause {
    next: Duration,
    max: Duration,
}

impl RetryPause {
    /// Creates a pause that starts at `first`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        RetryPause { next: first, max }
    }

    /// Returns the current pause, and doubles it for the next call.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.next;
        self.next = pause.saturating_mul(2).min(self.max);
        pause
    }
}
