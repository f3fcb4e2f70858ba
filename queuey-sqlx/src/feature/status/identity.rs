//! The rows that belong to a tracked job, by the rule of [`owner`](crate::table::owner). Pure.

use std::sync::OnceLock;

use queuey_core::{
    Envelope, Job, QueueSet,
    store::SCOPE_METADATA,
    store::{Application, KeyLimit, SetIdentity, Tracking, group_of, held_priority},
};
use uuid::Uuid;

use crate::{
    database::text::storable,
    table::{
        jobs::{
            job_row::{JobRow, spare_row_id},
            plain::DeclaredNames,
        },
        key_id::{KeyId, Line, line_of},
        limits::ScopedKey,
        owner::Owner,
        time::orders_by_time,
    },
};

const MAX_NAME_CHARACTERS: usize = 1_000;

/// Returns `true` unless another scope owns the row.
pub(crate) fn is_in_scope(row: &JobRow, scope: &str) -> bool {
    row.scope.as_ref().is_none_or(|owner| owner == scope)
}

/// The key of a job with a concurrency, and the job's line within that key.
#[derive(Debug, Clone)]
pub(crate) struct Limited {
    pub(crate) key: ScopedKey,
    pub(crate) line: Line,
    pub(crate) priority: u8,
}

impl Limited {
    pub(crate) fn new(scope: Option<&str>, limit: KeyLimit, job: &Envelope) -> Self {
        Limited { key: ScopedKey::new(scope, limit), line: line_of(job), priority: held_priority(job) }
    }
}

/// A tracked job, as its status knows it.
#[derive(Debug, Clone)]
pub(crate) struct Identity {
    pub(crate) job_id: Uuid,
    /// The group of a member or a follow-up.
    pub(crate) group: Option<Uuid>,
    pub(crate) job_type: String,
    /// Further names of the job type.
    aliases: Vec<&'static str>,
    queue: String,
    set: SetIdentity,
    /// `None` if the scope is unknown, as in a producer.
    pub(crate) scope: Option<String>,
    pub(crate) tags: Vec<String>,
    /// Time of the enqueue by the producer's clock, with which the cancellation of a tag compares.
    pub(crate) enqueued_at_ms: u64,
    /// The key in the job's message, if it has one.
    pub(crate) enqueued_key: Option<KeyId>,
    /// The key under which a worker starts the job. `None` for a job without a concurrency, and before its start.
    pub(crate) limit: Option<Box<Limited>>,
    /// False if a deferral before the start says nothing about the next job of the key.
    pub(crate) keeps_reservation: bool,
    pub(crate) takes_signals: bool,
    /// True if the job has ever deferred itself.
    pub(crate) has_deferred: bool,
    /// Is set once a transaction has recorded the start of this delivery, even if its commit then fails.
    pub(crate) recorded: OnceLock<()>,
    /// True if the message is a retry or a deferral.
    pub(crate) has_run: bool,
    /// `None` unless the job is [plain](Self::is_plain).
    pub(crate) plain: Option<DeclaredNames>,
}

impl Identity {
    /// Describes a job outside a worker. `scope` applies unless the job has its own.
    pub(crate) fn new(job: &Envelope, scope: Option<&str>) -> Self {
        let scope = Self::scope_of(job, scope);
        Identity {
            job_id: job.job_id,
            group: group_of(job),
            job_type: storable(&job.job_type, MAX_NAME_CHARACTERS),
            aliases: Vec::new(),
            queue: storable(&job.queue, MAX_NAME_CHARACTERS),
            set: SetIdentity::UNKNOWN,
            scope: scope.map(str::to_owned),
            tags: job.tags().map(str::to_owned).collect(),
            enqueued_at_ms: job.enqueued_at_ms,
            enqueued_key: job.key_limit().map(|limit| KeyId::new(scope.unwrap_or_default(), &limit)),
            limit: None,
            keeps_reservation: true,
            takes_signals: job.takes_signals(),
            has_deferred: job.deferrals > 0,
            recorded: OnceLock::new(),
            plain: None,
            has_run: job.attempt > 1 || job.deferrals > 0,
        }
    }

