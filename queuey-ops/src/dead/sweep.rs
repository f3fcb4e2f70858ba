//! Processes selected messages of a queue and then removes them, retrying after broker errors.
//!
//! The whole operation is called a sweep. It consists of one or more passes, each a read through the queue.
//!
//! An ack is not durable: after a broker crash, a classic queue delivers messages again that were acked up to
//! half a minute earlier (observed on 4.3). A sweep therefore keeps a [`History`].

use std::{future::Future, time::Duration};

use queuey_core::{Error, Result};
use tokio::time::Instant;

use super::{
    fingerprint::{Fingerprint, Fingerprints},
    pass::Pass,
    source::SourceQueue,
};
use crate::Letter;

/// Maximum number of messages in a batch. At most this many are processed twice if the process is killed, and the manual
/// allows 256.
///
/// A channel to RabbitMQ carries 200 unconfirmed messages, so a larger batch would wait for the broker's disk twice.
pub(crate) const MAX_BATCH_SIZE: usize = 200;

/// Limit on consecutive failed passes. A sweep retries transient errors until both this limit and
/// [`RETRY_TIMEOUT`] are exceeded.
const MAX_CONSECUTIVE_FAILURES: u32 = 10;
/// Minimum time to keep retrying, because a broker restart or a pass over many messages can be slow.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Pause after a failed attempt to start reading the queue.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Result of deleting or exporting dead letters.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SweepReport {
    /// Number of dead letters that were deleted or exported.
    pub done: u64,
    /// Number of dead letters left unread because the operation was stopped or reached the scan limit.
    pub unseen: u64,
    /// Number of dead letters that were passed to [`only`](crate::DeadLetters::only) and have left the queue.
    /// It is 0 if the operation ended early, and for an export that deletes nothing.
    pub gone: u64,
}

/// The messages that a sweep left out. See [`SweepReport`] for the fields.
pub(crate) struct Missed {
    pub(crate) unseen: u64,
    pub(super) gone: u64,
}

impl Missed {
    fn unseen(unseen: u64) -> Self {
        Missed { unseen, gone: 0 }
    }
}

/// The operation that a sweep applies to messages before it removes them.
pub(crate) trait LetterProcessor: Send {
    /// Prepares for a new pass, which starts at the oldest remaining message.
    fn on_pass_start(&mut self) {}

    /// Returns the maximum number of messages for one call of `process`.
    fn batch_size(&self) -> usize {
        MAX_BATCH_SIZE
    }

    /// Returns the time until which `process` would wait. `None` if the processor has no rate limit.
    fn next_batch_at(&self) -> Option<Instant> {
        None
    }

    /// Returns `true` if only a broker error may cause a further pass, because each pass costs the kept messages a delivery.
    fn reads_once(&self) -> bool {
        false
    }

    /// Decides whether to process a message, skip it or end the sweep.
    fn select(&mut self, letter: &Letter) -> Selection;

    /// Decides about a message that equals a processed one, after a broker error. `true` removes the message,
    /// and `false` leaves it on the queue. The message is not processed in either case.
    fn is_restored(&mut self, _letter: &Letter) -> bool {
        true
    }

    /// Processes a batch. Returns one flag per message, `true` if it can be removed.
    ///
    /// # Errors
    ///
    /// An error aborts the sweep and leaves the whole batch on the queue.
    fn process(&mut self, letters: &[Letter]) -> impl Future<Output = Result<Vec<bool>>> + Send;
}

/// A processor's decision about one message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    /// Leave the message on the queue.
    Keep,
    /// Add the message to the batch to process.
    Take,
    /// Leave this message and all later ones on the queue.
    Stop,
}

/// The reason why a [`Pass`], a single read through the queue, ended.
enum PassOutcome {
    /// The pass read every message that the sweep needs, and didn't find `gone` of the allowed ones.
    Complete { gone: u64 },
    /// The pass was stopped or reached a limit, and left messages unread.
    Incomplete,
    /// The pass has made way for another reader.
    Yielded,
    /// Reading or removing failed. Another pass may succeed.
    BrokerError(Error),
    /// The processor failed, which aborts the sweep.
    ProcessorError(Error),
}

/// Counter of consecutive failed passes, which decides when to give up.
struct ConsecutiveFailures {
    count: u32,
    since: Instant,
    /// `true` after the sweep has made way for another reader, which may then take any time.
    has_yielded: bool,
}

