//! The waits of jobs for signals.
//!
//! A wait has one row, whose lock decides between the signal, the deadline and the job's end. The writer of the outcome also
//! makes the job's outbox row due. Only a sender waits for that lock, so an open transaction of the application blocks no worker.

use queuey_core::{
    Job, QueueSet,
    status::{SignalReceipt, WaitOutcome, WaitStatus},
    store::{SetIdentity, queues_of},
};
use uuid::Uuid;

use crate::{
    Error, Result,
    database::{MAX_ROWS, Mode, Pool, Transaction, transact},
    table::{
        jobs,
        jobs::job_row::JobRow,
        outbox,
        outbox::asleep,
        signals,
        signals::{OwnerId, SignalRow},
        tags,
        time::unsigned,
    },
};

mod rules;

use rules::Recipient;
pub(crate) use rules::Signal;

/// Maximum size of the JSON of a signal, a cursor or an answer.
pub(crate) const MAX_JSON_BYTES: usize = 64 * 1024;

const MAX_NAME_BYTES: usize = 200;

/// A wait, as its sender knows it.
pub(crate) struct Address<'a> {
    job_id: Uuid,
    /// The owners that the job's status may have.
    owners: Vec<OwnerId>,
    name: &'a str,
    recipient: Recipient,
}

impl<'a> Address<'a> {
    /// Names the wait of a job without a status, which any release of type `J` may enqueue. `others` are the statuses of other jobs with its id.
    pub(crate) fn of_type<J: Job>(
        job_id: Uuid,
        scope: &str,
        name: &'a str,
        others: &[JobRow],
    ) -> Result<Self> {
        let mut queues = Vec::from_iter(queues_of::<J>().map(|queue| queue.name().to_owned()));
        let set = SetIdentity::of::<J::Queue>();
        queues.extend(queues.clone().iter().flat_map(|queue| set.aliases(queue)));
        let mut owners = Vec::new();
        for job_type in [J::NAME].iter().chain(J::ALIASES) {
            owners.extend(queues.iter().map(|queue| OwnerId::new(job_id, scope, queue, job_type)));
        }
        // An owner derives from a guess, which may be the same for a set with a nested prefix.
        owners.retain(|owner| others.iter().all(|it| it.queue_set.is_empty() || OwnerId::of(it) != *owner));
        owners.sort_unstable();
        owners.dedup();
        check_name(name).map(|()| Address { job_id, owners, name, recipient: Recipient::Unknown })
    }

    pub(crate) fn of_status(status: &JobRow, name: &'a str) -> Result<Self> {
        check_name(name).map(|()| Address {
            job_id: status.id_of_job(),
            owners: vec![OwnerId::of(status)],
            name,
            recipient: Recipient::of(status),
        })
    }

    /// Sends a signal. The caller must tell the relays if the receipt [may have woken](may_have_woken) the job.
    pub(crate) async fn send(&self, tx: &mut Transaction<'_>, signal: Signal<'_>) -> Result<SignalReceipt> {
        if signal.json.len() > MAX_JSON_BYTES {
            return Err(Error::SignalTooLarge { size: signal.json.len() });
        }
        self.change(tx, |rows| rules::send(rows, signal, self.recipient)).await
    }

    /// Lets the deadline pass now. Returns `false` unless the job waits.
    pub(crate) async fn pass_deadline(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let pass = |rows: &mut [SignalRow]| {
            let Some(row) = rows.iter_mut().find(|row| row.is_awaited()) else { return false };
            row.deadline = Some(row.now);
            row.apply_deadline();
            true
        };
        self.change(tx, pass).await
    }

    /// Locks the rows of the wait, and creates the missing ones.
    pub(crate) async fn lock(&self, tx: &mut Transaction<'_>) -> Result<Vec<SignalRow>> {
        signals::lock_or_create(tx, self.job_id, &self.owners, self.name).await
    }

    /// Changes the rows, and wakes the job if its wait has thereby ended.
    async fn change<T>(
        &self,
        tx: &mut Transaction<'_>,
        change: impl FnOnce(&mut [SignalRow]) -> T,
    ) -> Result<T> {
        let stored = self.lock(tx).await?;
        let mut rows = stored.clone();
        let result = change(&mut rows);
        if rows != stored {
            signals::update(tx, &rows).await?;
        }
        let ended = stored.iter().zip(&rows).filter(|(stored, row)| stored.is_awaited() && !row.is_awaited());
        asleep::wake(tx, &Vec::from_iter(ended.filter_map(|(_, row)| row.outbox_row))).await?;
        Ok(result)
    }
}

