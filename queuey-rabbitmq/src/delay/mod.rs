//! Waiting: a delay is rounded up, what it waits in declared, and the message put there.
//!
//! For a classic queue that is a hold queue, and the message is trusted only when it is certain to come back: when and why that
//! is, is told in [`lease`]. For a quorum queue it is delay levels, which stay.

use std::{
    future::{Future, poll_fn},
    pin::pin,
    sync::Arc,
    task::{Poll, ready},
};

use queuey_core::{Error, Result};

mod declarer;
mod request;
mod lease;
mod hold_queues;
mod levels;

pub(crate) use request::DelayRequest;

use crate::{
    amqp::{connection::ConnectionHandle, message::Message, publisher::Publisher},
    blocked_settlements::BlockedSettlements,
    error::once_more,
    options::RabbitMqOptions,
    topology::{has_levels, may_do_without_levels},
};
use declarer::Declarer;
use hold_queues::HoldQueues;
use levels::{DelayLevels, ForbiddenLevels};

/// Publisher of delayed messages. It chooses between hold queues and delay levels.
pub(crate) struct DelayQueues {
    options: Arc<RabbitMqOptions>,
    hold_queues: HoldQueues,
    levels: DelayLevels,
    forbidden_levels: ForbiddenLevels,
    declaring: Arc<Declarer>,
}

impl DelayQueues {
    pub(crate) fn new(
        link: ConnectionHandle,
        publisher: Publisher,
        held_up: BlockedSettlements,
        options: Arc<RabbitMqOptions>,
    ) -> Self {
        let declaring = Arc::new(Declarer::new(link, held_up, options.publish_timeout));
        let hold_queues = HoldQueues::new(publisher.clone(), options.clone(), declaring.clone());
        let levels = DelayLevels::new(publisher, declaring.clone());
        DelayQueues { options, hold_queues, levels, forbidden_levels: ForbiddenLevels::default(), declaring }
    }

    /// Holds a message; it is certain to come back when this is Ok. Gives up when `enough` resolves.
    ///
    /// # Errors
    ///
    /// As a publish; once a message was put into a queue that can't be trusted, [`Error::Unconfirmed`].
    pub(crate) async fn hold(
        &self,
        message: &Message,
        wait: &DelayRequest,
        enough: impl Future<Output = Error>,
    ) -> Result<()> {
        let mut enough = pin!(lasting(enough));
        if has_levels(&wait.config, &self.options) && !self.forbidden_levels.has(&wait.config.name) {
            match self.levels.publish(message, wait, enough.as_mut()).await {
                Err(Error::AccessRefused { .. }) if may_do_without_levels(&wait.config, &self.options) => {
                    self.forbidden_levels.note(&wait.config.name, self.declaring.link.state().live.as_ref());
                }
                held => return held,
            }
        }
        self.hold_queues.publish(message, wait, enough).await
    }
}

/// Once it has resolved, it does so whenever it is asked again: an answer may come at that very moment, and leave more to
/// be done.
fn lasting(enough: impl Future<Output = Error>) -> impl Future<Output = Error> {
    let (mut enough, mut told) = (Box::pin(enough), None);
    poll_fn(move |cx| {
        let reason = match &told {
            Some(reason) => reason,
            None => told.insert(ready!(enough.as_mut().poll(cx))),
        };
        Poll::Ready(once_more(reason))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn enough_is_enough_whenever_it_is_asked_again() {
        let mut enough = pin!(lasting(async {
            tokio::task::yield_now().await;
            Error::Blocked { reason: "memory".into() }
        }));
        for _ in 0..3 {
            assert!(matches!(enough.as_mut().await, Error::Blocked { reason } if reason == "memory"));
        }
    }
}
