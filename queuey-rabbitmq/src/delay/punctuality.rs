//! The lateness that priorities cause in the delay levels of RabbitMQ 4.0 to 4.2.
//!
//! A quorum queue of those versions has two classes of priority, and delivers two urgent messages for each plain one. It also
//! expires only the message that it would deliver next. So a due job waits until jobs of the other class are due too.
//!
//! The option `punctual_delays` keeps all jobs in the plain class, by default on classic queues. Without it,
//! [`LateDelays`] reports the lateness.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tracing::warn;

use crate::{amqp::connection::LiveConnection, message::LevelExit};

/// Highest priority of the plain class.
pub(super) const MAX_PLAIN_PRIORITY: u8 = 4;

/// Lateness from which a job is reported. It covers a busy broker, and its rounding to seconds.
const MIN_LATENESS_MS: u64 = 5_000;

/// Time for which health reports a late job.
const REPORT_TIME: Duration = Duration::from_secs(300);

/// Returns `true` if the priorities of a node's delay levels can make jobs late.
pub(crate) fn has_priority_classes(live: &LiveConnection) -> bool {
    live.node_version().is_some_and(|version| ((4, 0)..(4, 3)).contains(&version))
}

/// The jobs that have left the levels of each consumed queue.
#[derive(Default)]
pub(crate) struct LateDelays(Mutex<BTreeMap<String, Exits>>);

#[derive(Default)]
struct Exits {
    /// Latest due time of the jobs of each class, in milliseconds since the Unix epoch.
    plain_due_ms: u64,
    urgent_due_ms: u64,
    /// Time at which the latest late job was received.
    late_at: Option<Instant>,
}

impl LateDelays {
    /// Notes a received job, and warns of the first late one. Its time before `connected_ms` doesn't count, because the
    /// broker may have been down.
    pub(crate) fn note(&self, queue: &str, job: LevelExit, connected_ms: u64) {
        let mut queues = self.0.lock();
        let exits = queues.entry(queue.to_owned()).or_default();
        if !exits.add(job, connected_ms) {
            return;
        }
        let was_reported = exits.is_reported();
        exits.late_at = Some(Instant::now());
        drop(queues);
        if !was_reported {
            let late = Duration::from_secs(job.left_ms.saturating_sub(job.due_ms) / 1_000);
            warn!(queue, ?late, "{}", describe(queue));
        }
    }

    /// Returns each queue that has recently had a late job, with the cause and the remedy.
    pub(crate) fn all(&self) -> Vec<(String, String)> {
        let queues = self.0.lock();
        let late = queues.iter().filter(|(_, exits)| exits.is_reported());
        late.map(|(queue, _)| (queue.clone(), describe(queue))).collect()
    }
}

impl Exits {
    /// Returns `true` if the job is late, and a job of the other class with a later due time has preceded it.
    fn add(&mut self, job: LevelExit, connected_ms: u64) -> bool {
        let is_urgent = job.priority > MAX_PLAIN_PRIORITY;
        let other_due_ms = if is_urgent { self.plain_due_ms } else { self.urgent_due_ms };
        let own_due_ms = if is_urgent { &mut self.urgent_due_ms } else { &mut self.plain_due_ms };
        *own_due_ms = job.due_ms.max(*own_due_ms);
        let late_ms = job.left_ms.saturating_sub(job.due_ms.max(connected_ms));
        late_ms >= MIN_LATENESS_MS && other_due_ms > job.due_ms
    }

    fn is_reported(&self) -> bool {
        self.late_at.is_some_and(|at| at.elapsed() < REPORT_TIME)
    }
}

fn describe(queue: &str) -> String {
    format!(
        "retries and delayed jobs of queue `{queue}` are late, because RabbitMQ 4.0 to 4.2 lets deferred and urgent jobs hold them up: set `punctual_delays(true)` in all workers and producers, or upgrade to RabbitMQ 4.3"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the verdict on the last of these jobs. Each has a priority, and the seconds of its due time and its exit.
    fn is_last_late(connected: u64, jobs: &[(u8, u64, u64)]) -> bool {
        let mut exits = Exits::default();
        let mut is_late = false;
        for &(priority, due, left) in jobs {
            let job = LevelExit { priority, due_ms: due * 1_000, left_ms: left * 1_000 };
            is_late = exits.add(job, connected * 1_000);
        }
        is_late
    }

    #[test]
    fn only_a_late_job_behind_a_later_one_of_the_other_class_is_reported() {
        assert!(is_last_late(0, &[(10, 20, 20), (0, 10, 20)]));
        assert!(is_last_late(0, &[(4, 20, 20), (5, 10, 20)]));
        assert!(!is_last_late(0, &[(10, 12, 12), (0, 10, 12)]));
        assert!(!is_last_late(0, &[(4, 20, 20), (0, 10, 20)]));
        assert!(!is_last_late(0, &[(10, 9, 20), (0, 10, 20)]));
    }

    #[test]
    fn jobs_that_were_due_while_the_broker_was_down_are_not_reported() {
        assert!(!is_last_late(60, &[(10, 20, 58), (0, 10, 61)]));
        assert!(is_last_late(60, &[(10, 70, 70), (0, 10, 70)]));
    }
}
