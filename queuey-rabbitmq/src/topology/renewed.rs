//! The queues without consumers that a worker keeps from expiring. No I/O.

use queuey_core::{
    QueueConfig,
    backend::{shard_counts_name, shard_state_name},
};

use super::{
    levels::{LEVEL_COUNT, binding_key, has_levels},
    names::{dead_queue_name, delay_level_name, keyed_level_name},
    shard_routes::KEYED_LEVEL_BINDING,
};
use crate::options::{DeadLetterMode, RabbitMqOptions};

/// One or more queues that are renewed with the same permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Renewed {
    pub(crate) queues: Queues,
    /// True if every worker needs those permissions. The others matter only under a policy, which a worker can't see.
    pub(crate) is_required: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Queues {
    /// The existing delay levels of this work queue.
    LevelsOf(String),
    /// A queue that workers declare. If it is missing, a later declare recreates it.
    Declared(String),
    /// A queue that another program or an earlier release may have created.
    Foreign(String),
}

/// The binding that leads into a delay level. The broker deletes it with the level's queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LevelBinding {
    pub(crate) queue: String,
    pub(crate) exchange: String,
    pub(crate) key: String,
}

/// Returns the companions of a work queue that store something, and never have a lasting consumer.
pub(crate) fn renewed_companions(config: &QueueConfig, options: &RabbitMqOptions) -> Vec<Renewed> {
    let own_dead = || dead_queue_name(&config.name, &options.dead_suffix);
    let mut all = vec![optional(match &config.dead_letter_queue {
        Some(named) => Queues::Declared(named.clone()),
        None if options.dead_letters == DeadLetterMode::Reject => Queues::Foreign(own_dead()),
        None => Queues::Declared(own_dead()),
    })];
    if has_levels(config, options) {
        all.push(required(Queues::LevelsOf(config.name.clone())));
    }
    if config.shards.is_some() {
        all.push(optional(Queues::Declared(shard_counts_name(&config.name))));
    }
    all.extend(config.shard_names().iter().map(|shard| required(Queues::Declared(shard_state_name(shard)))));
    if let Some(old) = &config.drains {
        all.push(optional(Queues::LevelsOf(old.clone())));
        all.push(optional(Queues::Foreign(dead_queue_name(old, &options.dead_suffix))));
    }
    all
}

/// Returns the queues that lose their consumers while a work queue is paused.
pub(crate) fn renewed_while_paused(config: &QueueConfig) -> Vec<Renewed> {
    let own = std::iter::once(config.name.clone()).chain(config.shard_names()).map(Queues::Declared);
    own.map(required).chain(config.drains.clone().map(Queues::Foreign).map(optional)).collect()
}

/// Returns the binding of each level that `queue` can have.
pub(crate) fn level_bindings(queue: &str) -> impl Iterator<Item = LevelBinding> {
    let keyed = LevelBinding {
        queue: keyed_level_name(queue),
        exchange: delay_level_name(queue, 0),
        key: KEYED_LEVEL_BINDING.to_owned(),
    };
    let levels = (0..LEVEL_COUNT).map(move |level| {
        let name = delay_level_name(queue, level);
        LevelBinding { queue: name.clone(), exchange: name, key: binding_key(true, level) }
    });
    levels.chain([keyed])
}

fn required(queues: Queues) -> Renewed {
    Renewed { queues, is_required: true }
}

fn optional(queues: Queues) -> Renewed {
    Renewed { queues, is_required: false }
}

#[cfg(test)]
mod tests {
    use queuey_core::QueueKind;

    use super::{Queues::*, *};
    use crate::options::Holds;

    #[test]
    fn only_queues_that_the_settings_can_lead_to_are_renewed() {
        let queue = || QueueConfig::new("q");
        let options = RabbitMqOptions::default;
        let levels = || required(LevelsOf("q".into()));
        for (config, options, expected) in [
            (queue(), options().dead_suffix(".dlq"), vec![optional(Declared("q.dlq".into())), levels()]),
            (queue().dead_letter_queue("all"), options(), vec![optional(Declared("all".into())), levels()]),
            (
                queue().kind(QueueKind::Classic),
                options().holds(Holds::AsQueue).dead_letters(DeadLetterMode::Reject),
                vec![optional(Foreign("q.dead".into()))],
            ),
        ] {
            assert_eq!(renewed_companions(&config, &options), expected);
        }
    }
}
