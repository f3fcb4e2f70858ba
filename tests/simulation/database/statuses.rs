//! The follow-ups of groups, and the stored statuses at the end of a scenario.

use queuey::{Envelope, prelude::*, status::GroupStatus};
use queuey_sqlx::{JobFilter, Tracker};

use super::Db;
use crate::{
    history::{Event, FollowUp, GroupId, History, StatusEvent, StoredGroup, StoredJob},
    program::{Program, Queue, SETTINGS, Work, job_id},
};

/// A follow-up. It is tracked, so that the driver can wait for it.
#[derive(Serialize, Deserialize)]
pub(super) struct FollowUpJob {
    pub(super) group: GroupId,
    pub(super) kind: FollowUp,
}

impl Job for FollowUpJob {
    type Queue = Queue;
    const NAME: &'static str = "simulation.follow-up";
    const QUEUE: Queue = Work;
    const IS_TRACKED: bool = true;

    fn order_key(job: &Self) -> Option<String> {
        SETTINGS.get().1.shards.map(|_| format!("group {}", job.group))
    }
}

pub(super) async fn follow_up(program: Program, job: FollowUpJob, ctx: JobContext) -> JobResult {
    let (FollowUpJob { group, kind }, id, of) = (job, ctx.job_id, ctx.group());
    program.recorder.record(Event::Status(StatusEvent::FollowedUp { group, kind, id, of }));
    Ok(())
}

/// Returns the event of a dead letter, or `None` if it is no follow-up.
pub(super) fn dead_follow_up(job: &Envelope) -> Option<StatusEvent> {
    let FollowUpJob { group, kind } = serde_json::from_str(job.payload.get()).ok()?;
    Some(StatusEvent::FollowUpDead { group, kind })
}

/// Reads the statuses of all jobs and groups of a history, including the untracked and the uncommitted ones.
pub(super) async fn read<DB: Db>(tracker: Tracker<DB>, history: &History) -> Vec<StatusEvent> {
    let (mut all, mut listed, mut filter) = (Vec::new(), Vec::new(), Some(JobFilter::new().limit(25)));
    while let Some(unread) = filter {
        let page = tracker.raw_list(unread.clone()).await.unwrap();
        listed.extend(page.jobs.iter().map(|job| job.id));
        filter = page.next.map(|next| unread.after(next));
    }
    for job in 0..history.jobs.len() {
        let status = tracker.raw_status(job_id(job)).await.unwrap();
        assert_eq!(
            listed.iter().filter(|id| **id == job_id(job)).count(),
            status.iter().count(),
            "job {job}"
        );
        let Some(status) = status else { continue };
        let (state, runs, group) = (status.state.as_str(), status.runs as usize, status.group);
        let answer = status.answer.map(|answer| answer.get().parse().unwrap());
        all.push(StatusEvent::Stored { job, status: StoredJob { state, runs, answer, group } });
    }
    for (_, event) in &history.events {
        let Event::Status(StatusEvent::Grouped { group, id }) = *event else { continue };
        let Some(status) = tracker.group(id).await.unwrap() else { continue };
        let GroupStatus { total, waiting, running, retrying, succeeded, dead, discarded, cancelled, .. } =
            status;
        let counts = [waiting, running, retrying, succeeded, dead, discarded, cancelled];
        all.push(StatusEvent::StoredGroup {
            group,
            status: StoredGroup { state: status.state.as_str(), total, counts },
        });
    }
    all
}
