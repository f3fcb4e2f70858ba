//! The producer's transactions.

use std::{ops::Range, time::Duration};

use fastrand::Rng;
use queuey_sqlx::{Error, Outbox, Result, Unique, UniqueJob};
use sqlx::{Pool, Transaction};

use super::Db;
use crate::{
    driver::wait,
    history::{Event, JobId, JobPlan, Recorder, SqlEvent},
    program::{Task, Work},
    scenario::{Burst, Shape, pick},
};

/// Enqueues one burst.
pub(super) struct Writer<'a, DB: Db> {
    pub(super) pool: &'a Pool<DB>,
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
            // Transactions with several unique keys could deadlock.
            let size = if self.is_unique() { 1 } else { pick(&mut random, &[1, 1, 2, 4]) };
            let numbers = next..self.burst.jobs.min(next + size);
            next = numbers.end;
            self.transact(numbers, pick(&mut random, &[0, 0, 20, 120]), random.u8(..6) > 0).await;
            wait(self.burst.gap_ms).await;
        }
    }

    async fn transact(&self, numbers: Range<usize>, open_ms: u64, commits: bool) {
        let (mut tx, mut all) = (self.pool.begin().await.unwrap(), Vec::<Written>::new());
        for number in numbers {
            let task = Task::add(self.recorder, JobPlan::of(self.burst, number), self.burst.run_ms);
            let (job, called_at) = (task.job, self.recorder.now());
            let transaction = all.first().map_or(job, |first| first.job);
            self.recorder.record(Event::Sql(SqlEvent::Writing { job, transaction }));
            match self.write(&mut tx, task).await {
                // MariaDB may choose the transaction as the victim of a deadlock with the release of its key.
                Err(Error::Database(error)) if self.is_unique() && error.to_string().contains("Deadlock") => {
                    return;
                }
                holder => all.push(Written { job, called_at, holder: holder.unwrap() }),
            }
        }
        wait(open_ms).await;
        let committing_at = self.recorder.now();
        if commits { tx.commit().await } else { tx.rollback().await }.unwrap();
        for Written { job, called_at, holder } in all {
            self.recorder.record(match holder {
                _ if !commits => Event::Sql(SqlEvent::RolledBack { job }),
                Some(holder) => Event::Sql(SqlEvent::Exists { job, holder, called_at, committing_at }),
                None => Event::Enqueued { job, called_at },
            });
        }
    }

    /// Writes a job, or returns the other job that holds its unique key.
    async fn write(&self, tx: &mut Transaction<'_, DB>, task: Task) -> Result<Option<JobId>> {
        let (outbox, options) = (Outbox::<Work>::new(), task.options(self.burst.shape));
        (self.set_release)();
        match self.burst.shape {
            Shape::NewType => outbox.enqueue_with(tx, &task.of_new_type(), options).await.map(|_| None),
            Shape::Chain => outbox.enqueue_chain(tx, task.chain(self.recorder)).await.map(|_| None),
            Shape::Unique { debounce_ms } => {
                let (key, time) =
                    (Unique::key(format!("{} {debounce_ms:?}", task.key)), Duration::from_millis);
                let unique = match debounce_ms {
                    Some((quiet, at_most)) => key.debounce(time(quiet), time(at_most)),
                    None => key.until_started(),
                };
                Ok(match outbox.enqueue_unique_with(tx, &task, unique, options).await? {
                    UniqueJob::Enqueued(_) => None,
                    UniqueJob::Exists(holder) => Some(holder.as_u128() as JobId),
                })
            }
            _ => outbox.enqueue_with(tx, &task, options).await.map(|_| None),
        }
    }

    fn is_unique(&self) -> bool {
        matches!(self.burst.shape, Shape::Unique { .. })
    }
}
