//! Finds delay levels that keep their due jobs. The broker's process that forwards them can end without any other sign.
//!
//! Such jobs are neither ready nor unacknowledged, so only the difference to the level's total shows them.

use futures_util::{StreamExt, stream};
use queuey_core::{backend::shell_word, control::Problem};
use queuey_syntax::auxiliary::Auxiliary;

use super::management::{LevelSample, Management, QueueSeen};

/// Number of the latest samples, five seconds apart, in which a level must have kept its due jobs.
const STUCK_SAMPLES: usize = 7;

const MAX_CONCURRENT_REQUESTS: usize = 8;

/// The levels of one queue that keep due jobs.
#[derive(Debug)]
pub(crate) struct StuckLevels {
    pub(crate) queue: String,
    pub(crate) jobs: u64,
    levels: Vec<String>,
    /// The nodes that lead those levels.
    nodes: Vec<String>,
    has_queue: bool,
}

/// Checks the levels among `listed` whose queue `selects` accepts.
pub(crate) async fn find_stuck_levels(
    api: &Management,
    listed: &[QueueSeen],
    selects: impl Fn(&str) -> bool,
) -> Vec<StuckLevels> {
    let mut suspects = Vec::new();
    for level in listed.iter().filter(|level| level.delayed_in_place() > Some(0)) {
        if let Some((queue, Auxiliary::Level(_) | Auxiliary::KeyedLevel)) = Auxiliary::parse(&level.name)
            && selects(queue)
        {
            suspects.push((queue, level));
        }
    }
    let requests = Vec::from_iter(suspects.iter().map(|(_, level)| api.level_samples(&level.name)));
    let histories: Vec<_> = stream::iter(requests).buffered(MAX_CONCURRENT_REQUESTS).collect().await;
    let mut found: Vec<StuckLevels> = Vec::new();
    for ((queue, level), history) in suspects.into_iter().zip(histories) {
        let Some(jobs) = history.ok().as_deref().and_then(count_stuck) else { continue };
        let index = found.iter().position(|stuck| stuck.queue == queue).unwrap_or_else(|| {
            let has_queue = listed.iter().any(|seen| seen.name == queue);
            found.push(StuckLevels {
                queue: queue.to_owned(),
                jobs: 0,
                levels: Vec::new(),
                nodes: Vec::new(),
                has_queue,
            });
            found.len() - 1
        });
        let stuck = &mut found[index];
        stuck.jobs += jobs;
        stuck.levels.push(level.name.clone());
        let node = level.placement.node.as_str().map(str::to_owned);
        stuck.nodes.extend(node.filter(|node| !stuck.nodes.contains(node)));
    }
    found
}

/// Returns the latest number of due jobs, if it has been positive in all late samples, and has never fallen. Returns `None`
/// for a level that keeps forwarding jobs, but more slowly than they become due.
fn count_stuck(oldest_first: &[LevelSample]) -> Option<u64> {
    let late = oldest_first.last_chunk::<STUCK_SAMPLES>()?;
    let [earlier @ .., latest] = late;
    let keeps_due_jobs = late[0].due > 0 && late.is_sorted_by_key(|sample| sample.due);
    // The broker samples publishes and lengths seconds apart, so one rise proves nothing. The latest sample may lack either.
    let is_forwarding = earlier.is_sorted_by(|one, next| one.departed < next.departed);
    (keeps_due_jobs && !is_forwarding).then_some(latest.due)
}

impl StuckLevels {
    pub(crate) fn describe(&self) -> Problem {
        let StuckLevels { queue, jobs, levels, nodes, has_queue } = self;
        let levels = Vec::from_iter(levels.iter().map(|name| format!("`{name}`"))).join(", ");
        let facts = format!(
            "the broker doesn't forward the due jobs of `{queue}` (jobs: {jobs}), which stay in {levels}"
        );
        if !has_queue {
            return Problem::from(facts)
                .advise("their queue is missing: declare it again, and then run or move its jobs");
        }
        let restart = |node: &String| {
            let node = shell_word(node);
            format!("`rabbitmqctl -n {node} stop_app && rabbitmqctl -n {node} start_app`")
        };
        let commands = Vec::from_iter(nodes.iter().map(restart)).join(", and then ");
        Problem::from(facts).advise(format!(
            "if a length limit keeps the queue full, drain it; otherwise restart the node with {commands}, or ask the \
             broker's provider to do that. The jobs are kept"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_is_stuck_only_if_its_due_jobs_never_became_fewer() {
        for (samples, stuck) in [
            (vec![0, 0, 1, 1, 1, 4, 4, 4, 9], Some(9)),
            (vec![0, 0, 0, 1, 1, 4, 4, 4, 9], None),
            (vec![5, 5, 8, 3, 6, 6, 9], None),
            (vec![5, 5], None),
        ] {
            let samples = Vec::from_iter(samples.into_iter().map(|due| LevelSample { due, departed: 0 }));
            assert_eq!(count_stuck(&samples), stuck, "{samples:?}");
        }
    }

    #[test]
    fn a_level_that_falls_behind_is_not_stuck() {
        for (case, departed, stuck) in [
            ("a slow level", [33, 50, 62, 69, 89, 96, 96], None),
            ("a slow level without publishes", [-900, -880, -850, -840, -810, -790, -790], None),
            ("the latest length is late", [-39, -39, -39, -39, -39, -39, 60], Some(70)),
            ("the publishes come in bursts", [0, 40, 0, 10, 80, 90, 95], Some(70)),
            ("another level forwards jobs", [-10, -20, -30, -40, -50, -60, -70], Some(70)),
        ] {
            let samples =
                (1..).zip(departed).map(|(step, departed)| LevelSample { due: step * 10, departed });
            assert_eq!(count_stuck(&Vec::from_iter(samples)), stuck, "{case}");
        }
    }
}
