//! The transaction that changes many jobs, counts them in their groups, and enqueues the follow-ups.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use queuey_core::{
    status::{GroupState, JobState},
    store::{Application, sql_millis as millis},
};
use uuid::Uuid;

use super::{
    Statuses,
    copies::Copies,
    groups,
    identity::{Identity, is_in_scope, owner_column, precedence},
    job_row::{Admission, Cause, Change, JobRow},
    jobs::{self, Existing},
    limits::Keys,
    sql::explain,
};
use crate::{
    Database, Error, Result,
    db::{
        LockWait, batcher,
        migration::Probe,
        now, transact,
        write::{Kept, Write, repeat_while_locked},
    },
    outbox::held,
};

/// Number of times that a transaction adds missing rows. A sweep may delete a row before it is locked.
const MAX_ADDITIONS: usize = 3;

/// A change of one job.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    /// Id of the job, or of its row if that is known.
    pub(crate) id: Uuid,
    pub(crate) target: Target,
    pub(crate) change: Change,
}

/// The row that a request changes.
#[derive(Debug, Clone)]
pub(crate) enum Target {
    /// The row with the request's id, if it exists.
    Row,
    /// That row, if the cancellations of this application apply to it.
    RowOf(Arc<Application>),
    /// The row of this job. It is created if it is missing, as for a scheduled job.
    Job(Arc<Identity>),
}

impl Request {
    pub(crate) fn new(job: Identity, change: Change) -> Self {
        Request { id: job.job_id, target: Target::Job(Arc::new(job)), change }
    }

    pub(crate) fn of_row(id: Uuid, change: Change) -> Self {
        Request { id, target: Target::Row, change }
    }

    pub(super) fn job(&self) -> Option<&Identity> {
        if let Target::Job(job) = &self.target { Some(job) } else { None }
    }

    /// Returns the scope that owns the row after this request has changed it.
    fn claimant(&self) -> Option<&str> {
        match (&self.target, &self.change) {
            (Target::Job(job), _) => job.scope.as_deref(),
            (Target::RowOf(application), Change::Cancel(Cause::Id, _)) => Some(&application.scope),
            _ => None,
        }
    }
}

impl batcher::Request for Request {
    type Reply = Option<Admission>;

    fn lane(&self) -> u8 {
        self.job().map_or(self.id.as_bytes()[15], Identity::lane)
    }

    fn shared_row(&self) -> Option<Uuid> {
        let job = self.job()?;
        job.limit.as_ref().map(|limited| limited.id.as_uuid()).or(job.group)
    }
}

/// The result of each request: see [`JobRow::apply`].
pub(crate) type Replies = Vec<Option<Admission>>;

/// Locked rows by their ids, each with the time.
type Locked = BTreeMap<Uuid, (JobRow, i64)>;

/// The settings of one transaction.
#[derive(Clone, Copy)]
pub(crate) struct Terms {
    pub(crate) has_tags: bool,
    pub(crate) retention: Duration,
    /// False in a transaction that may stay open, where the lock of a key would stop all its jobs. A job that such a
    /// transaction ends keeps its reservation until it arrives.
    pub(crate) locks_keys: bool,
}

impl<DB: Database> Statuses<DB> {
    /// Applies up to [`MAX_ROWS`](crate::db::MAX_ROWS) requests in their order.
    pub(crate) async fn apply(
        &self,
        requests: &[Request],
        wait: LockWait,
        kept: Option<&Kept<DB>>,
    ) -> Result<Replies> {
        let applying = || {
            transact!(Write::begin(&self.pool, wait, kept), |connection| {
                let has_tags = self.version.is_migrated::<DB>(connection).await?;
                apply_in::<DB>(
                    connection,
                    requests,
                    Terms { has_tags, retention: self.retention, locks_keys: true },
                )
                .await
            })
        };
        repeat_while_locked::<DB, _, _>(wait, applying).await.map_err(explain)
    }
}

