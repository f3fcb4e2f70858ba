//! The list of a program's derived job types.

use std::any::TypeId;

#[cfg(feature = "contract")]
use crate::job::payload_type;
use crate::{
    Place,
    job::{
        Job, JobType, NamedQueue, binding::Binding, concurrency::Concurrency, named_queues,
        priority::Priorities,
    },
};

#[cfg(feature = "by-name")]
pub(crate) mod by_name;

/// The record of a job type that `#[derive(Job)]` registers, so that workers can list all job types.
#[derive(Debug)]
pub struct JobRegistration {
    set: fn() -> TypeId,
    pub(crate) name: &'static str,
    pub(crate) aliases: &'static [&'static str],
    pub(crate) queues: fn() -> Vec<NamedQueue>,
    pub(crate) job_type: JobType,
    pub(crate) has_order_key: bool,
    pub(crate) concurrency: Option<Concurrency>,
    /// Returns the priorities of the job on the queue with this name.
    pub(crate) priorities: fn(&str) -> Priorities,
    pub(crate) bindings: &'static [Binding],
    pub(crate) place: Place,
    #[cfg(feature = "contract")]
    pub(crate) payload: payload_type::PayloadType,
    #[cfg(feature = "by-name")]
    pub(crate) reader: by_name::JobReader,
}

impl JobRegistration {
    /// Creates the registration of `J`, which is declared at `file` and `line`.
    pub const fn of<J: Job>(file: &'static str, line: u32) -> Self {
        JobRegistration {
            set: TypeId::of::<J::Queue>,
            name: J::NAME,
            aliases: J::ALIASES,
            queues: named_queues::<J>,
            job_type: JobType::of::<J>(),
            has_order_key: J::HAS_ORDER_KEY,
            concurrency: J::JOB_CONCURRENCY,
            priorities: Priorities::of::<J>,
            bindings: J::BINDINGS,
            place: Place { file, line },
            #[cfg(feature = "contract")]
            payload: payload_type::PayloadType::of::<J>(),
            #[cfg(feature = "by-name")]
            reader: by_name::JobReader::of::<J>(),
        }
    }

    /// Returns the first of the job's queues whose name `matches`.
    pub(crate) fn find_queue(&self, matches: impl Fn(&str) -> bool) -> Option<&'static str> {
        (self.queues)().into_iter().map(|(name, _)| name).find(|name| matches(name))
    }

    /// Returns the derived jobs in this program that belong to the queue set `set`.
    pub(crate) fn all(set: TypeId) -> impl Iterator<Item = &'static JobRegistration> {
        inventory::iter::<JobRegistration>().filter(move |job| (job.set)() == set)
    }

    /// Returns the derived jobs in this program that belong to any queue set except `set`.
    pub(crate) fn all_others(set: TypeId) -> impl Iterator<Item = &'static JobRegistration> {
        inventory::iter::<JobRegistration>().filter(move |job| (job.set)() != set)
    }
}

inventory::collect!(JobRegistration);
