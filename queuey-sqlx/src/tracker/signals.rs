//! A handler's access to the signals of its job.

use std::{collections::BTreeMap, fmt, marker::PhantomData, sync::Arc, time::Duration};

use queuey_core::{
    JobContext, JobError, Signalled,
    status::WaitOutcome,
    store::{HandlerArg, SignalsOf, Source, States, end_run, read_signal, tracking},
};
use tokio::task::yield_now;
use tracing::debug;

use crate::{
    Result,
    database::{Mode, transact},
    feature::signals::check_name,
    table::{jobs, signals, signals::SignalRow},
    tracker::{
        run::Run,
        waits::{Ending, OpenWait},
    },
};

/// The signals of a running job of type `J`. Cheap to clone.
///
/// A `#[handler]` function takes it as a parameter, and other handlers call [`of`](Self::of). The default value is for unit
/// tests, and has only the outcomes that you [give it](Self::with_outcome).
///
/// # Examples
///
/// ```
#[doc = include_str!("../../doc/setup.md")]
/// # async fn pay(_: u64) -> JobResult { Ok(()) }
/// #[derive(Serialize, Deserialize, Job)]
/// #[job(queue = Shop::Orders, name = "refund", signal = bool)]
/// struct Refund { order: u64 }
///
/// #[handler]
/// async fn refund(job: Refund, signals: Signals<Refund>) -> JobResult {
///     match signals.wait("approval", Duration::from_hours(72)).await? {
///         Some(true) => pay(job.order).await,
///         Some(false) | None => Ok(()),
///     }
/// }
///
/// let id = store.enqueue(&Refund { order: 17 }).await?;
/// let mut tx = store.begin().await?;
/// let receipt = store.on(&mut tx).signal::<Refund>(id, "approval", &true).await?;
/// tx.commit().await?;
/// assert!(receipt.has_counted());
/// # Ok(()) }
/// ```
#[derive_where::derive_where(Clone, Default)]
pub struct Signals<J> {
    /// `None` in a unit test.
    run: Option<(Arc<Run>, JobContext)>,
    /// The JSON of each signal without a run, or `None` for a deadline.
    local: Arc<BTreeMap<String, Option<String>>>,
    job: PhantomData<fn() -> J>,
}

/// Guard that closes the open wait of a run.
struct WaitGuard<'a> {
    run: &'a Run,
    has_returned: bool,
}

impl<J: Signalled> Signals<J> {
    /// Returns the signals of a running job.
    ///
    /// # Panics
    ///
    /// Panics if the job has another type than `J`.
    pub fn of(ctx: &JobContext) -> Self {
        const { assert!(J::JOB_SIGNAL.is_some(), "a job with signals must set `JOB_SIGNAL`") };
        assert_eq!(ctx.job_type, J::NAME, "a handler takes only the signals of its own job");
        let run = tracking(ctx).and_then(|tracking| tracking.run());
        Signals { run: run.map(|run| (run, ctx.clone())), ..Self::default() }
    }

    /// Sets the outcome of a wait for a unit test: a signal, or `None` for the deadline.
    ///
    /// # Panics
    ///
    /// Panics if the signal can't be serialized.
    #[must_use]
    pub fn with_outcome(mut self, name: &str, signal: Option<&J::Signal>) -> Self {
        let json =
            signal.map(|signal| serde_json::to_string(signal).unwrap_or_else(|error| panic!("{error}")));
        Arc::make_mut(&mut self.local).insert(name.to_owned(), json);
        self
    }

    /// Returns the signal under `name`, or `None` if `timeout` has passed first. The first outcome under a name stands for all
    /// later runs. The timeout counts from the first run that waits.
    ///
    /// **A wait that can't return an outcome ends the run.** The worker then drops the handler, as at a timeout:
    ///
    /// | If | The job |
    /// |---|---|
    /// | the wait has no outcome yet | sleeps in the database, and uses up no attempt and no deferral. Its handler runs again from the start after the signal or the deadline. |
    /// | the value doesn't fit the signal's type, or has a field that the type lacks | waits for a worker that can read it, for up to [`wait_for_handler`](queuey_core::WorkerBuilder::wait_for_handler) |
    /// | another wait is open, as in a `select!` or a `join!` | becomes a dead letter |
    /// | a wait has returned under this name before in this run | becomes a dead letter |
    ///
    /// A wait is open from its first poll until it returns or is dropped. If a spawned task waits, that task ends with the run.
    ///
    /// # Errors
    ///
    /// A name that is empty or longer than 200 bytes is a fatal error.
    ///
    /// In a unit test, the error is a deferral by `timeout` if the wait has no [outcome](Self::with_outcome). A layer that waits
    /// gets each of the results above as an error.
    pub async fn wait(&self, name: &str, timeout: Duration) -> Result<Option<J::Signal>, JobError> {
        check_name(name).map_err(JobError::fatal)?;
        let wait = OpenWait { name: name.to_owned(), timeout };
        match &self.run {
            Some((run, ctx)) => Box::pin(wait_in_run::<J>(run, ctx, wait)).await,
            None => match self.local.get(name) {
                Some(json) => Ok(json.as_deref().map(serde_json::from_str).transpose()?),
                None => Err(Ending::Sleep(wait).to_error()),
            },
        }
    }
}

