//! Warns of handlers that block the runtime. No other job of the process makes progress then, and the broker closes
//! connections because their heartbeats are missing.

use std::{
    future::{Future, poll_fn},
    pin::pin,
    time::{Duration, Instant},
};

use crate::worker::{log::log, settle::context::DeliveryContext};

/// Time between two awaits after which a run counts as blocking.
const MAX_POLL: Duration = Duration::from_secs(1);

/// Runs a job, and logs a warning each time it has blocked the whole runtime. A job that blocks one of several threads
/// causes no warning.
pub(crate) async fn warn_of_blocking<T>(context: DeliveryContext<'_>, run: impl Future<Output = T>) -> T {
    let mut run = pin!(run);
    poll_fn(|cx| {
        let began = Instant::now();
        let polled = run.as_mut().poll(cx);
        let took = began.elapsed();
        if took >= MAX_POLL && !context.shared.health.liveness.runtime_ran_since(began) {
            log!(
                warn,
                context.job,
                ?took,
                "the handler blocked the runtime, so no other job could run: use `tokio::task::spawn_blocking`"
            );
        }
        polled
    })
    .await
}
