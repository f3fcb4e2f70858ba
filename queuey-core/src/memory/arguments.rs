//! Comparison of a queue with a new declaration, by the arguments that RabbitMQ compares.

use super::queue::MemoryQueue;
use crate::{
    Error, QueueConfig, Result,
    error::{Difference, queue_mismatch_error},
    queue::arguments::fixed_arguments,
};

/// Checks that a broker would accept each configuration as a redeclaration of its queue.
///
/// # Errors
///
/// [`Error::KindMismatch`] with all queues of another kind, otherwise [`Error::QueueMismatch`] for the first queue that differs.
pub(super) fn check_equivalent(existing: &[(&MemoryQueue, &QueueConfig)]) -> Result<()> {
    let others = existing.iter().filter(|(queue, config)| queue.config().kind != config.kind);
    let queues = Vec::from_iter(
        others.map(|(queue, config)| (config.name.clone(), queue.config().kind.as_str().to_owned())),
    );
    if !queues.is_empty() {
        return Err(Error::KindMismatch { queues });
    }
    for (queue, config) in existing {
        let differing = queue.differences(config);
        if !differing.is_empty() {
            return Err(queue_mismatch_error(&config.name, &differing));
        }
    }
    Ok(())
}

impl MemoryQueue {
    /// Returns the arguments in which this queue differs from `config`.
    pub(super) fn differences(&self, config: &QueueConfig) -> Vec<Difference> {
        let both = fixed_arguments(self.config()).into_iter().zip(fixed_arguments(config));
        both.filter(|(found, wanted)| found != wanted)
            .map(|((argument, found), (_, wanted))| Difference {
                argument: argument.to_owned(),
                found: Some(found),
                wanted,
            })
            .collect()
    }
}
