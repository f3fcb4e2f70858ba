//! The jobs that have yet to end, according to the history.

use std::collections::BTreeSet;

use crate::{
    history::{Ending, Event, History, JobId, StatusEvent},
    scenario::Shape,
};

/// Returns the number of jobs that are running or have no end, and the time of the last event of a job or of
/// the end of the steps. A question may end unseen, so it counts only while it runs.
pub(super) fn open_jobs(history: &History, dead: &[JobId]) -> (usize, u64) {
    let (mut open, mut over) = (BTreeSet::new(), BTreeSet::from_iter(dead.iter().copied()));
    let (mut running, mut last_ms) = (0, 0);
    for (ms, event) in &history.events {
        match *event {
            Event::Enqueued { job, .. } if !matches!(history.jobs[job].shape, Shape::Question { .. }) => {
                open.insert(job);
            }
            Event::Started { .. } => running += 1,
            Event::Ended { job, ending, .. } => {
                running -= 1;
                let has_next = history.jobs.get(job + 1).is_some_and(|next| next.after == Some(job));
                open.extend((has_next && ending == Ending::Succeeded).then_some(job + 1));
                over.extend(matches!(ending, Ending::Succeeded | Ending::Discarded).then_some(job));
            }
            // The tracker discards the members of a cancelled group without a run.
            Event::Settled { job, outcome: "cancelled" | "discarded" | "expired", .. } => {
                _ = over.insert(job);
            }
            Event::Settled { .. } | Event::Status(StatusEvent::FollowedUp { .. }) | Event::Calm => {}
            _ => continue,
        }
        last_ms = *ms;
    }
    (open.difference(&over).count().max(running), last_ms)
}
