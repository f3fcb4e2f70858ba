//! The task that connects a worker to a permit queue, and that leads while it is the active consumer.

use std::{pin::pin, sync::Arc, time::Duration};

use futures_util::StreamExt;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};
use tracing::{debug, warn};
use uuid::Uuid;

use crate::{
    QueueConfig, clock,
    permits::{
        Incoming, PermitTransport, Subscription,
        leader::{Leader, pause_records},
        ledger::Now,
        message::{Message, Reply},
    },
    worker::{key_pauses::KeyPauses, subscription::Resubscribe},
};

/// Interval at which the leader forgets expired permits.
const SWEEP_INTERVAL: Duration = Duration::from_secs(2);

/// The task's ends of its channels to the starter.
pub(super) struct PermitTask {
    /// Index of the queue in the worker, which accompanies each reply.
    pub(super) queue: usize,
    pub(super) messages: mpsc::Receiver<Message>,
    pub(super) pauses: Arc<KeyPauses>,
    pub(super) replies: mpsc::Sender<(usize, Reply)>,
}

impl PermitTask {
    /// Keeps a subscription until the task is aborted.
    pub(super) async fn run(
        mut self,
        transport: &dyn PermitTransport,
        config: &QueueConfig,
        mut tries: Resubscribe,
    ) {
        let mut has_rejoined = false;
        loop {
            let subscription = tries.next(|| transport.join_permits(config)).await;
            if self.serve(subscription, std::mem::replace(&mut has_rejoined, true)).await {
                warn!(
                    queue = config.name,
                    "another worker takes over as the leader of the shared rate; this worker's link is slow, or a handler blocks its runtime"
                );
            } else {
                debug!(queue = config.name, "lost the subscription to the permit queue");
            }
        }
    }

    /// Forwards requests and replies, and handles deliveries, until the subscription ends. Returns `true` if
    /// the worker has resigned.
    async fn serve(&mut self, (link, mut incoming): Subscription, has_rejoined: bool) -> bool {
        let now = || Now { at: Instant::now(), ms: clock::now_ms() };
        let mut leader = Leader::new(Uuid::now_v7(), fastrand::Rng::new(), has_rejoined, Instant::now());
        let mut sweep = pin!(sleep(SWEEP_INTERVAL));
        self.pauses.repeat();
        while !leader.should_resign() {
            let operations = tokio::select! {
                biased;
                () = &mut sweep => {
                    leader.on_delay(sweep.deadline().elapsed(), Instant::now());
                    sweep.set(sleep(clock::scale_for_paused_clock(SWEEP_INTERVAL)));
                    leader.sweep(now())
                }
                // A pause precedes the requests of the jobs that follow its job.
                pauses = self.pauses.unpublished() => pause_records(&pauses),
                Some(message) = self.messages.recv() => vec![leader.on_own_message(&message)],
                received = incoming.next() => match received {
                    Some(Incoming::Delivery { tag, reply_to, body }) => {
                        leader.on_delivery(tag, reply_to, &body, now())
                    }
                    Some(Incoming::Reply(body)) => {
                        if let Ok(reply) = serde_json::from_slice(&body) {
                            // If the reply is dropped, its request times out.
                            let _ = self.replies.try_send((self.queue, reply));
                        }
                        continue;
                    }
                    None => return false,
                },
            };
            for operation in operations {
                if link.write(operation).await.is_err() {
                    return false;
                }
            }
        }
        true
    }
}
