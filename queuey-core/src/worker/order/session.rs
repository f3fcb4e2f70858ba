//! One subscription to the shards of one number: its lease, and the I/O of takeovers and handovers.

use std::{
    future::{pending, poll_fn},
    sync::Arc,
    time::Duration,
};

use futures_util::{
    FutureExt, StreamExt,
    future::{OptionFuture, join_all},
    stream::FuturesUnordered,
};
use tokio::{
    sync::mpsc::UnboundedSender,
    task::unconstrained,
    time::{Instant, sleep},
};
use tracing::warn;

use super::{
    counts::{Survey, Surveyor},
    delivery::{ShardDelivery, ShardJob, store_payload},
    lanes::Lanes,
    shard::{Phase, Reason, Save, Shard},
    state::ShardState,
    width::widened,
};
use crate::{
    BoxFuture, Delivery, Error, QueueConfig, Result,
    backend::{ShardConsumer, ShardMessage, ShardTransport, spill::Spill},
    error::format_error_chain,
    observe::StallReason,
    worker::{lease::Lease, state::waits::Waits},
};

/// Time for which a round trip lets jobs start. After a crash, the next worker waits as long.
const LEASE: Duration = Duration::from_secs(1);

/// Time for which a handover retries its save, and a takeover its read of the record.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The way from the shards to the rest of the worker.
pub(super) struct Flow {
    pub(super) lanes: Lanes<ShardJob>,
    pub(super) spill: Spill,
    /// `None` after the stop. The prefetches of the shards bound its length.
    pub(super) output: Option<UnboundedSender<Result<Box<dyn Delivery>>>>,
}

impl Flow {
    /// Passes a message to its shard. `base` is the declared prefetch.
    fn receive(&mut self, shards: &mut [Shard], base: u16, message: ShardMessage) {
        match message {
            (index, Ok(mut delivery)) => {
                let shard = &mut shards[index];
                let place = if shard.prefetch > base {
                    store_payload(&self.spill, &shard.state, &mut *delivery)
                } else {
                    None
                };
                shard.receive(ShardDelivery { delivery, place }, &mut self.lanes);
            }
            (_, malformed) => {
                if let Some(output) = &self.output {
                    let _ = output.send(malformed);
                }
            }
        }
    }
}

pub(super) struct Session {
    /// The shards come first, because deliveries must be dropped before their consumer.
    pub(super) shards: Vec<Shard>,
    pub(super) consumer: Box<dyn ShardConsumer>,
    /// The queue, with the number of shards of this subscription.
    pub(super) config: QueueConfig,
    pub(super) is_leaving: bool,
    /// False if no shard is being taken over or handed over.
    pub(super) is_changing: bool,
    pub(super) transport: Arc<dyn ShardTransport>,
    lease: Arc<Lease>,
    /// The round trip that renews the lease, with its beginning as the result.
    renewal: Option<BoxFuture<'static, Result<Instant>>>,
    requests: FuturesUnordered<BoxFuture<'static, Event>>,
}

pub(super) enum Event {
    Message(ShardMessage),
    Lost(Error),
    /// The save before a handover has ended, with `true` if it succeeded.
    Saved(Arc<ShardState>, bool),
    /// The largest declared prefetch and the largest of all were read after the takeover of these shards.
    LargestPrefetch(Vec<Arc<ShardState>>, (u16, u16)),
    /// A failed save was repeated.
    SavedAgain,
}

impl Session {
    pub(super) async fn open(transport: Arc<dyn ShardTransport>, config: QueueConfig) -> Result<Self> {
        let consumer = transport.subscribe_shards(&config).await?;
        let lease = Arc::new(Lease::new(LEASE, StallReason::ShardLease));
        let shards = config.shard_names().into_iter().enumerate().map(|(index, name)| {
            Shard::new(ShardState::new(index, name, transport.clone(), lease.clone()), config.prefetch)
        });
        Ok(Session {
            shards: shards.collect(),
            consumer,
            config,
            is_leaving: false,
            is_changing: false,
            transport,
            lease,
            renewal: None,
            requests: FuturesUnordered::new(),
        })
    }

