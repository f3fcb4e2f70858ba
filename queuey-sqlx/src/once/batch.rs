//! The transaction that takes, renews and releases the claims of many jobs, and changes their marks and unique keys.
//!
//! Its steps have an order in which two batches can't wait for each other, and in which none waits for the
//! application: lock the unique keys that are free, insert by name, read, and only then change the own rows.

use std::{collections::HashMap, sync::Arc, time::Duration};

use queuey_core::{BoxFuture, store::sql_millis as millis};
use sqlx::Pool;
use uuid::Uuid;

use super::{
    keys::{Holder, UniqueChange},
    names::Short,
};
use crate::{
    Database, Result,
    db::{
        LockWait, MAX_ROWS, Table,
        Value::{Integer, Text},
        batcher::{self, Batcher, Storage},
        migration::Version,
        transact,
        write::{self, Kept, Write, repeat_while_locked, select_by_key},
    },
};

/// Number of inserts of a row that has expired, or that vanishes before it is read.
const MAX_INSERTS: usize = 3;

/// The steps of one job. Those on its claim are left out if its unique key is locked.
#[derive(Default)]
pub(super) struct Request {
    pub(super) unique: Option<UniqueChange>,
    pub(super) claim: Option<(Action, Arc<Contender>)>,
    /// The marks that the contender writes, unless they exist.
    pub(super) marks: Option<Marks>,
    /// The names of the rows to read once the claim is taken.
    pub(super) reads: Vec<Short>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Take,
    Renew,
    Release,
}

/// One delivery's try to run its job.
pub(super) struct Contender {
    /// The rows of the claim, one for each name of the job's type.
    pub(super) names: Vec<Short>,
    /// Random value that distinguishes contenders with the same job id.
    pub(super) token: Short,
    pub(super) job_id: Short,
    pub(super) lease: Duration,
}

#[derive(Clone)]
pub(super) struct Marks {
    /// The rows, each with the name of the job's type.
    pub(super) rows: Vec<(Short, &'static str)>,
    pub(super) scope: Arc<str>,
    /// See [`Details::queues`](super::keys::Details::queues).
    pub(super) queues: Arc<str>,
    pub(super) retention: Duration,
}

pub(super) struct Reply {
    /// True if an open transaction has locked the job's unique key.
    pub(super) is_locked: bool,
    /// True if all rows of the claim were taken, or are still held.
    pub(super) has_claim: bool,
    /// The rows that were read, unless they are missing or have expired.
    pub(super) holders: Vec<(Short, Holder)>,
}

/// A row of a contender.
#[derive(Clone, Copy)]
struct Own<'a> {
    name: &'a str,
    by: &'a Contender,
    /// `None` for a claim.
    mark: Option<(&'a Marks, &'a str)>,
}

impl Request {
    fn claims(&self, wanted: Action) -> impl Iterator<Item = Own<'_>> {
        let claim = self.claim.iter().filter(move |(action, _)| *action == wanted);
        claim.flat_map(|(_, by)| by.names.iter().map(|name| Own { name, by, mark: None }))
    }

    fn marks(&self) -> impl Iterator<Item = Own<'_>> {
        self.claim.iter().zip(&self.marks).flat_map(|((_, by), marks)| {
            marks.rows.iter().map(move |(name, job_type)| Own { name, by, mark: Some((marks, job_type)) })
        })
    }
}

impl batcher::Request for Request {
    type Reply = Reply;

    fn lane(&self) -> u8 {
        let name = self.claim.as_ref().map(|(_, by)| by.names[0]).or(self.unique.map(|it| it.name));
        name.and_then(|name| name.bytes().last()).unwrap_or(0)
    }
}

/// Returns the batches of claims that last at least `lease`.
pub(super) fn batcher<DB: Database>(pool: &Pool<DB>, lease: Duration) -> Arc<Batcher<Request>> {
    Batcher::new(
        pool,
        Keys { pool: pool.clone(), kept: Kept::default(), version: Version::new(Table::Once) },
        lease,
    )
}

struct Keys<DB: Database> {
    pool: Pool<DB>,
    kept: Kept<DB>,
    version: Version,
}

impl<DB: Database> Storage<Request> for Keys<DB> {
    fn write<'a>(&'a self, requests: &'a [Request], wait: LockWait) -> BoxFuture<'a, Result<Vec<Reply>>> {
        Box::pin(repeat_while_locked::<DB, _, _>(wait, move || self.commit(requests, wait)))
    }

    fn rest(&self) {
        self.kept.clear();
    }
}

impl<DB: Database> Keys<DB> {
    async fn commit(&self, requests: &[Request], wait: LockWait) -> Result<Vec<Reply>> {
        transact!(Write::begin(&self.pool, wait, Some(&self.kept)), |connection| {
            let is_migrated = self.version.is_migrated::<DB>(connection).await?;
            apply::<DB>(connection, requests, is_migrated).await
        })
        .await
    }
}

