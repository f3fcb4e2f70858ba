//! Acquires the keys of many jobs that have the same type and options.
//!
//! On PostgreSQL, a few statements cover all keys that are free, or whose holders stay. Each other job then takes the steps
//! of a single enqueue.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Result,
    database::Transaction,
    feature::{
        status::copies,
        unique::{enqueue::Acquired, request::UniqueEnqueue},
    },
    table::{
        once,
        once::{
            buckets, claims,
            claims::Holders,
            keys,
            keys::{Holder, Key},
            names::{Purpose, RowName},
            shared_keys,
            unique_keys::KeyChange,
        },
    },
};

/// Maximum number of jobs whose keys share a statement.
const MAX_JOBS: usize = 1_000;

/// One job's try to get its key in bulk.
struct Bid<'a> {
    /// Position of the job in the call.
    position: usize,
    job: &'a UniqueEnqueue<'a>,
    /// The name of the key, or of its side key.
    name: RowName,
    /// The rows that the job writes if all are free.
    rows: Vec<Key<'a>>,
}

/// The results so far, by the positions of their jobs.
type Results = BTreeMap<usize, Acquired>;

/// Returns the result of each job, in their order.
pub(crate) async fn acquire_all(
    tx: &mut Transaction<'_>,
    jobs: &mut [&mut UniqueEnqueue<'_>],
) -> Result<Vec<Acquired>> {
    // In this order, two calls can't wait for each other.
    let mut order = Vec::from_iter(0..jobs.len());
    order.sort_by_key(|position| &jobs[*position].unique.key);
    let is_alike = |one: &usize, other: &usize| jobs[*one].unique.key == jobs[*other].unique.key;
    let keys = Vec::from_iter(order.chunk_by(is_alike));

    let mut results = Results::new();
    if jobs.len() > 1 && shared_keys::has_series(tx) && once::has_details(tx).await? {
        for keys in keys.chunks(MAX_JOBS) {
            let bids = keys.iter().map(|alike| Bid::new(alike[0], jobs[alike[0]])).collect();
            acquire_in_bulk(tx, bids, &mut results).await?;
        }
    }
    for alike in keys {
        for &position in alike {
            let outranks_first = jobs[position].priority > jobs[alike[0]].priority;
            let first = if outranks_first { None } else { results.get(&alike[0]) };
            let result = match first {
                Some(&Acquired::New(name)) if position != alike[0] => {
                    Acquired::Held(name, jobs[alike[0]].job_id)
                }
                Some(&result) => result,
                None => jobs[position].acquire(tx).await?,
            };
            results.insert(position, result);
        }
    }
    Ok(results.into_values().collect())
}

/// Adds the results of the usual bids.
async fn acquire_in_bulk(
    tx: &mut Transaction<'_>,
    mut bids: Vec<Bid<'_>>,
    results: &mut Results,
) -> Result<()> {
    if bids.iter().all(|bid| bid.job.may_share()) {
        // 1. Share the keys that have a holder, and replace those that another transaction is writing.
        let names = bids.iter().flat_map(|bid| [bid.names(), vec![bid.knock(), bid.gate()]].concat());
        let seen = shared_keys::glance(tx, &Vec::from_iter(names)).await?.rows;
        share(tx, &bids, &seen, results).await?;
        bids.retain(|bid| !results.contains_key(&bid.position));
        // The single steps lock a used key without a wait. A bid that may wait stays, so that all waits follow the sorted order.
        let is_used =
            |bid: &Bid<'_>| bid.names().iter().any(|name| seen.get(name).is_some_and(Holder::is_in_use));
        bids.retain(|bid| !(bid.job.needs_bucket() && is_used(bid)));
        avoid_busy_keys(tx, &mut bids, &seen).await?;
    }

    // 2. Take the free keys, which also locks all others.
    let held = take_free(tx, bids, results).await?;

    // 3. Leave those to their holders.
    let names = held.iter().flat_map(|bid| [bid.name, bid.knock()]);
    let rows = claims::read(tx, &Vec::from_iter(names)).await?;
    for (bid, holder) in with_staying_holders(tx, &held, &rows).await? {
        results.insert(bid.position, Acquired::Held(bid.name, holder.job_id));
    }
    Ok(())
}

async fn share(
    tx: &mut Transaction<'_>,
    bids: &[Bid<'_>],
    seen: &Holders,
    results: &mut Results,
) -> Result<()> {
    let mut served = with_staying_holders(tx, bids, seen).await?;
    served.retain(|(_, holder)| holder.is_shareable());
    let wanted = served.iter().map(|(bid, holder)| (bid.name, (*holder).clone())).collect();
    let shared = shared_keys::try_share_all(tx, &wanted).await?;
    for (bid, holder) in served.into_iter().filter(|(bid, _)| shared.contains(&bid.name)) {
        results.insert(bid.position, Acquired::Held(bid.name, holder.job_id));
    }
    Ok(())
}

/// Locks the buckets and the gates of keys. A bid gets its side key if it lacks its gate, or a bucket that it needs.
async fn avoid_busy_keys(tx: &mut Transaction<'_>, bids: &mut [Bid<'_>], seen: &Holders) -> Result<()> {
    let with_bucket = buckets::try_lock(tx, &Vec::from_iter(bids.iter().map(|bid| bid.name))).await?;
    let lacks_bucket = |bid: &Bid<'_>| bid.job.needs_bucket() && !with_bucket.contains(&bid.name);
    let gates = bids.iter().filter(|bid| !lacks_bucket(bid)).map(Bid::gate);
    let gates = Vec::from_iter(gates.filter(|gate| seen.contains_key(gate)));
    let locked_gates = claims::lock_unlocked(tx, &gates).await?;
    let is_busy = |bid: &Bid<'_>| {
        lacks_bucket(bid) || seen.contains_key(&bid.gate()) && !locked_gates.contains_key(&bid.gate())
    };
    if bids.iter().any(is_busy) {
        let connection = shared_keys::connection_id(tx).await?;
        for bid in bids.iter_mut().filter(|bid| is_busy(bid)) {
            let side_key = bid.job.side_key(bid.name, connection);
            bid.name = side_key.name;
            bid.rows = vec![side_key];
        }
    }
    Ok(())
}

