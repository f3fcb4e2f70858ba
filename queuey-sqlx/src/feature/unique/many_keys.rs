//! Acquires the keys of many jobs that have the same type and options.
//!
//! A few statements cover the keys of plain enqueues, and on PostgreSQL all keys that are free or whose holders stay. Each other
//! job then takes the steps of a single enqueue.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    Result,
    database::Transaction,
    feature::unique::{
        request::{Acquired, UniqueEnqueue},
        sharing,
    },
    table::once::{
        claims,
        claims::Holders,
        glance,
        glance::{Isolation, Reach},
        keys,
        keys::{Holder, Key},
        names::{Purpose, RowName},
        unique_keys::KeyChange,
    },
};

/// Maximum number of jobs whose keys share a statement.
const MAX_JOBS: usize = 1_000;

/// One job's try to get its key in bulk.
struct Bid<'a> {
    /// Position of the job in the call.
    position: usize,
    job: &'a UniqueEnqueue<'a>,
    name: RowName,
    /// The first row for each name of the job's type.
    rows: Vec<Key<'a>>,
    /// The probes of their spare rows.
    probes: Vec<Key<'a>>,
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
    if jobs.len() > 1 && tx.dialect.locks_rows() {
        for keys in keys.chunks(MAX_JOBS) {
            let firsts = Vec::from_iter(keys.iter().map(|alike| (alike[0], &*jobs[alike[0]])));
            acquire_in_bulk(tx, &firsts, &mut results).await?;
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

/// Adds the results of the usual jobs, which have different keys.
async fn acquire_in_bulk(
    tx: &mut Transaction<'_>,
    firsts: &[(usize, &UniqueEnqueue<'_>)],
    results: &mut Results,
) -> Result<()> {
    let (positions, jobs): (Vec<_>, Vec<_>) = firsts.iter().copied().unzip();
    if jobs.iter().all(|job| job.is_plain()) {
        let glance = sharing::glance_at(tx, &jobs).await?;
        if let Some(acquired) = sharing::share_or_add(tx, &jobs, &glance).await? {
            results.extend(positions.into_iter().zip(acquired));
            return Ok(());
        }
    } else if jobs.iter().any(|job| job.unique.ends_at_start) {
        return Ok(());
    }
    if !glance::has_series(tx) {
        return Ok(());
    }

    // Take the free keys, which also locks all others, and leave those to their holders.
    let bids = firsts.iter().map(|&(position, job)| Bid::new(position, job)).collect();
    let held = take_free(tx, bids, results).await?;
    let names = held.iter().flat_map(|bid| [bid.name, bid.knock()]);
    let rows = claims::read(tx, &Vec::from_iter(names)).await?;
    let served = Vec::from_iter(held.iter().filter_map(|bid| Some((bid, bid.serving_holder(&rows)?.job_id))));
    let stale = jobs[0].find_stale(tx, &Vec::from_iter(served.iter().map(|(_, holder)| *holder))).await?;
    for (bid, holder) in served.into_iter().filter(|(_, holder)| !stale.contains(holder)) {
        results.insert(bid.position, Acquired::Held(bid.name, holder));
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
    let spares = held_spares(tx, &Vec::from_iter(bids.iter().flat_map(|bid| &bid.probes))).await?;
    let mut held = Vec::new();
    for bid in bids {
        let has_other_holder =
            bid.rows.iter().any(|row| row.name != bid.name && !written.contains(&row.name))
                || bid.probes.iter().any(|probe| spares.contains(&probe.name));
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

/// Returns those of the spare rows that have a holder. The transaction must have locked their first rows.
async fn held_spares(tx: &mut Transaction<'_>, probes: &[&Key<'_>]) -> Result<BTreeSet<RowName>> {
    // Only the holder of that lock can take a spare row, so a read suffices if it sees all commits.
    let spans = Vec::from_iter(probes.iter().map(|probe| probe.name..=probe.name));
    let glance = glance::read(tx, &spans, Reach::UnlessStrict).await?;
    if glance.isolation == Isolation::Lenient {
        return Ok(glance.rows.into_keys().collect());
    }
    let free = keys::insert_all(tx, probes).await?;
    Ok(probes.iter().map(|probe| probe.name).filter(|name| !free.contains(name)).collect())
}

impl<'a> Bid<'a> {
    fn new(position: usize, job: &'a UniqueEnqueue<'a>) -> Self {
        let (rows, probes) = job.request().pairs_if_free(job.aliases).into_iter().unzip();
        Bid { position, job, name: job.key_name(), rows, probes }
    }

    fn knock(&self) -> RowName {
        self.name.with_purpose(Purpose::Knock)
    }

    /// Returns the holder of the key, unless its row or its knock shows that it can't do the job's work.
    fn serving_holder<'r>(&self, rows: &'r Holders) -> Option<&'r Holder> {
        let holder = rows
            .get(&self.name)
            .filter(|holder| holder.is_live() && self.job.owner.owns_key(&holder.owner))?;
        let knock = rows.get(&self.knock());
        let serves = if self.job.unique.ends_at_start {
            self.job.is_served_by(holder) && knock.is_none_or(|knock| knock.job_id != holder.job_id)
        } else {
            !knock.is_some_and(|knock| knock.is_knock_of(holder))
        };
        serves.then_some(holder)
    }
}