impl ConsecutiveFailures {
    fn new() -> Self {
        ConsecutiveFailures { count: 0, since: Instant::now(), has_yielded: false }
    }

    /// Records a failure. `Ok` means retry. Returns the error if it is permanent, or if both
    /// [`MAX_CONSECUTIVE_FAILURES`] and [`RETRY_TIMEOUT`] are exceeded.
    fn record(&mut self, error: Error) -> Result<()> {
        if self.count == 0 {
            self.since = Instant::now();
        }
        self.count += 1;
        let is_transient = !matches!(
            error,
            Error::AccessRefused { .. } | Error::GaveUp { .. } | Error::NoQueue(_) | Error::ShutDown
        );
        if !is_transient || self.count > MAX_CONSECUTIVE_FAILURES && self.since.elapsed() > RETRY_TIMEOUT {
            return Err(error);
        }
        tracing::warn!(%error, "cannot read or remove the messages of a queue; retrying");
        Ok(())
    }
}

/// The messages that an operation has processed, in one or more sweeps.
#[derive(Default)]
pub(crate) struct History {
    processed: Fingerprints,
    /// The messages that were processed before the latest broker error, which may have restored them.
    restorable: Fingerprints,
}

/// State carried from one pass to the next.
struct SweepState<'a> {
    /// Number of unprocessed messages, read or unread, that have been on the queue since the sweep began.
    /// These messages are at the front, because new messages arrive at the back.
    remaining: u64,
    history: &'a mut History,
    /// The unprocessed messages that the sweep may select. `None` allows all.
    only: Option<Fingerprints>,
}

