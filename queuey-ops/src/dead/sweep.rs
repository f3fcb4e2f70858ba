//! Taking dead letters away, some of them, whatever breaks meanwhile: each is dealt with first and removed then.

use std::{future::Future, time::Duration};

use queuey_core::{Error, Result, operate::Message};
use tokio::time::Instant;

use super::{pass::Pass, source::SourceQueue};
use crate::letter::Letter;

/// How many letters are dealt with at once. So many are done twice at most when the program is killed.
pub(crate) const MAX_BATCH_SIZE: usize = 256;

/// How often in a row a pass may break before anything was removed, and for how long it may do so however often: a broker that
/// restarts takes its time, and a pass over many letters as well.
const MAX_CONSECUTIVE_FAILURES: u32 = 10;
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to wait after a pass that broke.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// What has become of dead letters that were to be removed or written down.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SweepReport {
    /// How many were.
    pub done: u64,
    /// How many dead letters were not looked at, because it was stopped or a pass could hold no more.
    pub unseen: u64,
}

/// What is done with the letters that are taken away.
pub(crate) trait LetterProcessor: Send {
    /// A pass begins, from the oldest letter that is still there.
    fn on_pass_start(&mut self) {}

    /// How many are dealt with at once.
    fn batch_size(&self) -> usize {
        MAX_BATCH_SIZE
    }

    /// What is to become of a letter.
    fn select(&mut self, letter: &Letter) -> Selection;

    /// Deals with letters, and says which of them may go.
    ///
    /// # Errors
    ///
    /// What makes it pointless to go on. None of these letters is removed then.
    fn process(&mut self, letters: &[Letter]) -> impl Future<Output = Result<Vec<bool>>> + Send;
}

/// What is to become of a letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    Keep,
    Take,
    /// It is kept, and so are all behind it.
    Stop,
}

/// Why a pass is over.
enum PassOutcome {
    /// All were looked at that are meant to be.
    Complete,
    /// Some were not looked at.
    Incomplete,
    /// Another pass may come further.
    BrokerError(Error),
    /// It is pointless to go on.
    ProcessorError(Error),
}

/// Passes that broke one after the other.
struct ConsecutiveFailures {
    count: u32,
    since: Instant,
}

impl ConsecutiveFailures {
    fn new() -> Self {
        ConsecutiveFailures { count: 0, since: Instant::now() }
    }

    /// One more. Gives its error where it makes no sense to go on.
    fn record(&mut self, error: Error) -> Result<()> {
        if self.count == 0 {
            self.since = Instant::now();
        }
        self.count += 1;
        let is_transient =
            !matches!(error, Error::AccessRefused { .. } | Error::NoQueue(_) | Error::ShutDown);
        if !is_transient || self.count > MAX_CONSECUTIVE_FAILURES && self.since.elapsed() > RETRY_TIMEOUT {
            return Err(error);
        }
        tracing::warn!(%error, "a pass over dead letters broke, and is begun again");
        Ok(())
    }
}

/// What is known from pass to pass.
struct SweepState {
    /// How many letters there are that were there at the start. New ones come to the back, so these are the first, but for those
    /// in doubt.
    remaining: u64,
    /// Those that were dealt with, while it is not certain that they were removed: they may come again.
    unconfirmed_removals: Vec<Message>,
}

impl SweepState {
    /// Whether a letter was dealt with already; true only once for each time.
    fn take_if_processed(&mut self, message: &Message) -> bool {
        let index = self.unconfirmed_removals.iter().position(|known| known == message);
        index.map(|index| self.unconfirmed_removals.swap_remove(index)).is_some()
    }
}

