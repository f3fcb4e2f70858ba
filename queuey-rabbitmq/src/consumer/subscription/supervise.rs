//! The task of a subscription: resubscribes after a lost consumer, until the reconnect policy gives up.

use std::{
    sync::{Arc, atomic::Ordering::SeqCst},
    time::{Duration, Instant},
};

use queuey_core::{BoxFuture, observe::Observation};
use tokio::sync::mpsc;
use tracing::{debug, error};

use super::{Item, Subscription};
use crate::{
    amqp::connection::{ConnectionHandle, LiveConnection, MIN_HEALTHY_UPTIME},
    consumer::{
        channel::{CANCEL_TIMEOUT, ConsumerChannel},
        end_reason::{EndReason, ResubscribeError},
    },
    error::{RefusalDuration, said, with_sources},
    event::ConnectionEvent,
    reconnect::{Attempt, GivenUp, Rebuilding},
    topology::{DeclareError, Suspension},
};

/// How long a subscription is watched that may break its connection.
const PROBE_DURATION: Duration = Duration::from_secs(1);

impl Subscription {
    /// Forwards deliveries until the subscription ends, and resubscribes whenever its consumer is lost.
    pub(super) async fn run(
        self: Arc<Self>,
        first: ConsumerChannel,
        items: mpsc::Sender<Item>,
        mut stop: BoxFuture<'static, ()>,
    ) {
        let _ended = self.ended.clone().drop_guard();
        let (mut attached, mut failures) = (first, 0);
        loop {
            self.note(&attached);
            let since = Instant::now();
            let ending = self.pump(&mut attached, &items, &mut stop).await;
            self.attached.store(false, SeqCst);
            if since.elapsed() >= MIN_HEALTHY_UPTIME {
                failures = 0;
            }
            let reason = match ending {
                EndReason::Stopped => return self.pass_on_rest(attached, &items).await,
                EndReason::StreamDropped => return attached.cancel().await,
                EndReason::BackendClosed => {
                    attached.source.lost.cancel();
                    // The client library cancels a consumer that is dropped, over a connection that is about to go.
                    return self.link.closed().await;
                }
                EndReason::PublisherClosed => {
                    attached.cancel().await;
                    if let Some(given_up) = self.ended_with(&self.desk.link).await {
                        let _ = items.send(Err(given_up.into())).await;
                    }
                    return;
                }
                EndReason::ConnectionLost => {
                    attached.source.lost.cancel();
                    None
                }
                EndReason::Cancelled => {
                    attached.release().await;
                    Some("cancelled by the broker".to_owned())
                }
                EndReason::ChannelClosed(reason) => {
                    attached.lose();
                    Some(reason)
                }
                EndReason::SlowSettlements => {
                    debug!(
                        queue = self.target.queue(),
                        "settling takes its time: subscribed anew beside that"
                    );
                    // A broker that is silent is why. What it was sent may arrive yet, and would come twice if the deliveries were lost.
                    let patience = self.desk.context.options.publish_timeout.max(CANCEL_TIMEOUT);
                    let late = async {
                        tokio::select! {
                            () = tokio::time::sleep(patience) => {}
                            () = self.stopped() => tokio::time::sleep(CANCEL_TIMEOUT).await,
                        }
                    };
                    attached.cancel_before(late).await;
                    match self.attach_beside().await {
                        Ok(again) => {
                            attached = again;
                            self.attached.store(true, SeqCst);
                            continue;
                        }
                        Err(reason) => Some(reason),
                    }
                }
            };
            if self.target.old.is_some() {
                // It may be gone for good: whoever wants more of it looks again.
                return;
            }
            match self.begin_again(reason, &mut failures, &mut stop).await {
                Ok(again) => attached = again,
                Err(given_up) => {
                    if let Some(given_up) = given_up {
                        // Where nobody takes it, nobody wants to know.
                        let _ = items.send(Err(given_up.into())).await;
                    }
                    return;
                }
            }
        }
    }

    /// Subscribes again: at once after a lost connection or after a time of health, else with backoff. Fails where it has
    /// come to its end, with the reason unless that was wanted.
    async fn begin_again(
        &self,
        reason: Option<String>,
        failures: &mut u32,
        stop: &mut BoxFuture<'static, ()>,
    ) -> Result<ConsumerChannel, Option<GivenUp>> {
        let queue = &self.target.config.name;
        if let Some(reason) = &reason {
            self.tell(ConnectionEvent::ConsumerCancelled { queue: queue.clone() }, reason);
        }
        let attached = tokio::select! {
            attached = self.try_until_attached(reason.clone(), failures) => attached?,
            () = self.stopped() => return Err(None),
            () = stop => return Err(None),
        };
        self.suspend(None);
        self.desk.context.topology.allow(queue);
        self.attached.store(true, SeqCst);
        self.desk.context.options.observers.tell(&Observation::ConsumerRestarted { queue });
        if reason.is_some() {
            self.tell(ConnectionEvent::ConsumerResumed { queue: queue.clone() }, "");
        }
        Ok(attached)
    }