async fn wait_in_run<J: Signalled>(
    run: &Run,
    ctx: &JobContext,
    wait: OpenWait,
) -> Result<Option<J::Signal>, JobError> {
    let opened = run.state.lock().waits.open(&wait.name);
    if let Err(mistake) = opened {
        return Err(end(run, ctx, mistake).await);
    }
    let mut guard = WaitGuard { run, has_returned: false };
    // A `select!` must reach its other waits even if this outcome is known, or the order of its polls would decide.
    yield_now().await;
    let outcome = read_outcome::<J>(run, &wait).await.unwrap_or_else(|error| {
        // The end of the run reports a lasting failure.
        debug!(%error, "cannot read the job's signal");
        Err(Ending::Sleep(wait))
    });
    match outcome {
        Ok(outcome) => {
            guard.has_returned = true;
            Ok(outcome)
        }
        Err(ending) => Err(end(run, ctx, ending).await),
    }
}

async fn end(run: &Run, ctx: &JobContext, ending: Ending) -> JobError {
    let error = ending.to_error();
    run.state.lock().waits.end(ending);
    end_run(ctx, error).await
}

/// Returns the signal, `None` after the deadline, or the reason for which the run ends.
async fn read_outcome<J: Signalled>(run: &Run, wait: &OpenWait) -> Result<Result<Option<J::Signal>, Ending>> {
    let sleep = || Err(Ending::Sleep(wait.clone()));
    let Some(row) = read_wait(run, &wait.name).await? else { return Ok(sleep()) };
    let Some(json) = &row.value else {
        return Ok(if row.outcome == WaitOutcome::Deadline { Ok(None) } else { sleep() });
    };
    match read_signal::<J>(&wait.name, json) {
        Ok(signal) => {
            // A value that another release couldn't read must not be replaced once this one has used it.
            let stands = record_reading(run, &row, WaitOutcome::Signal).await?;
            Ok(if stands { Ok(Some(signal)) } else { sleep() })
        }
        Err(unread) => {
            if row.is_replaceable_at_once(unread.parses) {
                record_reading(run, &row, WaitOutcome::Unreadable).await?;
            }
            Ok(Err(Ending::Unread(Box::new(row), unread)))
        }
    }
}

/// Lets another signal replace the one that has made the job a dead letter, if the rules allow that.
pub(super) async fn give_up_signal(run: &Run) -> Result<()> {
    let ending = run.state.lock().waits.ending();
    if let Some(Ending::Unread(row, unread)) = ending
        && row.is_replaceable_in_dead_letter(unread.parses)
    {
        record_reading(run, &row, WaitOutcome::Unreadable).await?;
    }
    Ok(())
}

/// Returns the row of a wait. One read serves all waits of the job that have their outcome.
async fn read_wait(run: &Run, name: &str) -> Result<Option<SignalRow>> {
    let find = |rows: &[SignalRow]| rows.iter().find(|row| row.name == name).cloned();
    let known = find(&run.state.lock().signals);
    if known.as_ref().is_some_and(|row| matches!(row.outcome, WaitOutcome::Signal | WaitOutcome::Deadline)) {
        return Ok(known);
    }
    let reading = transact!(&run.pool, Mode::Read, |tx| {
        let Some(status) = jobs::read(tx, &[run.id.row]).await?.pop() else { return Ok(Vec::new()) };
        let mut rows = signals::read_of_jobs(tx, &[&status]).await?;
        rows.retain(|row| row.is_read_by(&status));
        Ok(rows)
    });
    let rows = reading.await?;
    let row = find(&rows);
    run.state.lock().signals = rows;
    Ok(row)
}

/// Records whether a value is readable. Returns `false` if a sender has replaced it, or has locked its row.
async fn record_reading(run: &Run, read: &SignalRow, outcome: WaitOutcome) -> Result<bool> {
    if read.outcome == outcome {
        return Ok(true);
    }
    transact!(&run.pool, Mode::WRITE, |tx| {
        let mut rows = signals::lock_unlocked(tx, &[read.id]).await?;
        rows.retain(|row| row.value == read.value);
        rows.iter_mut().for_each(|row| row.outcome = outcome);
        signals::update(tx, &rows).await.map(|()| !rows.is_empty())
    })
    .await
}

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        self.run.state.lock().waits.close(self.has_returned);
    }
}

impl<J> SignalsOf<J> for Signals<J> {}

impl<J: Signalled> HandlerArg for Signals<J> {
    const NEEDS_TRACKING: bool = true;

    fn source(_: &States) -> Result<Source<Self>, &'static str> {
        Ok(Source::new(Signals::of))
    }
}

impl<J> fmt::Debug for Signals<J> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signals").finish_non_exhaustive()
    }
}
