//! The task that connects a worker to a permit queue, and that leads while it is the active consumer.

use std::{pin::pin, time::Duration};

use futures_util::StreamExt;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};
use tracing::{debug, warn};
use uuid::Uuid;

use super::{
    leader::Leader,
    ledger::Now,
    message::{Message, Reply, encode},
    transport::{Incoming, Outgoing, PermitTransport, Subscription},
};
use crate::{
    clock,
    error::{Error, format_error_chain},
    queue::QueueConfig,
};

/// Pause before each new subscription.
const RESUBSCRIBE_PAUSE: Duration = Duration::from_secs(1);

/// Interval at which the leader forgets expired permits.
const SWEEP_INTERVAL: Duration = Duration::from_secs(2);

/// The task's ends of its channels to the executor.
pub(crate) struct PermitTask {
    /// Index of the queue in the worker, which accompanies each reply.
    pub(crate) queue: usize,
    pub(crate) messages: mpsc::Receiver<Message>,
    pub(crate) replies: mpsc::Sender<(usize, Reply)>,
}

impl PermitTask {
    /// Keeps a subscription until the backend is closed.
    pub(crate) async fn run(mut self, transport: &dyn PermitTransport, config: &QueueConfig) {
        let mut has_warned = false;
        loop {
            match transport.join_permits(config).await {
                Ok(subscription) => {
                    has_warned = false;
                    self.serve(subscription).await;
                    debug!(queue = config.name, "lost the subscription to the permit queue");
                }
                Err(Error::ShutDown) => return,
                Err(_) if has_warned => {}
                Err(error) => {
                    has_warned = true;
                    let error = format_error_chain(&error);
                    warn!(queue = config.name, error, "cannot subscribe to the permit queue; retrying");
                }
            }
            sleep(RESUBSCRIBE_PAUSE).await;
        }
    }

    /// Forwards requests and replies, and handles deliveries, until the subscription is lost.
    async fn serve(&mut self, (link, mut incoming): Subscription) {
        let now = || Now { at: Instant::now(), ms: clock::now_ms() };
        let mut leader = Leader::new(Uuid::now_v7(), fastrand::Rng::new(), Instant::now());
        let mut sweep = pin!(sleep(SWEEP_INTERVAL));
        loop {
            let operations = tokio::select! {
                Some(message) = self.messages.recv() => vec![Outgoing::Request(encode(&message))],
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
                    None => return,
                },
                () = &mut sweep => {
                    sweep.set(sleep(clock::scale_for_paused_clock(SWEEP_INTERVAL)));
                    leader.sweep(now())
                }
            };
            for operation in operations {
                if link.write(operation).await.is_err() {
                    return;
                }
            }
        }
    }
}
