//! Moves a job that waits for a signal from the broker into the outbox.

use queuey_core::{
    Envelope, Settlement, Settling,
    store::{SignalWait, sql_millis as millis},
};
use tracing::info;

use crate::{
    Result,
    database::{Database, LockWait, Mode, Transaction, failure::Failure, transact},
    feature::{
        job_key::JobKey,
        signals::{Address, describe_wait},
        status::{
            change::Change,
            request::{StatusRequest, Target},
            verdict::Verdict,
        },
        tracking::changes::{Terms, apply_changes},
    },
    table::{jobs, outbox::asleep, signals, time::unsigned},
    tracker::{
        Tracker,
        run::Run,
        waits::{Ending, OpenWait},
    },
};

impl<DB: Database> Tracker<DB> {
    /// Returns `true` if the run has ended with a wait, and the job is now asleep. After `false`, its deferral applies: the wait has
    /// just got its outcome, or an open transaction has locked it.
    pub(super) async fn fall_asleep(&self, settling: &Settling<'_>, run: &Run) -> Result<bool, String> {
        let ending = run.state.lock().waits.ending();
        let (Some(Ending::Sleep(wait)), Settlement::Defer { next, .. }) = (ending, settling.settlement)
        else {
            return Ok(false);
        };
        if let Some(change) = JobKey::of(next).and_then(|key| key.change_at_wait(wait.timeout)) {
            let job_type = settling.tracking.and_then(|it| it.job_names().next()).unwrap_or_default();
            self.releaser.change_now_or_later(job_type, change).await;
        }
        let _turn = self.sleepers.acquire().await;
        let terms = self.statuses.terms();
        match transact!(&self.statuses.pool, Mode::WRITE, |tx| store(tx, run, &wait, next.clone(), terms)
            .await)
        .await
        {
            Ok(false) => Ok(false),
            Ok(true) => {
                info!(job_id = %next.job_id, job_type = next.job_type, name = ?wait.name, "job waits for a signal");
                Ok(true)
            }
            Err(error) if Failure::of(&error) == Failure::Locked => Ok(false),
            Err(error) => Err(error.to_string()),
        }
    }
}

async fn store(
    tx: &mut Transaction<'_>,
    run: &Run,
    wait: &OpenWait,
    mut job: Envelope,
    terms: Terms,
) -> Result<bool> {
    // 1. Lock the wait, unless a sender has.
    let Some(status) = jobs::read(tx, &[run.id.row]).await?.pop() else { return Ok(false) };
    tx.set_wait(LockWait::Minimal).await?;
    let Some(mut row) = Address::of_status(&status, &wait.name)?.lock(tx).await?.pop() else {
        return Ok(false);
    };
    tx.set_wait(LockWait::Brief).await?;
    let was_awaited = row.is_awaited();
    let Some(deadline) = row.wait(millis(wait.timeout)) else {
        // The check of the row wakes an earlier copy of the job.
        return signals::update(tx, &[row]).await.map(|()| false);
    };

    // 2. End the run, which frees its place. A cancellation or a newer run may have come first.
    let reason = Some(describe_wait(&wait.name));
    let change = Change::Wait { by: Some(run.reporter()), delay: deadline - row.now, error: None, reason };
    let request = StatusRequest::new(run.id.row, Target::Job(run.job.clone()), change);
    if apply_changes(tx, &[request], terms).await? != [Some(Verdict::Waits)] {
        return Ok(false);
    }

    // 3. Store the job, in place of the copy that a lost delivery may have left.
    if let Some(earlier) = row.outbox_row.filter(|_| was_awaited) {
        asleep::delete(tx, earlier, job.job_id).await?;
    }
    // The job's former queue may be gone when it wakes.
    run.queue.clone_into(&mut job.queue);
    job.begin_wait(&SignalWait { name: wait.name.clone(), until_ms: unsigned(deadline) });
    if let Some(limited) = &run.job.limit {
        limited.key.limit.apply_to(&mut job);
    }
    row.outbox_row = Some(asleep::insert(tx, run.job.scope.as_deref().unwrap_or_default(), &job).await?);
    signals::update(tx, &[row]).await.map(|()| true)
}
