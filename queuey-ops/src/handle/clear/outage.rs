//! Lets a step of a clear outlast a failure of the broker or the database.

use std::time::Duration;

use queuey_core::{Error, Result, backend::format_error_chain};
use tokio::time::{Instant, sleep};
use tracing::warn;

const OUTAGE_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The failures in a row of one step.
#[derive(Default)]
pub(super) struct Outage {
    since: Option<Instant>,
}

impl Outage {
    /// Waits for the next try. Returns the error if that is pointless.
    pub(super) async fn wait(&mut self, error: Error) -> Result<()> {
        let is_permanent =
            matches!(error, Error::ShutDown | Error::GaveUp { .. } | Error::AccessRefused { .. });
        if is_permanent || self.since.is_some_and(|since| since.elapsed() > OUTAGE_TIMEOUT) {
            return Err(error);
        }
        if self.since.is_none() {
            warn!(error = format_error_chain(&error), "a step of the clear has failed; retrying");
            self.since = Some(Instant::now());
        }
        sleep(RETRY_PAUSE).await;
        Ok(())
    }
}