    pub(super) fn count(&self) -> u16 {
        self.config.shards.unwrap_or(0)
    }

    /// Returns a shard, or `None` if `state` belongs to another subscription.
    pub(super) fn shard(&mut self, state: &Arc<ShardState>) -> Option<&mut Shard> {
        let is_same = |shard: &&mut Shard| Arc::ptr_eq(&shard.state, state) && shard.phase != Phase::Closed;
        self.shards.get_mut(state.index).filter(is_same)
    }

    /// Waits for the next event, and renews the lease meanwhile. Cancel safe.
    pub(super) async fn next(&mut self) -> Event {
        loop {
            let is_renewing = self.renewal.is_some();
            tokio::select! {
                biased;
                Some(renewed) = OptionFuture::from(self.renewal.as_mut()) => {
                    self.renewal = None;
                    match renewed {
                        Ok(began) => self.lease.renew(began),
                        Err(error) => return Event::Lost(error),
                    }
                }
                () = self.lease.renewal_wanted(), if !is_renewing => {
                    let began = Instant::now();
                    self.renewal = Some(Box::pin(self.consumer.confirm().map(move |done| done.map(|()| began))));
                }
                Some(event) = self.requests.next() => return event,
                message = poll_fn(|cx| self.consumer.poll_message(cx)) => {
                    return match message {
                        Some(message) => Event::Message(message),
                        None => Event::Lost(Error::backend("the consumer has ended")),
                    };
                }
            }
        }
    }

    /// Applies an event. Fails if the subscription is lost. `is_final` is true if the worker shuts down.
    pub(super) fn apply(&mut self, event: Event, flow: &mut Flow, is_final: bool) -> Result<()> {
        match event {
            Event::Message((index, message)) => {
                flow.receive(&mut self.shards, self.config.prefetch, (index, message));
                self.is_changing |= self.shards[index].is_changing();
            }
            Event::Lost(error) => return Err(error),
            Event::Saved(state, is_saved) => {
                if let Some(shard) = self.shard(&state) {
                    on_saved(shard, is_saved, is_final, flow);
                }
            }
            Event::LargestPrefetch(states, largest) => {
                for state in states {
                    if let Some(shard) = self.shard(&state) {
                        on_largest_prefetch(shard, largest);
                    }
                }
            }
            Event::SavedAgain => {}
        }
        Ok(())
    }

    /// Begins the handover of a shard.
    pub(super) fn hand_over(&mut self, index: usize, reason: Reason) {
        self.shards[index].begin_handover(reason, Instant::now());
        self.is_changing = true;
    }

    /// Begins the handover of all shards, which ends the subscription.
    pub(super) fn leave(&mut self) {
        self.is_leaving = true;
        for index in 0..self.shards.len() {
            if self.shards[index].phase != Phase::Closed {
                self.hand_over(index, Reason::Leave);
            }
        }
    }

    /// Repeats the saves that have failed, and saves the changes that no job waits for.
    pub(super) fn save_again(&mut self) {
        if !self.requests.is_empty() {
            return;
        }
        for shard in self.shards.iter().filter(|shard| shard.is_kept() && shard.state.needs_save()) {
            let state = shard.state.clone();
            self.requests.push(Box::pin(async move {
                state.save(false).await;
                Event::SavedAgain
            }));
        }
    }

