//! Delays messages in delay levels, and declares each level when it is first needed.

use std::{
    collections::HashMap,
    future::Future,
    pin::Pin,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use lapin::types::ShortString;
use queuey_core::{__private::now_ms, Error, Result};
use tracing::debug;
use uuid::Uuid;

use super::{
    declarer::{DECLARE_RETRY_PAUSE, Declarer, MAX_UNROUTABLE_RETRIES, lock},
    request::DelayRequest,
};
use crate::{
    amqp::{
        connection::LiveConnection,
        message::{Message, short},
        publisher::Publisher,
    },
    error::said,
    topology::{DeclareError, LevelRoute, Levels, delay_level_name, warn_of_missing_levels},
};

/// Publisher to the delay levels of all queues.
pub(super) struct DelayLevels {
    publisher: Publisher,
    /// The declared levels of each queue, with the connection that declared them.
    declared: Mutex<HashMap<ShortString, (Levels, Weak<LiveConnection>)>>,
    declaring: Arc<Declarer>,
}

impl DelayLevels {
    pub(super) fn new(publisher: Publisher, declaring: Arc<Declarer>) -> Self {
        DelayLevels { publisher, declared: Mutex::default(), declaring }
    }

    /// Sends a message through the delay levels of its queue. They are replicated, and let go of it only when the next has it: so
    /// it is certain to come back once it is confirmed.
    pub(super) async fn publish(
        &self,
        message: &Message,
        wait: &DelayRequest,
        mut enough: Pin<&mut impl Future<Output = Error>>,
    ) -> Result<()> {
        let (way, queue) = (wait.way()?, short(&wait.config.name)?);
        let exchange = short(&delay_level_name(&wait.config.name, way.highest()))?;
        let mut vanished = 0;
        loop {
            tokio::select! {
                made = self.ensure_declared(&queue, way, message.job_id) => made?,
                reason = enough.as_mut() => return Err(reason),
            }
            let due = now_ms().saturating_add(u64::from(way.seconds()) * 1_000);
            let held = message.held_in_levels(exchange.clone(), way.key().into(), due);
            match self.publisher.publish_until(held, enough.as_mut()).await {
                Err(Error::Unroutable { .. }) if vanished < MAX_UNROUTABLE_RETRIES => {
                    vanished += 1;
                    lock(&self.declared).remove(&queue);
                }
                held => return held,
            }
        }
    }

    /// Makes sure that the levels are there.
    async fn ensure_declared(&self, queue: &ShortString, way: LevelRoute, job_id: Uuid) -> Result<()> {
        if self.known_levels(queue).allow(way) {
            return Ok(());
        }
        let _turn = self.declaring.turn(queue).await;
        loop {
            // Another caller may have made them in the meantime.
            let mut levels = self.known_levels(queue);
            if levels.allow(way) {
                return Ok(());
            }
            let making = self.declaring.declare(queue.as_str(), async |channel, live| {
                let made = levels.make_for(channel, queue.as_str(), way).await;
                lock(&self.declared).insert(queue.clone(), (levels, Arc::downgrade(live)));
                made
            });
            match making.await? {
                Ok(Ok(())) => return Ok(()),
                // Levels that lead nowhere can't be made.
                Ok(Err(DeclareError::Refused { missing: true, .. })) => {
                    return Err(Error::Unroutable { job_id, queue: queue.to_string() });
                }
                Ok(Err(DeclareError::Refused { error, .. })) => return Err(error),
                Ok(Err(DeclareError::Lost(error))) | Err(error) => {
                    debug!(queue = queue.as_str(), error = said(&error), "delay levels not declared");
                    tokio::time::sleep(DECLARE_RETRY_PAUSE).await;
                }
            }
        }
    }

    fn known_levels(&self, queue: &ShortString) -> Levels {
        let lives =
            |live: &Weak<LiveConnection>| live.upgrade().is_some_and(|live| !live.lost.is_cancelled());
        let known =
            lock(&self.declared).get(queue).filter(|(_, live)| lives(live)).map(|(levels, _)| *levels);
        known.unwrap_or_default()
    }
}

/// Queues whose delay levels the broker refused, each with the connection of the refusal. The levels are tried again on
/// the next connection.
#[derive(Default)]
pub(super) struct ForbiddenLevels(Mutex<HashMap<String, Weak<LiveConnection>>>);

impl ForbiddenLevels {
    /// Returns `true` if the levels of the queue were refused on the current connection.
    pub(super) fn has(&self, queue: &str) -> bool {
        let lives =
            |live: &Weak<LiveConnection>| live.upgrade().is_some_and(|live| !live.lost.is_cancelled());
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(queue).is_some_and(lives)
    }

    /// Remembers a refusal, and logs a warning if it is the first one of the queue.
    pub(super) fn note(&self, queue: &str, live: Option<&Arc<LiveConnection>>) {
        let live = live.map(Arc::downgrade).unwrap_or_default();
        let before = self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(queue.to_owned(), live);
        if before.is_none() {
            warn_of_missing_levels(queue);
        }
    }
}
