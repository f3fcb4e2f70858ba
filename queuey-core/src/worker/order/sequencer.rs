//! The task that consumes the shards of one queue, and passes one job per key to the worker.
//!
//! Every subscription ends with a *handover*: the task stops passing on jobs, waits for the active jobs,
//! saves the state, and drops the subscription. This serves shutdowns and pauses. It also restarts the ack
//! timeout of waiting jobs. A worker with more than its share hands single shards over in the same way.

use std::{
    future::{pending, poll_fn},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use futures_util::{
    future::{OptionFuture, join_all},
    stream,
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::{
    delivery::{Completion, OrderedDelivery, Outcome, ShardJob},
    lanes::Lanes,
    session::Session,
};
use crate::{
    Backend, Delivery, DeliveryStream, Result,
    backend::{ShardMessage, ShardTransport},
    clock,
    error::format_error_chain,
    observe::{Observation, StallReason},
    worker::{
        queue_state::QueueState,
        settings::ConsumedQueue,
        shared::WorkerShared,
        subscription::{Resubscribe, Topic},
        waits::Wait,
    },
};

/// Interval of the checks for blocked shards and for reasons to resubscribe.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the jobs of a queue's shards, or `None` if the queue has no shards. The handover begins when
/// `stop` fires or the stream is dropped.
pub(crate) fn consume_shards(
    backend: &dyn Backend,
    shared: Arc<WorkerShared>,
    queue: usize,
    stop: CancellationToken,
) -> Option<DeliveryStream> {
    let config = &shared.settings.queues[queue].config;
    let transport = config.shards.and_then(|_| backend.shard_transport())?;
    let (output, mut jobs) = mpsc::channel(config.total_prefetch().into());
    let (task_guard, stop_guard) = (shared.states[queue].order_tasks.subscribe(), stop.clone().drop_guard());
    tokio::spawn(async move {
        let (queue, state) = (&shared.settings.queues[queue], &shared.states[queue]);
        let (lanes, completions) = (Lanes::new(queue.config.on_retry), mpsc::unbounded_channel());
        let output = Some(output);
        Sequencer {
            shared: &shared,
            queue,
            state,
            transport,
            stop,
            output,
            completions,
            lanes,
            wait: None,
            session: None,
        }
        .run()
        .await;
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
    /// `None` after the stop.
    output: Option<mpsc::Sender<Result<Box<dyn Delivery>>>>,
    /// Channel with at most one message for each active job.
    completions: (mpsc::UnboundedSender<Completion>, mpsc::UnboundedReceiver<Completion>),
    lanes: Lanes<ShardJob>,
    /// `None` unless a shard is blocked.
    wait: Option<Wait>,
    /// `None` between subscriptions. The field is last, because deliveries must be dropped first.
    session: Option<Session>,
}

/// Reason to end a subscription.
#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    /// The worker stops consuming, or needs a new subscription.
    Leave,
    Lost,
}

impl Sequencer<'_> {
    /// Subscribes and passes on jobs until the stop. Errors are retried without a limit, because the consumer
    /// of the queue itself stops the worker if the backend fails permanently.
    async fn run(mut self) {
        let (stop, transport, queue) = (self.stop.clone(), self.transport.clone(), self.queue);
        let mut tries = Resubscribe::new(&self.shared.outages, Topic::Shards, queue.name);
        let open = || Session::open(transport.clone(), queue);
        while let Some(session) = stop.run_until_cancelled(tries.next(open)).await {
            self.session = Some(session);
            if self.serve().await == End::Leave {
                tries.end_subscription();
            }
            self.hand_over().await;
        }
        self.set_blocked(false);
    }

    /// Passes on jobs until the subscription must end.
    async fn serve(&mut self) -> End {
        let mut next_check = Instant::now() + CHECK_INTERVAL;
        while self.output.is_some() {
            if let Some(end) = self.start_ready().await {
                return end;
            }
            self.step(Some(self.lanes.next_due().map_or(next_check, |due| due.min(next_check)))).await;
            if next_check <= Instant::now() {
                if let Some(end) = self.check().await {
                    return end;
                }
                next_check = Instant::now() + clock::scale_for_paused_clock(CHECK_INTERVAL);
            }
        }
        End::Leave
    }

    /// Passes on all jobs that may run. Returns `None` if the subscription continues.
    async fn start_ready(&mut self) -> Option<End> {
        let Some(session) = &mut self.session else { return Some(End::Lost) };
        let output = self.output.as_ref()?;
        while let Some(keyed) = self.lanes.pop(Instant::now()) {
            if needs_renewal(&keyed.job, self.queue) {
                self.lanes.repeat(keyed);
                return Some(End::Leave);
            }
            session.shards[keyed.job.shard.index].active += 1;
            let delivery = OrderedDelivery::new(keyed, self.completions.0.clone());
            let _ = output.send(Ok(Box::new(delivery))).await;
        }
        None
    }

    /// Runs the periodic checks. Returns `None` if they find no reason to end the subscription.
    async fn check(&mut self) -> Option<End> {
        // The worker discards a cancelled job, which frees its key.
        self.lanes.end_delays(Instant::now(), |job| self.shared.is_cancelled(job.delivery.envelope()));
        let (queue, prefetch) = (self.queue, self.queue.config.prefetch.into());
        self.set_blocked(self.session.as_ref()?.is_blocked(prefetch));
        let is_overdue = self.lanes.delayed().any(|job| needs_renewal(job, queue));
        let session = self.session.as_mut()?;
        if is_overdue || session.must_switch(&queue.config).await {
            return Some(End::Leave);
        }
        let surplus = session.surplus().await;
        self.release(&surplus).await;
        None
    }

    /// Hands some shards over to other workers.
    async fn release(&mut self, shards: &[usize]) {
        self.wait_for_active(|index| shards.contains(&index)).await;
        for &index in shards {
            let Some(session) = &mut self.session else { return };
            let waiting = self.lanes.take(|job| job.shard.index == index);
            waiting.iter().for_each(|keyed| keyed.job.prepare_handover());
            let released = session.release(index).await;
            drop(waiting);
            if let Err(error) = released {
                self.on_loss(&format_error_chain(&error));
            }
        }
    }

    /// Handles events until the shards that `selects` accepts have no active job, or the subscription is lost.
    async fn wait_for_active(&mut self, selects: impl Fn(usize) -> bool) {
        while self.session.as_ref().is_some_and(|session| {
            session.shards.iter().any(|shard| shard.active > 0 && selects(shard.state.index))
        }) {
            self.step(None).await;
        }
    }

    fn set_blocked(&mut self, is_blocked: bool) {
        if self.state.is_shard_blocked.swap(is_blocked, Relaxed) != is_blocked {
            self.wait = is_blocked.then(|| self.state.waits.begin(StallReason::Shard));
            self.queue.notify(&Observation::ShardBlocked { queue: self.queue.name, is_blocked });
        }
    }

    /// Handles one event, or returns at `deadline`.
    async fn step(&mut self, deadline: Option<Instant>) {
        tokio::select! {
            biased;
            () = self.stop.cancelled(), if self.output.is_some() => self.output = None,
            Some(completion) = self.completions.1.recv() => self.on_completion(completion),
            message = next_message(self.session.as_mut()) => self.on_message(message).await,
            Some(()) = OptionFuture::from(deadline.map(sleep_until)) => {}
        }
    }

    fn on_completion(&mut self, Completion { key, shard, outcome }: Completion) {
        let Some(usage) = self.session.as_mut().and_then(|session| session.usage(&shard)) else {
            return self.lanes.release(&key);
        };
        usage.active -= 1;
        match outcome {
            Outcome::Repeat(job) => return self.lanes.repeat(job),
            Outcome::Finished => usage.unsettled -= 1,
            Outcome::Lost => self.on_loss("a delivery is lost"),
        }
        self.lanes.release(&key);
    }

    async fn on_message(&mut self, message: Option<ShardMessage>) {
        match (message, &mut self.session) {
            (Some((shard, Ok(delivery))), Some(session)) => match session.receive(shard, delivery).await {
                Ok(job) => self.lanes.push(job),
                Err(error) => self.on_loss(&format_error_chain(&error)),
            },
            (Some((_, Err(malformed))), _) => {
                if let Some(output) = &self.output {
                    let _ = output.send(Err(malformed)).await;
                }
            }
            _ => self.on_loss("the consumer has ended"),
        }
    }

    fn on_loss(&mut self, error: &str) {
        warn!(
            queue = self.queue.name,
            error, "lost the subscription to the shards; the broker redelivers their jobs"
        );
        self.lanes.take(|_| true);
        self.session = None;
    }

    /// Waits for the active jobs, and returns the other jobs to their shards.
    async fn hand_over(&mut self) {
        self.wait_for_active(|_| true).await;
        let Some(mut session) = self.session.take() else { return };
        let waiting = self.lanes.take(|_| true);
        waiting.iter().for_each(|keyed| keyed.job.prepare_handover());
        let saves: Vec<_> = session.shards.iter().map(|shard| shard.state.save()).collect();
        tokio::join!(join_all(saves), session.consumer.flush());
        drop((waiting, session));
    }
}

/// Returns `true` after a quarter of the ack timeout. The job may need the rest in the backlog and for its run.
fn needs_renewal(job: &ShardJob, queue: &ConsumedQueue) -> bool {
    job.received_at.elapsed() >= queue.max_pending_time() / 2
}

async fn next_message(session: Option<&mut Session>) -> Option<ShardMessage> {
    let Some(session) = session else { return pending().await };
    poll_fn(|cx| session.consumer.poll_message(cx)).await
}
