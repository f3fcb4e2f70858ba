//! Comparison of a queue with a new declaration, by the arguments that RabbitMQ compares.

use super::queue::MemoryQueue;
use crate::{
    QueueConfig, Result,
    error::{Difference, queue_mismatch_error},
    queue::arguments::fixed_arguments,
};

impl MemoryQueue {
    /// Checks that a broker would accept `config` as a redeclaration of this queue.
    ///
    /// # Errors
    ///
    /// [`Error::QueueMismatch`](crate::Error::QueueMismatch) with all differing arguments.
    pub(super) fn check_equivalent(&self, config: &QueueConfig) -> Result<()> {
        let differing = self.differences(config);
        if differing.is_empty() { Ok(()) } else { Err(queue_mismatch_error(&config.name, &differing)) }
    }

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
