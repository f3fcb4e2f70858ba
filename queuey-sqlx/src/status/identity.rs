//! The rows that belong to a tracked job, by the rule of [`owner`](crate::once::owner). Pure.

use queuey_core::{
    Envelope, Job, QueueSet,
    store::{Application, KeyLimit, QueueNames, Tracking, group_of},
};
use uuid::Uuid;

use super::job_row::JobRow;
use crate::{
    db::{json::to_ascii, storable},
    once::owner::Owner,
    outbox::held::{KeyId, Line, line_of},
};

/// Metadata entry of a tracked job with the scope of its outbox. A worker may know no scope.
pub(crate) const SCOPE_METADATA: &str = "queuey.scope";

const MAX_NAME_CHARACTERS: usize = 1_000;

/// Largest difference between the time in an id and the creation of its row, for which the id orders a list.
const MAX_ID_AGE_MS: u64 = 60_000;

/// Returns the column `owner` of the rows of a scope. The column is empty until a program that knows its scope has
/// created or changed the row.
pub(crate) fn owner_column(scope: &str) -> String {
    format!("={scope}")
}

/// Returns `true` unless another scope owns the row.
pub(crate) fn is_in_scope(row: &JobRow, scope: &str) -> bool {
    row.owner.strip_prefix('=').is_none_or(|owner| owner == scope)
}

/// The key of a job with a concurrency, in its scope.
#[derive(Debug, Clone)]
pub(crate) struct Limited {
    pub(crate) id: KeyId,
    pub(crate) scope: String,
    pub(crate) limit: KeyLimit,
    /// The job's line within the key. Zero for a key without a job.
    pub(crate) line: Line,
}

impl Limited {
    pub(crate) fn new(scope: Option<&str>, limit: KeyLimit, job: Option<&Envelope>) -> Self {
        let scope = scope.unwrap_or_default().to_owned();
        Limited { id: KeyId::new(&scope, &limit), scope, limit, line: job.map_or(0, line_of) }
    }
}

