//! The database's time as a process last saw it, which gives a script its deadline.

use parking_lot::Mutex;
use queuey_core::store::sql_millis as millis;
use tokio::time::Instant;

use crate::{database::TIMEOUT, table::time::NEVER};

/// The database's time in the last reply, if that had any, and the moment of that reply.
#[derive(Default)]
pub(crate) struct DatabaseClock(Mutex<Option<(i64, Instant)>>);

impl DatabaseClock {
    /// Returns the time after which a script must start no job. A stalled server could otherwise give a lease to a job
    /// whose worker has given up.
    pub(crate) fn deadline(&self) -> i64 {
        self.0.lock().map_or(NEVER, |(time, at)| time + millis(at.elapsed() + TIMEOUT / 2))
    }

    /// Notes the time of a reply. One without a time lifts the deadline, because the database's clock may have jumped.
    pub(crate) fn set(&self, now: Option<i64>) {
        *self.0.lock() = now.map(|now| (now, Instant::now()));
    }
}
