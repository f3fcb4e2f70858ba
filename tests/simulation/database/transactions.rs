//! The producer's transactions.

use std::{io::ErrorKind, ops::Range, time::Duration};

use fastrand::Rng;
use queuey_sqlx::{Error, Group, Result, Store, Unique, UniqueJob};
use sqlx::Transaction;
use uuid::Uuid;

use super::{Db, IDLE_TRANSACTIONS, statuses::FollowUpJob};
use crate::{
    driver::wait,
    history::{Event, FollowUp, JobId, JobPlan, Recorder, SqlEvent, StatusEvent},
    program::{Queue, Task},
    scenario::{Burst, Shape, Tracking, pick},
};

/// Enqueues one burst.
pub(super) struct Writer<'a, DB: Db> {
    pub(super) store: &'a Store<Queue, DB>,
    pub(super) burst: Burst,
    pub(super) recorder: &'a Recorder,
    pub(super) set_release: &'a dyn Fn(),
}

/// An enqueue in an open transaction.
struct Written {
    job: JobId,
    called_at: u64,
    /// The other job that holds the unique key, if any.
    holder: Option<JobId>,
}

impl<DB: Db> Writer<'_, DB> {
    /// Runs transactions one after the other. Some stay open for a while, and some roll back.
    pub(super) async fn run(self, mut random: Rng) {
        let mut next = 0;
        while next < self.burst.jobs {
            let size = match self.burst.tracking {
                // Transactions with several unique keys could deadlock.
                _ if self.is_unique() => 1,
                Tracking::Groups { .. } => pick(&mut random, &[1, 3, 6, 12]),
                _ => pick(&mut random, &[1, 1, 2, 4]),
            };
            let numbers = next..self.burst.jobs.min(next + size);
            next = numbers.end;
            let group = self.transact(numbers, pick(&mut random, &[0, 0, 20, 120]), random.u8(..6) > 0).await;
            if let (Some((id, members)), Tracking::Groups { cancel_ms: Some(ms), .. }) =
                (group, self.burst.tracking)
                && random.bool()
            {
                wait(ms).await;
                self.cancel_group(id, members).await;
            }
            wait(self.burst.gap_ms).await;
        }
    }

    /// Returns the id and the members of the transaction's group, or `None` if it has committed no group.
    async fn transact(
        &self,
        numbers: Range<usize>,
        open_ms: u64,
        commits: bool,
    ) -> Option<(Uuid, Vec<JobId>)> {
        let mut tx = self.store.pool.begin().await.unwrap();
        let (group, all) = match self.burst.tracking {
            Tracking::Off => (None, self.write_jobs::<false>(&mut tx, numbers).await?),
            Tracking::Jobs => (None, self.write_jobs::<true>(&mut tx, numbers).await?),
            Tracking::Groups { deadline_ms, .. } => {
                let (id, all) = self.write_group(&mut tx, numbers, deadline_ms).await;
                (Some((id, all.iter().map(|member| member.job).collect())), all)
            }
        };
        IDLE_TRANSACTIONS.set(IDLE_TRANSACTIONS.get() + 1);
        wait(open_ms).await;
        IDLE_TRANSACTIONS.set(IDLE_TRANSACTIONS.get() - 1);
        let committing_at = self.recorder.now();
        if commits { tx.commit().await } else { tx.rollback().await }.unwrap();
        for Written { job, called_at, holder } in all {
            self.recorder.record(match holder {
                _ if !commits => Event::Sql(SqlEvent::RolledBack { job }),
                Some(holder) => Event::Sql(SqlEvent::Exists { job, holder, called_at, committing_at }),
                None => Event::Enqueued { job, called_at },
            });
        }
        group.filter(|_| commits)
    }

    /// Returns `None` if the database has rolled the transaction back.
    async fn write_jobs<const IS_TRACKED: bool>(
        &self,
        tx: &mut Transaction<'_, DB>,
        numbers: Range<usize>,
    ) -> Option<Vec<Written>> {
        let mut all = Vec::new();
        for number in numbers {
            let (task, written) = self.add_task(number, &all);
            match self.write::<IS_TRACKED>(tx, task).await {
                // MariaDB may choose the transaction as the victim of a deadlock with the release of its key.
                Err(Error::Database(error)) if self.is_unique() && error.to_string().contains("Deadlock") => {
                    return None;
                }
                holder => all.push(Written { holder: holder.unwrap(), ..written }),
            }
        }
        Some(all)
    }

    async fn write_group(
        &self,
        tx: &mut Transaction<'_, DB>,
        numbers: Range<usize>,
        deadline_ms: Option<u64>,
    ) -> (Uuid, Vec<Written>) {
        let (mut jobs, mut all) = (Group::<Queue>::new(), Vec::new());
        (self.set_release)();
        for number in numbers {
            let (task, written) = self.add_task(number, &all);
            all.push(written);
            jobs = match self.burst.shape {
                shape @ Shape::NewType => jobs.job_with(&task.cast::<true, false>(), task.options(shape)),
                shape => jobs.job_with(&task, task.options(shape)),
            };
        }
        if let Some(ms) = deadline_ms {
            jobs = jobs.deadline(Duration::from_millis(ms));
        }
        let group = all[0].job;
        let [then, on_failure, finally] =
            [FollowUp::Then, FollowUp::OnFailure, FollowUp::Finally].map(|kind| FollowUpJob { group, kind });
        let jobs = jobs.then(&then).on_failure(&on_failure).finally(&finally);
        let id = self.store.on(tx).enqueue_group(jobs).await.unwrap();
        self.recorder.record(Event::Status(StatusEvent::Grouped { group, id }));
        (id, all)
    }

    /// Adds a job to the history, as part of the transaction that has written `earlier`.
    fn add_task(&self, number: usize, earlier: &[Written]) -> (Task, Written) {
        let task = Task::add(self.recorder, JobPlan::of(self.burst, number), self.burst.run_ms);
        let (job, called_at) = (task.job, self.recorder.now());
        let transaction = earlier.first().map_or(job, |first| first.job);
        self.recorder.record(Event::Sql(SqlEvent::Writing { job, transaction }));
        (task, Written { job, called_at, holder: None })
    }

    async fn cancel_group(&self, id: Uuid, jobs: Vec<JobId>) {
        self.recorder.record(Event::Cancelling { jobs: jobs.clone() });
        let tracker = &self.store.tracker;
        let is_cancelled = loop {
            match tracker.cancel_group(id).await {
                // SQLite's lock isn't fair, so on a busy machine the other writers can keep it beyond the tracker's limit.
                Err(Error::Database(sqlx::Error::Io(error)))
                    if DB::NAME == "SQLite" && error.kind() == ErrorKind::TimedOut => {}
                result => break result.unwrap(),
            }
        };
        if is_cancelled {
            self.recorder.record(Event::Status(StatusEvent::GroupCancelled { group: jobs[0] }));
            self.recorder.record(Event::Cancelled { jobs });
        }
    }

    /// Writes a job, or returns the other job that holds its unique key.
    async fn write<const IS_TRACKED: bool>(
        &self,
        tx: &mut Transaction<'_, DB>,
        task: Task,
    ) -> Result<Option<JobId>> {
        let (store, options) = (self.store, task.options(self.burst.shape));
        let (job, of_new_type) = (task.cast::<false, IS_TRACKED>(), task.cast::<true, IS_TRACKED>());
        (self.set_release)();
        match self.burst.shape {
            Shape::NewType => store.on(tx).enqueue_with(&of_new_type, options).await.map(|_| None),
            Shape::Chain => {
                store.on(tx).enqueue_chain(task.chain::<IS_TRACKED>(self.recorder)).await.map(|_| None)
            }
            Shape::Unique { debounce_ms } => {
                let (key, time) =
                    (Unique::key(format!("{} {debounce_ms:?}", task.key)), Duration::from_millis);
                let unique = match debounce_ms {
                    Some((quiet, at_most)) => key.debounce(time(quiet), time(at_most)),
                    None => key.until_started(),
                };
                Ok(match store.on(tx).enqueue_unique_with(&job, unique, options).await? {
                    UniqueJob::Enqueued(_) => None,
                    UniqueJob::Exists(holder) => Some(holder.as_u128() as JobId),
                })
            }
            _ => store.on(tx).enqueue_with(&job, options).await.map(|_| None),
        }
    }

    fn is_unique(&self) -> bool {
        matches!(self.burst.shape, Shape::Unique { .. })
    }
}
