//! A handler's access to the progress and the cursor of its job.

use std::{fmt, sync::Arc};

use parking_lot::Mutex;
use queuey_core::{
    JobContext,
    status::Fraction,
    store::{HandlerArg, Source, States, tracking},
};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    Error, Result,
    database::{Mode, Transaction, failure::Failure, transact},
    feature::signals::MAX_JSON_BYTES,
    table::{cursors, cursors::RunId},
    tracker::run::{Certainty, FailedSave, Run, RunState},
};

/// The progress and the cursor of a running [tracked](queuey_core::status::Tracked) job. Cheap to clone.
///
/// A `#[handler]` function takes it as a parameter, and other handlers call [`of`](Self::of). The default value is
/// for unit tests, and keeps both in memory.
///
/// Only the newest run writes progress and cursors. A handler that takes this parameter needs
/// `#[job(tracked)]`, even for the member of a group.
///
/// After `Error::Superseded`, the older run's delivery waits for the outcome of the newer run, unless the older handler succeeds.
///
/// # Examples
///
/// ```
#[doc = include_str!("../../doc/setup.md")]
/// # async fn write_page(_: u64) -> JobResult { Ok(()) }
/// #[derive(Serialize, Deserialize, Job)]
/// #[job(queue = Shop::Orders, name = "export", tracked)]
/// struct Export { pages: u64 }
///
/// #[handler]
/// async fn export(job: Export, progress: Progress) -> JobResult {
///     // A retry continues after the last saved page.
///     let first = progress.cursor::<u64>()?.unwrap_or(0);
///     for page in first..job.pages {
///         write_page(page).await?;
///         progress.save(&(page + 1)).await?;
///         progress.set(page + 1, job.pages);
///     }
///     Ok(())
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, Default)]
pub struct Progress {
    run: Option<Arc<Run>>,
    /// The state without a run.
    local: Arc<Mutex<RunState>>,
}

impl Progress {
    /// Maximum size of the JSON of a cursor, an answer or a signal.
    pub const MAX_BYTES: usize = MAX_JSON_BYTES;

    /// Returns the progress of a running job. It stores nothing unless a tracker runs the job.
    pub fn of(ctx: &JobContext) -> Self {
        Progress { run: tracking(ctx).and_then(|tracking| tracking.run()), local: Arc::default() }
    }

    /// Reports that `done` of `total` units are finished. The tracker stores the latest values once a second, and
    /// with the job's outcome. A negative number counts as zero.
    pub fn set(&self, done: impl TryInto<u64>, total: impl TryInto<u64>) {
        let done = done.try_into().unwrap_or(0);
        let total = total.try_into().unwrap_or(0);
        self.state().lock().progress = Some(Fraction { done, total });
    }

    /// Returns the values of this run's last [`set`](Self::set), if any.
    pub fn get(&self) -> Option<Fraction> {
        self.state().lock().progress
    }

    /// Returns the cursor of an earlier run, or of this run's last save. `None` if there is none.
    ///
    /// After [`save_cursor`](crate::OnConnection::save_cursor), the call expects a commit. If the handler has rolled back, its next save fails
    /// with [`Error::RolledBack`], and a success doesn't count. The job then starts again at its committed cursor,
    /// without using up an attempt.
    ///
    /// # Errors
    ///
    /// [`Error::Json`] if the cursor doesn't fit `T`.
    pub fn cursor<T: DeserializeOwned>(&self) -> Result<Option<T>> {
        let mut state = self.state().lock();
        if state.certainty == Certainty::Written {
            state.certainty = Certainty::Followed;
        }
        Ok(state.cursor.as_deref().map(serde_json::from_str).transpose()?)
    }

    /// Reads the cursor from the database, so that a run can continue after a rollback. Later calls of
    /// [`cursor`](Self::cursor) return the same value.
    ///
    /// Suppose the cursor is 700, and you roll back a transaction that wrote 800. `cursor` still returns 800, and this
    /// call returns 700.
    ///
    /// # Errors
    ///
    /// [`Error::Database`], or [`Error::Json`] if the cursor doesn't fit `T`.
    pub async fn committed_cursor<T: DeserializeOwned>(&self) -> Result<Option<T>> {
        if let Some(run) = &self.run {
            let cursor = run.committed_cursor().await?;
            let mut state = run.state.lock();
            state.cursor = cursor;
            state.certainty = Certainty::Committed;
        }
        self.cursor()
    }