/// Applies requests inside an open transaction.
pub(crate) async fn apply_in<DB: Database>(
    connection: &mut DB::Connection,
    requests: &[Request],
    terms: Terms,
) -> Result<Replies> {
    let (locked, ids) = lock_or_create::<DB>(connection, requests, terms.has_tags).await?;
    let mut copies = lock_marks::<DB>(connection, requests, (&locked, &ids), terms).await?;
    let mut keys = lock_keys::<DB>(connection, requests, (&locked, &ids), terms).await?;
    let reopened = requests.iter().zip(&ids).filter_map(|(request, id)| {
        let (row, _) = &locked[&(*id)?];
        row.group.filter(|_| row.needs_its_group(&request.change))
    });
    let mut cancelled = groups::lock::<DB>(connection, &Vec::from_iter(reopened)).await?;
    cancelled.retain(|(group, _)| group.status.state == GroupState::Cancelled);
    let mut rows = locked.clone();
    let apply = |(request, id): (&Request, &Option<Uuid>)| {
        let ((row, now), (before, _)) = (rows.get_mut(&(*id)?)?, &locked[&(*id)?]);
        row.is_cancelling |= row.needs_its_group(&request.change)
            && cancelled.iter().any(|(group, _)| row.group == Some(group.status.id));
        let spared = copies.spare(request, row);
        let change = spared.as_ref().unwrap_or(&request.change);
        let reply = keys.apply((row, request.job()), change, *now, millis(terms.retention));
        if let Some(scope) = request.claimant().filter(|_| row.owner.is_empty() && row != before) {
            row.owner = owner_column(scope);
        }
        reply
    };
    let replies = Vec::from_iter(requests.iter().zip(&ids).map(apply));
    let (mut changed, mut moves) = (Vec::new(), BTreeMap::<Uuid, Vec<(JobState, JobState)>>::new());
    for ((before, _), (row, _)) in locked.values().zip(rows.into_values()).filter(|(it, row)| it.0 != row.0) {
        if let Some(group) = row.group.filter(|_| row.state != before.state) {
            moves.entry(group).or_default().push((before.state, row.state));
        }
        changed.push(row);
    }
    jobs::put::<DB>(connection, terms.has_tags, &changed, Existing::Replace).await?;
    copies.finish::<DB>(connection).await?;
    if !keys.rows.is_empty() {
        let held = Vec::from_iter(requests.iter().filter_map(|request| match &request.change {
            Change::Hold(held) => keys.hold(request.job()?, held),
            _ => None,
        }));
        held::insert::<DB>(connection, &held).await?;
        Box::pin(keys.finish::<DB>(connection, false)).await?;
    }
    let groups = Vec::from_iter(moves.keys().copied());
    for (mut group, now) in groups::lock::<DB>(connection, &groups).await? {
        moves[&group.status.id].iter().for_each(|(from, to)| group.count(*from, *to));
        groups::advance::<DB>(connection, (group, now), terms.retention).await?;
    }
    Ok(replies)
}

/// Locks the marks of the rows that the requests may cancel.
async fn lock_marks<DB: Database>(
    connection: &mut DB::Connection,
    requests: &[Request],
    (locked, ids): (&Locked, &[Option<Uuid>]),
    terms: Terms,
) -> Result<Copies> {
    let ids =
        requests.iter().zip(ids).filter_map(|(it, id)| id.filter(|id| Copies::concern(it, &locked[id].0)));
    let ids = Vec::from_iter(ids);
    if ids.is_empty() || !terms.has_tags || !terms.locks_keys {
        return Ok(Copies::default());
    }
    Box::pin(Copies::lock::<DB>(connection, &ids)).await
}

/// Locks the keys that the requests may change. A start and a hold create theirs.
async fn lock_keys<DB: Database>(
    connection: &mut DB::Connection,
    requests: &[Request],
    (locked, ids): (&Locked, &[Option<Uuid>]),
    terms: Terms,
) -> Result<Keys> {
    let (mut needed, mut others) = (Vec::new(), BTreeSet::new());
    for (request, id) in requests.iter().zip(ids).filter(|_| terms.locks_keys) {
        let Some(id) = id else { continue };
        let limited = request.job().and_then(|job| job.limit.as_deref());
        needed.extend(limited.filter(|_| matches!(request.change, Change::Start { .. } | Change::Hold(_))));
        let enqueued = request.job().and_then(|job| job.enqueued_key);
        others.extend([locked[id].0.limit, enqueued, limited.map(|it| it.id)].into_iter().flatten());
    }
    match (others.is_empty(), terms.has_tags) {
        (true, _) => Ok(Keys::default()),
        (false, false) => Err(Error::NoTagTable),
        (false, true) => Box::pin(Keys::lock::<DB>(connection, &needed, others)).await,
    }
}

