//! A handler's access to the signals of its job.

use std::{collections::BTreeMap, fmt, marker::PhantomData, sync::Arc, time::Duration};

use queuey_core::{
    JobContext, JobError, Signalled,
    status::WaitOutcome,
    store::{HandlerArg, SignalsOf, Source, States, tracking},
};
use serde::de::DeserializeOwned;
use tracing::debug;

use crate::{
    Result,
    database::{Mode, transact},
    feature::signals::{check_name, describe_wait},
    table::{
        jobs, signals,
        signals::{OwnerId, SignalRow},
    },
    tracker::run::{OpenWait, Run},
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
    run: Option<Arc<Run>>,
    /// The JSON of each signal without a run, or `None` for a deadline.
    local: Arc<BTreeMap<String, Option<String>>>,
    job: PhantomData<fn() -> J>,
}

/// The outcome of a wait: the value, the failure to read it, or `None` after the deadline.
type Outcome<S> = Option<serde_json::Result<S>>;

impl<J: Signalled> Signals<J> {
    /// Returns the signals of a running job.
    ///
    /// # Panics
    ///
    /// Panics if the job has another type than `J`.
    pub fn of(ctx: &JobContext) -> Self {
        const { assert!(J::JOB_SIGNAL.is_some(), "a job with signals must set `JOB_SIGNAL`") };
        assert_eq!(ctx.job_type, J::NAME, "a handler takes only the signals of its own job");
        Signals { run: tracking(ctx).and_then(|tracking| tracking.run()), ..Self::default() }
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
    /// later runs, so give each wait of a job its own name. The timeout counts from the first run that waits.
    ///
    /// # Errors
    ///
    /// Return each error from the handler with `?`.
    ///
    /// - While the wait has no outcome, the error is a deferral by `timeout`. The job then sleeps in the database, and uses up
    ///   no attempt and no deferral. **Its handler runs again from the start** after the signal or the deadline.
    /// - A value that doesn't fit the signal's type fails the attempt. Another signal can then replace it.
    /// - A name that is empty or longer than 200 bytes is a fatal error.
    pub async fn wait(&self, name: &str, timeout: Duration) -> Result<Option<J::Signal>, JobError> {
        check_name(name).map_err(JobError::fatal)?;
        let outcome = match &self.run {
            // The end of the run reports a lasting failure.
            Some(run) => Box::pin(read_outcome(run, name)).await.unwrap_or_else(|error| {
                debug!(%error, "cannot read the job's signal");
                None
            }),
            None => self.local.get(name).map(|json| json.as_deref().map(serde_json::from_str)),
        };
        let Some(outcome) = outcome else {
            if let Some(run) = &self.run {
                run.state.lock().waits.push(OpenWait { name: name.to_owned(), timeout });
            }
            return Err(JobError::deferred_msg(timeout, describe_wait(name)));
        };
        outcome.transpose().map_err(|error| {
            JobError::retryable_msg(format!(
                "the signal `{name}` doesn't fit its type, and can be replaced: {error}"
            ))
        })
    }
}

/// Returns `None` while the wait has no outcome.
async fn read_outcome<S: DeserializeOwned>(run: &Run, name: &str) -> Result<Option<Outcome<S>>> {
    let Some(row) = read_wait(run, name).await? else { return Ok(None) };
    let Some(json) = &row.value else { return Ok((row.outcome == WaitOutcome::Deadline).then_some(None)) };
    let value = serde_json::from_str(json);
    let outcome = if value.is_ok() { WaitOutcome::Signal } else { WaitOutcome::Unreadable };
    // A value that another release couldn't read must not be replaced once this one has used it.
    let stands = outcome == row.outcome || record_reading(run, &row, outcome).await?;
    Ok(stands.then_some(Some(value)))
}

async fn read_wait(run: &Run, name: &str) -> Result<Option<SignalRow>> {
    transact!(&run.pool, Mode::Read, |tx| {
        let Some(status) = jobs::read(tx, &[run.id.row]).await?.pop() else { return Ok(None) };
        signals::read(tx, OwnerId::of(&status).row_id(name)).await
    })
    .await
}

/// Records whether a value is readable. Returns `false` if a sender has replaced it, or has locked its row.
async fn record_reading(run: &Run, read: &SignalRow, outcome: WaitOutcome) -> Result<bool> {
    transact!(&run.pool, Mode::WRITE, |tx| {
        let mut rows = signals::lock_unlocked(tx, &[read.id]).await?;
        rows.retain(|row| row.value == read.value);
        rows.iter_mut().for_each(|row| row.outcome = outcome);
        signals::update(tx, &rows).await.map(|()| !rows.is_empty())
    })
    .await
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
