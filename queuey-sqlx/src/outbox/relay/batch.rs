//! One batch of a relay: locks due rows, publishes them, and deletes the confirmed rows.
//!
//! A job with a key is published only if no other relay has an earlier row of its queue, and only after the confirm
//! of the previous job of its key. The broker could otherwise refuse one job and accept the next.

use std::{
    collections::{BTreeMap, HashSet},
    mem::take,
    sync::atomic::Ordering::Relaxed,
    time::Duration,
};

use queuey_core::{
    Backend, Envelope, Error as QueueError,
    backend::{format_error_chain, now_ms},
};
use tokio::time::Instant;
use tracing::{error, warn};
use uuid::Uuid;

use super::{
    Relay,
    judge::{Case, is_partly_delivered, judge},
    lanes::{Flow, Flows, Task},
    routes::Routes,
};
use crate::{
    Database, Result,
    counters::{count_error, count_published},
    db::begin,
    once::{
        keys,
        unique::{DEBOUNCED_METADATA, UNIQUE_METADATA},
    },
    outbox::{
        held::{ADMITTED, KeyId},
        rows::{self, DueRow, End, Penalty, Selection, Taken},
    },
    status::identity::Identity,
};

/// Time after which a running relay leaves the further jobs of a key to a later batch.
const MAX_PUBLISH_TIME: Duration = Duration::from_millis(200);

/// A locked row with its job.
struct Entry {
    row: DueRow,
    lane: String,
    key: Option<String>,
    job: Envelope,
}

/// The rows of a batch, by the result of their publish.
#[derive(Default)]
pub(super) struct Outcomes {
    /// Rows with the ids of their jobs.
    pub(super) confirmed: Vec<(i64, Uuid)>,
    /// Rows with their errors. Of the rows without a penalty, each lane has only the first.
    pub(super) failed: Vec<(i64, String, Penalty)>,
    /// Debounced rows with their new due times.
    postponed: Vec<(i64, i64)>,
    /// The keys and the ids of those among them that have a reservation.
    withdrawn: Vec<(KeyId, Uuid)>,
    pub(super) flows: Flows,
    /// True if rows have been admitted or held instead of being published.
    pub(super) has_gated: bool,
    /// The error of a backend that will never publish again.
    closed: Option<QueueError>,
}

impl Outcomes {
    fn fail(&mut self, lane: &str, error: QueueError, case: Case<'_>) {
        count_error(error.kind());
        if matches!(error, QueueError::ShutDown | QueueError::GaveUp { .. }) {
            self.closed = Some(error);
            return;
        }
        let penalty = judge(Some(&error), case);
        let is_first = matches!(penalty, Penalty::None | Penalty::Try) && self.worsen(lane, Flow::Failed);
        if is_first || penalty != Penalty::None {
            self.failed.push((case.row.id, describe(&error), penalty));
        }
    }

    /// Records the flow of a lane, unless it has a worse one. Returns `true` if the flow has changed.
    fn worsen(&mut self, lane: &str, flow: Flow) -> bool {
        let Some((current, _)) = self.flows.lanes.get_mut(lane) else { return false };
        std::mem::replace(current, flow.max(*current)) < flow
    }
}

