//! Keeps the jobs that exceed the concurrency of their key off the broker.
//!
//! A batch leaves out the jobs that need a place. A transaction of their own then admits or holds them, so that no key
//! stays locked while the relay waits for the broker. The next batch publishes the admitted jobs.

use std::{mem, time::Duration};

use queuey_core::{
    Envelope,
    store::{now_ms, sql_millis as millis},
};
use tokio::time::Instant;
use tracing::warn;

use crate::{
    Result,
    database::{LockWait, Mode, bulk::halve, failure::Failure, transact},
    feature::{
        concurrency::upkeep::{Applicant, admit_or_hold},
        counters::count_error,
        job_key::JobKey,
        status::identity::{Identity, Limited},
    },
    outbox::{
        relay::{Engine, lanes::Task},
        stream::STREAM_INTERVAL,
    },
    table::{
        key_id::Rank,
        outbox::{
            due,
            due::{DueRow, End, Penalty, Tries},
            held,
        },
    },
};

/// Pause of a row whose key is locked or faulty.
const FAULTY_KEY_PAUSE: Duration = Duration::from_secs(2);

/// Multiple of a relay's pause that has passed since it last published a job with a concurrency.
const PAUSES_PER_RUN: u32 = 20;

/// The state of a relay's jobs with a concurrency.
#[derive(Default)]
pub(super) struct Admission {
    /// The tasks whose next batch begins at the newest row. While the relay holds a backlog, every second batch takes
    /// the newest rows, which would otherwise wait for all of it.
    pub(super) turned: Vec<Task>,
    pub(super) published_at: Option<Instant>,
    /// True if a notification has preceded the batch that was published then.
    was_announced: bool,
    /// True if a notification has arrived since then.
    pub(super) has_heard: bool,
}

impl Admission {
    /// Returns the end at which a batch of this task begins.
    pub(super) fn take_end(&mut self, task: &Task) -> End {
        if self.turned.extract_if(.., |it| it == task).count() > 0 { End::Newest } else { End::Oldest }
    }

    /// Returns the longest pause of a relay. The end of a published job releases the next, so a relay that hears no
    /// notifications must poll for that.
    pub(super) fn pause(&self) -> Duration {
        match self.published_at {
            Some(at) if !self.was_announced && !self.has_heard => {
                (at.elapsed() / PAUSES_PER_RUN).max(STREAM_INTERVAL / 2)
            }
            _ => Duration::MAX,
        }
    }
}

impl Engine {
    /// Returns the request for a place, or `None` if the row is to be published. Marks an admitted job for the workers.
    pub(super) fn applicant(&self, row: &DueRow, job: &mut Envelope) -> Option<Applicant> {
        let mut limit = job.key_limit()?;
        if row.tries != Tries::Untried {
            limit.is_admitted = true;
            limit.admitted_at_ms = Some(now_ms());
            limit.apply_to(job);
            return None;
        }
        let limited = Limited::new(Identity::scope_of(job, Some(&self.scope)), limit, job);
        Some(Applicant {
            row: row.id,
            job_id: job.job_id,
            due_at: row.due_at,
            rank: Rank::of(job, None),
            limited,
            unique: JobKey::of(job).map(|_| Box::new(job.clone())),
        })
    }

    /// Notes that a batch publishes jobs with a concurrency.
    pub(super) fn note_admitted(&self) {
        let mut admission = self.state.admission.lock();
        admission.published_at = Some(Instant::now());
        admission.was_announced = mem::take(&mut admission.has_heard);
    }

    /// Admits or holds rows, and returns the number of held rows. A failure postpones only the rows of its key.
    pub(super) async fn admit_applicants(&self, applicants: Vec<Applicant>) -> Result<usize> {
        let mut parts = vec![applicants];
        let mut wait = LockWait::Brief;
        let mut held = 0;
        while let Some(mut part) = parts.pop() {
            let admitting = || transact!(&self.pool, Mode::Write(wait), |tx| admit_or_hold(tx, &part).await);
            match self.pool.repeat_while_locked(wait, admitting).await {
                Ok(count) => held += count,
                Err(error) => {
                    if Failure::of(&error).concerns_a_row()
                        && let Some(second) = halve(&mut part, |applicant| applicant.limited.key.id)
                    {
                        parts.extend([part, second]);
                    } else {
                        self.postpone(&part, &error.to_string()).await?;
                    }
                    wait = LockWait::Minimal;
                }
            }
        }
        Ok(held)
    }

    async fn postpone(&self, applicants: &[Applicant], error: &str) -> Result<()> {
        count_error("database");
        warn!(error, "the relay cannot check the concurrency of some jobs; they stay in the outbox");
        transact!(&self.pool, Mode::Scan, |tx| {
            let due_at = tx.now().await? + millis(FAULTY_KEY_PAUSE);
            let ids = Vec::from_iter(applicants.iter().map(|it| it.row));
            let rows = Vec::from_iter(held::lock_unadmitted(tx, &ids).await?);
            due::postpone(tx, &rows, due_at).await?;
            due::record_failure(tx, &rows, error, Penalty::None).await
        })
        .await
    }
}
