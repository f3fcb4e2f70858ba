//! One queue of a survey: the broker's counts together with the workers' reports. No I/O.

use queuey_core::{Pause, backend::now_ms};

use super::{
    figures::{Counts, Figures},
    logs::{Log, Logs},
};
use crate::{OutboxBacklog, QueueActivity, QueueWorkers, queue::ClearPause};

#[derive(Debug, Clone, Default)]
pub struct SurveyedQueue {
    /// The sum over the queue, its parts and its workers. It lacks the jobs in the outbox.
    pub total: Figures,
    /// The queue without its parts. `None` if the broker has only a part, or only the dead letters.
    pub own: Option<Figures>,
    /// Names and figures of the shards.
    pub shards: Vec<(String, Figures)>,
    pub intakes: Vec<(String, Figures)>,
    pub sources: Vec<(String, Figures)>,
    pub dead: Option<u64>,
    /// `None` without a survey of the database.
    pub outbox: Option<OutboxBacklog>,
    pub log: Log,
    /// Without a log that was read, all consumers count as silent.
    pub workers: QueueWorkers,
    pub activity: QueueActivity,
    /// The pause for all workers.
    pub pause: Option<Pause>,
    pub paused_since_ms: Option<u64>,
    /// The clear that has that pause, if any.
    pub(crate) clear: Option<ClearPause>,
}

impl SurveyedQueue {
    pub(super) fn new(name: &str, counts: Counts, logs: &Logs) -> Self {
        let workers = QueueWorkers::of(name, &logs.reports, counts.lasting_consumers);
        let mut total = counts.total();
        total.delayed = total.delayed.map(|delayed| delayed + workers.delayed);
        total.oldest_ms = total.oldest_ms.max(workers.oldest_waiting_ms);
        let mut queue = SurveyedQueue {
            total,
            own: counts.own,
            shards: counts.shards,
            intakes: counts.intakes,
            sources: counts.sources,
            dead: counts.dead,
            log: logs.of(name),
            workers,
            activity: QueueActivity::of(name, &logs.reports, now_ms()),
            ..SurveyedQueue::default()
        };
        if let Log::Read(log) = &queue.log
            && let Some(pause) = logs.read[log].pause_of(name)
            && pause.lasts(now_ms())
        {
            queue.pause = Some(pause.clone());
            queue.clear = ClearPause::read(pause, logs.read[log].clear_of(pause));
            queue.paused_since_ms = logs.read[log].paused_since_ms(name);
        }
        queue
    }

    /// Returns the names of the broker's queues whose ready messages count for the queue `name`.
    pub fn part_names(&self, name: &str) -> Vec<String> {
        let parts =
            self.shards.iter().chain(&self.intakes).chain(&self.sources).map(|(name, _)| name.clone());
        self.own.iter().map(|_| name.to_owned()).chain(parts).collect()
    }

    /// Returns the number of workers. `None` if the queue may have workers, and none of them has answered.
    pub fn worker_count(&self) -> Option<u64> {
        // A paused worker has no consumer, so a queue without consumers may have workers on an unread log.
        let has_none =
            self.own.as_ref().is_some_and(|own| own.consumers == Some(0)) && self.log != Log::Unread;
        (self.workers.answered > 0 || has_none).then_some(self.workers.answered)
    }

    /// Returns the number of consumers that haven't answered on the queue's control log. Zero unless that was read.
    pub fn silent_on_log(&self) -> u64 {
        if matches!(self.log, Log::Read(_)) { self.workers.silent } else { 0 }
    }

    /// Returns `true` if the queue has neither a worker nor a pause, and jobs are ready in a part without a consumer.
    pub fn lacks_worker(&self) -> bool {
        let parts = self.shards.iter().chain(&self.intakes).map(|(_, figures)| figures);
        let has_jobs = parts.chain(&self.own).any(|part| part.ready > Some(0) && part.consumers == Some(0));
        has_jobs && self.worker_count() == Some(0) && self.pause.is_none()
    }

    /// Returns `true` if the queue's jobs wait too long, and no pause explains that.
    pub fn is_behind(&self) -> bool {
        self.activity.is_behind() && self.pause.is_none()
    }
}
