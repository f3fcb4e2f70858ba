//! Keeps a scan from raising a memory alarm, which would block all publishers.
//!
//! The broker loads all messages of a delay queue at once. On RabbitMQ 4.3, 100,000 small jobs take 360 MiB, and 20,000 jobs of
//! 10 kB take 250 MiB.

use std::time::Duration;

use queuey_core::{Error, Result};
use tokio::time::{Instant, sleep, timeout};

use super::management::{Management, Node};

/// Memory that the broker needs for a message besides its body.
const OVERHEAD_BYTES: u64 = 4_096;

/// The assumptions that replace missing figures. They allow 10,000 jobs.
const ASSUMED_BODY_BYTES: u64 = 10_000;
const ASSUMED_FREE_BYTES: u64 = need(10_000, ASSUMED_BODY_BYTES);

/// Need that any broker can meet, even during an alarm.
const NEGLIGIBLE_BYTES: u64 = 4 << 20;

/// Number of dead letters that a scan reads even during an alarm, which their removal may end.
const MIN_UNACKNOWLEDGED: u64 = 10_000;

const NODES_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The broker's statistics. A figure is `None` if it is unknown.
#[derive(Default)]
struct Figures {
    /// Average size of the queue's messages.
    body_bytes: Option<u64>,
    /// Memory that the fullest node has left before its alarm.
    free_bytes: Option<u64>,
}

/// Fails if the scan of a delay queue with so many messages may take more memory than a node has left.
pub(crate) async fn ensure_free_memory(api: Option<&Management>, queue: &str, messages: u64) -> Result<()> {
    let Some(api) = api else { return Figures::default().allow(messages) };
    // The statistics may lack new messages, or still have the memory of the last scan.
    let deadline = Instant::now() + Management::LATE;
    loop {
        let verdict = Figures::read(api, queue, messages).await.allow(messages);
        if verdict.is_ok() || Instant::now() > deadline {
            return verdict;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the number of messages that the scan of a work queue or a dead-letter queue may leave unacknowledged. `None` if
/// all `messages` fit, or if the free memory is unknown. Such a scan loads only a few bodies at a time.
pub async fn max_unacknowledged(api: Option<&Management>, messages: u64) -> Option<u64> {
    if messages <= MIN_UNACKNOWLEDGED {
        return None;
    }
    let limit = (free_bytes(api?).await? / OVERHEAD_BYTES).max(MIN_UNACKNOWLEDGED);
    (limit < messages).then_some(limit)
}

async fn free_bytes(api: &Management) -> Option<u64> {
    let free = |node: &Node| Some(node.mem_limit.as_u64()?.saturating_sub(node.mem_used.as_u64()?));
    timeout(NODES_TIMEOUT, api.nodes()).await.ok()?.ok()?.iter().filter_map(free).min()
}

impl Figures {
    async fn read(api: &Management, queue: &str, messages: u64) -> Self {
        let (size, free_bytes) = tokio::join!(api.size(queue), free_bytes(api));
        let (counted, bytes) = size.unwrap_or_default();
        Figures { body_bytes: (counted > messages / 2).then(|| bytes / counted), free_bytes }
    }

    fn allow(&self, messages: u64) -> Result<()> {
        let needed = need(messages, self.body_bytes.unwrap_or(ASSUMED_BODY_BYTES));
        if needed <= self.free_bytes.unwrap_or(ASSUMED_FREE_BYTES).max(NEGLIGIBLE_BYTES) {
            return Ok(());
        }
        let rest = match self.free_bytes {
            Some(free) => format!("{} MiB are left before it blocks all publishers; give it more memory", free >> 20),
            None => "could make it block all publishers; use the management API with the tag `monitoring`, which shows the free memory".to_owned(),
        };
        Err(Error::backend(format!(
            "reading {messages} jobs may take {} MiB of the broker's memory, and {rest}, or pass `--any-size` to the command line",
            needed >> 20
        )))
    }
}

const fn need(messages: u64, body_bytes: u64) -> u64 {
    messages.saturating_mul(OVERHEAD_BYTES + body_bytes + body_bytes / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_figures_replace_the_assumptions() {
        for (messages, body_bytes, free_mebibytes, is_allowed) in [
            (10_000, None, None, true),
            (10_001, None, None, false),
            (30_000, Some(300), None, true),
            (20_000, Some(10_000), Some(250), false),
            (20_000, Some(10_000), Some(400), true),
            (100_000, Some(300), Some(360), false),
            (100, Some(300), Some(0), true),
        ] {
            let figures = Figures { body_bytes, free_bytes: free_mebibytes.map(|free: u64| free << 20) };
            assert_eq!(
                figures.allow(messages).is_ok(),
                is_allowed,
                "{messages} {body_bytes:?} {free_mebibytes:?}"
            );
        }
    }
}
