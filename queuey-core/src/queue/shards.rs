//! Settings of an ordered queue, and the names of its shards.

use queuey_syntax::queue::{MAX_SHARDS, shard_name};

use super::{OnRetry, QueueConfig, QueueKind};

impl QueueConfig {
    /// Makes jobs with the same [key](crate::Job::order_key) run one at a time, in order. The keys are spread
    /// over 1 to 256 shards, and one worker at a time consumes each shard. The prefetch applies to each
    /// shard. Quorum queues only. Default: no order.
    ///
    /// A worker resubscribes before a waiting job reaches the ack timeout, so a deferral may be longer than
    /// that timeout.
    ///
    /// To hand a shard over, a worker waits a second for its running jobs, and longer at each further try. An
    /// orderly handover counts no redelivery. If saving the shard's state fails, the worker delays the
    /// handover by up to a minute. A worker that loses its connection starts no job after a second, and other
    /// workers continue a second after the broker notices. If returned jobs fill the prefetch at a takeover,
    /// the worker uses the largest prefetch that the queue has had.
    ///
    /// Behind a busy key, an automatic prefetch grows in up to three steps, each of which waits for the shard's running
    /// jobs. Payloads beyond 128 MiB wait in a nameless file in `TMPDIR`. Health reports that, and also a failure to
    /// write the file.
    ///
    /// An automatic prefetch of a shard begins with its part of the queue's slots, and at least 16.
    ///
    /// On RabbitMQ, the first start creates two queues for each shard. If that takes more than a third of the
    /// `publish_timeout`, it logs a warning and continues in the background. An enqueue then fails while its shard is missing.
    ///
    /// A worker that lacks a job's handler, one of its fields, or a layer of its store offers that shard to the other workers.
    /// Only a job's first and latest error survive a change of workers.
    #[must_use]
    pub fn shards(self, shards: u16) -> Self {
        Self { shards: Some(shards), ..self }
    }

    /// Names the former number of [shards](Self::shards), also of a queue that no longer has shards. Workers finish
    /// the jobs of those shards first. Default: the numbers that the broker has on record.
    ///
    /// All workers consume the shards of one number at a time, and prefer the earliest number that has jobs.
    /// Once one worker has received all jobs of the former shards, it runs the new jobs too. The broker logs
    /// each check for a missing record as `not_found`.
    ///
    /// Set the number if that record is missing or unreadable, and to return to an earlier number.
    #[must_use]
    pub fn drains_shards(self, shards: u16) -> Self {
        Self { drains_shards: Some(shards), ..self }
    }

    /// Sets whether a job that waits for its retry blocks its key. Default: [`OnRetry::Wait`].
    #[must_use]
    pub fn on_retry(self, on_retry: OnRetry) -> Self {
        Self { on_retry, ..self }
    }

    /// Returns the names of the shards on the broker. The list is empty for a queue without shards.
    #[doc(hidden)]
    pub fn shard_names(&self) -> Vec<String> {
        let shards = self.shards.unwrap_or(0);
        (0..shards).map(|index| shard_name(&self.name, shards, index)).collect()
    }

    /// Returns the prefetch of all shards together, or the prefetch of a queue without shards.
    pub(crate) fn total_prefetch(&self) -> u16 {
        self.prefetch.saturating_mul(self.shards.max(self.drains_shards).unwrap_or(1))
    }

    pub(super) fn validate_shards(&self) -> Result<(), &'static str> {
        if self.shards.is_none() && self.on_retry != OnRetry::Wait {
            Err("`on_retry` needs `shards`")
        } else if self.shards.or(self.drains_shards).is_none() {
            Ok(())
        } else if self.shards.iter().chain(&self.drains_shards).any(|count| !(1..=MAX_SHARDS).contains(count))
        {
            Err("the number of shards must be from 1 to 256")
        } else if self.kind != QueueKind::Quorum {
            Err("`shards` is for quorum queues only")
        } else if self.message_ttl.is_some() {
            Err("a queue with `shards` takes no `message_ttl`; leave it out")
        } else if self.drains_shards == self.shards {
            Err("`drains_shards` equals `shards`; set it to the former number")
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_shard_settings_are_refused() {
        let quorum = || QueueConfig::new("q");
        for (config, why) in [
            (QueueConfig::new("q").kind(QueueKind::Classic).shards(2), "quorum queues only"),
            (quorum().shards(0), "1 to 256"),
            (quorum().shards(2).drains_shards(257), "1 to 256"),
            (quorum().shards(2).drains_shards(2), "equals"),
            (quorum().shards(2).message_ttl(std::time::Duration::from_secs(1)), "`message_ttl`"),
            (quorum().on_retry(OnRetry::Overtake), "needs `shards`"),
        ] {
            assert!(config.validate_shards().unwrap_err().contains(why), "{config:?}");
        }
    }

    #[test]
    fn shard_settings_survive_a_configuration_file() {
        let config = QueueConfig::new("q").shards(2).drains_shards(1).on_retry(OnRetry::Overtake);
        let text = serde_json::to_string(&config).unwrap();
        assert_eq!(serde_json::from_str::<QueueConfig>(&text).unwrap(), config);
    }
}
