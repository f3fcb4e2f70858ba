//! Asks the broker for the type of existing queues, and refuses work queues of another kind than the declared one.

use std::{collections::BTreeMap, time::Duration};

use futures_util::{StreamExt, stream};
use lapin::types::AMQPValue;
use queuey_core::{Error, QueueConfig, Result};
use tokio::time::sleep;

use super::Shared;
use crate::{
    amqp::{connection::LiveConnection, message::short_name},
    error::{Refusal, describe, failure},
    options::TopologyMode,
    topology::ARG_QUEUE_TYPE,
};

/// Maximum number of concurrent questions over AMQP 0-9-1, each of which takes a channel.
const MAX_CONCURRENT_REFUSALS: usize = 4;

impl Shared {
    /// Returns [`Error::KindMismatch`] if the broker states another kind for any of the queues, and otherwise the result of
    /// their declare. A queue counts as right if the broker doesn't tell its kind, as while its node is down.
    pub(super) async fn check_kinds(
        &self,
        live: &LiveConnection,
        configs: &[QueueConfig],
        declared: Result<()>,
    ) -> Result<()> {
        let mut found = BTreeMap::new();
        match &declared {
            Ok(()) if self.context.options.topology != TopologyMode::Declare => {}
            Err(Error::QueueMismatch { queue, argument, found: kind, .. }) => {
                let kind = kind.clone().filter(|_| argument == ARG_QUEUE_TYPE);
                found.extend(kind.map(|kind| (queue.clone(), kind)));
            }
            _ => return declared,
        }
        // A worker and a producer of one process share the check.
        let is_checked = |config: &&QueueConfig| {
            self.context.topology.declared_config(&config.name).is_some_and(|known| known.kind == config.kind)
        };
        let unchecked = configs.iter().filter(|config| !is_checked(config));
        found.extend(self.stated_kinds(live, unchecked.map(|config| config.name.clone()).collect()).await);
        let other_kind = |config: &QueueConfig| {
            found.remove_entry(&config.name).filter(|(_, kind)| kind != config.kind.as_str())
        };
        let queues: Vec<_> = configs.iter().filter_map(other_kind).collect();
        if queues.is_empty() { declared } else { Err(Error::KindMismatch { queues }) }
    }

    /// Returns the type of each of the queues for which the broker states one in time.
    async fn stated_kinds(&self, live: &LiveConnection, mut queues: Vec<String>) -> BTreeMap<String, String> {
        let limit = self.question_timeout();
        let facts = self.services.amqp1.queue_facts(live, &queues, limit).await;
        let mut kinds: BTreeMap<_, _> = facts.into_iter().map(|(queue, facts)| (queue, facts.kind)).collect();
        queues.retain(|queue| !kinds.contains_key(queue));
        let ask = |queue: String| async move {
            let kind = type_from_refusal(live, &queue).await.ok()??;
            Some((queue, kind.to_owned()))
        };
        let concurrency = live.channels.declare_concurrency(MAX_CONCURRENT_REFUSALS);
        let answers = stream::iter(queues).map(ask).buffer_unordered(concurrency).take_until(sleep(limit));
        kinds.extend(answers.collect::<Vec<_>>().await.into_iter().flatten());
        kinds
    }

    /// Returns the time limit of a question about queues. Most of the caller's time remains for other requests.
    pub(super) fn question_timeout(&self) -> Duration {
        self.context.options.publish_timeout / 6
    }
}

/// Returns the type of a queue over AMQP 0-9-1, at the price of an error in the logs. `None` if the broker doesn't state
/// it, as for a missing queue or without the permission to read.
///
/// Only a stream takes a consumer with an offset. The refusal names the type of any other queue.
pub(super) async fn type_from_refusal(live: &LiveConnection, queue: &str) -> Result<Option<&'static str>> {
    let channel = live.channel().await.map_err(|error| failure(describe(&error)))?;
    match channel.consume_stream(&short_name(queue)?, 1, AMQPValue::LongString("next".into())).await {
        Ok(_consumer) => {
            channel.close().await;
            Ok(Some("stream"))
        }
        Err(error) => match Refusal::of(&error) {
            Some(refusal) if refusal.text.contains("rabbit_quorum_queue") => Ok(Some("quorum")),
            Some(refusal) if refusal.text.contains("rabbit_classic_queue") => Ok(Some("classic")),
            Some(_) => Ok(None),
            None => Err(failure(describe(&error))),
        },
    }
}
