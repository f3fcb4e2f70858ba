//! The transaction that takes, renews and releases the claims of many jobs, and changes their marks and unique keys.
//!
//! Its steps have an order in which two batches can't wait for each other, and in which none waits for the
//! application: lock the unique keys that are free, insert by name, read, and only then change the own rows.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use queuey_core::{BoxFuture, store::sql_millis as millis};
use sqlx::Pool;
use uuid::Uuid;

use super::keys::{Holder, Key, UniqueChange};
use crate::{
    Database, Result,
    db::{
        LockWait, MAX_ROWS, Table,
        Value::{Integer, Text},
        batcher::{self, Batcher, Storage},
        migration::Version,
        transact,
        write::{self, Write, repeat_while_locked, select_by_key},
    },
};

/// Number of inserts of a row that has expired, or that vanishes before it is read.
const MAX_INSERTS: usize = 3;

/// The steps of one job. Those on its claim are left out if its unique key is locked.
#[derive(Default)]
pub(super) struct Request {
    pub(super) unique: Option<UniqueChange>,
    /// The keys of the claim, one for each name of the job's type.
    pub(super) claim: Option<(Action, Arc<[Key]>)>,
    /// The marks to write, unless they exist.
    pub(super) marks: Arc<[Key]>,
    /// The names of the rows to read once the claim is taken.
    pub(super) reads: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Take,
    Renew,
    Release,
}

pub(super) struct Reply {
    /// True if an open transaction has locked the job's unique key.
    pub(super) is_locked: bool,
    /// True if all keys of the claim were taken or renewed.
    pub(super) has_claim: bool,
    /// The holder of each row that was read, unless that is missing or has expired.
    pub(super) holders: Vec<Option<Holder>>,
}

impl Request {
    fn claim_keys(&self, wanted: Action) -> &[Key] {
        self.claim.as_ref().filter(|(action, _)| *action == wanted).map_or(&[], |(_, keys)| keys)
    }
}

impl batcher::Request for Request {
    type Reply = Reply;

    fn lane(&self) -> u8 {
        let name =
            self.claim.as_ref().map(|(_, keys)| &keys[0].name).or(self.unique.as_ref().map(|it| &it.name));
        name.and_then(|name| name.bytes().last()).unwrap_or(0)
    }
}

/// Returns the batches of claims that last at least `lease`.
pub(super) fn batcher<DB: Database>(pool: &Pool<DB>, lease: Duration) -> Arc<Batcher<Request>> {
    Batcher::new(pool, Keys { pool: pool.clone(), version: Version::new(Table::Once) }, lease)
}

struct Keys<DB: Database> {
    pool: Pool<DB>,
    version: Version,
}

impl<DB: Database> Storage<Request> for Keys<DB> {
    fn write<'a>(&'a self, requests: &'a [Request], wait: LockWait) -> BoxFuture<'a, Result<Vec<Reply>>> {
        Box::pin(repeat_while_locked::<DB, _, _>(wait, move || self.commit(requests, wait)))
    }
}

