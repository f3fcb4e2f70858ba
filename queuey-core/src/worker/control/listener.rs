//! The task that applies control messages to this worker and publishes its rate limits and its notes on runs.
//!
//! The listener reads the current pauses before the worker consumes. It keeps the last known state when it
//! rejoins, so that a deleted log can be restored. [`crate::control`] implements the protocol.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::{sync::oneshot, task::JoinSet};
use tracing::{info, warn};

use crate::{
    Backend, Pause, Result, clock,
    control::{Change, ControlState, Event, Member, Request},
    error::format_error_chain,
    queue::pause::PauseSource,
    worker::{
        control::state::Control,
        log_search::wait_for_stream,
        settings::ConsumedQueue,
        subscription::{Outages, Resubscribe, Topic},
    },
};

/// Maximum time that a starting worker waits to learn which queues are paused.
const INITIAL_STATE_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval between checks for the marker queues `{queue}.paused`.
const MARKER_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Spawns the listener and waits for the initial state. Dropping the result aborts the task.
pub(crate) async fn spawn_listener(
    backend: &Arc<dyn Backend>,
    control: &Arc<Control>,
    log: &str,
    outages: &Arc<Outages>,
) -> JoinSet<()> {
    let (ready, is_ready) = oneshot::channel();
    let tries = Resubscribe::new(outages, Topic::ControlLog, log);
    let mut task = JoinSet::new();
    task.spawn(follow_log(backend.clone(), control.clone(), log.to_owned(), tries, ready));
    wait_for_initial_state(control, is_ready).await;
    task
}

/// Spawns the task that polls for marker queues, and waits for the initial state. Dropping the result aborts the task.
pub(crate) async fn spawn_marker_polls(backend: &Arc<dyn Backend>, control: &Arc<Control>) -> JoinSet<()> {
    let (ready, is_ready) = oneshot::channel();
    let mut task = JoinSet::new();
    task.spawn(poll_markers(backend.clone(), control.clone(), ready));
    wait_for_initial_state(control, is_ready).await;
    task
}

/// Waits so that no job of a paused queue starts. Stops waiting on shutdown or after [`INITIAL_STATE_TIMEOUT`].
async fn wait_for_initial_state(control: &Control, is_ready: oneshot::Receiver<()>) {
    tokio::select! {
        biased;
        _ = is_ready => {}
        () = control.shutdown.cancelled() => {}
        () = tokio::time::sleep(INITIAL_STATE_TIMEOUT) => warn!("timed out reading which queues are paused; starting anyway"),
    }
}

/// Follows the control log, and rejoins with backoff when the subscription ends. Signals `ready` after the
/// first join, or if the log is missing.
async fn follow_log(
    backend: Arc<dyn Backend>,
    control: Arc<Control>,
    log: String,
    mut tries: Resubscribe,
    ready: oneshot::Sender<()>,
) {
    let mut ready = Some(ready);
    let mut state = ControlState::default();
    loop {
        let member = tries.next(|| join(&*backend, &control, &log, state.clone())).await;
        if let Some(member) = &member {
            control.apply_shared_pauses(PauseSource::Control, &state, member.state());
        }
        if let Some(ready) = ready.take() {
            let _ = ready.send(());
        }
        let Some(member) = member else {
            wait_for_stream(&*backend, &log).await;
            continue;
        };
        let pending_rate_limits = BTreeMap::new();
        state = ControlListener {
            control: &control,
            backend: &*backend,
            member,
            pending_rate_limits,
            unstated: control.settings.queues.iter().collect(),
            published_revision: 0,
        }
        .listen()
        .await;
    }
}

/// Joins the control log. Returns `None` if it is missing and the worker doesn't declare it.
async fn join(
    backend: &dyn Backend,
    control: &Control,
    log: &str,
    known: ControlState,
) -> Result<Option<Member>> {
    if control.log.declares_control_log {
        backend.prepare_control(log).await?;
    } else if !backend.has_stream(log).await? {
        return Ok(None);
    }
    Member::join_existing(backend, log, known).await.map(Some)
}

/// Pauses each queue while its marker queue exists.
async fn poll_markers(backend: Arc<dyn Backend>, control: Arc<Control>, ready: oneshot::Sender<()>) {
    let mut ready = Some(ready);
    let mut state = ControlState::default();
    // Queues whose marker can't be checked. Each gets one warning until a check succeeds.
    let mut unchecked = BTreeSet::new();
    loop {
        let mut paused = Vec::new();
        let old = control.settings.queues.iter().filter_map(|queue| queue.config.drains.as_deref());
        for queue in control.settings.queues.iter().map(|queue| queue.name).chain(old) {
            let marked = backend.is_marked(queue).await;
            match &marked {
                Ok(_) => _ = unchecked.remove(queue),
                Err(error) if unchecked.insert(queue.to_owned()) => {
                    let error = format_error_chain(error);
                    warn!(
                        queue,
                        error, "cannot check whether the queue is paused: this worker misses a pause of it"
                    );
                }
                Err(_) => {}
            }
            // A failed check keeps the last known state.
            if marked.unwrap_or_else(|_| state.paused.contains_key(queue)) {
                paused.push(queue.to_owned());
            }
        }
        let next =
            ControlState::default().changed(&Change::Pause(paused, Pause::new("a marker queue", "")), "", 0);
        control.apply_shared_pauses(PauseSource::Marker, &state, &next);
        state = next;
        if let Some(ready) = ready.take() {
            let _ = ready.send(());
        }
        tokio::time::sleep(MARKER_POLL_INTERVAL).await;
    }
}

