//! Moves the messages of other services from intake queues to the queues of their jobs.
//!
//! Each source has a task, which continues while its queue is paused. It acknowledges a group of messages only when
//! the broker has confirmed all their jobs, and never returns a single message, which would change their order.

use std::{mem::take, sync::Arc, time::Duration};

use futures_util::future::OptionFuture;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::warn;

use crate::{
    Backend, Error, Result,
    backend::{IntakeConsumer, IntakeTransport, Lock},
    clock,
    error::format_error_chain,
    events::{Failure, Message, Reader, published_ms},
    observe::Observation,
    worker::{
        moving::RETRY_PAUSE,
        settings::ConsumedSource,
        shared::WorkerShared,
        subscription::{Resubscribe, Topic},
    },
};

mod group;
mod renamed;

use group::Turns;
use renamed::FormerIntake;

/// Interval at which bindings are renewed. The broker removes them without notice when their exchange is deleted.
const REBIND_INTERVAL: Duration = Duration::from_secs(60);

/// The same interval while a binding fails.
const FAILED_REBIND_INTERVAL: Duration = Duration::from_secs(10);

/// Longest interval at which a worker asks for the lock of a source that another worker moves.
const LOCK_INTERVAL: Duration = Duration::from_secs(2);

/// Interval at which a quiet source checks a problem of the memory, which all sources share.
const MEMORY_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Number of times that a worker leaves a subscription to the workers of another release, and the pause of each.
const MAX_YIELDS: u32 = 8;
const YIELD_PAUSE: Duration = Duration::from_secs(1);

/// Time after which the count of yields restarts. With a stale binding, no other release exists.
const YIELDS_RETURN_AFTER: Duration = Duration::from_secs(3_600);

/// Starts the tasks, which end at the shutdown.
pub(crate) fn spawn_movers(backend: &Arc<dyn Backend>, shared: &Arc<WorkerShared>) {
    let transport = backend.intake_transport();
    let turns = Arc::new(Turns::new());
    for (index, source) in shared.settings.sources.iter().enumerate() {
        // The shutdown waits for the holders of this guard.
        let guard = shared.states[source.queue].order_tasks.subscribe();
        let backend = backend.clone();
        let shared = shared.clone();
        let transport = transport.clone();
        let turns = turns.clone();
        tokio::spawn(async move {
            let source = &shared.settings.sources[index];
            let mover = Mover {
                backend: &*backend,
                transport: &*transport,
                shared: &shared,
                source,
                turns: &turns,
                former: None,
            };
            match &source.former {
                Some(former) => Box::pin(mover.run_renamed(former)).await,
                None => mover.run().await,
            }
            drop(guard);
        });
    }
}

#[derive(Clone, Copy)]
struct Mover<'a> {
    backend: &'a dyn Backend,
    transport: &'a dyn IntakeTransport,
    shared: &'a WorkerShared,
    source: &'a ConsumedSource,
    turns: &'a Turns,
    /// `None` unless `source` is the intake queue from before a rename.
    former: Option<FormerIntake<'a>>,
}

/// The state of a mover that outlasts its subscriptions.
struct State {
    tries: Resubscribe,
    /// The outage of single bindings, and the time of their renewal.
    bindings: Resubscribe,
    rebind_at: Instant,
    /// Number of recent yields, and the time of the last.
    yields: u32,
    yielded_at: Instant,
}

impl State {
    fn on_bound(&mut self, failed: &[Error]) {
        match failed.first() {
            Some(error) => self.bindings.record_failure(error),
            None => _ = self.bindings.end_outage(),
        }
        let interval = if failed.is_empty() { REBIND_INTERVAL } else { FAILED_REBIND_INTERVAL };
        self.rebind_at = Instant::now() + interval;
    }
}

/// A consumer with its lock. `None` if another worker has the lock.
type Subscription = Option<(Box<dyn IntakeConsumer>, Option<Lock>)>;

