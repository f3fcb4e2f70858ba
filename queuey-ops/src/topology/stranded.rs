//! Finds jobs in queues that have the prefix of a release, and that the release would never consume.

use queuey_core::{QueueConfig, control::Problem, operate::Operate, store::SetIdentity};

use super::judge::count_delayed;
use crate::broker::management::QueueSeen;

/// A queue with waiting jobs that the release neither declares nor drains.
pub(crate) struct Stranded {
    pub(crate) queue: String,
    /// True if a former release or another program still runs the jobs.
    pub(crate) is_consumed: bool,
    pub(crate) problem: Problem,
}

/// Returns the queues of `listed` whose jobs the `known` queues leave behind. Skips a queue that can't be read.
pub(crate) async fn find_stranded(
    backend: &(impl Operate + ?Sized),
    known: &[QueueConfig],
    listed: &[QueueSeen],
) -> Vec<Stranded> {
    let mut stranded = Vec::new();
    for queue in
        listed.iter().filter(|queue| is_left_behind(queue, known, listed, &backend.dead_letter_queue("")))
    {
        // The counts of the management API are some seconds old.
        let Ok(level) = backend.level(&queue.name).await else { continue };
        let ready = level.ready;
        let is_consumed = level.consumers > 0;
        let delayed: u64 = count_delayed(listed, &queue.name).into_iter().flatten().sum();
        let advice = match (is_consumed, queue.shard_owner()) {
            (true, _) => {
                "another program consumes it; if that is the former release, keep it until the queue is empty"
            }
            (false, Some(_)) => "run the former release until the shard is empty",
            (false, None) => "name it in the `drains` of its successor, or move its jobs with `queue move`",
        };
        if ready + delayed > 0 {
            let facts = format!("this release never runs its {ready} ready and {delayed} delayed jobs");
            stranded.push(Stranded {
                queue: queue.name.clone(),
                is_consumed,
                problem: Problem::from(facts).hence(advice),
            });
        }
    }
    stranded
}

/// Returns `true` for a work queue with the prefix of a known queue, or its shard, unless it is known or drained.
fn is_left_behind(queue: &QueueSeen, known: &[QueueConfig], listed: &[QueueSeen], dead_suffix: &str) -> bool {
    let owner = queue.shard_owner().unwrap_or(&queue.name);
    // `drains` covers only the queue itself.
    let is_known = |config: &QueueConfig| config.name == owner || config.drains.as_ref() == Some(&queue.name);
    let mut names = known.iter().flat_map(|config| config.drains.iter().chain([&config.name]));
    // `acme.shop` and `acme.billing` may be two programs.
    SetIdentity::guess(owner).is_some_and(|own| names.any(|name| SetIdentity::guess(name) == Some(own)))
        && !known.iter().any(is_known)
        && listed.iter().any(|other| other.name.strip_suffix(dead_suffix) == Some(owner))
}
