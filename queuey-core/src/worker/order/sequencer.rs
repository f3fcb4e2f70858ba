//! The task that consumes the shards of one queue, and passes one job per key to the worker.

use std::{
    collections::BTreeSet,
    future::pending,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures_util::{future::OptionFuture, stream};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{
    ack_timeout::{hand_over_old_jobs, timed_out},
    balance::Balance,
    counts::{Step, Survey, Surveyor},
    delivery::{Completion, OrderedDelivery, Outcome, ShardJob, store_payload},
    inspect,
    lanes::Lanes,
    report::{Obstacle, Report},
    session::{Flow, Session, next_event, try_subscribe},
    shard::{Reason, Shard},
    silence::Silence,
    sizing::{Sizing, resize},
    width::QUEUE_BUDGET,
};
use crate::{
    Backend, BoxFuture, DeliveryStream, Error, QueueConfig, QueueKind, Result,
    backend::{ShardTransport, spill::Spill},
    clock::scale_for_paused_clock,
    error::format_error_chain,
    worker::{
        inquiry::Inquiry,
        settings::ConsumedQueue,
        shared::WorkerShared,
        state::queue::QueueState,
        subscription::{Resubscribe, Topic},
    },
};

/// Interval of the checks for reasons to hand shards over, and of the surveys during a change of `shards`.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Interval of the surveys if the queue has had another number of shards.
const LATE_JOBS_INTERVAL: Duration = Duration::from_secs(5);

/// Interval of the surveys otherwise.
const NEW_COUNT_INTERVAL: Duration = Duration::from_secs(30);

/// Returns the jobs of the shards that a queue has or had, or `None` if there are certainly none. The handover
/// begins when `stop` fires or the stream is dropped.
pub(crate) fn consume_shards(
    backend: &dyn Backend,
    shared: Arc<WorkerShared>,
    queue: usize,
    stop: CancellationToken,
) -> Option<DeliveryStream> {
    let config = &shared.settings.queues[queue].config;
    let state = &shared.states[queue];
    let may_have_shards = config.kind == QueueKind::Quorum && !state.never_had_shards.load(Relaxed);
    if !may_have_shards {
        return None;
    }
    let transport = backend.shard_transport();
    let (output, mut jobs) = mpsc::unbounded_channel();
    let task_guard = state.order_tasks.subscribe();
    let stop_guard = stop.clone().drop_guard();
    tokio::spawn(async move {
        let state = &shared.states[queue];
        let queue = &shared.settings.queues[queue];
        let (completion_sender, completions) = mpsc::unbounded_channel();
        let sequencer = Sequencer {
            shared: &shared,
            queue,
            state,
            surveyor: Arc::new(Surveyor::new(transport.clone(), &queue.config)),
            transport,
            stop,
            flow: Flow {
                lanes: Lanes::new(queue.config.on_retry),
                spill: Spill::new(QUEUE_BUDGET),
                output: Some(output),
            },
            completion_sender,
            completions,
            report: Report::new(queue, state),
            balance: Balance::new(Instant::now()),
            sizing: Sizing::default(),
            silence: Silence::new(&shared.outages, queue.name),
            survey: Survey::default(),
            next_survey: None,
            holds_up: false,
            sessions: Vec::new(),
        };
        sequencer.run().await;
        drop(task_guard);
    });
    Some(Box::pin(stream::poll_fn(move |cx| {
        let _owned = &stop_guard;
        jobs.poll_recv(cx)
    })))
}

struct Sequencer<'a> {
    shared: &'a WorkerShared,
    queue: &'a ConsumedQueue,
    state: &'a QueueState,
    transport: Arc<dyn ShardTransport>,
    stop: CancellationToken,
    flow: Flow,
    /// Channel with at most one message for each active job.
    completions: mpsc::UnboundedReceiver<Completion>,
    completion_sender: mpsc::UnboundedSender<Completion>,
    report: Report<'a>,
    balance: Balance,
    sizing: Sizing,
    silence: Silence,
    surveyor: Arc<Surveyor>,
    /// The latest survey.
    survey: Survey,
    next_survey: Option<BoxFuture<'static, Result<Survey>>>,
    /// True if later shards have jobs that wait for this worker's shards.
    holds_up: bool,
    /// The subscription, and a second one to the own shards after [`Step::Extend`]. The field is last, because
    /// deliveries must be dropped first.
    sessions: Vec<Session>,
}

