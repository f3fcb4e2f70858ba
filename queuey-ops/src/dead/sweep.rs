//! Taking dead letters away, some of them, whatever breaks meanwhile: each is dealt with first and removed then.

use std::{future::Future, time::Duration};

use queuey_core::{Error, Result, operate::Message};
use tokio::time::Instant;

use super::{pass::Pass, source::SourceQueue};
use crate::letter::Letter;

/// How many letters are dealt with at once. So many are done twice at most when the program is killed.
pub(crate) const WINDOW: usize = 256;

/// How often in a row a pass may break before anything was removed, and for how long it may do so however often: a broker that
/// restarts takes its time, and a pass over many letters as well.
const MOST_BREAKS: u32 = 10;
const LONGEST_BREAKS: Duration = Duration::from_secs(60);

/// How long to wait after a pass that broke.
const PAUSE: Duration = Duration::from_secs(1);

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
pub(crate) trait Sweep: Send {
    /// A pass begins, from the oldest letter that is still there.
    fn begin(&mut self) {}

    /// How many are dealt with at once.
    fn window(&self) -> usize {
        WINDOW
    }

    /// What is to become of a letter.
    fn judge(&mut self, letter: &Letter) -> Verdict;

    /// Deals with letters, and says which of them may go.
    ///
    /// # Errors
    ///
    /// What makes it pointless to go on. None of these letters is removed then.
    fn deal(&mut self, letters: &[Letter]) -> impl Future<Output = Result<Vec<bool>>> + Send;
}

/// What is to become of a letter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Keep,
    Take,
    /// It is kept, and so are all behind it.
    Enough,
}

/// Why a pass is over.
enum End {
    /// All were looked at that are meant to be.
    Through,
    /// Some were not looked at.
    Cut,
    /// Another pass may come further.
    Broken(Error),
    /// It is pointless to go on.
    Failed(Error),
}

/// Passes that broke one after the other.
struct Breaks {
    row: u32,
    since: Instant,
}

impl Breaks {
    fn none() -> Self {
        Breaks { row: 0, since: Instant::now() }
    }

    /// One more. Gives its error where it makes no sense to go on.
    fn another(&mut self, error: Error) -> Result<()> {
        if self.row == 0 {
            self.since = Instant::now();
        }
        self.row += 1;
        let is_passing = !matches!(error, Error::AccessRefused { .. } | Error::NoQueue(_) | Error::ShutDown);
        if !is_passing || self.row > MOST_BREAKS && self.since.elapsed() > LONGEST_BREAKS {
            return Err(error);
        }
        tracing::warn!(%error, "a pass over dead letters broke, and is begun again");
        Ok(())
    }
}

/// What is known from pass to pass.
struct Old {
    /// How many letters there are that were there at the start. New ones come to the back, so these are the first, but for those
    /// in doubt.
    count: u64,
    /// Those that were dealt with, while it is not certain that they were removed: they may come again.
    in_doubt: Vec<Message>,
}

impl Old {
    /// Whether a letter was dealt with already; true only once for each time.
    fn is_done(&mut self, message: &Message) -> bool {
        let place = self.in_doubt.iter().position(|known| known == message);
        place.map(|place| self.in_doubt.swap_remove(place)).is_some()
    }
}

/// Goes over all letters that are there now, in as many passes as that takes. Gives how many were not looked at though they
/// were meant to be.
pub(crate) async fn sweep(source: &SourceQueue, sweep: &mut impl Sweep) -> Result<u64> {
    let mut breaks = Breaks::none();
    let mut pass = begin(source, &mut breaks, false).await?;
    let mut old = Old { count: pass.unseen(), in_doubt: Vec::new() };
    loop {
        let before = old.count;
        let mut unseen = old.count;
        let end = go_over(&mut pass, sweep, &mut old, &mut unseen).await;
        pass.end().await;
        let has_moved = old.count < before;
        match end {
            End::Through => return Ok(0),
            End::Failed(error) => return Err(error),
            _ if source.progress.is_stopped() => return Ok(unseen),
            // The next pass would end where this one did.
            End::Cut if !has_moved => return Ok(unseen),
            End::Cut => breaks = Breaks::none(),
            End::Broken(error) => {
                if has_moved {
                    breaks = Breaks::none();
                }
                breaks.another(error)?;
            }
        }
        pass = begin(source, &mut breaks, true).await?;
    }
}

/// Begins a pass, as soon as there is a broker for it.
async fn begin(source: &SourceQueue, breaks: &mut Breaks, is_again: bool) -> Result<Pass> {
    loop {
        match source.start_pass().await {
            Ok(pass) => return Ok(pass),
            // Somebody else looks, unless the broker still holds the last pass.
            Err(error @ Error::InUse { .. }) if !is_again => return Err(error),
            Err(error) => breaks.another(error)?,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn go_over(pass: &mut Pass, sweep: &mut impl Sweep, old: &mut Old, unseen: &mut u64) -> End {
    sweep.begin();
    let mut window = Vec::new();
    let end = loop {
        if *unseen == 0 && old.in_doubt.is_empty() {
            break End::Through;
        }
        let (number, letter) = match pass.next().await {
            Ok(Some(next)) => next,
            Ok(None) if pass.unseen() == 0 => break End::Through,
            Ok(None) => break End::Cut,
            Err(error) => return End::Broken(error),
        };
        if old.is_done(&letter.message) {
            if let Err(error) = pass.remove(&[number]).await {
                old.in_doubt.push(letter.message);
                return End::Broken(error);
            }
            continue;
        }
        if *unseen == 0 {
            // This one came later.
            break End::Through;
        }
        *unseen -= 1;
        match sweep.judge(&letter) {
            Verdict::Keep => {}
            Verdict::Enough => break End::Through,
            Verdict::Take => window.push((number, letter)),
        }
        if window.len() >= sweep.window()
            && let Err(end) = deal(pass, sweep, &mut window, old).await
        {
            return end;
        }
    };
    match deal(pass, sweep, &mut window, old).await {
        Ok(()) => end,
        Err(end) => end,
    }
}

/// Deals with the letters of a window, and removes those that may go.
async fn deal(
    pass: &mut Pass,
    sweep: &mut impl Sweep,
    window: &mut Vec<(u64, Letter)>,
    old: &mut Old,
) -> Result<(), End> {
    if window.is_empty() {
        return Ok(());
    }
    let (numbers, letters): (Vec<u64>, Vec<Letter>) = window.drain(..).unzip();
    let may_go = sweep.deal(&letters).await.map_err(End::Failed)?;
    let going = numbers.into_iter().zip(letters).zip(may_go).filter(|(_, may_go)| *may_go);
    let (numbers, messages): (Vec<u64>, Vec<Message>) =
        going.map(|((number, letter), _)| (number, letter.message)).unzip();
    old.count -= numbers.len() as u64;
    pass.progress.finish(numbers.len());
    pass.remove(&numbers).await.map_err(|error| {
        old.in_doubt.extend(messages);
        End::Broken(error)
    })
}