/// A row that was read.
struct Row {
    holder: Holder,
    token: String,
    is_live: bool,
}

async fn apply<DB: Database>(
    connection: &mut DB::Connection,
    requests: &[Request],
    is_migrated: bool,
) -> Result<Vec<Reply>> {
    let (own, locked) = lock_unique_keys::<DB>(connection, requests, is_migrated).await?;
    let is_locked = |request: &Request| request.unique.is_some_and(|it| locked.contains(&it));
    let claims =
        |action| Vec::from_iter(requests.iter().filter(|it| !is_locked(it)).flat_map(|it| it.claims(action)));
    let (mut new, mut renewed, released) =
        (claims(Action::Take), claims(Action::Renew), claims(Action::Release));

    new.extend(requests.iter().flat_map(Request::marks));
    new.sort_by_key(|own| own.name);
    let reads = requests.iter().flat_map(|request| &request.reads).map(|name| &**name);
    let reads = Vec::from_iter(reads.chain(renewed.iter().map(|own| own.name)));
    let (rows, is_complete) = insert_and_read::<DB>(connection, new, &reads, is_migrated).await?;

    let mut script = for_claims::<DB>("delete from queuey_once", &released);
    // A renewal that waited for its row would let the other leases of its lane expire.
    let names = Vec::from_iter(renewed.iter().map(|own| own.name));
    let unlocked = read::<DB>(connection, &names, skip_locked::<DB>(), is_migrated).await?;
    renewed.retain(|own| unlocked.contains_key(own.name));
    renewed.sort_by_key(|own| own.by.lease);
    for claims in renewed.chunk_by(|one, other| one.by.lease == other.by.lease) {
        let statement =
            format!("update queuey_once set expires_at = NOW_MS + {}", millis(claims[0].by.lease));
        script += &for_claims::<DB>(&statement, claims);
    }
    let freed = Vec::from_iter(own.iter().filter(|it| it.lifetime_ms.is_none()).map(|it| &*it.name));
    script += &for_names::<DB>("delete from queuey_once where", &freed);
    for (name, lifetime_ms) in own.iter().filter_map(|it| Some((&*it.name, it.lifetime_ms?))) {
        script += &for_names::<DB>(
            &format!("update queuey_once set expires_at = NOW_MS + {lifetime_ms} where"),
            &[name],
        );
    }
    if !script.is_empty() {
        DB::script(connection, &script).await?;
    }

    let holder = |name: &Short| Some((*name, rows.get(&**name).filter(|row| row.is_live)?.holder.clone()));
    let reply = |request: &Request| {
        let has_claim = request.claim.as_ref().is_some_and(|(action, by)| {
            let is_read_as_own = |name: &Short| rows.get(&**name).is_some_and(|row| row.token == *by.token);
            (is_complete && *action == Action::Take) || by.names.iter().all(is_read_as_own)
        });
        let (is_locked, holders) = (is_locked(request), request.reads.iter().filter_map(holder).collect());
        Reply { is_locked, has_claim: has_claim && !is_locked, holders }
    };
    Ok(requests.iter().map(reply).collect())
}

/// Locks the unique keys that the jobs hold, without waiting. Returns the changes of those keys, and of the keys that
/// another transaction has locked.
async fn lock_unique_keys<DB: Database>(
    connection: &mut DB::Connection,
    requests: &[Request],
    is_migrated: bool,
) -> Result<(Vec<UniqueChange>, Vec<UniqueChange>)> {
    fn names(changes: &[UniqueChange]) -> Vec<&str> {
        changes.iter().map(|it| &*it.name).collect()
    }
    let is_in = |rows: &HashMap<String, Row>, it: &UniqueChange| {
        rows.get(&*it.name).is_some_and(|row| row.holder.job_id == it.job_id)
    };
    let mut changes = Vec::from_iter(requests.iter().filter_map(|request| request.unique));
    let rows = read::<DB>(connection, &names(&changes), skip_locked::<DB>(), is_migrated).await?;
    let own = Vec::from_iter(changes.extract_if(.., |it| is_in(&rows, it)));
    changes.retain(|it| !rows.contains_key(&*it.name));
    let rows = read::<DB>(connection, &names(&changes), "", is_migrated).await?;
    changes.retain(|it| is_in(&rows, it));
    Ok((own, changes))
}

