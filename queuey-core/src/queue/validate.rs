//! Validation of queue names and configurations, and the reserved name suffixes.

use std::{collections::HashMap, time::Duration};

use queuey_syntax::{
    auxiliary::{Auxiliary, DEAD_SUFFIX, HOLD_SUFFIX},
    queue::{MAX_QUORUM_PRIORITY, SHARD_COUNTS_SUFFIX, companion_role, shard_owner},
};

use super::{QueueConfig, QueueKind};
use crate::{Error, RateOver, Result};

/// Maximum `x-message-ttl` that queuey accepts: 2^32 - 1 ms.
const MAX_MESSAGE_TTL: Duration = Duration::from_millis(u32::MAX as u64);

/// Maximum size of a queue name, which is an AMQP 0-9-1 short string.
pub(super) const MAX_NAME_BYTES: usize = 255;

impl QueueConfig {
    /// Checks that `queue`, the result of `QueueSet::name`, equals the configured name. Otherwise a manual
    /// `QueueSet` would declare one queue and publish to another.
    pub(crate) fn check_name_matches(&self, queue: &str) -> Result<()> {
        if self.name == queue {
            return Ok(());
        }
        let why = format!(
            "`name()` of its queue set returns `{queue}`, unlike `config().name`: make them the same"
        );
        Err(Error::InvalidQueue { name: self.name.clone(), why })
    }

    /// Validates the name and the settings of this queue, without regard to other queues.
    fn validate(&self, suffixes: QueueSuffixes<'_>) -> Result<(), String> {
        validate_name(&self.name, suffixes)?;
        self.validate_shards()?;
        self.validate_dead_letters()?;
        if let Some(old) = &self.drains {
            if *old == self.name {
                return Err(
                    "a queue can't drain itself: set `drains` to the name of the old queue".to_owned()
                );
            }
            validate_name(old, suffixes).map_err(|why| format!("`drains`: {why}"))?;
        }
        if self.rate_over == Some(RateOver::AllWorkers) && self.rate.is_none() {
            return Err("`rate_over` needs a `rate`".to_owned());
        }
        if self.concurrency == Some(0) {
            return Err("a `concurrency` of 0 would let nothing run".to_owned());
        }
        if self.prefetch == 0 {
            return Err("a prefetch of 0 would mean no limit; use 1 to 65535".to_owned());
        }
        if self.message_ttl.is_some_and(|ttl| ttl.is_zero() || ttl > MAX_MESSAGE_TTL) {
            return Err("`message_ttl` must be above zero and at most 4294967295 ms (49d 17h 2m)".to_owned());
        }
        if self.start_within.is_some_and(|target| target.is_zero()) {
            return Err("`start_within` must be above zero; leave it out for no target".to_owned());
        }
        if self.kind == QueueKind::Quorum {
            if self.max_priority.is_some() && self.highest_priority().is_none() {
                return Err("a queue with `shards` takes no `max_priority`; leave it out".to_owned());
            }
            if self.max_priority.is_some_and(|max| max > MAX_QUORUM_PRIORITY) {
                return Err(format!("the `max_priority` of a quorum queue is at most {MAX_QUORUM_PRIORITY}"));
            }
            if !self.durable {
                return Err("a quorum queue is always durable; leave out `durable = false`, or make it a classic queue".to_owned());
            }
            if self.redelivery_limit.is_none() {
                return Err("a quorum queue needs a `redelivery_limit` above zero".to_owned());
            }
            if self.ack_timeout.is_some_and(|timeout| timeout.is_zero()) {
                return Err("an `ack_timeout` of zero would let nothing run".to_owned());
            }
        } else if self.ack_timeout.is_some() {
            return Err("`ack_timeout` is for quorum queues only".to_owned());
        }
        Ok(())
    }
}

fn validate_name(name: &str, suffixes: QueueSuffixes<'_>) -> Result<(), String> {
    if name.trim().is_empty() {
        return Err("a queue needs a name".to_owned());
    }
    if name.chars().any(char::is_control) {
        return Err("control characters are not allowed in a name (the broker would drop some)".to_owned());
    }
    if name.starts_with("amq.") {
        return Err("names that begin with `amq.` are reserved by the broker".to_owned());
    }
    let longest_suffix = (suffixes.hold.len() + ".4294967295".len()).max(suffixes.dead.len());
    match MAX_NAME_BYTES.checked_sub(longest_suffix) {
        Some(max_bytes) if name.len() <= max_bytes => Ok(()),
        max_bytes => Err(format!(
            "the name has {} bytes; {} is the maximum, so that the names of its hold queues fit into 255",
            name.len(),
            max_bytes.unwrap_or(0)
        )),
    }
}

/// Suffixes that a backend appends to a queue's name to name its dead-letter queue and its hold queues.
#[derive(Debug, Clone, Copy)]
pub struct QueueSuffixes<'a> {
    /// Suffix of the dead-letter queue. Default: `.dead`.
    pub dead: &'a str,
    /// Suffix of the hold queues, followed by a dot and the delay in milliseconds. Default: `.deferred`.
    pub hold: &'a str,
}

impl QueueSuffixes<'static> {
    /// The default suffixes.
    pub const DEFAULT: QueueSuffixes<'static> = QueueSuffixes { dead: DEAD_SUFFIX, hold: HOLD_SUFFIX };
}