/// Returns the bids whose keys have a holder, and whose other rows are free.
async fn take_free<'a>(
    tx: &mut Transaction<'_>,
    bids: Vec<Bid<'a>>,
    results: &mut Results,
) -> Result<Vec<Bid<'a>>> {
    let written = keys::insert_all(tx, &Vec::from_iter(bids.iter().flat_map(|bid| &bid.rows))).await?;
    let mut held = Vec::new();
    for bid in bids {
        let has_other_holder = bid.names().iter().any(|name| *name != bid.name && !written.contains(name));
        match (written.contains(&bid.name), has_other_holder) {
            (true, false) => _ = results.insert(bid.position, Acquired::New(bid.name)),
            (false, false) => held.push(bid),
            // A job holds the spare row, or the key of a former name.
            (true, true) => KeyChange::release(bid.name, bid.job.job_id).apply(tx).await?,
            (false, true) => {}
        }
    }
    Ok(held)
}

/// Returns the bids whose work is certainly left to the holders of their keys. `rows` has the keys and their knocks.
async fn with_staying_holders<'b, 'a>(
    tx: &mut Transaction<'_>,
    bids: &'b [Bid<'a>],
    rows: &'b Holders,
) -> Result<Vec<(&'b Bid<'a>, &'b Holder)>> {
    let mut served = Vec::from_iter(bids.iter().filter_map(|bid| Some((bid, bid.serving_holder(rows)?))));
    let Some(&(&Bid { job: first, .. }, _)) = served.first() else { return Ok(served) };
    let tracked =
        served.iter().filter_map(|(bid, holder)| Some(bid.job.tracked.as_ref()?.with_id(holder.job_id)));
    let tracked = Vec::from_iter(tracked);
    let mut stale: BTreeSet<_> = copies::find_spent(tx, &tracked, first.unique.ends_at_start).await?;
    if let Some(known) = first.cancellations {
        let holders = Vec::from_iter(served.iter().map(|(_, holder)| holder.job_id));
        stale.extend(known.may_cover(tx, &holders).await?);
    }
    served.retain(|(_, holder)| !stale.contains(&holder.job_id));
    Ok(served)
}

impl<'a> Bid<'a> {
    fn new(position: usize, job: &'a UniqueEnqueue<'a>) -> Self {
        Bid { position, job, name: job.key_name(), rows: job.request().rows_if_free(job.aliases) }
    }

    fn names(&self) -> Vec<RowName> {
        self.rows.iter().map(|row| row.name).collect()
    }

    fn knock(&self) -> RowName {
        self.name.with_purpose(Purpose::Knock)
    }

    fn gate(&self) -> RowName {
        self.name.with_purpose(Purpose::Gate)
    }

    /// Returns the holder of the key, unless its row or its knock shows that it can't do the job's work.
    fn serving_holder<'r>(&self, rows: &'r Holders) -> Option<&'r Holder> {
        let holder =
            rows.get(&self.name).filter(|holder| holder.is_live() && self.job.owner.owns(&holder.queues))?;
        let knock = rows.get(&self.knock());
        let serves = if self.job.unique.ends_at_start {
            self.job.is_served_by(holder, knock.map(|knock| knock.job_id))
        } else {
            !knock.is_some_and(|knock| knock.is_knock_of(holder))
        };
        serves.then_some(holder)
    }
}