impl Sequencer<'_> {
    /// Subscribes and passes on jobs until the stop. Errors are retried without a limit, because the consumer
    /// of the queue itself stops the worker if the backend fails permanently.
    async fn run(mut self) {
        let stop = self.stop.clone();
        let mut tries = Resubscribe::new(&self.shared.outages, Topic::Shards, self.queue.name);
        while !stop.is_cancelled() {
            let served = match stop.run_until_cancelled(self.subscribe(&mut tries)).await {
                Some(()) => self.serve().await,
                None => break,
            };
            if let Err(error) = served {
                let queue = self.queue.name;
                let error = format_error_chain(&error);
                warn!(queue, error, "lost the subscription to the shards; the broker redelivers their jobs");
                for session in self.sessions.drain(..) {
                    session.close(&mut self.flow.lanes);
                }
                self.shared.pauses.recall();
                stop.run_until_cancelled(tries.pause()).await;
            }
            tries.end_subscription();
        }
    }

    /// Waits until the worker may consume shards, and subscribes to them.
    async fn subscribe(&mut self, tries: &mut Resubscribe) {
        // An unfinished survey may hold a lock of the transport that the next survey needs.
        self.next_survey = None;
        self.silence.clear();
        loop {
            let surveyor = &*self.surveyor;
            let transport = &self.transport;
            let config = &self.queue.config;
            let (survey, session) =
                tries.next(|| try_subscribe(surveyor, transport, &self.state.waits, config.clone())).await;
            self.survey = survey;
            if let Some(session) = session {
                self.holds_up = self.survey.step(session.count(), false) != Step::Stay;
                self.report.update(self.holds_up.then_some(Obstacle::OtherShards));
                self.balance = Balance::new(Instant::now());
                self.sessions.push(session);
                return;
            }
            tries.end_subscription();
            let has_jobs = self.survey.has_ready_jobs();
            self.report.update(has_jobs.then_some(Obstacle::OtherShards));
            if self.survey.is_empty() {
                self.state.never_had_shards.store(true, Relaxed);
                return pending().await;
            }
            let is_urgent = has_jobs || self.queue.config.shards.is_some();
            let interval = if is_urgent { CHECK_INTERVAL } else { LATE_JOBS_INTERVAL };
            sleep(scale_for_paused_clock(interval).mul_f64(1.0 - fastrand::f64() / 2.0)).await;
        }
    }

    /// Passes on jobs until all shards are handed over. Fails if a subscription is lost.
    async fn serve(&mut self) -> Result<()> {
        let mut next_check = Instant::now() + CHECK_INTERVAL;
        let mut inquiries = self.shared.control.as_ref().map(|_| self.shared.inquiries.subscribe());
        while !self.sessions.is_empty() {
            self.flow.spill.wait_for_room().await;
            self.pass_ready().await?;
            // The own shards wait for the changes of the former shards.
            let changing = self.sessions.iter().find(|session| session.is_changing);
            let deadlines =
                changing.into_iter().flat_map(|session| &session.shards).filter_map(Shard::deadline);
            let deadline = deadlines.chain(self.flow.lanes.next_due()).fold(next_check, Instant::min);
            self.step(deadline, inquiries.as_mut()).await?;
            if next_check <= Instant::now() {
                self.check().await;
                next_check = Instant::now() + scale_for_paused_clock(CHECK_INTERVAL);
            }
            self.advance().await?;
        }
        Ok(())
    }

    /// Passes on all jobs that may run. Fails if a payload can't be read from its file.
    async fn pass_ready(&mut self) -> Result<()> {
        let now = Instant::now();
        while let Some(mut keyed) = self.flow.lanes.pop(now) {
            let shard = self.sessions.iter_mut().find_map(|session| session.shard(&keyed.job.shard));
            let shard = shard.expect("a shard that closes takes its jobs from the lanes");
            // The further keys of a wide shard would stand before those of all other shards.
            let has_room = shard.active.len() < self.queue.config.prefetch.into();
            match &self.flow.output {
                Some(output) if shard.handover.is_none() && has_room => {
                    shard.active.push_back(now);
                    if let Err(error) = keyed.job.restore_payload().await {
                        self.flow.lanes.release(&keyed.key);
                        return Err(Error::backend(error));
                    }
                    let delivery = OrderedDelivery::new(keyed, now, self.completion_sender.clone());
                    let _ = output.send(Ok(Box::new(delivery)));
                }
                _ => shard.held.push_back(keyed),
            }
        }
        Ok(())
    }

    /// Handles one event, or returns at `deadline`.
    async fn step(
        &mut self,
        deadline: Instant,
        inquiries: Option<&mut mpsc::Receiver<Inquiry>>,
    ) -> Result<()> {
        tokio::select! {
            biased;
            () = self.stop.cancelled(), if self.flow.output.is_some() => {
                self.flow.output = None;
                self.leave();
            }
            Some(survey) = OptionFuture::from(self.next_survey.as_mut()) => {
                self.next_survey = None;
                if let Ok(survey) = survey {
                    self.on_survey(survey).await;
                }
            }
            Some((state, prefetch)) = self.sizing.next() => {
                if let Some(session) = self.sessions.last_mut() && session.shard(&state).is_some() {
                    resize(session, state.index, prefetch);
                }
            }
            Some(Some(inquiry)) = OptionFuture::from(inquiries.map(mpsc::Receiver::recv)) => {
                inspect::answer(inquiry, self.queue, &self.flow.lanes, self.shards());
            }
            Some(completion) = self.completions.recv() => return self.on_completion(completion),
            (index, event) = next_event(&mut self.sessions) => {
                return self.sessions[index].apply(event, &mut self.flow, self.shared.shutdown.is_cancelled());
            }
            () = sleep_until(deadline) => {}
        }
        Ok(())
    }

    fn on_completion(&mut self, Completion { key, shard, passed_at, outcome }: Completion) -> Result<()> {
        let lanes = &mut self.flow.lanes;
        let Some(shard) = self.sessions.iter_mut().find_map(|session| session.shard(&shard)) else {
            lanes.release(&key);
            return Ok(());
        };
        shard.on_completion(passed_at, lanes);
        match outcome {
            Outcome::Repeat(mut keyed) => {
                if keyed.due.is_some() && shard.prefetch > self.queue.config.prefetch {
                    keyed.job.place = store_payload(&self.flow.spill, &shard.state, &mut *keyed.job.delivery);
                }
                lanes.repeat(keyed);
            }
            Outcome::Finished => {
                shard.unsettled -= 1;
                shard.finished += 1;
                lanes.release(&key);
            }
            Outcome::Lost => {
                lanes.release(&key);
                return Err(Error::backend("a delivery is lost"));
            }
        }
        Ok(())
    }

    /// Continues the takeovers and handovers.
    async fn advance(&mut self) -> Result<()> {
        let mut index = 0;
        while index < self.sessions.len() {
            // The remaining jobs of former shards must be in the lanes before any job of the own shards.
            let is_first = index == 0 || !self.sessions[0].is_changing;
            let timed_out = timed_out(self.queue);
            let session = &mut self.sessions[index];
            if session.is_changing {
                session.take_over(&mut self.flow).await?;
                if is_first {
                    session.serve_loaded(&mut self.flow.lanes, Instant::now());
                }
                session.save_drained(&mut self.flow.lanes, timed_out);
                if !session.release_saved(&mut self.flow.lanes).await? {
                    self.sessions.remove(index).close(&mut self.flow.lanes);
                    continue;
                }
            }
            index += 1;
        }
        Ok(())
    }

    fn leave(&mut self) {
        for session in &mut self.sessions {
            session.leave();
        }
        self.shared.pauses.recall();
    }

    async fn check(&mut self) {
        // The worker discards a cancelled job, and runs a job that has waited for a handler.
        let shared = self.shared;
        let now = Instant::now();
        let is_due = |job: &ShardJob| {
            shared.is_cancelled(job.delivery.envelope()) || has_handler(shared, job) == Some(true)
        };
        self.flow.lanes.end_delays(now, is_due);
        for session in &mut self.sessions {
            session.save_again();
        }
        if !hand_over_old_jobs(&mut self.sessions, &self.flow.lanes, self.queue, now) {
            self.leave();
        }
        // An offer comes after the report, or a blocked shard could pass between workers unreported.
        let active: u64 = self.shards().map(|shard| shard.active.len() as u64).sum();
        let has_backlog = active > self.state.counters.read().in_flight;
        self.report_obstacle(has_backlog, now);
        // A handover of the former shards would let later jobs of their keys overtake.
        if let Some(session) = self.sessions.last_mut() {
            self.sizing.check(session, &self.flow.lanes, has_backlog);
            // Former shards may be deleted, and a survey reports their jobs.
            if self.survey.is_former(session.count()) {
                self.silence.clear();
            } else {
                self.silence.check(session, now).await;
            }
        }
        self.offer_shards().await;
        if self.shards().any(|shard| shard.state.is_recalled() && !shard.active.is_empty()) {
            shared.pauses.recall();
        }
        if self.next_survey.is_none() {
            self.schedule_survey();
        }
    }

    fn schedule_survey(&mut self) {
        let pause = if !self.survey.has_other_counts() {
            NEW_COUNT_INTERVAL
        } else if self.holds_up || self.survey.is_former(self.sessions[0].count()) {
            Duration::ZERO
        } else {
            LATE_JOBS_INTERVAL
        };
        let surveyor = self.surveyor.clone();
        self.next_survey = Some(Box::pin(async move {
            sleep(pause).await;
            surveyor.survey().await
        }));
    }

    fn shards(&self) -> impl Iterator<Item = &Shard> {
        self.sessions.iter().flat_map(|session| &session.shards)
    }

    fn report_obstacle(&mut self, has_backlog: bool, now: Instant) {
        let obstacles =
            self.shards().filter_map(|shard| Obstacle::of(shard, &self.flow.lanes, has_backlog, now));
        let gravest = obstacles.chain(self.holds_up.then_some(Obstacle::OtherShards)).max();
        self.report.update(gravest);
        let full =
            Vec::from_iter(self.sessions.iter().flat_map(|it| &it.shards).filter(|shard| shard.is_full()));
        self.report.name_key(&self.shared.outages, &self.flow.lanes, &full, &self.flow.spill);
    }

    /// Offers the shards above an even share, and those with a job that only another worker can run.
    async fn offer_shards(&mut self) {
        let [session] = &mut self.sessions[..] else { return };
        let unhandled = self.flow.lanes.delayed().filter(|job| needs_other_worker(self.shared, job));
        let mut unhandled = BTreeSet::from_iter(unhandled.map(|job| job.shard.index));
        unhandled.retain(|index| session.shards[*index].is_kept());
        let kept = session.shards.iter().filter(|shard| shard.is_kept()).count();
        if self.survey.is_former(session.count()) || (kept < 2 && unhandled.is_empty()) {
            return;
        }
        let Some(workers) = session.consumer.count_workers().await else { return };
        let offer = self.balance.offer(&session.shards, Vec::from_iter(unhandled), workers, Instant::now());
        if let Some((indexes, until)) = offer {
            for index in indexes {
                session.hand_over(index, Reason::Offer(until));
            }
        }
    }

    /// Moves on to the shards of another number, if the survey permits or demands that.
    async fn on_survey(&mut self, survey: Survey) {
        self.survey = survey;
        let first = &self.sessions[0];
        let is_extended = self.sessions.len() > 1;
        if first.is_leaving {
            return;
        }
        let is_idle = first.shards.iter().all(|shard| shard.unsettled == 0);
        let is_running = first.shards.iter().any(|shard| !shard.active.is_empty());
        let step = self.survey.step(first.count(), is_idle);
        self.holds_up = !is_extended && step != Step::Stay;
        if self.survey.has_jobs_before(first.count()) {
            warn!(
                queue = self.queue.name,
                "jobs have arrived in former shards, and later jobs of their keys may have run; \
                 give all producers the current `shards`"
            );
        }
        match step {
            Step::Leave if is_extended && is_idle => self.sessions[0].leave(),
            Step::Leave => self.leave(),
            Step::Yield if !is_running && fastrand::bool() => self.leave(),
            Step::Extend if !is_extended && !first.is_changing => {
                let config = QueueConfig { drains_shards: None, ..self.queue.config.clone() };
                if let Ok(session) = Session::open(self.transport.clone(), config).await {
                    self.sessions.push(session);
                }
            }
            _ => {}
        }
    }
}

/// Returns `true` if this worker lacks a handler or a layer that a delayed job needs.
fn needs_other_worker(shared: &WorkerShared, job: &ShardJob) -> bool {
    let envelope = job.delivery.envelope();
    has_handler(shared, job) == Some(false)
        || shared.settings.lacks_tracker_for(envelope)
        || shared.settings.lacks_key_release_for(envelope)
}

/// Returns `None` unless a job waits for a worker with its handler, and then `true` if this worker has the handler.
fn has_handler(shared: &WorkerShared, job: &ShardJob) -> Option<bool> {
    let envelope = job.delivery.envelope();
    envelope.unhandled_since_ms.map(|_| shared.settings.registry.index_for(envelope, "").is_some())
}
