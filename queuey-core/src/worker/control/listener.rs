//! Does what all workers are told together, for as long as this one runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::{sync::oneshot, task::JoinHandle};
use tracing::{info, warn};

use crate::{
    backend::Backend,
    clock,
    control::{Change, ControlState, Event, Member, Request},
    error::with_sources,
    pause::Pause,
    worker::control::state::Control,
};

/// How long a worker waits to know what is paused before it begins all the same.
const PATIENCE: Duration = Duration::from_secs(10);

/// The pause before a lost place is taken again, and the longest one.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(10));

/// How often markers are looked for.
const LOOK: Duration = Duration::from_secs(10);

/// The task that hears. It ends with the run.
pub(crate) struct ListenerTask(JoinHandle<()>);

impl Drop for ListenerTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Begins to hear, and waits until it is known what is paused: of that nothing is to start.
pub(crate) async fn spawn_listener(backend: &Arc<dyn Backend>, control: &Arc<Control>) -> ListenerTask {
    let (known, is_known) = oneshot::channel();
    let task = ListenerTask(match &control.log.name {
        Some(log) => tokio::spawn(follow_log(backend.clone(), control.clone(), log.clone(), known)),
        None => tokio::spawn(poll_markers(backend.clone(), control.clone(), known)),
    });
    tokio::select! {
        _ = is_known => {}
        () = control.shutdown.cancelled() => {}
        () = tokio::time::sleep(PATIENCE) => warn!("it is not known which queues are paused: begun all the same"),
    }
    task
}

/// Hears the control log, and joins it again whenever the place is lost.
async fn follow_log(
    backend: Arc<dyn Backend>,
    control: Arc<Control>,
    log: String,
    known: oneshot::Sender<()>,
) {
    let (mut known, mut state, mut pause) = (Some(known), ControlState::default(), PAUSES.0);
    loop {
        match Member::join(&*backend, &log, state.clone()).await {
            Ok(member) => {
                control.apply_shared_pauses(&state, member.state());
                known.take().map(|known| known.send(()));
                pause = PAUSES.0;
                state = ControlListener { control: &control, member, wanted: BTreeMap::new(), told: 0 }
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
async fn poll_markers(backend: Arc<dyn Backend>, control: Arc<Control>, known: oneshot::Sender<()>) {
    let (mut known, mut state) = (Some(known), ControlState::default());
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
        control.apply_shared_pauses(&state, &next);
        state = next;
        known.take().map(|known| known.send(()));
        tokio::time::sleep(LOOK).await;
    }
}

/// A worker that hears.
struct ControlListener<'a> {
    control: &'a Control,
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
                () = self.control.pauses.limited() => {
                    let limits = self.control.pauses.take_limits().into_iter().zip(&self.control.settings.queues);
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
            Event::Changed { before } => self.control.apply_shared_pauses(&before, self.member.state()),
            Event::Asked(Request::Report, Some(reply_to)) => {
                let report = self.control.report_of_worker().await;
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
            Event::Asked(..) => {}
        }
    }
}
