//! Ends the waiting jobs that an operator removes, as a worker would end them after a cancellation.

use std::collections::HashMap;

use queuey_core::{Envelope, status::JobState, store::group_of};
use tracing::warn;

use crate::{
    Result,
    database::{LockWait, MAX_ROWS, Mode, Pool, Transaction, transact},
    feature::{
        duplicates::effects::shorten_marks,
        job_key::JobKey,
        status::{
            change::{CHAIN_ENDED, Change, Ending, imported_at},
            identity::Identity,
            request::StatusRequest,
            verdict::EndVerdict,
        },
        tracking::{
            Statuses,
            changes::{Reach, Terms, apply_changes},
        },
    },
    table::{groups::FollowUp, once::unique_keys, outbox, outbox::selection::Selection, tags, time::signed},
};

/// A job, with its row if it is in the outbox.
type Delayed = (Envelope, Option<i64>);

/// Returns `false` for each job that stays.
pub(crate) async fn withdraw(pool: &Pool, scope: Option<&str>, jobs: &[Delayed]) -> Result<Vec<bool>> {
    let ending = || transact!(pool, Mode::WRITE, |tx| end_jobs(tx, scope, jobs).await);
    let ended = pool.repeat_while_locked(LockWait::Full, ending).await?;
    for ((job, _), has_ended) in jobs.iter().zip(&ended) {
        if *has_ended
            && let Some(group) = group_of(job)
            && let Some(follow_up) = FollowUp::of(group, job.job_id)
            && let Err(error) =
                Statuses::new(pool.clone()).change_group(group, |it| it.finish(follow_up)).await
        {
            warn!(
                job_id = %job.job_id, job_type = job.job_type, %error, %group,
                "cannot record the end of a follow-up; its group is kept for 400 days"
            );
        }
    }
    Ok(ended)
}

async fn end_jobs(tx: &mut Transaction<'_>, scope: Option<&str>, jobs: &[Delayed]) -> Result<Vec<bool>> {
    let mut ended = lock_rows(tx, scope, jobs).await?;
    release_keys(tx, jobs, &mut ended).await?;
    let ending = || jobs.iter().zip(&ended).filter(|(_, ends)| **ends).map(|(job, _)| job);
    let rows = Vec::from_iter(ending().filter_map(|(_, row)| *row));
    if !rows.is_empty() {
        outbox::delete(tx, &rows).await?;
    }
    let ending = Vec::from_iter(ending().map(|(job, _)| job));
    shorten_marks(tx, scope, &ending, Terms::OUTSIDE_WORKER.retention).await?;
    end_statuses(tx, scope, ending).await?;
    Ok(ended)
}

/// Returns `false` for each job whose row is locked, missing or changed.
async fn lock_rows(tx: &mut Transaction<'_>, scope: Option<&str>, jobs: &[Delayed]) -> Result<Vec<bool>> {
    let selection = Selection::of_scope(scope);
    let rows = Vec::from_iter(jobs.iter().filter_map(|(_, row)| *row));
    let locked = outbox::try_lock_all(tx, &selection, &rows).await?;
    let locked = HashMap::<_, _>::from_iter(locked.into_iter().filter_map(|it| Some((it.row, it.job?))));
    Ok(jobs.iter().map(|(job, row)| row.is_none_or(|row| locked.get(&row) == Some(job))).collect())
}

/// Frees the unique keys of the jobs that may end. A job whose key is locked may then no longer end.
async fn release_keys(tx: &mut Transaction<'_>, jobs: &[Delayed], may_end: &mut [bool]) -> Result<()> {
    let ending = jobs.iter().enumerate().filter(|(index, _)| may_end[*index]);
    let mut releases =
        Vec::from_iter(ending.filter_map(|(index, (job, _))| Some((index, JobKey::of(job)?.release()))));
    let holders = Vec::from_iter(releases.iter().map(|(_, release)| (release.name, release.job_id)));
    let mut taken_at = tags::times_of_holders(tx, &holders).await?.into_iter();
    // A later copy may have taken the key.
    releases.retain(|(index, _)| taken_at.next().flatten() <= Some(jobs[*index].0.enqueued_at_ms));
    let changes = releases.iter().map(|(_, release)| *release).collect();
    let locks = unique_keys::change_unless_locked(tx, changes).await?;
    for (index, release) in releases {
        may_end[index] = !locks.blocked.contains(&release);
    }
    Ok(())
}

/// Cancels the statuses of jobs and of the rest of their chains, in a way that spares a later job with the same id.
async fn end_statuses(tx: &mut Transaction<'_>, scope: Option<&str>, jobs: Vec<&Envelope>) -> Result<()> {
    let terms = Terms { reach: Reach::Limits, ..Terms::OUTSIDE_WORKER };
    let request = |job: &Envelope, change| StatusRequest::of_job(Identity::new(job, scope), change);
    let (tracked, mut ended): (Vec<_>, Vec<_>) = jobs.into_iter().partition(|job| job.is_tracked());
    let ends = Vec::from_iter(tracked.iter().map(|job| request(job, end_of(job))));
    let verdicts = apply_changes(tx, &ends, terms).await?;
    // The chain of a job continues if another copy of it runs.
    for (job, verdict) in tracked.into_iter().zip(verdicts) {
        if EndVerdict::of(verdict.as_ref()) != Some(EndVerdict::Superseded) {
            ended.push(job);
        }
    }
    let mut lapses = Vec::new();
    for later in
        ended.iter().flat_map(|job| job.rest_of_chain().unwrap_or_default()).filter(Envelope::is_tracked)
    {
        lapses
            .push(request(&later, Change::Lapse { state: JobState::Cancelled, reason: CHAIN_ENDED.into() }));
    }
    for lapses in lapses.chunks(MAX_ROWS) {
        apply_changes(tx, lapses, terms).await?;
    }
    Ok(())
}

/// Returns the change that ends a job which an operator has removed.
pub(crate) fn end_of(job: &Envelope) -> Change {
    Change::End(Ending {
        by: None,
        is_redelivery: false,
        is_provisional: true,
        state: JobState::Cancelled,
        attempt: job.attempt.saturating_sub(1).into(),
        replays: job.replays.into(),
        enqueued_at: signed(job.enqueued_at_ms),
        imported_at: imported_at(job),
        reason: "an operator has removed the job".to_owned(),
    })
}