    /// Loads the states of the shards that have begun to deliver, and gathers their messages.
    pub(super) async fn take_over(&mut self, flow: &mut Flow) -> Result<()> {
        let is_unloaded = |shard: &&Shard| shard.phase == Phase::Unloaded && shard.handover.is_none();
        if !self.shards.iter().any(|shard| is_unloaded(&shard)) {
            return Ok(());
        }
        self.receive_ready(flow).await?;
        let indexes = Vec::from_iter(self.shards.iter().filter(is_unloaded).map(|shard| shard.state.index));
        let spill = flow.spill.clone();
        let mut receive = |message| flow.receive(&mut self.shards, self.config.prefetch, message);
        let states = spill.throttle(self.consumer.take_over_receiving(&indexes, &mut receive)).await?;
        let new = indexes.iter().zip(&states).filter(|(_, (saved, _))| saved.is_empty());
        let creations = Vec::from_iter(new.map(|(index, _)| self.shards[*index].state.create()));
        join_all(creations).await;
        self.receive_ready(flow).await?;
        let mut full = Vec::new();
        for (index, saved) in indexes.into_iter().zip(states) {
            let shard = &mut self.shards[index];
            shard.state.load(&saved);
            shard.on_loaded(Instant::now(), LEASE);
            if shard.deadline().is_none() {
                full.push(shard.state.clone());
            }
        }
        if !full.is_empty() {
            let transport = self.transport.clone();
            let queue = self.config.name.clone();
            let reading = largest_prefetch(transport, queue);
            self.requests.push(Box::pin(reading.map(|largest| Event::LargestPrefetch(full, largest))));
        }
        Ok(())
    }

    /// Receives the messages that have arrived.
    async fn receive_ready(&mut self, flow: &mut Flow) -> Result<()> {
        while let Some(Some(message)) =
            unconstrained(poll_fn(|cx| self.consumer.poll_message(cx))).now_or_never()
        {
            self.apply(Event::Message(message), flow, false)?;
            flow.spill.wait_for_room().await;
        }
        Ok(())
    }

    /// Lets the jobs of the shards start whose takeover is complete.
    pub(super) fn serve_loaded(&mut self, lanes: &mut Lanes<ShardJob>, now: Instant) {
        for shard in &mut self.shards {
            if shard.handover.is_none() && shard.deadline().is_some_and(|at| at <= now) {
                shard.serve(lanes);
            }
        }
    }

    /// Saves the shards whose jobs have ended, and cancels the handovers that have waited too long. Jobs that were
    /// passed on before `timed_out` don't count.
    pub(super) fn save_drained(&mut self, lanes: &mut Lanes<ShardJob>, timed_out: Option<Instant>) {
        for shard in &mut self.shards {
            let Some(mut handover) = shard.handover.filter(|handover| handover.save == Save::Pending) else {
                continue;
            };
            if shard.active.back().is_some_and(|passed_at| Some(*passed_at) > timed_out) {
                if shard.deadline().is_some_and(|until| until <= Instant::now()) {
                    shard.cancel_handover(lanes);
                }
                continue;
            }
            handover.save = Save::Done;
            if let Some(has_marker) = shard.prepare_handover(lanes, self.config.prefetch) {
                handover.save = Save::Running;
                let state = shard.state.clone();
                let must_pause = shard.state.has_failed_save();
                self.requests.push(Box::pin(async move {
                    if must_pause {
                        sleep(RETRY_PAUSE).await;
                    }
                    let is_saved = state.save(has_marker).await;
                    Event::Saved(state, is_saved)
                }));
            }
            shard.handover = Some(handover);
        }
    }

    /// Passes the saved shards to their next consumers. Returns `false` if the subscription has ended.
    pub(super) async fn release_saved(&mut self, lanes: &mut Lanes<ShardJob>) -> Result<bool> {
        let next_prefetch = |shard: &Shard| match shard.handover.filter(|it| it.save == Save::Done)?.reason {
            Reason::Leave => Some((shard.state.index, None)),
            // With a wide subscription, this worker would get the shard back.
            Reason::Offer(_) => Some((shard.state.index, Some(self.config.prefetch))),
            _ => Some((shard.state.index, Some(shard.next_prefetch(self.config.prefetch)))),
        };
        let saved = Vec::from_iter(self.shards.iter().filter_map(next_prefetch));
        let open = self.shards.iter().filter(|shard| shard.phase != Phase::Closed).count();
        if self.is_leaving && saved.len() == open {
            self.consumer.close().await;
            return Ok(false);
        }
        if !saved.is_empty() {
            self.consumer.hand_over(&saved).await?;
        }
        for &(index, prefetch) in &saved {
            self.shards[index].close(lanes);
            if let Some(prefetch) = prefetch {
                self.shards[index] = Shard::new(self.shards[index].state.successor(), prefetch);
            }
        }
        self.is_changing = self.is_leaving || self.shards.iter().any(Shard::is_changing);
        Ok(true)
    }