impl<DB: Database, B: Backend + ?Sized> Relay<DB, B> {
    pub(super) async fn move_batch(&self, task: &Task) -> Result<Outcomes> {
        self.delete_undeleted().await?;
        let routes = Routes([self.sets.concat(), self.backend.declared_queues()].concat());
        let mut tx = begin(&self.pool).await?;
        let mut selection = self.selection(&mut tx).await?;
        let closed = self.state.lanes.lock().closed_to(task, Instant::now());
        selection.except = closed.iter().flat_map(|lane| routes.labels(lane)).collect();
        if let Task::Side(lane) = task {
            selection = selection.within(routes.labels(lane));
        }
        let end = self.state.gate.lock().take_end(task);
        if end == End::Newest {
            selection.except.extend(routes.ordered_labels());
        }
        let (due, has_more) = rows::take_due::<DB>(&mut tx, &selection, (end, self.batch_size)).await?;
        let flows = Flows { closed, has_more: has_more || end == End::Newest, ..Flows::default() };
        let mut outcomes = Outcomes { flows, ..Outcomes::default() };
        let mut entries = self.sort_out(due, &routes, &mut outcomes);
        entries.retain(|entry| end == End::Oldest || entry.key.is_none());
        // SQLite has one relay.
        if DB::LOCKS_ROWS {
            if let Task::Side(lane) = task
                && end == End::Oldest
                && entries.is_empty()
                && !rows::oldest::<DB>(&mut tx, &selection, None, 1).await?.is_empty()
            {
                outcomes.flows.lanes.insert(lane.clone(), (Flow::Behind, false));
            }
            leave_overtaking::<DB>(&mut tx, &mut entries, &selection, &routes, &mut outcomes).await?;
        }
        leave_debounced::<DB>(&mut tx, &mut entries, &self.scope, &mut outcomes).await?;
        let mut applicants = Vec::new();
        entries.retain_mut(|it| self.applicant(&it.row, &mut it.job).map(|it| applicants.push(it)).is_none());
        // An open transaction on SQLite could block all writers while the relay waits for the broker.
        let tx = if DB::LOCKS_ROWS { Some(tx) } else { tx.commit().await.map(|()| None)? };
        self.publish(entries, task, &mut outcomes).await;
        let recording = async {
            let mut tx = match tx {
                Some(tx) => tx,
                None => begin(&self.pool).await?,
            };
            record::<DB>(&mut tx, &outcomes).await?;
            Ok(tx.commit().await?)
        };
        if let Err(error) = recording.await {
            self.undeleted.lock().await.extend(outcomes.confirmed);
            return Err(error);
        }
        self.state.lanes.lock().update(task, &outcomes.flows, self.retry_pause, Instant::now());
        // After a failure, the reservations expire.
        if !outcomes.withdrawn.is_empty() && self.statuses.withdraw(&outcomes.withdrawn).await.is_ok() {
            (outcomes.has_gated, outcomes.flows.has_more) = (true, true);
        }
        if !applicants.is_empty() {
            let held = self.pass_gate(applicants).await?;
            if held > 0 && has_more && end == End::Oldest && *task != Task::Once {
                self.state.gate.lock().turned.push(task.clone());
            }
            (outcomes.has_gated, outcomes.flows.has_more) = (true, true);
        }
        outcomes.closed.take().map_or(Ok(outcomes), |error| Err(error.into()))
    }

    async fn delete_undeleted(&self) -> Result<()> {
        let mut undeleted = self.undeleted.lock().await;
        if !undeleted.is_empty() {
            let mut tx = begin(&self.pool).await?;
            rows::delete_jobs::<DB>(&mut tx, &undeleted).await?;
            tx.commit().await?;
            undeleted.clear();
        }
        Ok(())
    }

    /// Addresses the jobs, and fails the malformed rows.
    fn sort_out(&self, due: Vec<Taken>, routes: &Routes, outcomes: &mut Outcomes) -> Vec<Entry> {
        let (mut entries, mut lanes) = (Vec::with_capacity(due.len()), BTreeMap::new());
        for (mut row, job) in due {
            let Some(mut job) = job else {
                count_error("malformed");
                let penalty = judge(None, self.case(&row, false));
                outcomes.failed.push((row.id, "malformed envelope".to_owned(), penalty));
                continue;
            };
            routes.readdress(&mut job, row.tries > 0);
            let lane =
                lanes.entry(take(&mut row.label)).or_insert_with_key(|label| routes.lane(label)).clone();
            let key = job.order_key().or_else(|| job.event_route()?.order);
            entries.push(Entry { row, lane, key, job });
        }
        outcomes.flows.lanes = lanes.into_values().map(|lane| (lane, Default::default())).collect();
        entries
    }

    /// Publishes in rounds that have one job of each key. A failed job stops its key.
    async fn publish(&self, mut entries: Vec<Entry>, task: &Task, outcomes: &mut Outcomes) {
        let (started, mut first_error) = (Instant::now(), None);
        while !entries.is_empty() && (*task == Task::Once || started.elapsed() < MAX_PUBLISH_TIME) {
            let mut keys = HashSet::new();
            let is_next = |entry: &mut Entry| {
                entry.key.as_ref().is_none_or(|key| keys.insert((entry.lane.clone(), key.clone())))
            };
            let round =
                entries.extract_if(.., is_next).map(|entry| ((entry.row, entry.lane, entry.key), entry.job));
            let (round, jobs): (Vec<_>, Vec<_>) = round.unzip();
            let mut results = self.backend.publish_many(&jobs).await.into_iter();
            for ((row, lane, key), job) in round.into_iter().zip(&jobs) {
                // A missing result means that the backend has not confirmed the job.
                let Err(error) =
                    results.next().unwrap_or(Err(QueueError::Unconfirmed { job_id: job.job_id }))
                else {
                    outcomes.confirmed.push((row.id, job.job_id));
                    outcomes.flows.lanes.get_mut(&lane).into_iter().for_each(|flow| flow.1 = true);
                    continue;
                };
                first_error.get_or_insert_with(|| describe(&error));
                if key.is_some() && !is_partly_delivered(&error) {
                    entries.retain(|entry| (&entry.lane, &entry.key) != (&lane, &key));
                }
                outcomes.worsen(&lane, Flow::Slow);
                let is_event = lane.starts_with(rows::EVENT_LABEL);
                outcomes.fail(&lane, error, Case { is_event, ..self.case(&row, key.is_some()) });
            }
        }
        for entry in entries {
            outcomes.worsen(&entry.lane, Flow::Slow);
        }
        if let Some(error) = first_error {
            warn!(%error, "the relay cannot publish some jobs; they stay in the outbox");
        }
        count_published(outcomes.confirmed.len());
    }

