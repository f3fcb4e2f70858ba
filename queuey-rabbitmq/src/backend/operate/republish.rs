//! Republishes dead letters that were read often, to reset their delivery count.
//!
//! Up to RabbitMQ 4.2, every read of a quorum queue counts towards its delivery limit. On 4.3, only a
//! read whose process is killed counts. Since 4.0, a queue without an explicit limit drops a message after 20
//! redeliveries. queuey declares an unreachable limit, but an operator may have created the queue, or lowered
//! the limit with a policy that AMQP doesn't show.

use std::time::Duration;

use queuey_core::{Error, Result};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::{
    backend::RabbitMqBackend,
    browse::{MAX_WINDOW_BYTES, QueueBrowser, message::put},
    error::failure,
};

/// Delivery count at which dead letters are republished: half of the broker's default limit.
const REPUBLISH_AT_DELIVERY_COUNT: u32 = 10;

/// Delivery count from which dead letters can be read only after a successful republish. More reads could
/// reach the delivery limit, at which the broker drops messages.
const MAX_DELIVERY_COUNT: u32 = 16;

/// Messages republished per batch. A killed process leaves at most this many duplicates.
const REPUBLISH_BATCH_SIZE: usize = 256;

/// Timeout for the confirms of one batch.
const REPUBLISH_TIMEOUT: Duration = Duration::from_secs(10);

impl RabbitMqBackend {
    /// Opens a browser on a queue. Republishes dead letters first if the oldest has a high delivery count.
    pub(super) async fn open_browser(&self, queue: &str) -> Result<QueueBrowser> {
        let dialler = self.0.dialler.named("scan");
        let has_jobs = !self.0.context.topology.is_dead_queue(queue);
        let mut browser = QueueBrowser::open(&dialler, queue, has_jobs).await?;
        let returns = browser.first_delivery_count().await?;
        if returns < REPUBLISH_AT_DELIVERY_COUNT || has_jobs {
            return Ok(browser);
        }
        let renewed = self.republish_all(&mut browser, queue).await;
        browser.end().await;
        match renewed {
            Ok(count) => {
                info!(
                    queue,
                    count, "republished dead letters, because each read counts towards the delivery limit"
                );
            }
            Err(error) if returns < MAX_DELIVERY_COUNT => {
                warn!(queue, returns, %error, "cannot republish dead letters; the broker may drop them after 20 redeliveries");
            }
            Err(error) => return Err(scan_refusal(queue, returns, &error)),
        }
        QueueBrowser::open(&dialler, queue, has_jobs).await
    }

    /// Resets the delivery counts in `queue`, which `browser` reads. Republishes all messages in order to the
    /// same queue, removes the originals and returns their number.
    ///
    /// The first batch has one message, so that a broker that blocks publishers causes only one duplicate.
    async fn republish_all(&self, browser: &mut QueueBrowser, queue: &str) -> Result<usize> {
        let mut count = 0;
        loop {
            let max = if count == 0 { 1 } else { REPUBLISH_BATCH_SIZE };
            let mut batch = Vec::new();
            let mut bytes = 0;
            while batch.len() < max
                && bytes < MAX_WINDOW_BYTES
                && let Some(read) = browser.read().await?
            {
                bytes += read.message.body.len() as u64;
                batch.push(read);
            }
            if batch.is_empty() {
                return Ok(count);
            }
            let putting = self.0.services.publisher.publish_many(&batch, |read| put(queue, &read.message));
            let late =
                |_| failure(format!("the broker did not confirm the messages within {REPUBLISH_TIMEOUT:?}"));
            let results = timeout(REPUBLISH_TIMEOUT, putting).await.map_err(late)?;
            let confirmed =
                batch.iter().zip(&results).filter(|(_, put)| put.is_ok()).map(|(read, _)| read.number);
            let confirmed: Vec<u64> = confirmed.collect();
            browser.remove(&confirmed).await?;
            count += confirmed.len();
            results.into_iter().collect::<Result<()>>()?;
        }
    }
}

/// Returns the error for dead letters that can't be republished near the delivery limit. The error is permanent
/// for every `cause`, because callers retry after a transient error, and each retry counts towards the limit.
fn scan_refusal(queue: &str, returns: u32, cause: &Error) -> Error {
    let danger = format!(
        "the dead letters in `{queue}` were redelivered {returns} times, and the broker may drop them after 20; they must be republished \
         before the next read"
    );
    match cause {
        Error::AccessRefused { what } => Error::AccessRefused { what: format!("{danger}: {what}") },
        _ => Error::GaveUp {
            what: format!("the scan of `{queue}`"),
            why: format!("{danger}, which failed ({cause}); clear any broker alarm"),
        },
    }
}
