//! The end of a tracked job's delivery. The worker settles the delivery only after it has succeeded.

use queuey_core::{
    Envelope, Settling,
    observe::JobOutcome,
    status::JobState,
    store::{Tracking, group_of},
};
use tracing::warn;

use crate::{
    Result,
    database::Database,
    feature::{
        job_key::JobKey,
        status::{
            identity::Identity,
            request::{StatusRequest, Target},
            verdict::EndVerdict,
        },
    },
    table::groups::FollowUp,
    tracker::{
        Tracker,
        outcome::{keeps_reservation, later_changes, own_change},
        run::Run,
        signals::give_up_signal,
    },
};

impl<DB: Database> Tracker<DB> {
    pub(super) async fn end(&self, settling: &Settling<'_>) -> Result<(), String> {
        // 1. Find the run, or the state in which the job had ended before.
        let run = settling.tracking.and_then(Tracking::run::<Run>);
        let ended_as = ended_before(settling, run.as_deref());

        // 2. Take a job off the broker that waits for a signal, or for the end of its key's pause. Free the signal that has killed a job.
        if let (Some(run), Some(tracking)) = (&run, settling.tracking)
            && !matches!(settling.outcome, JobOutcome::Succeeded)
        {
            if Box::pin(self.fall_asleep(settling, run)).await? {
                tracking.mark_stored();
                run.lease.end();
                return Ok(());
            }
            Box::pin(self.pause_key_of(settling, run)).await?;
            if matches!(settling.outcome, JobOutcome::Dead(_)) {
                Box::pin(give_up_signal(run)).await.map_err(|error| error.to_string())?;
            }
        }

        // 3. Record the outcome, and free the job's unique key and its place.
        let verdict = match ended_as {
            None => self.record_outcome(settling, run.as_deref()).await?,
            Some(_) => {
                self.release_key_of_duplicate(settling).await;
                None
            }
        };

        // 4. Pass the outcome on to the later jobs of the chain, unless another run or copy decides about them.
        match verdict {
            Some(EndVerdict::Superseded) => {
                if let Some(tracking) = settling.tracking {
                    tracking.mark_superseded();
                }
            }
            Some(EndVerdict::Started) => {}
            None if ended_as == Some(JobState::Succeeded) => {}
            None => self.record_later_jobs(settling).await?,
        }

        // 5. Stop renewing the lease.
        if let Some(run) = run {
            run.lease.end();
        }
        Ok(())
    }

    /// Starts the retention of a group whose follow-up has finished. After a failure, the group is only kept longer.
    pub(super) async fn finish_follow_up(&self, job: &Envelope) {
        if let Some(group) = group_of(job)
            && let Some(follow_up) = FollowUp::of(group, job.job_id)
            && let Err(error) = Box::pin(self.statuses.change_group(group, |it| it.finish(follow_up))).await
        {
            warn!(
                job_id = %job.job_id, job_type = job.job_type, %error, %group,
                "cannot record the end of a follow-up; its group is kept for 400 days"
            );
        }
    }

    async fn record_outcome(
        &self,
        settling: &Settling<'_>,
        run: Option<&Run>,
    ) -> Result<Option<EndVerdict>, String> {
        let Some(tracking) = settling.tracking else { return Ok(None) };
        let Some(change) = own_change(settling, tracking, run) else { return Ok(None) };
        let mut request = match run {
            Some(run) => StatusRequest::new(run.id.row, Target::Job(run.job.clone()), change),
            None => {
                let mut job = Identity::in_worker(settling.job, settling.application, Some(tracking));
                job.keeps_reservation = keeps_reservation(settling);
                StatusRequest::of_job(job, change)
            }
        };
        // An outer layer may have finished the job before its start could release the key.
        request.key_change = finished_key(settling)
            .and_then(|key| if run.is_some() { key.change_at_end() } else { Some(key.release()) });
        let reply = self.commit(request, job_type_of(settling)).await?;
        Ok(EndVerdict::of(reply.as_ref()))
    }

    /// A further enqueue of an ended job may have taken its key again.
    async fn release_key_of_duplicate(&self, settling: &Settling<'_>) {
        if let Some(release) = finished_key(settling).and_then(JobKey::change_at_end) {
            self.releaser.change_now_or_later(job_type_of(settling), release).await;
        }
    }

    /// After an expiry, the first later status shows whether another copy has continued the chain.
    async fn record_later_jobs(&self, settling: &Settling<'_>) -> Result<(), String> {
        let mut requests = later_changes(settling).into_iter();
        if settling.outcome == JobOutcome::Expired
            && let Some(first) = requests.next()
        {
            let reply = self.batches.request(first).await?;
            if EndVerdict::of(reply.as_ref()) == Some(EndVerdict::Started) {
                return Ok(());
            }
        }
        self.batches.request_all(requests.collect()).await
    }
}

fn ended_before(settling: &Settling<'_>, run: Option<&Run>) -> Option<JobState> {
    match run {
        Some(run) => run.is_repeat.then_some(JobState::Succeeded),
        None => settling.tracking?.ended_as(),
    }
}

/// Returns the unique key of a job that has finished. The hooks of `Once` free that of a dead letter or a cancelled job.
fn finished_key(settling: &Settling<'_>) -> Option<JobKey> {
    match settling.outcome {
        JobOutcome::Succeeded | JobOutcome::Discarded => JobKey::of(settling.job),
        _ => None,
    }
}

fn job_type_of(settling: &Settling<'_>) -> &'static str {
    settling.tracking.and_then(|tracking| tracking.job_names().next()).unwrap_or_default()
}
