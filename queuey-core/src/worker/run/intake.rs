//! Takes in what the consumers gave.

use tracing::error;

use crate::{
    dead_letter::Malformed,
    error::{Error, Result, with_sources},
    worker::{receive::Received, run::executor::Executor, shared::WorkerShared},
};

/// Takes in what came; what came beside the end of a consumer too.
pub(crate) fn take_in(
    shared: &WorkerShared,
    executor: &mut Executor,
    taken: &mut Vec<Received>,
) -> Result<()> {
    let mut result = Ok(());
    for received in taken.drain(..) {
        result = result.and(take_in_one(shared, executor, received));
    }
    result
}

fn take_in_one(
    shared: &WorkerShared,
    executor: &mut Executor,
    Received { queue, permit, item }: Received,
) -> Result<()> {
    match item {
        Some(Ok(delivery)) => executor.enter(queue, permit, delivery),
        Some(Err(Error::Malformed { queue: name, reason, body })) => {
            executor.report(queue, permit, Malformed::new(name, reason, body.0));
        }
        Some(Err(error)) => {
            error!(queue = shared.queues[queue].name, error = with_sources(&error), "consumer failed");
            return Err(error);
        }
        None => return Err(Error::ConsumerStopped(shared.queues[queue].name.to_owned())),
    }
    Ok(())
}
