//! The transaction that changes many jobs, counts them in their groups, and enqueues the follow-ups.

use std::{collections::BTreeMap, time::Duration};

use queuey_core::{Envelope, status::JobState, store::sql_millis as millis};
use sqlx::Pool;
use uuid::Uuid;

use super::{
    groups,
    job_row::{Admission, Change, JobRow},
    jobs::{self, Existing},
    sql::{TIMEOUT, Write},
};
use crate::{
    Database, Result,
    db::{migration::is_lock_timeout, now, transact, within},
};

/// A change of one job.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) id: Uuid,
    /// Job name and queue for a missing row, such as that of a scheduled job. `None` leaves the row missing.
    pub(crate) names: Option<(String, String)>,
    pub(crate) change: Change,
}

impl Request {
    pub(crate) fn new(job: &Envelope, change: Change) -> Self {
        Request { id: job.job_id, names: Some((job.job_type.clone(), job.queue.clone())), change }
    }
}

/// The result of each request: see [`JobRow::apply`].
pub(crate) type Replies = Vec<Option<Admission>>;

/// Applies up to [`MAX_ROWS`](jobs::MAX_ROWS) requests in their order. Repeats the transaction after a deadlock.
pub(crate) async fn apply<DB: Database>(
    pool: &Pool<DB>,
    requests: &[Request],
    retention: Duration,
) -> Result<Replies> {
    let writing = async {
        loop {
            match transact!(Write::begin(pool), |it| apply_in::<DB>(it, requests, retention).await).await {
                Err(error) if is_lock_timeout(&error) => {}
                result => return result,
            }
        }
    };
    within(TIMEOUT, writing).await
}

/// Applies requests inside an open transaction.
pub(crate) async fn apply_in<DB: Database>(
    connection: &mut DB::Connection,
    requests: &[Request],
    retention: Duration,
) -> Result<Replies> {
    let locked = lock_or_create::<DB>(connection, requests).await?;
    let mut rows = BTreeMap::from_iter(locked.iter().map(|(row, now)| (row.id, (row.clone(), *now))));
    let apply = |request: &Request| {
        let (row, now) = rows.get_mut(&request.id)?;
        row.apply(&request.change, *now, millis(retention))
    };
    let replies = Vec::from_iter(requests.iter().map(apply));
    let (mut changed, mut moves) = (Vec::new(), BTreeMap::<Uuid, Vec<(JobState, JobState)>>::new());
    for (before, _) in locked {
        let Some((row, _)) = rows.remove(&before.id).filter(|(row, _)| *row != before) else { continue };
        if let Some(group) = row.group.filter(|_| row.state != before.state) {
            moves.entry(group).or_default().push((before.state, row.state));
        }
        changed.push(row);
    }
    jobs::put::<DB>(connection, &changed, Existing::Replace).await?;
    if !moves.is_empty() {
        for (mut group, now) in groups::lock::<DB>(connection, &Vec::from_iter(moves.keys().copied())).await?
        {
            moves[&group.status.id].iter().for_each(|(from, to)| group.count(*from, *to));
            groups::advance::<DB>(connection, (group, now), retention).await?;
        }
    }
    Ok(replies)
}

/// Creates the missing rows, and locks all rows that may change.
async fn lock_or_create<DB: Database>(
    connection: &mut DB::Connection,
    requests: &[Request],
) -> Result<Vec<(JobRow, i64)>> {
    let is_change = |request: &&Request| !matches!(request.change, Change::Enqueue { .. });
    let mut ids = Vec::from_iter(requests.iter().filter(is_change).map(|request| request.id));
    let mut locked = jobs::lock::<DB>(connection, &ids).await?;
    let named = requests
        .iter()
        .rev()
        .filter_map(|request| Some((request.id, (request.names.as_ref()?, &request.change))));
    let mut missing = BTreeMap::from_iter(named);
    for (row, _) in &locked {
        missing.remove(&row.id);
    }
    if !missing.is_empty() {
        let now = now::<DB>(connection).await?;
        ids.retain(|id| missing.contains_key(id));
        let rows = Vec::from_iter(missing.into_iter().map(|(id, ((job_type, queue), change))| {
            let delay = if let Change::Enqueue { delay } = change { *delay } else { Some(0) };
            jobs::named(JobRow::waiting(id, None, delay, now), job_type, queue)
        }));
        jobs::put::<DB>(connection, &rows, Existing::Keep).await?;
        // Another worker may have created the same rows, so the rules apply only to rows that were read with a lock.
        locked.extend(jobs::lock::<DB>(connection, &ids).await?);
    }
    Ok(locked)
}
