//! Checks of the job types that can wait for a signal.

use crate::{
    BuildError,
    worker::handlers::registry::{RegisteredHandler, Registry},
};

/// Adds an error for each job type whose waits can't work.
pub(super) fn check_signals(registry: &Registry, errors: &mut Vec<BuildError>) {
    let is_first_entry =
        |handler: &&RegisteredHandler| registry.find(handler.job).is_some_and(|it| it.queue == handler.queue);
    for handler in registry.iter().filter(|handler| handler.takes_signals).filter(is_first_entry) {
        let why = if handler.batch.is_some() {
            "a batch can't wait for one of its jobs; use a handler of single jobs".to_owned()
        } else if let Some((queue, _)) = handler.queues.iter().find(|(_, config)| config.shards.is_some()) {
            format!(
                "a waiting job would lose its place in the order of queue `{queue}`; use a queue without `shards`"
            )
        } else {
            continue;
        };
        errors.push(BuildError::InvalidSignal { job: handler.job, why });
    }
}
