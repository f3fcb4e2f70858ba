//! Does what all workers are told together, for as long as this one runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::{sync::oneshot, task::JoinHandle, time::timeout};
use tracing::{info, warn};

use crate::{
    backend::Backend,
    clock,
    control::{Change, ControlState, Event, Member, QueueReport, Request, WorkerReport},
    envelope::Envelope,
    error::with_sources,
    pause::{Asker, Pause},
    recurring::Firing,
    worker::shared::WorkerShared,
};

/// How long a worker waits to know what is paused before it begins all the same.
const PATIENCE: Duration = Duration::from_secs(10);

/// The pause before a lost place is taken again, and the longest one.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(10));

/// How often markers are looked for.
const LOOK: Duration = Duration::from_secs(10);

/// How long the worker may take to say how long its jobs have run.
const ANSWER: Duration = Duration::from_millis(500);

/// The task that hears. It ends with the run.
pub(crate) struct ListenerTask(JoinHandle<()>);

impl Drop for ListenerTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Begins to hear, and waits until it is known what is paused: of that nothing is to start.
pub(crate) async fn spawn_listener(
    backend: &Arc<dyn Backend>,
    shared: &Arc<WorkerShared>,
) -> Option<ListenerTask> {
    let control = shared.control.as_ref()?;
    let (known, is_known) = oneshot::channel();
    let task = ListenerTask(match &control.log {
        Some(log) => tokio::spawn(follow_log(backend.clone(), shared.clone(), log.clone(), known)),
        None => tokio::spawn(poll_markers(backend.clone(), shared.clone(), known)),
    });
    tokio::select! {
        _ = is_known => {}
        () = shared.shutdown.cancelled() => {}
        () = tokio::time::sleep(PATIENCE) => warn!("it is not known which queues are paused: begun all the same"),
    }
    Some(task)
}