impl<DB: Database> Keys<DB> {
    async fn commit(&self, requests: &[Request], wait: LockWait) -> Result<Vec<Reply>> {
        transact!(Write::begin(&self.pool, wait), |connection| {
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
    let is_locked = |request: &Request| request.unique.as_ref().is_some_and(|it| locked.contains(it));
    let claims =
        |action| requests.iter().filter(|it| !is_locked(it)).flat_map(move |it| it.claim_keys(action));

    let new = claims(Action::Take).chain(requests.iter().flat_map(|request| &*request.marks));
    // Of two contenders, the earlier one stays.
    let new = BTreeMap::from_iter(new.rev().map(|key| (&*key.name, key)));
    let reads =
        requests.iter().flat_map(|request| &request.reads).chain(claims(Action::Renew).map(|key| &key.name));
    let reads = Vec::from_iter(reads.map(String::as_str));
    let (inserted, rows) =
        insert_and_read::<DB>(connection, new.into_values().collect(), &reads, is_migrated).await?;
    let is_held = |key: &Key| match rows.get(&key.name) {
        Some(row) => row.token == key.token,
        None => inserted.contains(&*key.token),
    };

    let mut script = for_keys::<DB>("delete from queuey_once", &Vec::from_iter(claims(Action::Release)));
    let mut renewed = Vec::from_iter(claims(Action::Renew));
    renewed.sort_by_key(|key| key.lifetime);
    for keys in renewed.chunk_by(|one, other| one.lifetime == other.lifetime) {
        let statement = format!("update queuey_once set expires_at = NOW_MS + {}", millis(keys[0].lifetime));
        script += &for_keys::<DB>(&statement, keys);
    }
    let (freed, extended): (Vec<_>, Vec<_>) = own.into_iter().partition(|it| it.lifetime_ms.is_none());
    script +=
        &for_names::<DB>("delete from queuey_once where", &Vec::from_iter(freed.iter().map(|it| &*it.name)));
    for UniqueChange { name, lifetime_ms, .. } in extended {
        let end = format!("NOW_MS + {}", lifetime_ms.unwrap_or(0));
        script += &for_names::<DB>(
            &format!("update queuey_once set expires_at = {end} where expires_at < {end} and"),
            &[name],
        );
    }
    if !script.is_empty() {
        DB::script(connection, &script).await?;
    }

    let holder = |name: &String| rows.get(name).filter(|row| row.is_live).map(|row| row.holder.clone());
    let reply = |request: &Request| Reply {
        is_locked: is_locked(request),
        has_claim: request.claim.as_ref().is_some_and(|(_, keys)| keys.iter().all(is_held)),
        holders: request.reads.iter().map(holder).collect(),
    };
    Ok(requests.iter().map(reply).collect())
}

/// Locks the unique keys that the jobs hold, without waiting. Returns the changes of those keys, and of the keys that
/// another transaction has locked.
async fn lock_unique_keys<'a, DB: Database>(
    connection: &mut DB::Connection,
    requests: &'a [Request],
    is_migrated: bool,
) -> Result<(Vec<&'a UniqueChange>, HashSet<&'a UniqueChange>)> {
    let mut changes = Vec::from_iter(requests.iter().filter_map(|request| request.unique.as_ref()));
    let is_in = |rows: &HashMap<String, Row>, it: &UniqueChange| {
        rows.get(&it.name).is_some_and(|row| row.holder.job_id == it.job_id)
    };
    let names = |changes: &[&'a UniqueChange]| Vec::from_iter(changes.iter().map(|it| &*it.name));
    let lock = if DB::LOCKS_ROWS { "for update skip locked" } else { "" };
    let rows = read::<DB>(connection, &names(&changes), lock, is_migrated).await?;
    let own = Vec::from_iter(changes.extract_if(.., |it| is_in(&rows, it)));
    changes.retain(|it| !rows.contains_key(&it.name));
    let rows = read::<DB>(connection, &names(&changes), "", is_migrated).await?;
    Ok((own, changes.into_iter().filter(|it| is_in(&rows, it)).collect()))
}

/// Inserts the sorted keys that are free or have expired. Then reads rows, because the previous holder of a claim writes
/// its marks before its release. Returns the tokens of inserted keys, and rows that include all other keys.
async fn insert_and_read<'a, DB: Database>(
    connection: &mut DB::Connection,
    mut new: Vec<&'a Key>,
    reads: &[&str],
    is_migrated: bool,
) -> Result<(HashSet<&'a str>, HashMap<String, Row>)> {
    let mut rows = HashMap::new();
    for _ in 0..MAX_INSERTS {
        let is_complete = insert::<DB>(connection, &new, is_migrated).await? == new.len() as u64;
        let unsure = new.iter().filter(|_| !is_complete).map(|key| &*key.name);
        let names = Vec::from_iter(unsure.chain(reads.iter().copied()));
        rows.extend(read::<DB>(connection, &names, "", is_migrated).await?);
        if is_complete {
            return Ok((new.iter().map(|key| &*key.token).collect(), rows));
        }
        new.retain(|key| rows.get(&key.name).is_none_or(|row| !row.is_live && row.token != key.token));
        if new.is_empty() {
            break;
        }
        let names = Vec::from_iter(new.iter().map(|key| &*key.name));
        rows.retain(|name, _| names.binary_search(&&**name).is_err());
        DB::script(
            connection,
            &for_names::<DB>("delete from queuey_once where expires_at <= NOW_MS and", &names),
        )
        .await?;
    }
    // Only a claim vanishes by itself. MySQL also skips a row that it refuses.
    match new.iter().any(|key| key.details.is_some()) {
        true => Err(sqlx::Error::Decode("the database has skipped a mark".into()).into()),
        false => Ok((HashSet::new(), rows)),
    }
}

/// Inserts the keys whose rows are missing, and returns their number. It locks no other row on PostgreSQL.
async fn insert<DB: Database>(
    connection: &mut DB::Connection,
    keys: &[&Key],
    is_migrated: bool,
) -> Result<u64> {
    let columns = ["name", "token", "job_id", "NOW_MS + expires_at", "scope", "job_type", "queues"];
    let (columns, mut count) = (&columns[..if is_migrated { 7 } else { 4 }], 0);
    for keys in keys.chunks(MAX_ROWS) {
        let values = Vec::from_iter(keys.iter().flat_map(|key| {
            let details = key.details.as_ref().map_or([""; 3], |it| [&it.scope, &it.job_type, &it.queues]);
            let first = [Text(&key.name), Text(&key.token), Text(&key.job_id), Integer(millis(key.lifetime))];
            first.into_iter().chain(details.map(Text)).take(columns.len())
        }));
        count += write::insert::<DB>(connection, ("queuey_once", columns), &values, DB::INSERT_NEW).await?;
    }
    Ok(count)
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

/// Returns a script that runs a statement for the rows that these contenders hold.
fn for_keys<DB: Database>(statement: &str, keys: &[&Key]) -> String {
    let of_chunk = |keys: &[&Key]| {
        let (names, tokens) = (keys.iter().map(|key| &*key.name), keys.iter().map(|key| &*key.token));
        format!("{statement} where name {} and token {};", one_of::<DB>(names), one_of::<DB>(tokens))
    };
    keys.chunks(DB::MAX_IDS_PER_STATEMENT).map(of_chunk).collect()
}

/// Returns a script that runs a statement for these rows. The statement ends before its last condition.
fn for_names<DB: Database>(statement: &str, names: &[&str]) -> String {
    let of_chunk = |names: &[&str]| format!("{statement} name {};", one_of::<DB>(names.iter().copied()));
    names.chunks(DB::MAX_IDS_PER_STATEMENT).map(of_chunk).collect()
}

/// Returns the comparison with any of these names or tokens, which need no escapes.
fn one_of<'a, DB: Database>(texts: impl Iterator<Item = &'a str>) -> String {
    match DB::HAS_ARRAYS {
        true => format!("= any('{{{}}}')", Vec::from_iter(texts).join(",")),
        false => format!("in ('{}')", Vec::from_iter(texts).join("','")),
    }
}
