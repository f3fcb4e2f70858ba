//! The part of a queue that waits in the outbox. No I/O.

use std::time::Duration;

use queuey_core::outbox::OutboxSurvey;
use serde::Serialize;

/// The outbox rows of one queue, as the sums over all surveyed scopes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct OutboxBacklog {
    /// Rows that are due, including the late rows.
    pub waiting: u64,
    /// Rows that a relay should have published by now.
    pub late: u64,
    /// Rows that are due later.
    pub delayed: u64,
    /// Rows that wait for a place of their key.
    pub held: u64,
    /// Rows that wait for a signal.
    pub asleep: u64,
    /// Rows that wait for an operator.
    pub set_aside: u64,
    /// Time for which the oldest waiting row has been due.
    #[serde(skip)]
    pub lag: Duration,
}

impl OutboxBacklog {
    /// Sums up the rows of a queue.
    pub fn of(survey: &OutboxSurvey, queue: &str) -> Self {
        // A survey names a queue by its JSON text up to the first quote.
        let json = serde_json::Value::from(queue).to_string();
        let label = json.split('"').nth(1).unwrap_or_default();
        let mut sum = Self::default();
        for rows in survey.queues.iter().filter(|rows| rows.queue == label || rows.queue == queue) {
            sum.waiting += rows.waiting;
            sum.late += rows.late;
            sum.delayed += rows.delayed;
            sum.held += rows.held;
            sum.asleep += rows.asleep;
            sum.set_aside += rows.set_aside;
            sum.lag = sum.lag.max(rows.lag);
        }
        sum
    }

    /// Returns the number of all rows.
    pub fn total(self) -> u64 {
        self.waiting + self.delayed + self.held + self.asleep + self.set_aside
    }
}
