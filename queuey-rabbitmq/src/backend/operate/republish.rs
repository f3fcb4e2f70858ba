//! Dead letters that were looked at often are put anew. On RabbitMQ 3.10 and 4.0 each look at a quorum queue counts towards its
//! delivery limit, on 4.3 each that is killed; and from 4.0 on a queue drops what came back 20 times, unless it was made with a limit. Ours are,
//! with one that is never reached; but others may have made the queue, and a policy, which can't be seen here, may lower it.

use std::time::Duration;

use queuey_core::{Error, Result};
use tokio::time::timeout;
use tracing::{info, warn};

use crate::{
    backend::RabbitMqBackend,
    browse::{MAX_WINDOW_BYTES, QueueBrowser, message::put},
    error::failure,
};

/// How often a dead letter comes back before it is put anew: half of what the broker grants.
const REPUBLISH_AT_DELIVERY_COUNT: u32 = 10;

/// From then on nobody looks at letters that can't be put anew: some looks before the broker drops them.
const MAX_DELIVERY_COUNT: u32 = 16;

/// How many are put at once. As many may be there twice when the program is killed.
const REPUBLISH_BATCH_SIZE: usize = 256;

/// How long the broker may take for as many.
const REPUBLISH_TIMEOUT: Duration = Duration::from_secs(10);

impl RabbitMqBackend {
    /// Begins a pass over a queue, from which nothing is dropped for it.
    pub(super) async fn open_browser(&self, queue: &str) -> Result<QueueBrowser> {
        let dialler = self.dialler("scan");
        let mut browser = QueueBrowser::open(&dialler, queue).await?;
        let returns = browser.first_delivery_count().await?;
        if returns < REPUBLISH_AT_DELIVERY_COUNT || !queue.ends_with(&self.options().dead_suffix) {
            return Ok(browser);
        }
        let renewed = self.republish_all(&mut browser, queue).await;
        browser.end().await;
        match renewed {
            Ok(count) => {
                info!(queue, count, "dead letters put anew, for each look counts towards a delivery limit");
            }
            Err(error) if returns < MAX_DELIVERY_COUNT => {
                warn!(queue, returns, %error, "dead letters could not be put anew, and the broker may drop what came back 20 times");
            }
            Err(error) => {
                let what = format!(
                    "the letters of `{queue}` came back {returns} times, and the broker may drop them at the 21st; they are read again once \
                     they can be put anew, which takes a broker that takes messages and the permission to publish ({error})"
                );
                return Err(Error::AccessRefused { what });
            }
        }
        QueueBrowser::open(&dialler, queue).await
    }

    /// Puts all messages of a pass on their queue again, in their order, and gives how many there were. The first goes alone: where the
    /// broker takes none at present, no more than that is there twice later.
    async fn republish_all(&self, browser: &mut QueueBrowser, queue: &str) -> Result<usize> {
        let mut count = 0;
        loop {
            let max = if count == 0 { 1 } else { REPUBLISH_BATCH_SIZE };
            let (mut batch, mut bytes) = (Vec::new(), 0);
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
            let putting = self.publish_encoded(batch.iter().map(|read| put(queue, &read.message)));
            let late = |_| failure(format!("the broker did not take messages within {REPUBLISH_TIMEOUT:?}"));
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