    async fn try_until_attached(
        &self,
        reason: Option<String>,
        failures: &mut u32,
    ) -> Result<ConsumerChannel, Option<GivenUp>> {
        if reason.is_none() && self.desk.context.options.reconnect.is_none() {
            return Err(self.ended_with(&self.link).await);
        }
        let mut why = reason.unwrap_or_default();
        loop {
            self.pause(*failures, &why).await?;
            let tried = self.try_again().await;
            *failures = failures.saturating_add(1);
            match tried {
                Ok(attached) => return Ok(attached),
                Err(ResubscribeError::Permanent(error)) => {
                    self.suspend(Some(error));
                    // Not asked again; the stream stays, and stays silent.
                    std::future::pending::<()>().await;
                }
                Err(ResubscribeError::WhileConnected(error, live)) => {
                    self.suspend(Some(error.clone()));
                    live.lost.cancelled().await;
                    why = error;
                }
                Err(ResubscribeError::Transient(error)) => {
                    self.suspend(Some(error.clone()));
                    why = error;
                }
                Err(ResubscribeError::ConnectionEnded) => return Err(self.ended_with(&self.link).await),
                Err(ResubscribeError::Lost(error)) => why = error,
            }
        }
    }

    /// Resolves when nobody wants deliveries any more.
    async fn stopped(&self) {
        tokio::select! {
            () = self.dropped.cancelled() => {}
            () = self.desk.context.closed.cancelled() => {}
        }
    }

    /// The first time is at once. Fails where the policy gives up.
    async fn pause(&self, failures: u32, why: &str) -> Result<(), GivenUp> {
        let policy = self.desk.context.options.reconnect.as_ref();
        let wait = match (failures, policy) {
            (0, Some(_)) => Some(Duration::ZERO),
            (failures, Some(policy)) => policy.next_delay(Attempt::new(failures, why, Rebuilding::Consumer)),
            (_, None) => None,
        };
        let Some(wait) = wait else {
            let given_up = GivenUp::new(self.what(), policy.map(|_| failures), why);
            error!(queue = self.target.config.name, why = given_up.why, "consumer given up");
            return Err(given_up);
        };
        tokio::time::sleep(wait).await;
        Ok(())
    }

    /// Why there will be no connection any more; nothing where the backend was closed.
    async fn ended_with(&self, link: &ConnectionHandle) -> Option<GivenUp> {
        link.closed().await;
        let connection = link.state().given_up?;
        Some(GivenUp { what: self.what(), why: connection.to_string() })
    }

    /// What it is, for messages.
    fn what(&self) -> String {
        format!("the consumer of queue `{}`", self.target.config.name)
    }

    async fn try_again(&self) -> Result<ConsumerChannel, ResubscribeError> {
        let mut live = self.link.live().await.map_err(|_| ResubscribeError::ConnectionEnded)?;
        let probing = self.link.state().unreadable;
        let _alone = if probing { Some(self.desk.probing.lock().await) } else { None };
        if probing {
            // The one before may have cost the connection.
            live = self.link.live().await.map_err(|_| ResubscribeError::ConnectionEnded)?;
        }
        // Whatever holds for a connection only is asked on every one.
        if let Some(Suspension { why, lasts: RefusalDuration::ForEver }) =
            self.desk.context.topology.forbidden(&self.target.config.name)
        {
            return Err(ResubscribeError::Permanent(why));
        }
        let trying = self.declare_and_attach(live.clone());
        match tokio::time::timeout(self.desk.context.options.publish_timeout, trying).await {
            Ok(Ok(attached)) if probing => self.probe(attached).await,
            Ok(Ok(attached)) => Ok(attached),
            Ok(Err(DeclareError::Lost(error))) => Err(ResubscribeError::Lost(said(&error))),
            Ok(Err(refused)) => Err(self.refused(&refused, live)),
            Err(_) => Err(ResubscribeError::Lost("no answer in time".to_owned())),
        }
    }

    /// Watches whether this subscription, alone on its connection, breaks it.
    async fn probe(&self, attached: ConsumerChannel) -> Result<ConsumerChannel, ResubscribeError> {
        if tokio::time::timeout(PROBE_DURATION, attached.live.lost.cancelled()).await.is_err() {
            return Ok(attached);
        }
        self.link.live().await.map_err(|_| ResubscribeError::ConnectionEnded)?;
        if !self.link.state().unreadable {
            return Err(ResubscribeError::Lost("the connection broke".to_owned()));
        }
        let why = "a message on it can't be read, and breaks the connection: remove it, then start again"
            .to_owned();
        error!(
            queue = self.target.config.name,
            why, "queue is not consumed any more: the others go on without it"
        );
        Err(ResubscribeError::Permanent(why))
    }

    /// Subscribes to a queue that is there.
    async fn attach_beside(&self) -> Result<ConsumerChannel, String> {
        let attaching = async {
            let live = self.link.live().await.map_err(|error| with_sources(&error))?;
            let attached = ConsumerChannel::open(&self.desk, &self.target, live, &self.dropped).await;
            attached.map_err(|refused| refused.why())
        };
        let in_time = tokio::time::timeout(self.desk.context.options.publish_timeout, attaching).await;
        in_time.unwrap_or_else(|_| Err("no answer in time".to_owned()))
    }

    async fn declare_and_attach(&self, live: Arc<LiveConnection>) -> Result<ConsumerChannel, DeclareError> {
        self.desk.context.topology.declare_again(&mut None, &live.channels, &self.target.config).await?;
        ConsumerChannel::open(&self.desk, &self.target, live, &self.dropped).await
    }

    fn refused(&self, refused: &DeclareError, live: Arc<LiveConnection>) -> ResubscribeError {
        let DeclareError::Refused { lasts, .. } = refused else { return ResubscribeError::ConnectionEnded };
        let why = refused.why();
        if self.lock_suspended().as_ref() != Some(&why) {
            self.desk.context.topology.note_refusal(&self.target.config.name, refused);
        }
        ResubscribeError::of(why, *lasts, live)
    }
}