/// Returns `true` if a sender may have ended a wait, by its signal or by finding the deadline or the job's end.
pub(crate) fn may_have_woken(receipt: SignalReceipt) -> bool {
    !matches!(receipt, SignalReceipt::Kept | SignalReceipt::Unknown | SignalReceipt::AlreadySignalled)
}

pub(crate) fn check_name(name: &str) -> Result<()> {
    if (1..=MAX_NAME_BYTES).contains(&name.len()) { Ok(()) } else { Err(Error::InvalidWaitName) }
}

/// Returns the reason in the status of a job that waits under this name.
pub(crate) fn describe_wait(name: &str) -> String {
    format!("it waits for the signal `{name}`")
}

/// Returns the waits and the signals of a job, by their names.
pub(crate) async fn list(tx: &mut Transaction<'_>, status: &JobRow) -> Result<Vec<WaitStatus>> {
    let mut rows = signals::read_of_jobs(tx, &[status]).await?;
    rows.retain(|row| row.is_read_by(status) && (row.is_awaited() || row.outcome != WaitOutcome::Open));
    rows.sort_by(|one, other| one.name.cmp(&other.name));
    let describe = |SignalRow { name, outcome, value, deadline, .. }| WaitStatus {
        name,
        outcome,
        value,
        deadline_ms: deadline.map(unsigned),
    };
    Ok(rows.into_iter().map(describe).collect())
}

/// Ends the waits of jobs that have ended. Each job then passes through a worker for its hooks.
pub(crate) async fn end_waits(tx: &mut Transaction<'_>, statuses: &[&JobRow]) -> Result<()> {
    let mut rows = signals::lock_of_jobs(tx, statuses).await?;
    rows.retain_mut(|row| statuses.iter().any(|status| row.is_read_by(status)) && row.end());
    signals::update(tx, &rows).await?;
    wake(tx, &rows).await
}

/// Returns the ids of those of the statuses that have a wait or a signal.
pub(crate) async fn owners_among(tx: &mut Transaction<'_>, statuses: &[&JobRow]) -> Result<Vec<Uuid>> {
    let rows = signals::read_of_jobs(tx, statuses).await?;
    Ok(statuses
        .iter()
        .filter(|status| rows.iter().any(|row| row.belongs_to(status)))
        .map(|it| it.id)
        .collect())
}

/// Deletes the waits and the signals of statuses that are being deleted, so that a later job with the same id has none.
pub(crate) async fn forget(tx: &mut Transaction<'_>, statuses: &[&JobRow]) -> Result<()> {
    let mut forgotten = Vec::new();
    for row in signals::lock_of_jobs(tx, statuses).await? {
        let Some(status) = statuses.iter().find(|status| row.belongs_to(status)) else { continue };
        match row.outbox_row.filter(|_| row.is_awaited()) {
            // Only this row can wake the job.
            Some(_) if !status.state.is_final() => continue,
            Some(outbox_row) => asleep::delete(tx, outbox_row, row.job_id).await?,
            None => {}
        }
        forgotten.push(row.id);
    }
    signals::delete(tx, &forgotten).await
}

/// Wakes the jobs whose deadlines have passed, and deletes the signals that have no job. Returns `true` if more may be due.
pub(crate) async fn check_waits(pool: &Pool) -> Result<bool> {
    transact!(pool, Mode::WRITE, |tx| {
        let mut rows = signals::lock_due_for_check(tx).await?;
        let is_full = rows.len() == MAX_ROWS;
        wake(tx, &rows).await?;
        let mut statuses =
            jobs::read_well_formed(tx, &Vec::from_iter(rows.iter().map(|row| row.job_id))).await?;
        for row in &rows {
            if !statuses.iter().any(|status| row.belongs_to(status)) {
                let spare = tags::spare_rows(tx, row.job_id).await?;
                statuses.extend(jobs::read_well_formed(tx, &spare).await?);
            }
        }
        let is_orphan =
            |row: &mut SignalRow| !row.check(statuses.iter().any(|status| row.belongs_to(status)));
        let orphans = Vec::from_iter(rows.extract_if(.., is_orphan).map(|row| row.id));
        signals::update(tx, &rows).await?;
        signals::delete(tx, &orphans).await?;
        Ok(is_full)
    })
    .await
}

/// Makes the jobs of these rows due, if they are still asleep.
async fn wake(tx: &mut Transaction<'_>, rows: &[SignalRow]) -> Result<()> {
    let sleeping = asleep::among(tx, &Vec::from_iter(rows.iter().filter_map(|row| row.outbox_row))).await?;
    if sleeping.is_empty() {
        return Ok(());
    }
    asleep::wake(tx, &sleeping).await?;
    outbox::notify_relays(tx).await
}