impl Mover<'_> {
    async fn run(self) {
        let tries = self.outage("");
        let bindings = self.outage(" bindings");
        let mut state =
            State { tries, bindings, rebind_at: Instant::now(), yields: 0, yielded_at: Instant::now() };
        let mut is_declared = false;
        while let Some((subscription, failed)) =
            self.until_end(state.tries.next(|| self.subscribe(take(&mut is_declared)))).await
        {
            if let Some(failed) = failed {
                state.on_bound(&failed);
            }
            let Some((mut consumer, mut lock)) = subscription else {
                // The wait for the lock is outside `next`, because it would prolong an outage that is over.
                state.tries.end_subscription();
                is_declared = Instant::now() < state.rebind_at;
                self.until_shutdown(sleep(LOCK_INTERVAL.mul_f64(1.0 - fastrand::f64() / 2.0))).await;
                continue;
            };
            let yielded_at = state.yielded_at;
            let moved = tokio::select! {
                biased;
                Some(()) = OptionFuture::from(lock.as_mut().map(|lock| &mut lock.lost)) => Err(self.lost("lock")),
                moved = self.move_all(&mut *consumer, &mut state) => moved,
            };
            if let Err(error) = moved {
                state.tries.record_failure(&error);
            }
            consumer.close().await;
            drop(lock);
            if state.yielded_at > yielded_at {
                state.tries.end_subscription();
                self.until_shutdown(sleep(YIELD_PAUSE)).await;
            }
        }
    }

    fn outage(self, part: &str) -> Resubscribe {
        let intake = &self.source.intake;
        Resubscribe::new(&self.shared.outages, Topic::Source, &intake.queue.name)
            .part(&(intake.name.clone() + part))
    }

    async fn until_shutdown<T>(self, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.shared.shutdown.cancelled() => None,
            output = future => Some(output),
        }
    }

    /// Returns `None` at the shutdown, and when a former intake queue has been emptied.
    async fn until_end<T>(self, future: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            Some(()) = self.emptied() => None,
            output = self.until_shutdown(future) => output,
        }
    }

    fn emptied(self) -> OptionFuture<impl Future<Output = ()> + use<>> {
        self.former.map(|former| former.emptied.cancelled()).into()
    }

    /// Also returns the errors of single bindings, unless the queue `is_declared` because the worker waits for its lock.
    async fn subscribe(self, is_declared: bool) -> Result<(Subscription, Option<Vec<Error>>)> {
        let intake = &self.source.intake;
        let mut lock = None;
        let failed = if is_declared { None } else { Some(self.bind().await?) };
        if intake.is_locked {
            let name = format!("source {}", intake.name);
            if let Some(_turn) = self.transport.turn_to_lock(intake, &name, is_declared).await {
                lock = self.backend.try_lock(&intake.queue.name, &name).await?;
            }
            if lock.is_none() {
                return Ok((None, failed));
            }
        }
        let consumer = self.transport.consume_intake(intake).await?;
        Ok((Some((consumer, lock)), failed))
    }

    /// Moves messages until the shutdown, or until the subscription must pass to another worker. Fails if it is lost.
    async fn move_all(self, consumer: &mut dyn IntakeConsumer, state: &mut State) -> Result<()> {
        let intake = &self.source.intake;
        let mut memory = self.outage(" memory");
        let mut has_problem = false;
        loop {
            let group = tokio::select! {
                biased;
                () = self.shared.shutdown.cancelled() => return Ok(()),
                () = sleep_until(state.rebind_at), if !intake.bindings.is_empty() => {
                    let failed = match self.until_shutdown(self.bind()).await {
                        Some(Ok(failed)) => failed,
                        Some(Err(error)) => vec![error],
                        None => Vec::new(),
                    };
                    state.on_bound(&failed);
                    continue;
                }
                group = consumer.receive() => group?,
                Some(()) = self.emptied() => return Ok(()),
                () = sleep(MEMORY_POLL_INTERVAL), if has_problem => {
                    has_problem = report_memory(consumer, &mut memory);
                    continue;
                }
            };
            for message in &group {
                let learning =
                    self.source.learn_route(message, &self.shared.settings.registry, self.transport);
                self.until_shutdown(learning).await;
            }
            if state.yielded_at.elapsed() >= YIELDS_RETURN_AFTER {
                state.yields = 0;
            }
            if state.yields < MAX_YIELDS
                && let Some(message) = group.iter().find(|message| self.needs_other_release(message))
            {
                state.yields += 1;
                state.yielded_at = Instant::now();
                if state.yields == 1 {
                    let queue = &intake.name;
                    let key = &message.routing_key;
                    warn!(queue, "the subscription waits for a worker that can read the routing key {key:?}");
                }
                return Ok(());
            }
            has_problem = report_memory(consumer, &mut memory);
            if self.move_group(&group, consumer, &mut state.tries).await.is_none() {
                return if self.shared.shutdown.is_cancelled() { Ok(()) } else { Err(self.lost("consumer")) };
            }
            consumer.ack().await;
            if let Some(published_ms) = group.first().and_then(published_ms) {
                let lag = Duration::from_millis(clock::now_ms().saturating_sub(published_ms));
                let queue = &self.shared.settings.queues[self.source.queue];
                queue.notify(&Observation::EventsMoved { queue: queue.name, source: &intake.name, lag });
            }
        }
    }

    /// Returns the error for the loss of the source's consumer or lock.
    fn lost(self, part: &str) -> Error {
        let queue = &self.source.intake.name;
        Error::backend(format!(
            "the {part} of queue `{queue}` is lost, usually with its connection, so some messages may become jobs twice"
        ))
    }

    /// Returns `true` if only another release can find the order key of a message. Unread, it would lose its place.
    fn needs_other_release(self, message: &Message) -> bool {
        let Reader::Job(job, _) = &self.source.reader else { return false };
        let settings = &self.shared.settings;
        self.source.is_foreign(message, &settings.registry)
            && settings.registry.find(job).is_some_and(|handler| handler.has_order_key)
            && matches!(self.source.read(message, None, settings), Err(Failure::Unhandled))
    }

    /// Publishes the jobs of a group. Returns `None` if the shutdown or the loss of the subscription comes first.
    async fn move_group(
        self,
        group: &[Message],
        consumer: &mut dyn IntakeConsumer,
        tries: &mut Resubscribe,
    ) -> Option<()> {
        let mut unread = group.iter();
        let turns = self.turns.of(group);
        while unread.len() > 0 {
            let mut turn = match turns {
                Some(turns) => self.until_shutdown(turns.acquire()).await?.ok(),
                None => None,
            };
            let mut items = self.read_some(&mut unread);
            let mut pause = RETRY_PAUSE;
            while !items.is_empty() {
                // The next worker may have moved later events of these keys by now.
                if consumer.is_lost() {
                    return None;
                }
                let before = items.len();
                let Some(error) = self.publish_round(&mut items).await else { continue };
                drop(turn.take());
                tries.record_failure(&Error::backend(format!(
                    "cannot move a message from queue `{}`: {}",
                    self.source.intake.name,
                    format_error_chain(&error)
                )));
                if items.len() == before {
                    self.until_shutdown(sleep(pause.next_pause())).await?;
                }
            }
            tries.end_outage();
        }
        Some(())
    }
}

/// Passes the consumer's problem on to health. Returns `true` if it has one.
fn report_memory(consumer: &dyn IntakeConsumer, outage: &mut Resubscribe) -> bool {
    let Some(problem) = consumer.problem() else {
        outage.end_outage();
        return false;
    };
    outage.record_failure(&Error::backend(format!("messages wait in the worker: {problem}")));
    true
}
