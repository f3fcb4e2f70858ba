//! A delivery before its run.

use crate::{
    backend::Delivery,
    observe::JobOutcome,
    worker::{
        backlog::redelivery::Admission, receive::PrefetchPermit, settle::context::DeliveryContext,
        shared::WorkerShared,
    },
};

/// A delivery that waits for its turn.
pub(super) struct Waiting {
    pub(super) queue: usize,
    /// The place of its handler in the registry, if it has one.
    pub(super) handler: Option<usize>,
    pub(super) delivery: Box<dyn Delivery>,
    pub(super) permit: PrefetchPermit,
    pub(super) admission: Admission,
}

impl Waiting {
    /// Whether the broker has taken it back. The scheduler drops it then, so this is where that is told.
    pub(super) fn is_lost(&self, shared: &WorkerShared) -> bool {
        let is_lost = self.delivery.is_lost();
        if is_lost {
            let job_type = &self.delivery.envelope().job_type;
            DeliveryContext::for_job_type(
                shared,
                &shared.settings.queues[self.queue],
                job_type,
                &*self.delivery,
            )
            .notify_dropped(&*self.delivery, JobOutcome::Lost);
        }
        is_lost
    }
}
