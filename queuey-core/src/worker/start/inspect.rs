//! Shows the jobs that have yet to start to an inquiry, each with the reason for its wait.

use crate::{
    observe::StallReason,
    worker::{
        backlog::{blocks::Block, queues::Arrival, redelivery::PoisonRisk},
        inquiry::{Inquiry, Position},
        start::starter::Starter,
    },
};

impl Starter {
    pub(crate) fn show_waiting(&self, inquiry: &mut Inquiry) {
        let backlog = self.scheduler.backlog.entries().map(|entry| (entry, self.reason_of(&entry.arrival)));
        let suspects = self.suspects.iter().map(|(entry, _)| (entry, self.reason_of(&entry.arrival)));
        let claims = self.rates.claims.queues.values().flat_map(|claims| &claims.waiting);
        let claims = claims.map(|claim| (&claim.entry, ("permit", "it needs a permit of the shared rate")));
        for (entry, reason) in backlog.chain(suspects).chain(claims) {
            inquiry.findings.returned.remove(&entry.arrival.queue);
            let queue = &self.shared.settings.queues[entry.arrival.queue];
            let since = entry.arrival.overdue_at - queue.max_pending_time();
            inquiry.show(&*entry.item.job.delivery, queue.name, Position::waiting(since, reason));
        }
    }

    /// Returns the label and the words of the first rule that keeps a job from starting.
    fn reason_of(&self, job: &Arrival) -> (&'static str, &'static str) {
        let scheduler = &self.scheduler;
        match scheduler.backlog.blocks.get(job.queue) {
            _ if scheduler.backlog.is_paused(job.queue) => ("pause", "its queue is paused"),
            Some(Block::Rate(_) | Block::Permits) => ("rate", "the rate of its queue is used up"),
            Some(Block::Breaker(_)) => ("breaker", "its breaker is open"),
            Some(Block::NoLeader) => StallReason::NoLeader.label_and_detail(),
            Some(Block::Lease(reason)) => reason.label_and_detail(),
            None if job.poison_risk == PoisonRisk::Suspect => {
                ("isolation", "it may have crashed a worker, and has to run in isolation")
            }
            None if scheduler.is_isolating() => StallReason::Isolation.label_and_detail(),
            None if !scheduler.has_handler_slot(job) => {
                ("concurrency", "its handler is at its concurrency limit")
            }
            None if job.batching.is_some() && scheduler.slots.free(job.queue) > 0 => {
                ("batch", "its batch is still filling")
            }
            None if scheduler.slots.taken < scheduler.slots.total => {
                ("slot", "all slots of its queue are busy")
            }
            None => ("slot", "all slots of the worker are busy"),
        }
    }
}
