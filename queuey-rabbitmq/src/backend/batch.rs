//! Many messages of one call.

use queuey_core::{Envelope, Error, Result};

use super::Shared;
use crate::error::once_more;

/// How many messages of one call are under way at a time.
const MAX_BATCH_SIZE: usize = 1_000;

impl Shared {
    /// Publishes in rows, one after the other, so that what is under way has a bound. After one that was waited for in vain,
    /// in whole or in part, the rest is not tried: else each would be waited for as long.
    pub(super) async fn publish_many(&self, envelopes: &[Envelope]) -> Vec<Result<()>> {
        let mut results: Vec<Result<()>> = Vec::with_capacity(envelopes.len());
        for row in envelopes.chunks(MAX_BATCH_SIZE) {
            let last_row = results.len().saturating_sub(MAX_BATCH_SIZE)..;
            if let Some(reason) = results[last_row].iter().rev().find_map(in_vain) {
                results.resize_with(results.len() + row.len(), || Err(once_more(&reason)));
                continue;
            }
            let (mut messages, mut row_results) =
                (Vec::with_capacity(row.len()), Vec::with_capacity(row.len()));
            for envelope in row {
                row_results.push(self.message(envelope).map(|message| messages.push(message)));
            }
            let mut published = self.desk.publisher.publish_many(messages).await.into_iter();
            let answer =
                |made: Result<()>| made.and_then(|()| published.next().unwrap_or(Err(Error::ShutDown)));
            results.extend(row_results.into_iter().map(answer));
        }
        results
    }
}

/// Why a message was not confirmed, for others that are not tried after it; nothing where the broker gave an answer.
fn in_vain(result: &Result<()>) -> Option<Error> {
    match result {
        Err(
            reason @ (Error::NotConnected
            | Error::GaveUp { .. }
            | Error::Blocked { .. }
            | Error::ShutDown
            | Error::Unconfirmed { .. }),
        ) => Some(once_more(reason)),
        _ => None,
    }
}
