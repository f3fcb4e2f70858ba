//! Reusable timer for a deadline that rarely changes.

use std::pin::Pin;

use tokio::time::{Instant, Sleep};

/// Timer that is reset only if its deadline has changed or passed, so that repeated waits are cheap.
#[derive(Default)]
pub(crate) struct Timer(Option<Pin<Box<Sleep>>>);

impl Timer {
    /// Sleeps until `deadline`, or forever if it is `None`.
    pub(crate) async fn sleep_until(&mut self, deadline: Option<Instant>) {
        let Some(deadline) = deadline else { return std::future::pending().await };
        let sleep = self.0.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(deadline)));
        if sleep.deadline() != deadline || sleep.is_elapsed() {
            sleep.as_mut().reset(deadline);
        }
        sleep.await;
    }
}
