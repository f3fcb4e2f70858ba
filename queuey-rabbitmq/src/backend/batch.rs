//! Batch publishing for `publish_many`.

use queuey_core::{Envelope, Error, Result};

use super::Shared;
use crate::{delivery::Transience, error::clone_reason};

/// Maximum number of in-flight messages of one call.
const MAX_BATCH_SIZE: usize = 1_000;

impl Shared {
    /// Publishes the jobs one batch at a time, and returns a result for each job.
    ///
    /// If the broker leaves any publish unanswered, the later batches fail without being sent. Otherwise each
    /// of them would wait for the full timeout.
    pub(super) async fn publish_many(&self, envelopes: &[Envelope]) -> Vec<Result<()>> {
        let mut results: Vec<Result<()>> = Vec::with_capacity(envelopes.len());
        for batch in envelopes.chunks(MAX_BATCH_SIZE) {
            let last_batch = results.len().saturating_sub(MAX_BATCH_SIZE)..;
            if let Some(reason) = results[last_batch].iter().rev().find_map(abort_reason) {
                results.resize_with(results.len() + batch.len(), || Err(clone_reason(&reason)));
                continue;
            }
            results.extend(self.services.publisher.publish_many(batch, |job| self.encode(job)).await);
        }
        results
    }
}

/// Returns the error for the remaining batches if the broker left this publish unanswered. `None` means that
/// publishing can continue.
fn abort_reason(result: &Result<()>) -> Option<Error> {
    result.as_ref().err().filter(|error| Transience::of(error) == Transience::Transient).map(clone_reason)
}
