//! The task of a subscription: resubscribes after a lost consumer, until the reconnect policy gives up.

use std::{
    ops::ControlFlow,
    sync::{Arc, atomic::Ordering::SeqCst},
    time::{Duration, Instant},
};

use futures_util::FutureExt;
use queuey_core::{__private::Resizes, observe::Observation};
use tokio::sync::mpsc;
use tracing::{debug, error};

use super::{Item, Subscription};
use crate::{
    amqp::connection::{ConnectionHandle, LiveConnection, MIN_HEALTHY_UPTIME},
    consumer::{
        channel::ConsumerChannel,
        end_reason::{EndReason, ResubscribeError, end_reason},
    },
    error::{RefusalDuration, describe, format_error_chain},
    event::ConnectionEvent,
    reconnect::{Attempt, GivenUp, Rebuilding},
    topology::{DeclareError, Suspension},
};

/// Time to wait, after the connection is lost, for a refusal that may have closed it.
const REFUSAL_GRACE: Duration = Duration::from_millis(500);

impl Subscription {
    /// Forwards deliveries until the subscription ends, and resubscribes whenever its consumer is lost.
    pub(super) async fn run(
        self: Arc<Self>,
        first: ConsumerChannel,
        items: mpsc::Sender<Item>,
        mut resizes: Option<Resizes>,
    ) {
        let _ended = self.ended.clone().drop_guard();
        let mut active = first;
        let mut failures = 0;
        loop {
            self.sources.lock().add(&active);
            let since = Instant::now();
            let end_reason = self.forward_and_resize(&mut active, &items, &mut resizes).await;
            self.active.store(false, SeqCst);
            if since.elapsed() >= MIN_HEALTHY_UPTIME {
                failures = 0;
            }
            let reason = match end_reason {
                EndReason::Stopped => return self.stop_and_forward_rest(active, &items).await,
                EndReason::StreamDropped => return active.cancel().await,
                EndReason::BackendClosed => {
                    active.source.lost.cancel();
                    // Keep the consumer until then: on drop, lapin would cancel it over the closing
                    // connection.
                    return self.connection.closed().await;
                }
                EndReason::PublisherClosed => {
                    active.cancel().await;
                    if let Some(given_up) = self.close_reason(&self.services.connection).await {
                        let _ = items.send(Err(given_up.into())).await;
                    }
                    return;
                }
                EndReason::ConnectionLost => {
                    active.source.lost.cancel();
                    None
                }
                EndReason::Cancelled => {
                    active.confirm_broker_cancel().await;
                    Some("cancelled by the broker".to_owned())
                }
                EndReason::ChannelClosed(reason) => {
                    active.abandon();
                    Some(reason)
                }
                EndReason::SlowSettlements => {
                    debug!(queue = self.target.queue(), "subscribing on an additional channel");
                    // A requeue of the buffered messages would make them count as redelivered.
                    self.stop_and_forward_rest(active, &items).await;
                    match self.open_extra_channel().await {
                        Ok(next) => {
                            active = next;
                            self.active.store(true, SeqCst);
                            continue;
                        }
                        Err(reason) => Some(reason),
                    }
                }
            };
            if self.target.old_queue.is_some() {
                // An old queue may have been deleted for good. The caller decides whether to resubscribe.
                return;
            }
            match self.resubscribe(reason, &mut failures).await {
                Ok(next) => active = next,
                Err(given_up) => {
                    if let Some(given_up) = given_up {
                        // Sending fails only if the stream was dropped.
                        let _ = items.send(Err(given_up.into())).await;
                    }
                    return;
                }
            }
        }
    }

    /// Forwards deliveries and changes the prefetch until the use of the channel ends.
    async fn forward_and_resize(
        self: &Arc<Self>,
        active: &mut ConsumerChannel,
        items: &mpsc::Sender<Item>,
        resizes: &mut Option<Resizes>,
    ) -> EndReason {
        loop {
            let resize = match self.forward_until_end(active, items, resizes).await {
                ControlFlow::Continue(resize) => resize,
                ControlFlow::Break(reason) => return reason,
            };
            if let Err(error) = self.resize(active, resize.prefetch, items).await {
                return end_reason(active, Some(describe(&error)));
            }
        }
    }

    /// Resubscribes and reports the events. `reason` is `None` after a lost connection.
    ///
    /// Returns `Err(Some(_))` if the reconnect policy gave up, and `Err(None)` after a requested stop.
    async fn resubscribe(
        &self,
        reason: Option<String>,
        failures: &mut u32,
    ) -> Result<ConsumerChannel, Option<GivenUp>> {
        let queue = &self.target.config.name;
        if let Some(reason) = &reason {
            self.report(ConnectionEvent::ConsumerCancelled { queue: queue.clone() }, reason);
        }
        let active = tokio::select! {
            active = self.resubscribe_with_retry(reason.clone(), failures) => active?,
            () = self.stopped() => return Err(None),
            () = self.stopping.clone() => return Err(None),
        };
        *self.suspended.lock() = None;
        self.services.context.topology.resume(queue);
        self.active.store(true, SeqCst);
        self.services.context.options.observers.tell(&Observation::ConsumerRestarted { queue });
        if reason.is_some() {
            self.report(ConnectionEvent::ConsumerResumed { queue: queue.clone() }, "");
        }
        Ok(active)
    }

