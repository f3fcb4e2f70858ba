//! Publishes messages to a broker that may block publishers for a while.

use std::{future::Future, time::Duration};

use queuey_core::{Error, Result};

use crate::OperationProgress;

/// Pause before a message is published again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Time in which the broker may still confirm messages after a stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Reason reported for a message that was sent and not confirmed.
pub(crate) const UNCONFIRMED_REASON: &str = "it was sent and not confirmed: it may run";

/// A publish that failed or was not confirmed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PublishFailure {
    pub(crate) reason: String,
    /// `true` if the message was sent without a confirm. It may have arrived, or may arrive when the broker
    /// stops blocking publishers.
    pub(crate) may_arrive: bool,
}

impl PublishFailure {
    fn unconfirmed() -> Self {
        PublishFailure { reason: UNCONFIRMED_REASON.to_owned(), may_arrive: true }
    }
}

impl From<Error> for PublishFailure {
    fn from(error: Error) -> Self {
        match error {
            Error::Unconfirmed { .. } => PublishFailure::unconfirmed(),
            error => PublishFailure { reason: error.to_string(), may_arrive: false },
        }
    }
}

/// Returns `true` if a message is unsent and can be retried. Retrying an unconfirmed message could duplicate
/// it.
fn needs_publish(result: Option<&Result<()>>) -> bool {
    matches!(result, None | Some(Err(Error::NotConnected | Error::Blocked { .. })))
}

/// Publishes messages and returns a result for each. Retries unsent messages while the broker is disconnected
/// or blocks publishers, until `progress` is stopped.
pub(crate) async fn publish_with_retry<T: Clone + Sync, F>(
    progress: &OperationProgress,
    messages: &[T],
    publish: impl Fn(Vec<T>) -> F + Sync,
) -> Vec<Result<(), PublishFailure>>
where
    F: Future<Output = Vec<Result<()>>> + Send,
{
    let stop_deadline = async {
        progress.stopped().await;
        tokio::time::sleep(STOP_TIMEOUT).await;
    };
    tokio::pin!(stop_deadline);
    // `None` until the broker has answered the last try.
    let mut sent: Vec<Option<Result<()>>> = messages.iter().map(|_| None).collect();
    loop {
        let pending: Vec<usize> =
            (0..sent.len()).filter(|index| needs_publish(sent[*index].as_ref())).collect();
        if pending.is_empty() {
            break;
        }
        pending.iter().for_each(|index| sent[*index] = None);
        let batch = pending.iter().map(|index| messages[*index].clone()).collect();
        let results = tokio::select! {
            results = publish(batch) => results,
            () = &mut stop_deadline => break,
        };
        pending.into_iter().zip(results).for_each(|(index, result)| sent[index] = Some(result));
        if progress.is_stopped() || !sent.iter().any(|result| needs_publish(result.as_ref())) {
            break;
        }
        tokio::select! {
            () = tokio::time::sleep(RETRY_INTERVAL) => {}
            () = progress.stopped() => break,
        }
    }
    let to_result = |result: Option<Result<()>>| match result {
        Some(result) => result.map_err(PublishFailure::from),
        None => Err(PublishFailure::unconfirmed()),
    };
    sent.into_iter().map(to_result).collect()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_publish_unconfirmed_at_a_stop_may_still_arrive() {
        let progress = OperationProgress::default();
        let publish = |jobs: Vec<u8>| async move {
            if jobs.len() == 1 {
                // The broker blocks publishers. It reads the message when it stops blocking them.
                std::future::pending::<()>().await;
            }
            vec![Ok(()), Err(Error::NotConnected), Err(Error::ShutDown)]
        };
        let stop = async {
            tokio::time::sleep(Duration::from_secs(60)).await;
            progress.stop();
        };
        let (results, ()) = tokio::join!(publish_with_retry(&progress, &[1, 2, 3], publish), stop);
        let may_arrive = results.iter().map(|result| result.as_ref().err().map(|error| error.may_arrive));
        assert_eq!(may_arrive.collect::<Vec<_>>(), [None, Some(true), Some(false)]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_unsent_messages_are_retried() {
        let (progress, tries) = (OperationProgress::default(), std::sync::atomic::AtomicU32::new(0));
        let publish = |jobs: Vec<u8>| {
            let results = match tries.fetch_add(1, std::sync::atomic::Ordering::Relaxed) {
                0 => vec![Err(Error::Unconfirmed { job_id: Uuid::nil() }), Err(Error::NotConnected)],
                _ => jobs.iter().map(|_| Ok(())).collect(),
            };
            async { results }
        };
        let results = publish_with_retry(&progress, &[1, 2], publish).await;
        assert_eq!(results, [Err(PublishFailure::unconfirmed()), Ok(())]);
    }
}
