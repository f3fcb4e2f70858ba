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
    Envelope, Error as QueueError,
    backend::{format_error_chain, now_ms},
};
use tokio::time::Instant;
use tracing::{error, warn};
use uuid::Uuid;

use crate::{
    Result,
    database::{LockWait, Mode, TIMEOUT, Transaction, transact},
    feature::{
        broker_use,
        concurrency::upkeep::{Applicant, withdraw},
        counters::{count_error, count_published},
        job_key::{DEBOUNCED_METADATA, JobKey},
        status::identity::Identity,
    },
    outbox::relay::{
        Engine,
        judge::{Case, is_partly_delivered, judge},
        lanes::{Flow, Flows, Pace, Task},
        routes::Routes,
    },
    table::{
        key_id::KeyId,
        once::unique_keys,
        outbox,
        outbox::{
            due,
            due::{Content, DueRow, End, Penalty, Search, Taken, Tries},
            selection::{EVENT_LABEL, Selection},
        },
    },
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
    /// The rows that need a place of their key.
    applicants: Vec<Applicant>,
    /// True if the batch has read the start of a longer backlog.
    has_backlog: bool,
    pub(super) flows: Flows,
    /// True if rows have been admitted or held instead of being published.
    pub(super) has_decided_places: bool,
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

impl Engine {
    pub(super) async fn move_batch(&self, task: &Task, search_limit: &mut Duration) -> Result<Outcomes> {
        if self.backend.has_memory_address() {
            broker_use::refuse_if_recorded(&self.pool).await?;
        }

        // 1. Delete the rows that an earlier batch has published.
        self.delete_undeleted().await?;

        // 2. Take rows, publish their jobs, and record the results.
        let mut outcomes = Outcomes::default();
        if let Err(error) = self.take_and_publish(task, search_limit, &mut outcomes).await {
            self.undeleted.lock().await.extend(outcomes.confirmed);
            return Err(error);
        }
        self.state.lanes.lock().update(task, &outcomes.flows, self.retry_pause, Instant::now());

        // 3. Admit or hold the jobs with a concurrency.
        self.apply_limits(task, &mut outcomes).await?;
        outcomes.closed.take().map_or(Ok(outcomes), |error| Err(error.into()))
    }

    async fn take_and_publish(
        &self,
        task: &Task,
        search_limit: &mut Duration,
        outcomes: &mut Outcomes,
    ) -> Result<()> {
        if self.pool.locks_rows() {
            let moving = transact!(&self.pool, Mode::Scan, |tx| {
                let entries = self.take_entries(tx, task, search_limit, outcomes).await?;
                tx.keep_alive_during(self.publish(entries, task, outcomes)).await;
                record(tx, outcomes).await
            });
            return moving.await;
        }
        // An open transaction on SQLite could block all writers while the relay waits for the broker.
        let entries =
            transact!(&self.pool, Mode::Scan, |tx| self.take_entries(tx, task, search_limit, outcomes).await)
                .await?;
        self.publish(entries, task, outcomes).await;
        transact!(&self.pool, Mode::Scan, |tx| record(tx, outcomes).await).await
    }

    /// Searches within a limit that follows the last search, which may have read past a large backlog of other queues.
    async fn take_entries(
        &self,
        tx: &mut Transaction<'_>,
        task: &Task,
        search_limit: &mut Duration,
        outcomes: &mut Outcomes,
    ) -> Result<Vec<Entry>> {
        let began = Instant::now();
        tx.set_time_limit(*search_limit);
        let entries = self.search(tx, task, outcomes).await;
        tx.set_time_limit(TIMEOUT);
        *search_limit = TIMEOUT.max(2 * began.elapsed());
        entries
    }

    /// Locks due rows, and returns those that may be published now.
    async fn search(
        &self,
        tx: &mut Transaction<'_>,
        task: &Task,
        outcomes: &mut Outcomes,
    ) -> Result<Vec<Entry>> {
        let routes = Routes([self.sets.concat(), self.backend.declared_queues()].concat());
        let mut selection = self.selection();
        outcomes.flows.closed = self.state.lanes.lock().closed_to(task, Instant::now());
        selection.except = outcomes.flows.closed.iter().flat_map(|lane| routes.labels(lane)).collect();
        if let Task::Side(lane) = task {
            selection = selection.within(routes.labels(lane));
        }
        let end = self.state.admission.lock().take_end(task);
        if end == End::Newest {
            selection.except.extend(routes.ordered_labels());
        }

        let taken = self.poll(tx, task, &selection, end).await?;
        outcomes.flows.has_more = taken.has_more || end == End::Newest;
        outcomes.has_backlog = taken.has_more && end == End::Oldest;
        let mut entries = self.sort_out(taken, &routes, outcomes);
        entries.retain(|entry| end == End::Oldest || entry.key.is_none());

        // On SQLite, each queue has one relay.
        if self.pool.locks_rows() {
            if let Task::Side(lane) = task
                && end == End::Oldest
                && entries.is_empty()
                && !due::oldest(tx, &selection, None, 1).await?.is_empty()
            {
                outcomes.flows.lanes.insert(lane.clone(), (Flow::Behind, false));
            }
            leave_overtaking(tx, &mut entries, &selection, &routes, outcomes).await?;
        }
        leave_debounced(tx, &mut entries, &self.scope, outcomes).await?;
        entries.retain_mut(|entry| {
            entry.job.end_wait();
            let Some(applicant) = self.applicant(&entry.row, &mut entry.job) else { return true };
            outcomes.applicants.push(applicant);
            false
        });
        if entries.iter().any(|entry| entry.row.tries != Tries::Untried && entry.job.key_limit().is_some()) {
            self.note_admitted();
        }
        Ok(entries)
    }

    /// Reads due rows. Only the main task has a position.
    async fn poll(
        &self,
        tx: &mut Transaction<'_>,
        task: &Task,
        selection: &Selection,
        end: End,
    ) -> Result<Taken> {
        let began = Instant::now();
        // The rows that a paused lane waits for may precede the position.
        let has_position = *task == Task::Main && self.state.lanes.lock().next(Pace::Main).is_none();
        let from = if has_position { self.state.position.lock().start(began) } else { None };
        let is_declared = selection.except.is_empty() && !matches!(task, Task::Side(_));
        let taken =
            due::take(tx, selection, Search { end, from, limit: self.batch_size, is_declared }).await?;
        if *task == Task::Main && end == End::Oldest {
            let oldest = taken.rows.first().map(|(_, row)| row.due_at);
            self.state.position.lock().on_poll(from, oldest, began);
        }
        Ok(taken)
    }

    async fn apply_limits(&self, task: &Task, outcomes: &mut Outcomes) -> Result<()> {
        if !outcomes.withdrawn.is_empty() {
            let withdrawing =
                transact!(&self.pool, Mode::Write(LockWait::Brief), |tx| withdraw(tx, &outcomes.withdrawn)
                    .await);
            // After a failure, the reservations expire.
            outcomes.has_decided_places = withdrawing.await.is_ok();
        }
        if !outcomes.applicants.is_empty() {
            let held = self.admit_applicants(take(&mut outcomes.applicants)).await?;
            if held > 0 && outcomes.has_backlog && *task != Task::Once {
                self.state.admission.lock().turned.push(task.clone());
            }
            outcomes.has_decided_places = true;
        }
        outcomes.flows.has_more |= outcomes.has_decided_places;
        Ok(())
    }

    async fn delete_undeleted(&self) -> Result<()> {
        let mut undeleted = self.undeleted.lock().await;
        if !undeleted.is_empty() {
            let deleting = transact!(&self.pool, Mode::Scan, |tx| {
                for (row, job_id) in undeleted.iter() {
                    outbox::delete_if_job(tx, *row, *job_id).await?;
                }
                Ok(())
            });
            deleting.await?;
            undeleted.clear();
        }
        Ok(())
    }

    /// Addresses the jobs, and fails the malformed rows.
    fn sort_out(&self, taken: Taken, routes: &Routes, outcomes: &mut Outcomes) -> Vec<Entry> {
        let mut entries = Vec::with_capacity(taken.rows.len());
        let mut lanes = BTreeMap::new();
        for (Content { label, job }, row) in taken.rows {
            let Some(mut job) = job else {
                count_error("malformed");
                let penalty = judge(None, self.case(&row, false));
                outcomes.failed.push((row.id, "malformed envelope".to_owned(), penalty));
                continue;
            };
            routes.readdress(&mut job, row.tries.failures() > 0);
            let lane = lanes.entry(label).or_insert_with_key(|label| routes.lane(label)).clone();
            let key = job.order_key().or_else(|| job.event_route()?.order);
            entries.push(Entry { row, lane, key, job });
        }
        outcomes.flows.lanes = lanes.into_values().map(|lane| (lane, Default::default())).collect();
        entries
    }

    /// Publishes in rounds that have one job of each key. A failed job stops its key.
    async fn publish(&self, mut entries: Vec<Entry>, task: &Task, outcomes: &mut Outcomes) {
        let started = Instant::now();
        let mut first_error = None;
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
                let is_event = lane.starts_with(EVENT_LABEL);
                let age = Duration::from_millis(now_ms().saturating_sub(job.enqueued_at_ms));
                outcomes.fail(&lane, error, Case { is_event, age, ..self.case(&row, key.is_some()) });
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
            age: Duration::ZERO,
            is_contested: self.state.is_contested.load(Relaxed),
            retry_pause: self.retry_pause,
        }
    }
}