    /// Stores the place at which a later run continues, and waits for the commit.
    ///
    /// # Errors
    ///
    /// [`Error::CursorTooLarge`] or [`Error::Json`] for an invalid cursor. Return the other errors from the handler:
    /// [`Error::Superseded`] and [`Error::RolledBack`] then end this run, and an outage requeues the job without using
    /// up an attempt.
    pub async fn save(&self, cursor: &(impl Serialize + Sync + ?Sized)) -> Result<()> {
        let cursor = encode(cursor)?;
        if let Some(run) = &self.run {
            let follows = followed(run, &cursor)?;
            let saving =
                transact!(&run.pool, Mode::WRITE, |tx| save_cursor(tx, run.id, &cursor, follows).await);
            note_failure(run, saving.await)?;
        }
        self.remember(cursor, Certainty::Committed);
        Ok(())
    }

    pub(crate) async fn write_cursor(
        &self,
        tx: &mut Transaction<'_>,
        cursor: &(impl Serialize + Sync + ?Sized),
    ) -> Result<()> {
        let cursor = encode(cursor)?;
        if let Some(run) = &self.run {
            let follows = followed(run, &cursor)?;
            match save_cursor(tx, run.id, &cursor, follows).await {
                // An earlier statement of the handler may have broken the transaction, which must count as an attempt.
                Err(error) if error.is_refusal() => return Err(error),
                saved => note_failure(run, saved)?,
            }
        }
        self.remember(cursor, Certainty::Written);
        Ok(())
    }

    fn remember(&self, cursor: String, certainty: Certainty) {
        let mut state = self.state().lock();
        state.cursor = Some(cursor);
        state.certainty = certainty;
    }

    fn state(&self) -> &Mutex<RunState> {
        self.run.as_ref().map_or(&self.local, |run| &run.state)
    }
}

/// Stores a cursor, unless the one that it `follows` was rolled back.
async fn save_cursor(
    tx: &mut Transaction<'_>,
    run: RunId,
    cursor: &str,
    follows: Option<String>,
) -> Result<()> {
    if follows.is_some() && cursors::take_over(tx, run).await? != follows {
        return Err(Error::RolledBack);
    }
    cursors::save(tx, run, cursor).await
}

fn encode(cursor: &(impl Serialize + ?Sized)) -> Result<String> {
    let cursor = serde_json::to_string(cursor)?;
    if cursor.len() > Progress::MAX_BYTES {
        Err(Error::CursorTooLarge { size: cursor.len() })
    } else {
        Ok(cursors::normalize(&cursor))
    }
}

/// Returns the cursor that must have been committed for `next` to be right, if there is one.
fn followed(run: &Run, next: &str) -> Result<Option<String>> {
    let state = run.state.lock();
    match state.certainty {
        Certainty::Misled => Err(Error::RolledBack),
        Certainty::Followed => Ok(state.cursor.clone().filter(|cursor| cursor != next)),
        Certainty::Committed | Certainty::Written => Ok(None),
    }
}

fn note_failure<T>(run: &Run, saved: Result<T>) -> Result<()> {
    let mut state = run.state.lock();
    if let Err(Error::RolledBack) = saved {
        state.certainty = Certainty::Misled;
        return Err(Error::RolledBack);
    }
    state.failed_save = saved.as_ref().err().map(|error| match error {
        Error::Superseded => FailedSave::Superseded,
        _ if matches!(Failure::of(error), Failure::Timeout | Failure::Locked) => FailedSave::TimedOut,
        _ => FailedSave::Outage,
    });
    saved.map(drop)
}

impl HandlerArg for Progress {
    const NEEDS_TRACKING: bool = true;

    fn source(_: &States) -> Result<Source<Self>, &'static str> {
        Ok(Source::new(Progress::of))
    }
}

impl fmt::Debug for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Progress").field(&self.get()).finish()
    }
}
