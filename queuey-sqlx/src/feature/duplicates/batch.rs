//! The transaction that takes, renews and releases the claims of many jobs, and changes their marks and unique keys.

use std::{sync::Arc, time::Duration};

use queuey_core::BoxFuture;
use uuid::Uuid;

use crate::{
    Result,
    database::{
        Transaction,
        batcher::{RUNS, Request, STARTS, Storage, Written},
        records::malformed,
    },
    feature::merging::Merges,
    table::{
        clock::DatabaseClock,
        once::{
            claim_script::ClaimScript,
            claims,
            claims::{Holders, MarkDetails, OwnRow, names_of},
            effects,
            effects::EndedEffect,
            names::RowName,
            unique_keys::{KeyChange, KeyLocks},
        },
        owner::KeyOwner,
    },
};

/// Number of inserts of a row that has expired, or that vanishes before it is read.
const MAX_INSERTS: usize = 3;

/// The steps of one job. Those on its claim are left out if its unique key is locked.
#[derive(Default)]
pub(crate) struct ClaimRequest {
    pub(crate) key_change: Option<KeyChange>,
    pub(crate) claim: Option<(Action, Arc<Contender>)>,
    /// The marks that the contender writes, unless they exist.
    pub(crate) marks: Option<Marks>,
    /// The marks of the job's effect, which are shortened even if its key is locked.
    pub(crate) effect: Option<EndedEffect>,
    /// The rows to read once the claim is taken.
    pub(crate) reads: Vec<RowName>,
    /// True once the claim is known to be taken. Until then, a release must stay behind the take.
    pub(crate) is_of_run: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Take,
    Renew,
    Release,
}

/// One delivery's try to run its job.
pub(crate) struct Contender {
    /// The rows of the claim, one for each name of the job's type.
    pub(crate) names: Vec<RowName>,
    /// Random value that distinguishes contenders with the same job id.
    pub(crate) token: Uuid,
    pub(crate) job_id: Uuid,
    pub(crate) lease: Duration,
}

#[derive(Clone)]
pub(crate) struct Marks {
    /// The rows, each with the name of the job's type.
    pub(crate) rows: Vec<(RowName, &'static str)>,
    pub(crate) scope: Arc<str>,
    pub(crate) owner: Arc<KeyOwner>,
    pub(crate) retention: Duration,
}

pub(crate) struct ClaimReply {
    /// True if an open transaction has locked the job's unique key.
    pub(crate) is_key_locked: bool,
    /// True if all rows of the claim were taken, or are still held.
    pub(crate) has_claim: bool,
    /// The rows that were read, unless they are missing or have expired.
    pub(crate) holders: Holders,
}

#[derive(Default)]
pub(crate) struct ClaimStorage {
    clock: DatabaseClock,
}

/// The rows after the inserts of a batch.
#[derive(Default)]
struct Found {
    holders: Holders,
    /// True if all new rows were free. They are not among the `holders` then.
    were_free: bool,
}

impl Storage<ClaimRequest> for ClaimStorage {
    fn write<'a>(
        &'a self,
        tx: &'a mut Transaction<'_>,
        requests: &'a [ClaimRequest],
    ) -> BoxFuture<'a, Result<Vec<ClaimReply>>> {
        Box::pin(apply(tx, requests))
    }

    fn shortcut<'a>(
        &'a self,
        tx: &'a mut Transaction<'_>,
        requests: &'a [ClaimRequest],
    ) -> BoxFuture<'a, Result<Vec<Written<ClaimRequest>>>> {
        Box::pin(apply_script(tx, requests, &self.clock))
    }
}

/// Leaves a take to [`apply`] if its claim exists, because that may have expired.
async fn apply_script(
    tx: &mut Transaction<'_>,
    requests: &[ClaimRequest],
    clock: &DatabaseClock,
) -> Result<Vec<Written<ClaimRequest>>> {
    let mut script = ClaimScript::default();
    for request in requests {
        script.taken.extend(request.claims(Action::Take));
        script.marks.extend(request.marks());
        script.ended.extend(&request.effect);
        script.released.extend(request.claims(Action::Release));
        script.reads.extend(&request.reads);
    }
    let found = Found { holders: script.commit(tx, clock).await?, were_free: false };
    let reply_to = |request: &ClaimRequest| {
        let reply = found.reply_to(request, &KeyLocks::default());
        let is_take = matches!(request.claim, Some((Action::Take, _)));
        if is_take && !reply.has_claim { Written::NeedsFullWrite } else { Written::Done(reply) }
    };
    Ok(requests.iter().map(reply_to).collect())
}

