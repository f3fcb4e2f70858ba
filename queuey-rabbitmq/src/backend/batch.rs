//! Many messages of one call.

use queuey_core::{Envelope, Error, Result};

use super::Shared;
use crate::error::clone_reason;

/// How many messages of one call are under way at a time.
const MAX_BATCH_SIZE: usize = 1_000;

impl Shared {
    /// Publishes in rows, one after the other, so that what is under way has a bound. After one that was waited for in vain,
    /// in whole or in part, the rest is not tried: else each would be waited for as long.
    pub(super) async fn publish_many(&self, envelopes: &[Envelope]) -> Vec<Result<()>> {
        let mut results: Vec<Result<()>> = Vec::with_capacity(envelopes.len());
        for batch in envelopes.chunks(MAX_BATCH_SIZE) {
            let last_batch = results.len().saturating_sub(MAX_BATCH_SIZE)..;
            if let Some(reason) = results[last_batch].iter().rev().find_map(abort_reason) {
                results.resize_with(results.len() + batch.len(), || Err(clone_reason(&reason)));
                continue;
            }
            let (mut messages, mut batch_results) =
                (Vec::with_capacity(batch.len()), Vec::with_capacity(batch.len()));
            for envelope in batch {
                batch_results.push(self.encode(envelope).map(|message| messages.push(message)));
            }
            let mut published = self.services.publisher.publish_many(messages).await.into_iter();
            let answer =
                |encoded: Result<()>| encoded.and_then(|()| published.next().unwrap_or(Err(Error::ShutDown)));
            results.extend(batch_results.into_iter().map(answer));
        }
        results
    }
}

/// Why a message was not confirmed, for others that are not tried after it; nothing where the broker gave an answer.
fn abort_reason(result: &Result<()>) -> Option<Error> {
    match result {
        Err(
            reason @ (Error::NotConnected
            | Error::GaveUp { .. }
            | Error::Blocked { .. }
            | Error::ShutDown
            | Error::Unconfirmed { .. }),
        ) => Some(clone_reason(reason)),
        _ => None,
    }
}