/// Inserts the sorted rows that are free or have expired. Then reads rows, because the previous holder of a claim writes
/// its marks before its release. Returns `true` if all were inserted at once, and otherwise reads them too.
async fn insert_and_read<DB: Database>(
    connection: &mut DB::Connection,
    mut new: Vec<Own<'_>>,
    reads: &[&str],
    is_migrated: bool,
) -> Result<(HashMap<String, Row>, bool)> {
    let mut rows = HashMap::new();
    for round in 0..MAX_INSERTS {
        let is_complete =
            insert::<DB>(connection, &new, is_migrated).await? == new.len() as u64 && round == 0;
        let unsure = new.iter().filter(|_| !is_complete).map(|own| own.name);
        let names = Vec::from_iter(unsure.chain(reads.iter().copied()));
        rows.extend(read::<DB>(connection, &names, "", is_migrated).await?);
        new.retain(|own| {
            !is_complete && rows.get(own.name).is_none_or(|row| !row.is_live && row.token != *own.by.token)
        });
        if new.is_empty() {
            return Ok((rows, is_complete));
        }
        let names = Vec::from_iter(new.iter().map(|own| own.name));
        rows.retain(|name, _| names.binary_search(&&**name).is_err());
        DB::script(
            connection,
            &for_names::<DB>("delete from queuey_once where expires_at <= NOW_MS and", &names),
        )
        .await?;
    }
    // Only a claim vanishes by itself. MySQL also skips a row that it refuses.
    match new.iter().any(|own| own.mark.is_some()) {
        true => Err(sqlx::Error::Decode("the database has skipped a mark".into()).into()),
        false => Ok((rows, false)),
    }
}

/// Inserts the rows that are missing, and returns their number. It locks no other row on PostgreSQL.
async fn insert<DB: Database>(
    connection: &mut DB::Connection,
    new: &[Own<'_>],
    is_migrated: bool,
) -> Result<u64> {
    let columns = ["name", "token", "job_id", "NOW_MS + expires_at", "scope", "job_type", "queues"];
    let (columns, mut count) = (&columns[..if is_migrated { 7 } else { 4 }], 0);
    for new in new.chunks(MAX_ROWS) {
        let mut values = Vec::with_capacity(new.len() * columns.len());
        for Own { name, by, mark } in new {
            let lifetime = mark.map_or(by.lease, |(marks, _)| marks.retention);
            values.extend([Text(name), Text(&by.token), Text(&by.job_id), Integer(millis(lifetime))]);
            if is_migrated {
                let details =
                    mark.map_or([""; 3], |(marks, job_type)| [&marks.scope, job_type, &marks.queues]);
                values.extend(details.map(Text));
            }
        }
        count += write::insert::<DB>(connection, ("queuey_once", columns), &values, DB::INSERT_NEW).await?;
    }
    Ok(count)
}

fn skip_locked<DB: Database>() -> &'static str {
    if DB::LOCKS_ROWS { "for update skip locked" } else { "" }
}

async fn read<DB: Database>(
    connection: &mut DB::Connection,
    names: &[&str],
    lock: &str,
    is_migrated: bool,
) -> Result<HashMap<String, Row>> {
    let queues = if is_migrated { "coalesce(queues, '')" } else { "''" };
    let columns = format!("job_id, {queues}, name, token, expires_at - NOW_MS");
    let read = |row: &DB::Row| {
        let (job_id, queues) =
            (Uuid::parse_str(DB::text(row, 0)?).unwrap_or_default(), DB::text(row, 1)?.to_owned());
        let (token, is_live) = (DB::text(row, 3)?.to_owned(), DB::integer(row, 4)? > 0);
        Ok((DB::text(row, 2)?.to_owned(), Row { holder: Holder { job_id, queues }, token, is_live }))
    };
    select_by_key::<DB>(connection, ("queuey_once", "name", &columns), names, lock)
        .await?
        .iter()
        .map(read)
        .collect()
}

/// Returns a script that runs a statement for those of these rows that their contenders hold.
fn for_claims<DB: Database>(statement: &str, claims: &[Own<'_>]) -> String {
    let of_chunk = |claims: &[Own<'_>]| {
        let (names, tokens) = (claims.iter().map(|own| own.name), claims.iter().map(|own| &*own.by.token));
        format!("{statement} where name {} and token {};", one_of::<DB>(names), one_of::<DB>(tokens))
    };
    claims.chunks(DB::MAX_IDS_PER_STATEMENT).map(of_chunk).collect()
}

/// Returns a script that runs a statement for these rows. The statement ends before its last condition.
fn for_names<DB: Database>(statement: &str, names: &[&str]) -> String {
    let of_chunk = |names: &[&str]| format!("{statement} name {};", one_of::<DB>(names.iter().copied()));
    names.chunks(DB::MAX_IDS_PER_STATEMENT).map(of_chunk).collect()
}

/// Returns the comparison with any of these [`Short`] texts.
fn one_of<'a, DB: Database>(texts: impl Iterator<Item = &'a str>) -> String {
    match DB::HAS_ARRAYS {
        true => format!("= any('{{{}}}')", Vec::from_iter(texts).join(",")),
        false => format!("in ('{}')", Vec::from_iter(texts).join("','")),
    }
}