    fn case<'a>(&self, row: &'a DueRow, has_key: bool) -> Case<'a> {
        Case {
            row,
            has_key,
            is_event: false,
            is_contested: self.state.is_contested.load(Relaxed),
            retry_pause: self.retry_pause,
        }
    }
}

/// Describes a failed publish. The usual text for a missing queue advises another enqueue, which would add a duplicate.
fn describe(error: &QueueError) -> String {
    match error {
        QueueError::Unroutable { queue, .. } if !queue.starts_with(rows::EVENT_LABEL) => {
            format!("there is no queue `{queue}`; declare it (`Producer::new`)")
        }
        error => format_error_chain(error),
    }
}

/// Leaves the jobs with keys that come after a row of their lane which is missing from this batch.
async fn leave_overtaking<DB: Database>(
    connection: &mut DB::Connection,
    entries: &mut Vec<Entry>,
    selection: &Selection,
    routes: &Routes,
    outcomes: &mut Outcomes,
) -> Result<()> {
    let last_due = entries.iter().filter(|entry| entry.key.is_some());
    let last_due = BTreeMap::from_iter(last_due.map(|entry| (entry.lane.clone(), entry.row.due_at)));
    for (lane, due_at) in last_due {
        let own = entries.iter().filter(|entry| entry.lane == lane).map(|entry| entry.row.id);
        let own: HashSet<_> = own.chain(outcomes.failed.iter().map(|malformed| malformed.0)).collect();
        let of_lane = selection.within(routes.labels(&lane));
        let oldest = rows::oldest::<DB>(connection, &of_lane, Some(due_at), own.len()).await?;
        let free: HashSet<_> = oldest.into_iter().take_while(|id| own.contains(id)).collect();
        let count = entries.len();
        entries.retain(|entry| entry.lane != lane || entry.key.is_none() || free.contains(&entry.row.id));
        if entries.len() < count {
            outcomes.worsen(&lane, Flow::Behind);
        }
    }
    Ok(())
}

/// Leaves the debounced jobs that a later enqueue has postponed.
async fn leave_debounced<DB: Database>(
    connection: &mut DB::Connection,
    entries: &mut Vec<Entry>,
    scope: &str,
    outcomes: &mut Outcomes,
) -> Result<()> {
    let mut names = Vec::new();
    for Entry { job, .. } in
        entries.iter_mut().filter(|entry| entry.job.metadata.contains_key(DEBOUNCED_METADATA))
    {
        names.extend(job.metadata.get(UNIQUE_METADATA).cloned());
        // The job's age must not include the debounce.
        job.due_at_ms = Some(now_ms());
    }
    if !names.is_empty() {
        for (job_id, due_at) in keys::postponed::<DB>(connection, &names).await? {
            for Entry { row, job, .. } in entries.extract_if(.., |entry| entry.job.job_id == job_id) {
                outcomes.postponed.push((row.id, due_at));
                let key = Identity::new(&job, Some(scope)).enqueued_key.filter(|_| row.tries == ADMITTED);
                outcomes.withdrawn.extend(key.map(|key| (key, job_id)));
            }
        }
    }
    Ok(())
}

async fn record<DB: Database>(connection: &mut DB::Connection, outcomes: &Outcomes) -> Result<()> {
    rows::delete::<DB>(connection, &Vec::from_iter(outcomes.confirmed.iter().map(|(row, _)| *row))).await?;
    for (row, due_at) in &outcomes.postponed {
        rows::postpone::<DB>(connection, *row, *due_at).await?;
    }
    for (row, error, penalty) in &outcomes.failed {
        rows::record_failure::<DB>(connection, *row, error, *penalty).await?;
        if *penalty == Penalty::SetAside {
            error!(row, error, "outbox row set aside: fix the cause and run `queuey outbox put-back`");
        }
    }
    Ok(())
}