/// In this order, two batches can't wait for each other, and none waits for the application after its first step.
async fn apply(tx: &mut Transaction<'_>, requests: &[ClaimRequest]) -> Result<Vec<ClaimReply>> {
    // 1. Shorten the marks of effects, which the transaction of a handler may have locked.
    effects::shorten(tx, &Vec::from_iter(requests.iter().filter_map(|it| it.effect.as_ref()))).await?;

    // 2. Lock the unique keys that are free.
    let key_changes = requests.iter().filter_map(|request| request.key_change).collect();
    let (mut keys, merges) = Merges::lock(tx, key_changes).await?;
    let claims_to = |action| {
        let unblocked = requests.iter().filter(|request| !keys.blocks(request.key_change));
        Vec::from_iter(unblocked.flat_map(|request| request.claims(action)))
    };

    // 3. Insert the claims and marks. Read afterwards, because the previous holder of a claim writes its marks before its release.
    let mut new = claims_to(Action::Take);
    new.extend(requests.iter().flat_map(ClaimRequest::marks));
    let renewed = claims_to(Action::Renew);
    let mut reads = names_of(&renewed);
    reads.extend(requests.iter().flat_map(|request| &request.reads));
    let found = insert_and_read(tx, new, &reads).await?;

    // 4. Change the own rows.
    claims::renew(tx, renewed).await?;
    claims::release(tx, &claims_to(Action::Release)).await?;
    let replies = Vec::from_iter(requests.iter().map(|request| found.reply_to(request, &keys)));
    // A mark or a replacement may keep a claimed job from running.
    let started =
        requests.iter().zip(&replies).filter(|(_, reply)| reply.has_claim && reply.holders.is_empty());
    merges.take_over(tx, &mut keys, started.filter_map(|(request, _)| request.key_change).collect()).await?;
    keys.apply(tx).await?;
    Ok(replies)
}

/// Inserts the rows that are free or have expired, and then reads rows.
async fn insert_and_read(
    tx: &mut Transaction<'_>,
    mut new: Vec<OwnRow<'_>>,
    reads: &[RowName],
) -> Result<Found> {
    new.sort_by_key(|row| row.name);
    let mut found = Found::default();
    for round in 0..MAX_INSERTS {
        if claims::insert_missing(tx, &new).await? && round == 0 {
            return Ok(Found { holders: claims::read(tx, reads).await?, were_free: true });
        }
        found.holders.extend(claims::read(tx, &[&names_of(&new), reads].concat()).await?);
        new.retain(|row| {
            found
                .holders
                .get(&row.name)
                .is_none_or(|holder| !holder.is_live() && holder.token != Some(row.token))
        });
        if new.is_empty() {
            return Ok(found);
        }
        for row in &new {
            found.holders.remove(&row.name);
        }
        claims::delete_if_expired(tx, &names_of(&new)).await?;
    }
    // Only a claim vanishes by itself. MySQL also skips a row that it refuses.
    if new.iter().any(|row| row.mark.is_some()) {
        return Err(malformed("the database has skipped a mark"));
    }
    Ok(found)
}

impl Found {
    fn reply_to(&self, request: &ClaimRequest, keys: &KeyLocks) -> ClaimReply {
        let is_key_locked = keys.blocks(request.key_change);
        let has_claim = match &request.claim {
            _ if is_key_locked => false,
            None => false,
            Some((Action::Take, _)) if self.were_free => true,
            Some((_, by)) => by
                .names
                .iter()
                .all(|name| self.holders.get(name).is_some_and(|holder| holder.token == Some(by.token))),
        };
        let live_holder =
            |name: &RowName| Some((*name, self.holders.get(name).filter(|holder| holder.is_live())?.clone()));
        ClaimReply {
            is_key_locked,
            has_claim,
            holders: request.reads.iter().filter_map(live_holder).collect(),
        }
    }
}

impl ClaimRequest {
    fn claims(&self, wanted: Action) -> Vec<OwnRow<'_>> {
        match &self.claim {
            Some((action, by)) if *action == wanted => by.names.iter().map(|name| by.row(*name)).collect(),
            _ => Vec::new(),
        }
    }

    fn marks(&self) -> Vec<OwnRow<'_>> {
        let ClaimRequest { claim: Some((_, by)), marks: Some(marks), .. } = self else { return Vec::new() };
        let mark = |&(name, job_type)| {
            let KeyOwner { queues, queue_set } = &*marks.owner;
            let details = MarkDetails { scope: &marks.scope, job_type, queues, queue_set };
            OwnRow { lifetime: marks.retention, mark: Some(details), ..by.row(name) }
        };
        marks.rows.iter().map(mark).collect()
    }
}

impl Request for ClaimRequest {
    type Reply = ClaimReply;

    fn affinity(&self) -> u8 {
        if self.is_of_run { RUNS } else { STARTS }
    }

    fn has_shortcut(&self) -> bool {
        self.key_change.is_none() && !matches!(self.claim, Some((Action::Renew, _)))
    }
}

impl Contender {
    fn row(&self, name: RowName) -> OwnRow<'static> {
        OwnRow { name, token: self.token, job_id: self.job_id, lifetime: self.lease, mark: None }
    }
}
