//! The jobs of an enqueue without their type. Only this part of an enqueue is compiled for each job type.

use std::time::Duration;

use queuey_core::{EnqueueOptions, Envelope, Job, QueueSet};
use uuid::Uuid;

use crate::{
    Result,
    feature::unique::{
        options::{Unique, UniqueJob},
        request::UniqueEnqueue,
    },
    outbox::Outbox,
};

/// Jobs of one type.
pub(crate) trait AnyJobs<Q>: Sync {
    fn name(&self) -> &'static str;

    fn count(&self) -> usize;

    /// Serializes one of the jobs, and applies the options and the hooks.
    fn prepare<'o>(
        &self,
        index: usize,
        outbox: &'o Outbox<Q>,
        options: EnqueueOptions,
    ) -> Result<Prepared<'o>>;
}

/// A job that is ready for its insert.
pub(crate) struct Prepared<'o> {
    pub(super) job: Envelope,
    pub(super) delay: Duration,
    pub(super) unique: Option<UniqueEnqueue<'o>>,
}

impl Prepared<'_> {
    fn plain((job, delay): (Envelope, Duration)) -> Self {
        Prepared { job, delay, unique: None }
    }
}

/// A job with the unique key that its caller has chosen.
pub(crate) struct WithKey<'a, J>(pub(crate) &'a J, pub(crate) Unique);

impl<Q: QueueSet, J: Job> AnyJobs<Q> for &[J] {
    fn name(&self) -> &'static str {
        J::NAME
    }

    fn count(&self) -> usize {
        self.len()
    }

    fn prepare<'o>(
        &self,
        index: usize,
        outbox: &'o Outbox<Q>,
        options: EnqueueOptions,
    ) -> Result<Prepared<'o>> {
        let job = &self[index];
        // Outside an async function, the compiler generates no code for the other branch.
        if const { J::JOB_UNIQUE.is_some() } {
            outbox.prepare_unique(job, |envelope| Unique::by_rule(job, envelope), options)
        } else {
            Ok(Prepared::plain(options.into_unique_envelope(job, &outbox.hooks)?))
        }
    }
}

impl<Q: QueueSet, J: Job> AnyJobs<Q> for WithKey<'_, J> {
    fn name(&self) -> &'static str {
        J::NAME
    }

    fn count(&self) -> usize {
        1
    }

    fn prepare<'o>(&self, _: usize, outbox: &'o Outbox<Q>, options: EnqueueOptions) -> Result<Prepared<'o>> {
        outbox.prepare_unique(self.0, |_| self.1.clone(), options)
    }
}

/// Returns the result of an enqueue with one job.
pub(crate) fn only(mut added: Vec<UniqueJob>) -> UniqueJob {
    added.swap_remove(0)
}

pub(crate) fn only_id(added: Vec<UniqueJob>) -> Uuid {
    only(added).id()
}

pub(crate) fn ids(added: Vec<UniqueJob>) -> Vec<Uuid> {
    added.into_iter().map(UniqueJob::id).collect()
}
