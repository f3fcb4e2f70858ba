//! The queues, the jobs and their handlers.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use queuey::prelude::*;

/// The queues of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "service", defaults = "production")]
pub enum Queue {
    /// Transactional mails.
    Mails,
}

/// Sends the receipt of an order.
#[derive(Debug, Serialize, Deserialize, Job)]
#[job(queue = Queue::Mails, name = "mails.receipt", timeout = "30s")]
pub struct SendReceipt {
    /// The number of the order.
    pub order: u64,
    /// The recipient's address.
    pub to: String,
}

/// Stand-in for a mail provider's client.
#[derive(Debug, Clone, Default)]
pub struct Mailer {
    sent: Arc<AtomicU64>,
}

impl Mailer {
    /// Sends a mail. A real provider uses the idempotency `key` to ignore duplicates.
    async fn send(&self, key: &str, receipt: &SendReceipt) -> Result<(), JobError> {
        if !receipt.to.contains('@') {
            return Err(JobError::fatal_msg("the address has no @"));
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
        let sent = self.sent.fetch_add(1, Relaxed) + 1;
        tracing::info!(key, order = receipt.order, sent, "receipt sent");
        Ok(())
    }
}

#[handler]
async fn send_receipt(receipt: SendReceipt, State(mailer): State<Mailer>) -> JobResult {
    mailer.send(&format!("receipt-{}", receipt.order), &receipt).await
}