    /// Returns the scope of a job's outbox, or otherwise `scope`.
    pub(crate) fn scope_of<'a>(job: &'a Envelope, scope: Option<&'a str>) -> Option<&'a str> {
        job.metadata.get(SCOPE_METADATA).map(String::as_str).or(scope)
    }

    /// Describes a job that a program with this queue set enqueues.
    pub(crate) fn in_set(job: &Envelope, scope: Option<&str>, set: SetIdentity) -> Self {
        Identity { set, ..Self::new(job, scope) }
    }

    /// Describes a job in a worker. A later job of a chain has no `tracking`.
    pub(crate) fn in_worker(job: &Envelope, application: &Application, tracking: Option<&Tracking>) -> Self {
        let names = tracking.into_iter().flat_map(Tracking::job_names);
        let aliases = names.filter(|name| *name != job.job_type).collect();
        let takes_signals = job.takes_signals() || tracking.is_some_and(Tracking::takes_signals);
        Identity { aliases, takes_signals, ..Self::in_set(job, Some(&application.scope), application.queues) }
    }

    /// Describes a job that asks to start, with the limit that its worker applies.
    pub(crate) fn starting(message: &Envelope, application: &Application, tracking: &Tracking) -> Self {
        let mut job = Self::in_worker(message, application, Some(tracking));
        job.limit = tracking
            .key_limit(message)
            .map(|limit| Box::new(Limited::new(job.scope.as_deref(), limit, message)));
        job
    }

    /// Describes a job in a program that knows its type and its scope.
    pub(crate) fn typed<J: Job>(job: &Envelope, scope: &str) -> Self {
        Identity {
            aliases: J::ALIASES.to_vec(),
            ..Self::in_set(job, Some(scope), SetIdentity::of::<J::Queue>())
        }
    }

    /// Returns `true` if the job has these names, and its changes concern only the row with its id.
    pub(crate) fn is_plain(&self, names: &DeclaredNames) -> bool {
        let has_names = self.job_type == names.job_type
            && self.queue == names.queue
            && self.scope.as_deref() == Some(&*names.scope);
        let has_key = self.limit.is_some() || self.enqueued_key.is_some();
        has_names && !has_key && self.group.is_none() && self.job_id.get_version_num() == 7
    }

    /// Returns the id of the key in [`limit`](Self::limit).
    pub(crate) fn start_key(&self) -> Option<KeyId> {
        self.limit.as_ref().map(|limited| limited.key.id)
    }

    /// Returns the job with this id that is otherwise the same.
    pub(crate) fn with_id(&self, job_id: Uuid) -> Self {
        Identity { job_id, ..self.clone() }
    }

    /// Describes the job of type `J` that a reader asks for, once for each of the type's queues.
    pub(crate) fn of_type<J: Job>(job_id: Uuid, scope: &str) -> Vec<Self> {
        let on_queue = |queue: &J::Queue| {
            Self::typed::<J>(&Envelope::raw(J::NAME, queue.name(), Box::default()), scope).with_id(job_id)
        };
        [J::QUEUE].iter().chain(J::OTHER_QUEUES).map(on_queue).collect()
    }

    /// Returns `true` if a row under one of the job's ids has its type and its queue set.
    pub(crate) fn resembles(&self, row: &JobRow) -> bool {
        self.has_type_of(row) && self.owner().owns(&row.queue, &row.queue_set)
    }

    /// Returns `true` if a row under one of the job's ids is the job's status.
    pub(crate) fn owns(&self, row: &JobRow) -> bool {
        (row.group.is_some() && row.group == self.group) || (self.resembles(row) && self.has_scope_of(row))
    }

    /// Returns `true` if a row may be the status of a job whose set is unknown, and whose queue has been renamed.
    pub(crate) fn may_own(&self, row: &JobRow) -> bool {
        let may_have_set = !self.set.is_known() && SetIdentity::may_have(&row.queue_set, &self.queue);
        may_have_set && self.has_type_of(row) && self.has_scope_of(row)
    }