    /// Tries to resubscribe with backoff. Stays pending after a permanent refusal.
    async fn resubscribe_with_retry(
        &self,
        reason: Option<String>,
        failures: &mut u32,
    ) -> Result<ConsumerChannel, Option<GivenUp>> {
        if reason.is_none() && self.services.context.options.reconnect.is_none() {
            return Err(self.close_reason(&self.connection).await);
        }
        let mut why = reason.unwrap_or_default();
        loop {
            self.backoff(*failures, &why).await?;
            let tried = self.try_resubscribe().await;
            *failures = failures.saturating_add(1);
            match tried {
                Ok(active) => return Ok(active),
                Err(ResubscribeError::Permanent(error)) => {
                    *self.suspended.lock() = Some(error);
                    // The stream stays open, but yields no more deliveries.
                    std::future::pending::<()>().await;
                }
                Err(ResubscribeError::WhileConnected(error, live)) => {
                    *self.suspended.lock() = Some(error.clone());
                    live.lost.cancelled().await;
                    why = error;
                }
                Err(ResubscribeError::Transient(error)) => {
                    *self.suspended.lock() = Some(error.clone());
                    why = error;
                }
                Err(ResubscribeError::ConnectionEnded) => {
                    return Err(self.close_reason(&self.connection).await);
                }
                Err(ResubscribeError::Lost(error)) => why = error,
            }
        }
    }

    /// Resolves when the stream is dropped or the backend is closed.
    pub(super) async fn stopped(&self) {
        tokio::select! {
            () = self.dropped.cancelled() => {}
            () = self.services.context.closed.cancelled() => {}
        }
    }

    /// Sleeps for the reconnect policy's delay, which is zero before the first failure. Fails if the policy
    /// gives up or reconnecting is off.
    async fn backoff(&self, failures: u32, why: &str) -> Result<(), GivenUp> {
        let options = &self.services.context.options;
        let Some(wait) = options.reconnect_delay(Attempt::new(failures, why, Rebuilding::Consumer)) else {
            let given_up =
                GivenUp::new(self.description(), options.reconnect.is_some().then_some(failures), why);
            error!(queue = self.target.config.name, why = given_up.why, "consumer given up");
            return Err(given_up);
        };
        tokio::time::sleep(wait).await;
        Ok(())
    }

    /// Waits until `connection` is permanently closed and returns why. `None` if the backend was closed.
    async fn close_reason(&self, connection: &ConnectionHandle) -> Option<GivenUp> {
        connection.closed().await;
        let given_up = connection.state().given_up?;
        Some(GivenUp { what: self.description(), why: given_up.to_string() })
    }

    /// Returns the name of this consumer for error messages.
    fn description(&self) -> String {
        format!("the consumer of queue `{}`", self.target.config.name)
    }

    /// Makes one attempt to redeclare the queue and subscribe.
    async fn try_resubscribe(&self) -> Result<ConsumerChannel, ResubscribeError> {
        let live = self.connection.unbroken().await.map_err(|_| ResubscribeError::ConnectionEnded)?;
        // Only a permanent refusal skips the declare. Others are retried on each connection.
        if let Some(Suspension { why, lasts: RefusalDuration::ForEver }) =
            self.services.context.topology.suspension(&self.target.config.name)
        {
            return Err(ResubscribeError::Permanent(why));
        }
        let trying = self.declare_and_subscribe(live.clone());
        let tried = tokio::select! {
            tried = tokio::time::timeout(self.services.context.options.publish_timeout, trying) => tried,
            // A request that is sent while the connection closes may never get a reply.
            () = live.lost.cancelled().then(|()| tokio::time::sleep(REFUSAL_GRACE)) => {
                return Err(ResubscribeError::Lost("the connection broke".to_owned()));
            }
        };
        match tried {
            Ok(Ok(active)) => Ok(active),
            Ok(Err(DeclareError::Lost(error))) => Err(ResubscribeError::Lost(describe(&error))),
            Ok(Err(refused)) => Err(self.on_refusal(&refused, live)),
            Err(_) => Err(ResubscribeError::Lost("no answer in time".to_owned())),
        }
    }

    /// Starts a consumer on a new channel, without redeclaring the queue.
    async fn open_extra_channel(&self) -> Result<ConsumerChannel, String> {
        let attaching = async {
            let live = self.connection.live().await.map_err(|error| format_error_chain(&error))?;
            let active =
                ConsumerChannel::open(&self.services, &self.current_target(), live, &self.stopping).await;
            active.map_err(|refused| refused.why())
        };
        let in_time = tokio::time::timeout(self.services.context.options.publish_timeout, attaching).await;
        in_time.unwrap_or_else(|_| Err("no answer in time".to_owned()))
    }

    async fn declare_and_subscribe(
        &self,
        live: Arc<LiveConnection>,
    ) -> Result<ConsumerChannel, DeclareError> {
        self.services.context.topology.redeclare_for_consumer(&mut None, &live, &self.target.config).await?;
        ConsumerChannel::open(&self.services, &self.current_target(), live, &self.stopping).await
    }

    /// Converts a refused declare or subscribe, and records the refusal if its reason is new.
    fn on_refusal(&self, refused: &DeclareError, live: Arc<LiveConnection>) -> ResubscribeError {
        let DeclareError::Refused { lasts, .. } = refused else { return ResubscribeError::ConnectionEnded };
        let why = refused.why();
        if self.suspended.lock().as_ref() != Some(&why) {
            self.services.context.topology.record_refusal(&self.target.config.name, refused);
        }
        match lasts {
            RefusalDuration::ForNow => ResubscribeError::Transient(why),
            RefusalDuration::WhileConnected => ResubscribeError::WhileConnected(why, live),
            RefusalDuration::ForEver => ResubscribeError::Permanent(why),
        }
    }
}