/// One subscription to the control log, whose messages it applies to this worker.
struct ControlListener<'a> {
    control: &'a Control,
    backend: &'a dyn Backend,
    member: Member,
    /// Rate-limit pauses of this worker that the shared state doesn't cover yet, by queue name.
    pending_rate_limits: BTreeMap<&'static str, Pause>,
    /// The queues whose `drains` the shared state has yet to show.
    unstated: Vec<&'a ConsumedQueue>,
    /// Revision of the last published change. The next change waits until the log has reached this revision.
    published_revision: u64,
}

impl ControlListener<'_> {
    /// Handles messages and shares rate limits until the subscription ends. Returns the last known state.
    async fn listen(mut self) -> ControlState {
        loop {
            self.publish_drains().await;
            self.publish_rate_limit().await;
            tokio::select! {
                biased;
                () = self.control.pauses.rate_limited() => {
                    let limits = self.control.pauses.take_rate_limits().into_iter().zip(&self.control.settings.queues);
                    self.pending_rate_limits.extend(limits.filter_map(|(pause, queue)| Some((queue.name, pause?))));
                }
                event = self.member.next() => match event {
                    Some(event) => self.on_event(event).await,
                    None => return self.member.into_state(),
                },
                Some((note, _guard)) = self.control.run_notes.next() => {
                    // The log has the same facts, and health reports the trouble of the broker.
                    if self.member.note(note).await.is_err() {
                        self.control.run_notes.clear().await;
                    }
                }
            }
        }
    }

    /// Publishes that one queue has gained or lost its `drains`. A worker states that once for each subscription, because the
    /// workers of another release state the opposite.
    async fn publish_drains(&mut self) {
        let state = self.member.state();
        self.unstated.retain(|queue| state.drained_by(queue.name) != queue.config.drains.as_deref());
        let Some(queue) = self.unstated.first() else { return };
        if state.rev < self.published_revision {
            return;
        }
        let revision = state.rev + 1;
        let change = Change::Drains(queue.name.to_owned(), queue.config.drains.clone());
        // After a failure, the next message of the log leads to another try.
        if self.member.tell(&change, "a worker of a renamed queue").await.is_ok() {
            self.published_revision = revision;
        }
    }

    /// Publishes one pending rate limit. It stays pending, so it is published again if a concurrent change
    /// wins. A failed publish discards all pending limits.
    async fn publish_rate_limit(&mut self) {
        let state = self.member.state();
        let now = clock::now_ms();
        self.pending_rate_limits.retain(|queue, pause| pause.lasts(now) && !state.covers(queue, pause));
        if state.rev < self.published_revision {
            return;
        }
        let Some((queue, pause)) = self.pending_rate_limits.first_key_value() else { return };
        self.published_revision = state.rev + 1;
        let queue = *queue;
        let pause = pause.clone();
        let change = Change::Pause(vec![queue.to_owned()], pause.clone());
        if let Err(error) = self.member.tell(&change, &pause.by).await {
            warn!(
                queue,
                error = format_error_chain(&error),
                "cannot share a rate limit with the other workers"
            );
            self.pending_rate_limits.clear();
            self.published_revision = 0;
        }
    }

    async fn on_event(&mut self, event: Event) {
        match event {
            Event::Changed { before } => {
                self.control.apply_shared_pauses(PauseSource::Control, &before, self.member.state());
            }
            Event::Asked(Request::Report, Some(reply_to)) => {
                let report = self.control.worker_report(&self.backend.health().await).await;
                self.member.answer(&reply_to, &report.to_bytes()).await;
            }
            Event::Asked(Request::Jobs(query), Some(reply_to)) if query.is_within_limit() => {
                let report = self.control.jobs_report(&query).await;
                self.member.answer(&reply_to, &report.to_bytes()).await;
            }
            Event::Asked(Request::Scheduled { queue, schedule, tick }, Some(reply_to)) => {
                if let Some(job) = self.control.schedules.scheduled_job(&queue, schedule, tick) {
                    self.member.answer(&reply_to, &job.to_bytes()).await;
                }
            }
            Event::Asked(Request::Drain(id), _) if self.control.log.worker_id == id => {
                info!("an operator wants this worker to shut down");
                self.control.shutdown.cancel();
            }
            Event::Asked(Request::ResumeKey { queue, pause }, _) => {
                if let Some(state) = self.control.states.iter().find(|state| state.name == queue) {
                    info!(queue, job_type = pause.job_type, "an operator has resumed a rate key");
                    state.key_pauses.resume(&pause);
                    state.breakers.close(&pause);
                    self.control.states.iter().for_each(|state| state.local_pauses.resume(&pause));
                }
            }
            Event::Asked(..) => {}
        }
        self.announce_pauses();
    }

    /// Tells the backend of the operators' pauses. Unlike the main loop, the listener also runs during a shutdown.
    fn announce_pauses(&self) {
        for (index, queue) in self.control.settings.queues.iter().enumerate() {
            if self.control.pauses.is_paused_by_operator(index) {
                self.backend.announce_pause(queue.name);
            }
        }
    }
}