/// A tracked job, as its status knows it.
#[derive(Debug, Clone)]
pub(crate) struct Identity {
    pub(crate) job_id: Uuid,
    /// The group of a member or a follow-up.
    pub(super) group: Option<Uuid>,
    pub(super) job_type: String,
    /// Further names of the job type.
    aliases: Vec<&'static str>,
    queue: String,
    set: QueueNames,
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
    /// True if a worker has spent a permit on the job.
    pub(crate) has_rate: bool,
    /// True if the message is a retry or a deferral.
    pub(super) has_run: bool,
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
            set: QueueNames::UNKNOWN,
            scope: scope.map(str::to_owned),
            tags: job.tags().map(str::to_owned).collect(),
            enqueued_at_ms: job.enqueued_at_ms,
            enqueued_key: job.key_limit().map(|limit| KeyId::new(scope.unwrap_or_default(), &limit)),
            limit: None,
            keeps_reservation: true,
            has_rate: false,
            has_run: job.attempt > 1 || job.deferrals > 0,
        }
    }

    /// Returns the scope of a job's outbox, or otherwise `scope`.
    pub(crate) fn scope_of<'a>(job: &'a Envelope, scope: Option<&'a str>) -> Option<&'a str> {
        job.metadata.get(SCOPE_METADATA).map(String::as_str).or(scope)
    }

    /// Describes a job in a worker. A later job of a chain has no `tracking`.
    pub(crate) fn in_worker(job: &Envelope, application: &Application, tracking: Option<&Tracking>) -> Self {
        let names = tracking.into_iter().flat_map(Tracking::job_names);
        let aliases = names.filter(|name| *name != job.job_type).collect();
        let has_rate = tracking.is_some_and(Tracking::has_rate);
        Identity { aliases, set: application.queues, has_rate, ..Self::new(job, Some(&application.scope)) }
    }

    /// Describes a job in a program that knows its type and its scope.
    pub(crate) fn typed<J: Job>(job: &Envelope, scope: &str) -> Self {
        Identity {
            aliases: J::ALIASES.to_vec(),
            set: QueueNames::of::<J::Queue>(),
            ..Self::new(job, Some(scope))
        }
    }

    /// Returns the lane of the job's requests. The jobs of a key share one, because two lanes would wait for each other.
    pub(crate) fn lane(&self) -> u8 {
        let key = self.limit.as_ref().map(|limited| limited.id).or(self.enqueued_key);
        key.map_or(self.job_id.as_bytes()[15], KeyId::lane)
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
        self.names().any(|name| name == row.job_type) && self.owner().owns(&row.queue)
    }

    /// Returns `true` if a row under one of the job's ids is the job's status.
    pub(crate) fn owns(&self, row: &JobRow) -> bool {
        (row.group.is_some() && row.group == self.group)
            || (self.resembles(row) && self.scope.as_ref().is_none_or(|scope| is_in_scope(row, scope)))
    }

    /// Returns the id of the spare row that this job creates.
    pub(crate) fn spare_id(&self) -> Uuid {
        self.spare_id_of(self.scope.as_deref(), self.owner(), &self.job_type)
    }

    /// Returns the ids of the spare rows that any release may have created for this job.
    pub(crate) fn spare_ids(&self) -> Vec<Uuid> {
        let mut ids = Vec::new();
        for queue in self.owner().queues().lines() {
            for name in self.names() {
                let id = |scope| self.spare_id_of(scope, Owner { queue, set: self.set }, name);
                ids.extend([id(self.scope.as_deref()), id(None)]);
            }
        }
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Returns the row of the waiting job under one of its ids. `delay` is `None` for a later job of a chain.
    pub(crate) fn new_row(&self, id: Uuid, group: Option<Uuid>, delay: Option<i64>, now: i64) -> JobRow {
        let tags = (!self.tags.is_empty()).then(|| to_ascii(serde_json::json!(self.tags).to_string()));
        JobRow {
            job_id: (!orders_by_time(id, now)).then_some(self.job_id),
            owner: self.scope.as_deref().map(owner_column).unwrap_or_default(),
            job_type: self.job_type.clone(),
            queue: self.queue.clone(),
            tags: tags.unwrap_or_default(),
            limit: self.enqueued_key,
            ..JobRow::waiting(id, group, delay, now)
        }
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        [&*self.job_type].into_iter().chain(self.aliases.iter().copied())
    }

    fn owner(&self) -> Owner<'_> {
        Owner { queue: &self.queue, set: self.set }
    }

    fn spare_id_of(&self, scope: Option<&str>, owner: Owner<'_>, job_type: &str) -> Uuid {
        let name =
            format!("{}\0{}\0{job_type}", scope.map(owner_column).unwrap_or_default(), owner.set_name());
        Uuid::new_v5(&self.job_id, name.as_bytes())
    }
}

/// Returns the key by which a job prefers one of several rows that it owns. It gets a second row when the row of
/// another owner has expired, or when only its worker knows its scope.
pub(crate) fn precedence(row: &JobRow) -> (Option<i64>, Uuid) {
    (row.is_untouched().then_some(row.updated_at), row.id)
}

/// Returns `true` if an id starts with about this time.
pub(crate) fn orders_by_time(id: Uuid, now: i64) -> bool {
    id.get_version_num() == 7 && (id.as_u64_pair().0 >> 16).abs_diff(now.unsigned_abs()) <= MAX_ID_AGE_MS
}

/// Returns the place in lists of a row that is created now. Places sort like the ids that start with a time.
pub(crate) fn place(id: Uuid, now: i64) -> Uuid {
    match orders_by_time(id, now) {
        true => id,
        false => Uuid::from_u128(u128::from(now.unsigned_abs()) << 80 | id.as_u128() & (u128::MAX >> 48)),
    }
}

/// Returns a place above all ids that start with the time of their creation.
pub(crate) fn end_of_timed_ids(now: i64) -> Uuid {
    place(Uuid::nil(), now + 3_600_000)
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