    /// Drops the waiting jobs, and then the subscription.
    pub(super) fn close(mut self, lanes: &mut Lanes<ShardJob>) {
        for shard in &mut self.shards {
            shard.close(lanes);
        }
    }
}

impl Drop for Session {
    /// Wakes the jobs that wait for the lease, so that the worker finds them lost.
    fn drop(&mut self) {
        for shard in &self.shards {
            shard.state.closed.cancel();
        }
        self.lease.waive();
    }
}

/// Waits for an event of a subscription, and returns it with the subscription's position.
pub(super) async fn next_event(sessions: &mut [Session]) -> (usize, Event) {
    match sessions {
        [] => pending().await,
        [only] => (0, only.next().await),
        [first, second, ..] => tokio::select! {
            biased;
            event = first.next() => (0, event),
            event = second.next() => (1, event),
        },
    }
}

/// Reads the largest prefetches so far. Returns zeros if that fails for a minute, so that the shards continue.
async fn largest_prefetch(transport: Arc<dyn ShardTransport>, queue: String) -> (u16, u16) {
    let began = Instant::now();
    loop {
        match transport.record_prefetch(&queue, 0).await {
            Ok(largest) => return largest,
            Err(_) if began.elapsed() < RETRY_TIMEOUT => sleep(RETRY_PAUSE).await,
            Err(error) => {
                let error = format_error_chain(&error);
                warn!(
                    queue,
                    error,
                    "cannot read the record of shards; workers with different prefetches can reorder a key"
                );
                return (0, 0);
            }
        }
    }
}

/// Continues a handover after its save. Without the save, the next worker could run a retry early.
fn on_saved(shard: &mut Shard, is_saved: bool, is_final: bool, flow: &mut Flow) {
    let Some(handover) = &mut shard.handover else { return };
    if is_saved || shard.unsettled == 0 {
        handover.save = Save::Done;
    } else if handover.reason.deadline().is_some() {
        shard.cancel_handover(&mut flow.lanes);
    } else {
        let gives_up = is_final || handover.since.elapsed() >= RETRY_TIMEOUT;
        handover.save = if gives_up { Save::Done } else { Save::Pending };
    }
}

/// Continues the takeover of a shard whose prefetch is full of returned messages.
fn on_largest_prefetch(shard: &mut Shard, largest: (u16, u16)) {
    if shard.handover.is_some() {
        return;
    }
    let Phase::Loaded { has_all, .. } = &mut shard.phase else { return };
    match widened(shard.prefetch, shard.state.width(), largest) {
        Some(prefetch) => shard.begin_handover(Reason::Widen(prefetch), Instant::now()),
        None => *has_all = true,
    }
}

/// Subscribes to the shards that a survey chooses, if any.
pub(super) async fn try_subscribe(
    surveyor: &Surveyor,
    transport: &Arc<dyn ShardTransport>,
    waits: &Arc<Waits>,
    config: QueueConfig,
) -> Result<(Survey, Option<Session>)> {
    let before = surveyor.survey().await?;
    let Some(count) = before.choose() else { return Ok((before, None)) };
    // On a slow link, subscribing to one number after the other takes many seconds.
    let _wait = before.has_ready_jobs().then(|| waits.begin(StallReason::OtherShards));
    let config = QueueConfig { shards: Some(count), drains_shards: None, ..config };
    let mut session = Session::open(transport.clone(), config).await?;
    let after = surveyor.survey().await?;
    if after.has_rivals(count) {
        session.consumer.close().await;
        return Ok((after, None));
    }
    Ok((after, Some(session)))
}