/// Hears the control log, and joins it again whenever the place is lost.
async fn follow_log(
    backend: Arc<dyn Backend>,
    shared: Arc<WorkerShared>,
    log: String,
    known: oneshot::Sender<()>,
) {
    let (mut known, mut state, mut pause) = (Some(known), ControlState::default(), PAUSES.0);
    loop {
        match Member::join(&*backend, &log, state.clone()).await {
            Ok(member) => {
                shared.apply_shared_pauses(&state, member.state());
                known.take().map(|known| known.send(()));
                pause = PAUSES.0;
                state = ControlListener { shared: &shared, member, wanted: BTreeMap::new(), told: 0 }
                    .listen()
                    .await;
            }
            Err(error) => {
                warn!(log, error = with_sources(&error), "the control log can't be heard: tried again");
            }
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(PAUSES.1);
    }
}

/// Looks for markers, where there can be no log.
async fn poll_markers(backend: Arc<dyn Backend>, shared: Arc<WorkerShared>, known: oneshot::Sender<()>) {
    let (mut known, mut state) = (Some(known), ControlState::default());
    // Queues whose marker can't be checked. Each gets one warning until a check succeeds.
    let mut unchecked = BTreeSet::new();
    loop {
        let mut paused = Vec::new();
        let old = shared.queues.iter().filter_map(|queue| queue.config.drains.as_deref());
        for queue in shared.queues.iter().map(|queue| queue.name).chain(old) {
            let marked = backend.is_marked(queue).await;
            match &marked {
                Ok(_) => _ = unchecked.remove(queue),
                Err(error) if unchecked.insert(queue.to_owned()) => {
                    let error = with_sources(error);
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
        shared.apply_shared_pauses(&state, &next);
        state = next;
        known.take().map(|known| known.send(()));
        tokio::time::sleep(LOOK).await;
    }
}

/// A worker that hears.
struct ControlListener<'a> {
    shared: &'a WorkerShared,
    member: Member,
    /// The queues that jobs of this worker want to be paused everywhere, until that is known to all.
    wanted: BTreeMap<&'static str, Pause>,
    /// The revision that would have it so. One is told at a time.
    told: u64,
}

impl ControlListener<'_> {
    /// Hears until the place is lost, and gives what held then.
    async fn listen(mut self) -> ControlState {
        loop {
            self.tell().await;
            tokio::select! {
                event = self.member.next() => match event {
                    Some(event) => self.heard(event).await,
                    None => return self.member.into_state(),
                },
                () = self.shared.pauses.limited() => {
                    let limits = self.shared.pauses.take_limits().into_iter().zip(&self.shared.queues);
                    self.wanted.extend(limits.filter_map(|(pause, queue)| Some((queue.name, pause?))));
                }
            }
        }
    }

    /// Tells the others of a limit that holds for them as well. Where somebody else was first with his own, it is told again.
    async fn tell(&mut self) {
        let (state, now) = (self.member.state(), clock::now_ms());
        self.wanted.retain(|queue, pause| pause.lasts(now) && !state.covers(queue, pause));
        let Some((queue, pause)) = self.wanted.first_key_value().filter(|_| state.rev >= self.told) else {
            return;
        };
        self.told = state.rev + 1;
        let (queue, pause) = (*queue, pause.clone());
        let change = Change::Pause(vec![queue.to_owned()], pause.clone());
        if let Err(error) = self.member.tell(&change, &pause.by).await {
            warn!(queue, error = with_sources(&error), "the other workers can't be told of a rate limit");
            self.wanted.clear();
            self.told = 0;
        }
    }

    async fn heard(&mut self, event: Event) {
        match event {
            Event::Changed { before } => self.shared.apply_shared_pauses(&before, self.member.state()),
            Event::Asked(Request::Report, Some(reply_to)) => {
                let report = self.shared.report_of_worker().await;
                self.member.answer(&reply_to, &report.to_bytes()).await;
            }
            Event::Asked(Request::Scheduled { queue, schedule, tick }, Some(reply_to)) => {
                if let Some(job) = self.shared.scheduled_job(&queue, schedule, tick) {
                    self.member.answer(&reply_to, &job.to_bytes()).await;
                }
            }
            Event::Asked(Request::Drain(id), _)
                if self.shared.control.as_ref().is_some_and(|own| own.id == id) =>
            {
                info!("an operator wants this worker to shut down");
                self.shared.shutdown.cancel();
            }
            Event::Asked(..) => {}
        }
    }
}

impl WorkerShared {
    /// Pauses what is to be paused now, and was not before.
    fn apply_shared_pauses(&self, before: &ControlState, now: &ControlState) {
        for (place, queue) in self.queues.iter().enumerate() {
            // Who takes the place of a queue consumes it as well, and what is told of it is meant for both.
            let of = |state: &ControlState| {
                let names = [Some(queue.name), queue.config.drains.as_deref()].into_iter().flatten();
                let pauses = names.filter_map(|name| state.paused.get(name));
                pauses.reduce(|longest, other| if longest.outlasts(other) { longest } else { other }).cloned()
            };
            let (was, is) = (of(before), of(now));
            if was == is {
                continue;
            }
            self.pauses.set(place, Asker::Fleet, is.clone());
            // Somebody has resumed it for all, and so for the one whose job had met the limit.
            if is.is_none() && was.is_some_and(|was| was.lasts(clock::now_ms())) {
                self.pauses.set(place, Asker::Job, None);
            }
        }
    }

    /// Creates the job that a schedule enqueues. Returns `None` if this worker doesn't have the schedule or can't
    /// create the job.
    fn scheduled_job(&self, queue: &str, schedule: String, tick: u64) -> Option<Envelope> {
        let of_queue = self.schedules.iter().filter(|one| self.queues[one.queue].name == queue);
        let scheduled = of_queue.filter_map(|one| one.find(&schedule)).next()?;
        let firing = Firing {
            schedule,
            tick,
            generation: 0,
            rule: String::new(),
            by: String::new(),
            unknown_since: None,
        };
        let job = scheduled.envelope(&firing);
        job.inspect_err(|error| warn!(queue, error = with_sources(error), "a scheduled job can't be made"))
            .ok()
    }

    async fn report_of_worker(&self) -> WorkerReport {
        let oldest = timeout(ANSWER, self.pauses.longest_run_time()).await.ok().flatten();
        let (stats, mut paused) = (self.stats(), self.paused());
        let queues = stats.queues.iter().map(|(name, counts)| {
            let report = QueueReport {
                running: counts.in_flight,
                succeeded: counts.succeeded,
                failed: counts.retried + counts.dead_total(),
                latency_ms: counts.latency.map(clock::millis),
                paused: paused.remove(name),
            };
            ((*name).to_owned(), report)
        });
        WorkerReport {
            id: self.control.as_ref().map(|control| control.id.clone()).unwrap_or_default(),
            host: host(),
            pid: std::process::id(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            slots: self.concurrency,
            running: stats.in_flight,
            oldest_ms: oldest.map(clock::millis),
            drains: self.shutdown.is_cancelled(),
            queues: queues.collect(),
        }
    }
}

/// The name of this machine.
pub fn host() -> String {
    hostname::get().unwrap_or_default().to_string_lossy().into_owned()
}