/// Validates queues that are declared together: the settings of each queue, and conflicts between their
/// names.
///
/// # Errors
///
/// [`Error::InvalidQueue`] for the first invalid queue.
pub fn validate_queues(configs: &[QueueConfig], suffixes: QueueSuffixes<'_>) -> Result<()> {
    let invalid = |config: &QueueConfig, why| Error::InvalidQueue { name: config.name.clone(), why };
    let mut seen: HashMap<&str, &QueueConfig> = HashMap::new();
    for config in configs {
        config.validate(suffixes).map_err(|why| invalid(config, why))?;
        if seen.insert(&config.name, config).is_some_and(|other| other != config) {
            return Err(invalid(config, "it is declared twice, with different settings".to_owned()));
        }
    }
    let owner_of = |name: &str| {
        let is_owner = |owner: &&str| companion_role(name, owner, (suffixes.dead, suffixes.hold)).is_some();
        possible_owners(name).filter(is_owner).find_map(|owner| Some(&seen.get(owner)?.name))
    };
    let mut drained: HashMap<&str, &QueueConfig> = HashMap::new();
    for config in configs {
        if let Some(owner) = owner_of(&config.name) {
            let why = format!(
                "the name belongs to queue `{owner}` (as its dead-letter queue, schedule queue, pause marker or hold queue); choose another name"
            );
            return Err(invalid(config, why));
        }
        let owner = shard_owner(Auxiliary::ShardState.owner(&config.name).unwrap_or(&config.name));
        let owner = owner.or(config.name.strip_suffix(SHARD_COUNTS_SUFFIX)).and_then(|owner| seen.get(owner));
        if let Some(owner) = owner.filter(|owner| owner.shards.is_some()) {
            let why = format!("the name belongs to a shard of queue `{}`; choose another name", owner.name);
            return Err(invalid(config, why));
        }
        if let Some(dead) = &config.dead_letter_queue
            && configs.iter().any(|other| other.name == *dead || other.drains.as_ref() == Some(dead))
        {
            let why = format!("workers consume `{dead}`, and would run its dead letters; name another queue");
            return Err(invalid(config, why));
        }
        let Some(old) = &config.drains else { continue };
        if let Some(owner) = owner_of(old) {
            let why = format!("`drains`: `{old}` belongs to queue `{owner}` and can't be drained");
            return Err(invalid(config, why));
        }
        if let Some(other) = drained.insert(old, config).filter(|other| other.name != config.name) {
            let why = format!("`drains`: queue `{}` drains `{old}` too", other.name);
            return Err(invalid(config, why));
        }
    }
    Ok(())
}

/// Returns all non-empty proper prefixes of `name`: the queue names that it could be derived from.
fn possible_owners(name: &str) -> impl Iterator<Item = &str> {
    name.char_indices().skip(1).map(|(end, _)| &name[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(configs: &[QueueConfig]) -> String {
        validate_queues(configs, QueueSuffixes::DEFAULT).expect_err("accepted").to_string()
    }

    #[test]
    fn invalid_names_and_settings_are_rejected() {
        let quorum = || QueueConfig::new("q");
        let hour = Duration::from_secs(3600);
        for (config, word) in [
            (QueueConfig::new(" "), "name"),
            (QueueConfig::new("a\nb"), "control"),
            (QueueConfig::new("amq.q"), "amq."),
            (QueueConfig::new("q".repeat(236)), "235 is the maximum"),
            (QueueConfig::new("q").prefetch(0), "prefetch"),
            (QueueConfig::new("q").rate_over(RateOver::AllWorkers), "needs a `rate`"),
            (QueueConfig::new("q").message_ttl(Duration::ZERO), "message_ttl"),
            (QueueConfig::new("q").message_ttl(hour * 24 * 50), "message_ttl"),
            (quorum().kind(QueueKind::Classic).ack_timeout(hour), "ack_timeout"),
            (quorum().max_priority(11), "at most 10"),
            (quorum().max_priority(5).shards(2), "`shards`"),
            (quorum().durable(false), "durable"),
            (quorum().ack_timeout(Duration::ZERO), "ack_timeout"),
            (quorum().start_within(Duration::ZERO), "start_within"),
            (quorum().redelivery_limit(0), "redelivery_limit"),
        ] {
            let why = refusal(std::slice::from_ref(&config));
            assert!(why.contains(word), "{why}");
        }
        let fine = [QueueConfig::new("q".repeat(235)), quorum().ack_timeout(hour), QueueConfig::new("amq")];
        assert!(validate_queues(&fine, QueueSuffixes::DEFAULT).is_ok());
    }

    #[test]
    fn a_name_that_belongs_to_another_queue_is_refused() {
        let named = |name: &str| QueueConfig::new(name);
        for name in ["q.dead", "q.deferred.1000", "q.cron", "q.paused", "q.rate-permits"] {
            assert!(refusal(&[named(name), named("q")]).contains("belongs to queue `q`"), "{name}");
        }
        for name in ["q.deads", "q.deferred.", "q.deferred.1s", "p.dead", "dead"] {
            assert!(validate_queues(&[named("q"), named(name)], QueueSuffixes::DEFAULT).is_ok(), "{name}");
        }
        let ordered = named("q").shards(2);
        assert!(refusal(&[ordered, named("q.shard-counts")]).contains("of queue `q`"));
        assert!(refusal(&[named("q"), named("q").prefetch(1)]).contains("twice"));
        assert!(validate_queues(&[named("q"), named("q")], QueueSuffixes::DEFAULT).is_ok());
    }

    #[test]
    fn drains_rejects_derived_queues_and_duplicates() {
        let draining = |name: &str, old: &str| QueueConfig::new(name).drains(old);
        for old in ["q.dead", "q.deferred.1000", "q.cron"] {
            assert!(refusal(&[draining("q", old)]).contains("belongs to queue `q`"), "{old}");
        }
        assert!(
            refusal(&[draining("q", "old"), draining("r", "old")]).contains("queue `q` drains `old` too")
        );
        assert!(
            validate_queues(&[draining("q", "old"), draining("r", "older")], QueueSuffixes::DEFAULT).is_ok()
        );
    }
}
