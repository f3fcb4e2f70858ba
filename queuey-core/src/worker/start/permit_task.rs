//! The task that connects a worker to a permit queue, and that leads while it is the active consumer.

use std::{pin::pin, sync::Arc, time::Duration};

use futures_util::{StreamExt, future::OptionFuture};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};
use tracing::{debug, warn};
use uuid::Uuid;

use crate::{
    Backend, QueueConfig, clock,
    permits::{
        Incoming, Outgoing, Subscription,
        leader::{Leader, pause_records},
        ledger::Now,
        message::{Message, Reply, Request},
    },
    worker::{state::key_pauses::KeyPauses, subscription::Resubscribe, watchdog::Watchdog},
};

/// Interval at which the leader forgets expired permits.
const SWEEP_INTERVAL: Duration = Duration::from_secs(2);

/// Time without a request after which a worker checks that a leader replies. An idle worker may be the stalled leader.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

/// The same time for a queue that has long been idle. Hosted brokers limit the messages of a month.
const IDLE_PROBE_INTERVAL: Duration = Duration::from_secs(60);

/// The task's ends of its channels to the starter.
pub(super) struct PermitTask {
    /// Index of the queue in the worker, which accompanies each reply.
    pub(super) queue: usize,
    pub(super) messages: mpsc::Receiver<Message>,
    pub(super) pauses: Arc<KeyPauses>,
    pub(super) replies: mpsc::Sender<(usize, Reply)>,
    pub(super) watchdog: Watchdog,
}

/// Reason why a worker subscribes again.
enum End {
    Lost,
    Resigned,
    Stalled,
}

/// The leader of one subscription, and the times of this worker's requests.
struct Term {
    leader: Leader,
    /// Time of the last request. `None` before the first.
    asked_at: Option<Instant>,
    /// Time of the first request since the last reply, if any.
    unanswered_since: Option<Instant>,
}

impl PermitTask {
    /// Keeps a subscription until the task is aborted.
    pub(super) async fn run(mut self, backend: &dyn Backend, config: &QueueConfig, mut tries: Resubscribe) {
        let transport = backend.permit_transport();
        let mut has_rejoined = false;
        loop {
            let subscription = tries.next(|| transport.join_permits(config)).await;
            let end = self.serve(backend, subscription, has_rejoined).await;
            has_rejoined = true;
            match end {
                End::Resigned => warn!(
                    queue = config.name,
                    "another worker takes over as the leader of the shared rate; this worker's link is slow, or a handler blocks its runtime"
                ),
                End::Lost => debug!(queue = config.name, "lost the subscription to the permit queue"),
                End::Stalled => debug!(queue = config.name, "replacing the subscription to the permit queue"),
            }
        }
    }

    /// Forwards requests and replies, and handles deliveries, until the subscription ends.
    async fn serve(
        &mut self,
        backend: &dyn Backend,
        (link, mut incoming): Subscription,
        has_rejoined: bool,
    ) -> End {
        let now = || Now { at: Instant::now(), ms: clock::now_ms() };
        let leader = Leader::new(Uuid::now_v7(), fastrand::Rng::new(), has_rejoined, Instant::now());
        let mut term = Term { leader, asked_at: None, unanswered_since: None };
        let mut sweep = pin!(sleep(SWEEP_INTERVAL));
        self.pauses.repeat();
        self.pauses.set_led(Vec::new());
        let mut ping = None;
        while !term.leader.should_resign() {
            if term.leader.needs_round_trip(Instant::now()) && ping.is_none() {
                ping = Some(Box::pin(measure_link(backend)));
            }
            let operations = tokio::select! {
                biased;
                () = &mut sweep => {
                    term.leader.on_delay(sweep.deadline().elapsed(), Instant::now());
                    sweep.set(sleep(clock::scale_for_paused_clock(SWEEP_INTERVAL)));
                    if self.is_stalled(backend, &term).await {
                        return End::Stalled;
                    }
                    term.leader.sweep(now()).into_iter().chain(term.probe()).collect()
                }
                Some(round_trip) = OptionFuture::from(ping.as_mut()) => {
                    ping = None;
                    term.leader.on_round_trip(round_trip, Instant::now());
                    continue;
                }
                // A pause precedes the requests of the jobs that follow its job.
                pauses = self.pauses.unpublished() => pause_records(&pauses),
                Some(message) = self.messages.recv() => {
                    term.leader.busy_at = Instant::now();
                    vec![term.publish(&message)]
                }
                received = incoming.next() => match received {
                    Some(Incoming::Delivery { tag, reply_to, body }) => {
                        term.leader.on_delivery(tag, reply_to, &body, now())
                    }
                    Some(Incoming::Reply(body)) => {
                        self.on_reply(&mut term, &body);
                        continue;
                    }
                    None => return End::Lost,
                },
            };
            if let Some(paused) = term.leader.pauses().take_list(clock::now_ms()) {
                self.pauses.set_led(paused);
            }
            for operation in operations {
                if link.write(operation).await.is_err() {
                    return End::Lost;
                }
            }
        }
        End::Resigned
    }

    fn on_reply(&mut self, term: &mut Term, body: &[u8]) {
        term.unanswered_since = None;
        self.watchdog.on_progress();
        if let Ok(reply) = serde_json::from_slice(body) {
            // If the reply is dropped, its request times out.
            let _ = self.replies.try_send((self.queue, reply));
        }
    }

    /// Returns `true` if requests have long had no reply, or if this leader's records get lost.
    async fn is_stalled(&mut self, backend: &dyn Backend, term: &Term) -> bool {
        let since = term.unanswered_since.into_iter().chain(term.leader.awaits_record_since()).min();
        if since.is_some() && backend.health().await.blocked.is_some() {
            self.watchdog.excuse(Instant::now());
        }
        self.watchdog.check(since, Instant::now())
    }
}

/// Returns the time of a round trip that involves no queue, or zero if it fails.
async fn measure_link(backend: &dyn Backend) -> Duration {
    let began = Instant::now();
    backend.ping().await.map_or(Duration::ZERO, |()| began.elapsed())
}

impl Term {
    fn publish(&mut self, message: &Message) -> Outgoing {
        if let Message::Request(_) = message {
            let now = Instant::now();
            self.asked_at = Some(now);
            self.unanswered_since.get_or_insert(now);
        }
        self.leader.on_own_message(message)
    }

    /// Returns a request without jobs, if one is due. The interval doubles while the queue is idle and its leader replies.
    fn probe(&mut self) -> Option<Outgoing> {
        let interval = |asked_at: Instant| match self.unanswered_since {
            Some(_) => PROBE_INTERVAL,
            None => (asked_at - self.leader.busy_at).clamp(PROBE_INTERVAL, IDLE_PROBE_INTERVAL),
        };
        if self.asked_at.is_some_and(|at| at.elapsed() < interval(at)) {
            return None;
        }
        let request = Request { id: Uuid::now_v7(), rate: None, jobs: Vec::new(), share: None };
        Some(self.publish(&Message::Request(request)))
    }
}