/// Goes over all letters that are there now, in as many passes as that takes. Gives how many were not looked at though they
/// were meant to be.
pub(crate) async fn sweep(source: &SourceQueue, processor: &mut impl LetterProcessor) -> Result<u64> {
    let mut failures = ConsecutiveFailures::new();
    let mut pass = start_pass_with_retry(source, &mut failures, false).await?;
    let mut state = SweepState { remaining: pass.unseen(), unconfirmed_removals: Vec::new() };
    loop {
        let before = state.remaining;
        let mut unseen = state.remaining;
        let outcome = run_pass(&mut pass, processor, &mut state, &mut unseen).await;
        pass.close().await;
        let made_progress = state.remaining < before;
        match outcome {
            PassOutcome::Complete => return Ok(0),
            PassOutcome::ProcessorError(error) => return Err(error),
            _ if source.progress.is_stopped() => return Ok(unseen),
            // The next pass would end where this one did.
            PassOutcome::Incomplete if !made_progress => return Ok(unseen),
            PassOutcome::Incomplete => failures = ConsecutiveFailures::new(),
            PassOutcome::BrokerError(error) => {
                if made_progress {
                    failures = ConsecutiveFailures::new();
                }
                failures.record(error)?;
            }
        }
        pass = start_pass_with_retry(source, &mut failures, true).await?;
    }
}

/// Begins a pass, as soon as there is a broker for it.
async fn start_pass_with_retry(
    source: &SourceQueue,
    failures: &mut ConsecutiveFailures,
    is_later_pass: bool,
) -> Result<Pass> {
    loop {
        match source.start_pass().await {
            Ok(pass) => return Ok(pass),
            // Somebody else looks, unless the broker still holds the last pass.
            Err(error @ Error::InUse { .. }) if !is_later_pass => return Err(error),
            Err(error) => failures.record(error)?,
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

async fn run_pass(
    pass: &mut Pass,
    processor: &mut impl LetterProcessor,
    state: &mut SweepState,
    unseen: &mut u64,
) -> PassOutcome {
    processor.on_pass_start();
    let mut batch = Vec::new();
    let outcome = loop {
        if *unseen == 0 && state.unconfirmed_removals.is_empty() {
            break PassOutcome::Complete;
        }
        let (number, letter) = match pass.next().await {
            Ok(Some(next)) => next,
            Ok(None) if pass.unseen() == 0 => break PassOutcome::Complete,
            Ok(None) => break PassOutcome::Incomplete,
            Err(error) => return PassOutcome::BrokerError(error),
        };
        if state.take_if_processed(&letter.message) {
            if let Err(error) = pass.remove(&[number]).await {
                state.unconfirmed_removals.push(letter.message);
                return PassOutcome::BrokerError(error);
            }
            continue;
        }
        if *unseen == 0 {
            // This one came later.
            break PassOutcome::Complete;
        }
        *unseen -= 1;
        match processor.select(&letter) {
            Selection::Keep => {}
            Selection::Stop => break PassOutcome::Complete,
            Selection::Take => batch.push((number, letter)),
        }
        if batch.len() >= processor.batch_size()
            && let Err(outcome) = process_batch(pass, processor, &mut batch, state).await
        {
            return outcome;
        }
    };
    match process_batch(pass, processor, &mut batch, state).await {
        Ok(()) => outcome,
        Err(outcome) => outcome,
    }
}

/// Deals with the letters of a window, and removes those that may go.
async fn process_batch(
    pass: &mut Pass,
    processor: &mut impl LetterProcessor,
    batch: &mut Vec<(u64, Letter)>,
    state: &mut SweepState,
) -> Result<(), PassOutcome> {
    if batch.is_empty() {
        return Ok(());
    }
    let (numbers, letters): (Vec<u64>, Vec<Letter>) = batch.drain(..).unzip();
    let removable = processor.process(&letters).await.map_err(PassOutcome::ProcessorError)?;
    let to_remove = numbers.into_iter().zip(letters).zip(removable).filter(|(_, removable)| *removable);
    let (numbers, messages): (Vec<u64>, Vec<Message>) =
        to_remove.map(|((number, letter), _)| (number, letter.message)).unzip();
    state.remaining -= numbers.len() as u64;
    pass.progress.record_done(numbers.len());
    pass.remove(&numbers).await.map_err(|error| {
        state.unconfirmed_removals.extend(messages);
        PassOutcome::BrokerError(error)
    })
}