/// Runs `processor` over the messages now on the queue, in as many passes as needed. No message counts as
/// missed if the processor chose [`Selection::Stop`].
pub(crate) async fn sweep(
    source: &SourceQueue,
    processor: &mut impl LetterProcessor,
    history: &mut History,
) -> Result<Missed> {
    let mut failures = ConsecutiveFailures::new();
    let Some(mut pass) = start_pass_with_retry(source, &mut failures, false).await? else {
        return source.count().await.map(Missed::unseen);
    };
    let mut state = SweepState { remaining: pass.unseen(), history, only: source.only.clone() };
    let mut may_be_early = false;
    loop {
        if failures.count > 0 {
            state.history.restorable.clone_from(&state.history.processed);
        }
        let before = state.remaining;
        let mut unseen = state.remaining;
        let outcome = run_pass(&mut pass, processor, &mut state, &mut unseen).await;
        pass.close().await;
        let made_progress = state.remaining < before;
        match outcome {
            // The broker may still have been requeuing the messages of the reader that the sweep made way for.
            PassOutcome::Complete { gone: 1.. } if std::mem::take(&mut may_be_early) => {
                let _ = source.stable_count().await;
            }
            PassOutcome::Complete { gone } => return Ok(Missed { unseen: 0, gone }),
            PassOutcome::ProcessorError(error) => return Err(error),
            _ if source.progress.is_stopped() => return Ok(Missed::unseen(unseen)),
            // The next pass would end where this one did.
            PassOutcome::Incomplete if !made_progress => return Ok(Missed::unseen(unseen)),
            PassOutcome::Incomplete if processor.reads_once() => return Ok(Missed::unseen(unseen)),
            PassOutcome::Incomplete => failures = ConsecutiveFailures::new(),
            PassOutcome::Yielded => {
                failures = ConsecutiveFailures { has_yielded: true, ..ConsecutiveFailures::new() };
                may_be_early = true;
                // The waiting reader takes the queue meanwhile.
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            PassOutcome::BrokerError(error) => {
                if made_progress {
                    failures = ConsecutiveFailures::new();
                }
                failures.record(error)?;
            }
        }
        let Some(next) = start_pass_with_retry(source, &mut failures, true).await? else {
            return Ok(Missed::unseen(unseen));
        };
        pass = next;
    }
}

/// Starts a pass, retrying after transient errors. Returns `None` if a stop ends the retries.
async fn start_pass_with_retry(
    source: &SourceQueue,
    failures: &mut ConsecutiveFailures,
    is_later_pass: bool,
) -> Result<Option<Pass>> {
    loop {
        match source.start_pass().await {
            Ok(pass) => return Ok(Some(pass)),
            // On the first pass this means another reader. Later, the broker may still be closing the
            // previous pass.
            Err(error @ Error::InUse { .. }) if !is_later_pass => return Err(error),
            Err(Error::InUse { .. }) if failures.has_yielded => {}
            Err(error) => failures.record(error)?,
        }
        tokio::select! {
            () = tokio::time::sleep(RETRY_INTERVAL) => {}
            () = source.progress.stopped() => return Ok(None),
        }
    }
}

/// Reads and processes messages in batches, decrementing `unseen` for each one offered to the processor.
async fn run_pass(
    pass: &mut Pass,
    processor: &mut impl LetterProcessor,
    state: &mut SweepState<'_>,
    unseen: &mut u64,
) -> PassOutcome {
    processor.on_pass_start();
    let mut batch = Vec::new();
    let mut restorable = state.history.restorable.clone();
    let mut only = state.only.clone();
    let mut is_satisfied = false;
    let is_complete = loop {
        let needs_more = *unseen > 0 && !is_satisfied && only.as_ref().is_none_or(|only| !only.is_empty());
        // Restored messages may follow the last message that the processor needs.
        if !needs_more && restorable.is_empty() {
            break true;
        }
        let (number, letter) = match pass.next().await {
            Ok(Some(next)) => next,
            Ok(None) => break !needs_more || pass.unseen() == 0,
            Err(error) => return PassOutcome::BrokerError(error),
        };
        if restorable.take(Fingerprint::of(&letter)) {
            if processor.is_restored(&letter)
                && let Err(error) = pass.remove(&[number]).await
            {
                return PassOutcome::BrokerError(error);
            }
            continue;
        }
        if *unseen == 0 {
            // This message arrived after the sweep started.
            break true;
        }
        *unseen -= 1;
        if is_satisfied || only.as_mut().is_some_and(|only| !only.take(Fingerprint::of(&letter))) {
            continue;
        }
        match processor.select(&letter) {
            Selection::Keep => {}
            Selection::Stop => is_satisfied = true,
            Selection::Take => batch.push((number, letter)),
        }
        if batch.len() < processor.batch_size() {
            continue;
        }
        // Another reader may remove messages, after which only fingerprints tell the old ones from the new.
        if let Some(due) = processor.next_batch_at().filter(|_| only.is_some())
            && pass.is_awaited_before(due).await
        {
            *unseen += batch.len() as u64;
            return PassOutcome::Yielded;
        }
        if let Err(outcome) = process_batch(pass, processor, &mut batch, state).await {
            return outcome;
        }
    };
    match process_batch(pass, processor, &mut batch, state).await {
        Ok(()) if is_complete => {
            PassOutcome::Complete { gone: only.filter(|_| !is_satisfied).map_or(0, |only| only.len()) }
        }
        Ok(()) => PassOutcome::Incomplete,
        Err(outcome) => outcome,
    }
}

/// Processes and empties `batch`, then removes the successfully processed messages from the queue.
async fn process_batch(
    pass: &mut Pass,
    processor: &mut impl LetterProcessor,
    batch: &mut Vec<(u64, Letter)>,
    state: &mut SweepState<'_>,
) -> Result<(), PassOutcome> {
    if batch.is_empty() {
        return Ok(());
    }
    let (numbers, letters): (Vec<u64>, Vec<Letter>) = batch.drain(..).unzip();
    let removable = processor.process(&letters).await.map_err(PassOutcome::ProcessorError)?;
    let to_remove = numbers.into_iter().zip(letters).zip(removable).filter(|(_, removable)| *removable);
    let (numbers, fingerprints): (Vec<u64>, Vec<Fingerprint>) =
        to_remove.map(|((number, letter), _)| (number, Fingerprint::of(&letter))).unzip();
    state.remaining -= numbers.len() as u64;
    if let Some(only) = &mut state.only {
        for fingerprint in &fingerprints {
            only.take(*fingerprint);
        }
    }
    state.history.processed.extend(fingerprints);
    pass.progress.record_done(numbers.len());
    pass.remove(&numbers).await.map_err(PassOutcome::BrokerError)
}

#[cfg(test)]
mod tests {
    use queuey_core::{
        Backend, Envelope, MemoryBackend, QueueConfig,
        operate::{Message, Operate},
    };

    use super::*;
    use crate::{Filter, OperationProgress, dead::remove::remove};

    #[tokio::test(start_paused = true)]
    async fn a_scan_limit_counts_only_the_dead_letters_that_stay() {
        let backend = std::sync::Arc::new(MemoryBackend::new());
        backend.declare(&[QueueConfig::new("mails")]).await.unwrap();
        backend.put("mails.dead", &["a", "b", "c", "d", "e"].map(Message::new)).await;
        let letters = crate::DeadLetters::open(&backend, "mails").await.unwrap().scan_limit(2);
        assert_eq!(letters.remove(Filter::new().tag("none")).await.unwrap().unseen, 3);
        assert_eq!(letters.remove(Filter::new()).await.unwrap().done, 5);
    }

    #[tokio::test(start_paused = true)]
    async fn each_fingerprint_allows_one_of_several_identical_dead_letters() {
        let backend = std::sync::Arc::new(MemoryBackend::new());
        backend.declare(&[QueueConfig::new("mails")]).await.unwrap();
        backend.put("mails.dead", &["a", "b", "a", "a"].map(Message::new)).await;
        let letters = crate::DeadLetters::open(&backend, "mails").await.unwrap();
        let mut scan = letters.scan(Filter::new(), 1).await.unwrap();
        let first = Fingerprint::of(&scan.next_letter().await.unwrap().unwrap());
        scan.end().await;
        let two = letters.only([first; 2]);
        assert_eq!(two.export(Vec::new(), Filter::new(), false).await.unwrap().done, 2);
        assert_eq!(two.purge().await.unwrap(), 2);
        assert_eq!(two.remove(Filter::new()).await.unwrap(), SweepReport { done: 1, unseen: 0, gone: 1 });
        assert_eq!(letters.only([]).purge().await.unwrap(), 0);
        assert_eq!(letters.count().await.unwrap(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_replay_waits_for_another_reader_and_spares_the_dead_letters_that_it_added() {
        let backend = std::sync::Arc::new(MemoryBackend::new());
        backend.declare(&[QueueConfig::new("mails")]).await.unwrap();
        let job = |_| Message::new(Envelope::raw("job", "mails", Default::default()).to_bytes());
        backend.put("mails.dead", &[(); 10].map(job)).await;
        let open = async || crate::DeadLetters::open(&backend, "mails").await.unwrap();
        let (mut scan, mut counted) = (open().await.scan(Filter::new(), 10).await.unwrap(), Vec::new());
        while let Some(letter) = scan.next_letter().await.unwrap() {
            counted.push(Fingerprint::of(&letter));
        }
        scan.end().await;
        let (letters, other) = (open().await.only(counted), open().await);
        let interfere = async {
            tokio::time::sleep(Duration::from_secs(90)).await;
            while other.remove_at_most(Filter::new(), 3).await.is_err() {
                tokio::time::sleep(RETRY_INTERVAL / 10).await;
            }
            backend.put("mails.dead", &[(); 4].map(job)).await;
            let scan = other.scan(Filter::new(), 1).await.unwrap();
            tokio::time::sleep(RETRY_TIMEOUT * 5).await;
            scan.end().await;
        };
        let slowly = crate::Replay::default().rate("1/m".parse().unwrap());
        let report = tokio::join!(letters.replay(slowly), interfere).0.unwrap();
        assert_eq!((report.replayed, report.gone, report.remaining), (7, 3, 4));
    }

    #[tokio::test(start_paused = true)]
    async fn a_stop_ends_the_retries_to_start_a_pass() {
        let backend = std::sync::Arc::new(MemoryBackend::new());
        backend.declare(&[QueueConfig::new("mails")]).await.unwrap();
        backend.publish(&Envelope::raw("job", "mails", Default::default()), None).await.unwrap();
        // The memory backend fails each read of a queue that has a consumer.
        let _consumer = backend.consume(&QueueConfig::new("mails")).await.unwrap();
        let source = SourceQueue::new(backend, "mails".to_owned(), OperationProgress::default());
        let (start, delay) = (Instant::now(), RETRY_INTERVAL * 5 / 2);
        let stop = async {
            tokio::time::sleep(delay).await;
            source.progress.stop();
        };
        let (report, ()) = tokio::join!(remove(&source, Filter::new(), u64::MAX, |_| Ok(())), stop);
        assert_eq!(start.elapsed(), delay);
        assert_eq!(report.unwrap(), SweepReport { done: 0, unseen: 1, gone: 0 });
    }
}