/// Describes a failed publish. The usual texts advise another enqueue, which would add a duplicate of the row.
fn describe(error: &QueueError) -> String {
    match error {
        QueueError::Unroutable { queue, .. } if !queue.starts_with(EVENT_LABEL) => {
            format!("there is no queue `{queue}`; declare it (`Producer::new`)")
        }
        QueueError::Refused { queue, .. } if !queue.starts_with(EVENT_LABEL) => {
            format!("the broker refused a message for queue `{queue}`: it is full, or its node is down")
        }
        QueueError::Unconfirmed { job_id } => format!("the broker has not confirmed job {job_id}"),
        QueueError::NotConnected => "not connected to the broker".to_owned(),
        QueueError::Blocked { reason } => format!("the broker blocks publishers ({reason})"),
        QueueError::Unavailable { queue, why } => format!("queue `{queue}` is unavailable: {why}"),
        error => format_error_chain(error),
    }
}

/// Leaves the jobs with keys that come after a row of their lane which is missing from this batch.
async fn leave_overtaking(
    tx: &mut Transaction<'_>,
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
        let oldest = due::oldest(tx, &of_lane, Some(due_at), own.len()).await?;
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
async fn leave_debounced(
    tx: &mut Transaction<'_>,
    entries: &mut Vec<Entry>,
    scope: &str,
    outcomes: &mut Outcomes,
) -> Result<()> {
    let is_debounced = |job: &Envelope| job.metadata.contains_key(DEBOUNCED_METADATA);
    let keys =
        entries.iter().filter(|entry| is_debounced(&entry.job)).filter_map(|entry| JobKey::of(&entry.job));
    let names = Vec::from_iter(keys.map(|key| key.name));
    let due_times = unique_keys::due_times(tx, &names).await?;
    entries.retain_mut(|Entry { row, job, .. }| {
        if !is_debounced(job) {
            return true;
        }
        let due = due_times.iter().find(|due| due.job_id == job.job_id);
        if let Some(due) = due.filter(|due| due.left_ms > 0) {
            outcomes.postponed.push((row.id, due.due_at));
            if row.tries == Tries::Admitted
                && let Some(key) = Identity::new(job, Some(scope)).enqueued_key
            {
                outcomes.withdrawn.push((key, job.job_id));
            }
            return false;
        }
        // The job's age includes the time for which it was held, but not the debounce.
        if row.tries != Tries::Admitted {
            job.due_at_ms = Some(now_ms());
        } else if let Some(due) = due {
            job.due_at_ms = job.due_at_ms.max(Some(now_ms().saturating_add_signed(due.left_ms)));
        }
        true
    });
    Ok(())
}

async fn record(tx: &mut Transaction<'_>, outcomes: &Outcomes) -> Result<()> {
    outbox::delete(tx, &Vec::from_iter(outcomes.confirmed.iter().map(|(row, _)| *row))).await?;
    for (row, due_at) in &outcomes.postponed {
        due::postpone(tx, &[*row], *due_at).await?;
    }
    for alike in outcomes.failed.chunk_by(|one, next| one.1 == next.1 && one.2 == next.2) {
        let (_, error, penalty) = &alike[0];
        let rows = Vec::from_iter(alike.iter().map(|(row, ..)| *row));
        due::record_failure(tx, &rows, error, *penalty).await?;
        if *penalty == Penalty::SetAside {
            for row in rows {
                error!(row, error, "outbox row set aside: fix the cause and run `queuey outbox put-back`");
            }
        }
    }
    Ok(())
}