    /// Adds the facts to the job's row that its enqueue didn't know, or that a deploy has changed.
    pub(crate) fn complete(&self, row: &mut JobRow) {
        if self.set.is_newer_than(&row.queue_set) {
            row.queue_set = self.set.record();
        }
        row.takes_signals |= self.takes_signals;
    }

    /// Returns the id of the spare row that this job creates.
    pub(crate) fn spare_id(&self) -> Uuid {
        spare_row_id(self.job_id, self.scope.as_deref(), self.owner().set_name(), &self.job_type)
    }

    /// Returns the ids of the spare rows that any release may have created for this job.
    pub(crate) fn spare_ids(&self) -> Vec<Uuid> {
        let queues = self.owner().queues();
        let mut set_names =
            Vec::from_iter(queues.lines().map(|queue| Owner { queue, set: self.set }.set_name()));
        for prefix in self.set.prefixes() {
            set_names.push(prefix);
        }
        set_names.sort_unstable();
        set_names.dedup();
        let mut ids = Vec::new();
        for set_name in set_names {
            for name in self.names() {
                let id = |scope| spare_row_id(self.job_id, scope, set_name, name);
                ids.extend([id(self.scope.as_deref()), id(None)]);
            }
        }
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Returns the row of the waiting job under one of its ids. `delay` is `None` for a later job of a chain.
    pub(crate) fn new_row(&self, id: Uuid, group: Option<Uuid>, delay: Option<i64>, now: i64) -> JobRow {
        JobRow {
            job_id: (!orders_by_time(id, now)).then_some(self.job_id),
            scope: self.scope.clone(),
            job_type: self.job_type.clone(),
            queue: self.queue.clone(),
            queue_set: self.set.record(),
            takes_signals: self.takes_signals,
            tags: self.tags.clone(),
            limit: self.enqueued_key,
            ..JobRow::waiting(id, group, delay, now)
        }
    }

    fn has_type_of(&self, row: &JobRow) -> bool {
        self.names().any(|name| name == row.job_type)
    }

    fn has_scope_of(&self, row: &JobRow) -> bool {
        self.scope.as_ref().is_none_or(|scope| is_in_scope(row, scope))
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        [&*self.job_type].into_iter().chain(self.aliases.iter().copied())
    }

    fn owner(&self) -> Owner<'_> {
        Owner { queue: &self.queue, set: self.set }
    }
}

/// Returns the key by which a job prefers one of several rows that it owns. It gets a second row when the row of
/// another owner has expired, or when only its worker knows its scope.
pub(crate) fn precedence(row: &JobRow) -> (Option<i64>, Uuid) {
    (row.is_untouched().then_some(row.updated_at), row.id)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(job_type: &str, queue: &str, scope: Option<&str>) -> Identity {
        let mut job = Envelope::raw(job_type, queue, Box::default());
        job.job_id = Uuid::from_u128(7);
        Identity::new(&job, scope)
    }

    #[test]
    fn a_row_belongs_to_a_job_unless_a_known_part_of_the_identity_differs() {
        let row = |job: Identity| job.new_row(job.job_id, None, None, 0);
        let own = job("export", "shop.work", Some(""));
        for (other, is_owned) in [
            (job("export", "shop.gone", Some("")), true),
            (job("export", "shop.work", None), true),
            (job("export", "shop.work", Some("staging")), false),
            (job("export", "billing.work", Some("")), false),
            (job("export", "shop.eu.work", Some("")), false),
            (job("import", "shop.work", Some("")), false),
        ] {
            assert_eq!((own.owns(&row(other.clone())), other.owns(&row(own.clone()))), (is_owned, is_owned));
            assert_eq!(own.spare_ids().contains(&other.spare_id()), is_owned, "{other:?}");
        }
        assert!(!job("export", "mails", None).owns(&row(job("export", "reports", None))));
    }

    #[test]
    fn stored_ids_never_change() {
        assert_eq!(
            job("export", "shop.work", Some("eu")).spare_id().to_string(),
            "7a4b14a4-d9cc-5bb7-bd86-d33104483e7d"
        );
    }
}
