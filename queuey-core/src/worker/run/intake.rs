//! Takes in what the consumers gave.

use tracing::error;

use crate::{
    dead_letter::Malformed,
    error::{Error, Result, with_sources},
    worker::{receive::Received, run::executor::Crew, shared::Plan},
};

/// Takes in what came; what came beside the end of a consumer too.
pub(crate) fn take_in(plan: &Plan, crew: &mut Crew, taken: &mut Vec<Received>) -> Result<()> {
    let mut result = Ok(());
    for received in taken.drain(..) {
        result = result.and(take_in_one(plan, crew, received));
    }
    result
}

fn take_in_one(plan: &Plan, crew: &mut Crew, Received { queue, ticket, item }: Received) -> Result<()> {
    match item {
        Some(Ok(delivery)) => crew.enter(queue, ticket, delivery),
        Some(Err(Error::Malformed { queue: name, reason, body })) => {
            crew.report(queue, ticket, Malformed::new(name, reason, body.0));
        }
        Some(Err(error)) => {
            error!(queue = plan.queues[queue].name, error = with_sources(&error), "consumer failed");
            return Err(error);
        }
        None => return Err(Error::ConsumerStopped(plan.queues[queue].name.to_owned())),
    }
    Ok(())
}