/// Creates the missing rows, and locks all rows that may change. Also returns the id of the row of each request.
async fn lock_or_create<DB: Database>(
    connection: &mut DB::Connection,
    requests: &[Request],
    has_tags: bool,
) -> Result<(Locked, Vec<Option<Uuid>>)> {
    let is_enqueue = |request: &Request| matches!(request.change, Change::Enqueue { .. });
    // A new id can have a spare row only if its first row is missing or has another owner.
    let mut spares = Vec::from_iter(requests.iter().map(|request| match request.job() {
        Some(job) if job.job_id.get_version_num() != 7 && request.change.seeks_row() => job.spare_ids(),
        _ => Vec::new(),
    }));
    let mut open = Vec::from_iter((0..requests.len()).filter(|index| !is_enqueue(&requests[*index])));
    let mut new = Vec::from_iter(requests.iter().filter_map(|request| match request.change {
        Change::Enqueue { delay } => Some((request.job()?, delay)),
        _ => None,
    }));
    let (mut locked, mut ids, mut surplus) = (Locked::new(), vec![None; requests.len()], Vec::new());
    for _ in 0..MAX_ADDITIONS {
        let wanted = Vec::from_iter(open.iter().flat_map(|&it| candidates(&requests[it], &spares[it])));
        let rows = jobs::lock::<DB>(connection, has_tags, &wanted).await?;
        locked.extend(rows.into_iter().map(|(row, now)| (row.id, (row, now))));
        let enqueued = BTreeSet::from_iter(new.iter().map(|(job, _)| job.job_id));
        open.retain(|&index| {
            ids[index] = locate(&requests[index], &spares[index], &locked, &mut surplus);
            let Some(job) = requests[index].job().filter(|_| ids[index].is_none()) else { return false };
            spares[index] = job.spare_ids();
            new.extend((!enqueued.contains(&job.job_id)).then_some((job, Some(0))));
            true
        });
        if !new.is_empty() {
            let probe = Probe { now: now::<DB>(connection).await?, has_tags };
            // Another worker may have created the same rows, so the rules apply only to rows that were read with a lock.
            jobs::add::<DB>(connection, probe, &std::mem::take(&mut new), None).await?;
        }
    }
    surplus.retain(|id| !ids.contains(&Some(*id)));
    if !surplus.is_empty() {
        DB::script(connection, &jobs::deletion::<DB>(has_tags, &surplus)).await?;
    }
    Ok((locked, ids))
}

/// Returns the ids under which a request may find its row.
fn candidates<'a>(request: &Request, spares: &'a [Uuid]) -> impl Iterator<Item = Uuid> + use<'a> {
    let first = request.job().map(|job| job.job_id).filter(|id| *id != request.id && !spares.is_empty());
    [request.id].into_iter().chain(first).chain(spares.iter().copied())
}

/// Returns the id of the row of a request, if that is locked. Adds further, untouched rows of its job to `surplus`.
fn locate(request: &Request, spares: &[Uuid], locked: &Locked, surplus: &mut Vec<Uuid>) -> Option<Uuid> {
    let mut rows = candidates(request, spares).filter_map(|id| Some(&locked.get(&id)?.0));
    let found = match &request.target {
        Target::Row => rows.next(),
        Target::RowOf(it) => {
            // A row without an owner may belong to the application without a scope, which has the same tags.
            let needs_owner =
                !it.scope.is_empty() && matches!(request.change, Change::Cancel(Cause::Tag { .. }, _));
            rows.filter(|row| !needs_owner || !row.owner.is_empty())
                .find(|row| is_in_scope(row, &it.scope) && it.queues.covers(&row.queue))
        }
        Target::Job(job) => {
            let owned = Vec::from_iter(rows.filter(|row| job.owns(row)));
            let best = owned.iter().copied().min_by_key(|row| precedence(row))?;
            surplus
                .extend(owned.iter().filter(|row| row.id != best.id && row.is_untouched()).map(|row| row.id));
            Some(best)
        }
    };
    found.map(|row| row.id)
}
