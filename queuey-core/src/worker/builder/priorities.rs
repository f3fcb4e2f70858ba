//! Checks that the broker can tell the declared priorities of each queue apart.

use std::{any::TypeId, collections::BTreeSet};

use crate::{
    Backend, BuildError, Error, QueueKind, Result,
    backend::QuorumPriorities,
    registration::JobRegistration,
    worker::{handlers::registry::Registry, settings::ConsumedQueue},
};

/// Fails with an [`Error::Build`] that names each quorum queue with two priorities that are alike on this broker.
pub(super) async fn check_priorities(
    backend: &dyn Backend,
    set: TypeId,
    queues: &[ConsumedQueue],
    registry: &Registry,
) -> Result<()> {
    let mut errors = Vec::new();
    for queue in queues.iter().filter(|queue| queue.config.kind == QueueKind::Quorum) {
        let declared = declared(keys_of(queue.name, set, registry), queue.config.max_priority);
        if declared.len() == 1 {
            continue;
        }
        let broker = backend.quorum_priorities().await?;
        if let Some(priorities) = find_alike(&declared, broker) {
            errors.push(BuildError::Priorities { queue: queue.name, priorities, ways_out: ways_out(broker) });
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(Error::Build(errors)) }
}

/// Returns the priorities that a queue and its job types set. Handlers tell those of handwritten types.
fn keys_of(queue: &str, set: TypeId, registry: &Registry) -> Vec<u8> {
    let derived = JobRegistration::all(set).filter(|job| job.find_queue(|name| name == queue).is_some());
    let handled = registry.iter().filter(|handler| handler.queue == queue);
    let all = derived.map(|job| job.priorities).chain(handled.map(|handler| handler.priorities));
    all.map(|on_queue| on_queue(queue)).flat_map(|keys| [keys.of_job, keys.of_queue]).collect()
}

/// Returns 0 and each of the `keys`, or without any key above 0, also the written `max_priority`.
fn declared(keys: Vec<u8>, max_priority: Option<u8>) -> BTreeSet<u8> {
    let mut declared: BTreeSet<u8> = keys.into_iter().chain([0]).collect();
    if declared.len() == 1 {
        declared.extend(max_priority);
    }
    declared
}

/// Returns the lowest two priorities that are in one class.
fn find_alike(declared: &BTreeSet<u8>, broker: QuorumPriorities) -> Option<(u8, u8)> {
    let mut neighbours = declared.iter().copied().zip(declared.iter().copied().skip(1));
    neighbours.find(|(lower, higher)| broker.class_of(*lower) == broker.class_of(*higher))
}

fn ways_out(broker: QuorumPriorities) -> &'static str {
    if broker == QuorumPriorities::TwoClasses {
        "use only the priorities 0 and 5, give urgent jobs their own queue, upgrade to RabbitMQ 4.3, or use `kind = \"classic\"`, which needs a new name if the queue exists"
    } else {
        "remove `priority` and `max_priority` and give urgent jobs their own queue, upgrade to RabbitMQ 4.3, or use `kind = \"classic\"`, which needs a new name if the queue exists"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_declared_priorities_of_one_class_are_found() {
        use QuorumPriorities::{Ignored, Strict, TwoClasses};
        for (keys, max_priority, broker, alike) in [
            (vec![3, 5, 9], None, Strict, None),
            (vec![3, 5, 9], None, TwoClasses, Some((0, 3))),
            (vec![9, 5], None, TwoClasses, Some((5, 9))),
            (vec![0, 5, 5], Some(10), TwoClasses, None),
            (vec![0], Some(4), TwoClasses, Some((0, 4))),
            (vec![], Some(5), TwoClasses, None),
            (vec![5], Some(10), Ignored, Some((0, 5))),
            (vec![], Some(10), Ignored, Some((0, 10))),
            (vec![0], None, Ignored, None),
        ] {
            assert_eq!(
                find_alike(&declared(keys.clone(), max_priority), broker),
                alike,
                "{keys:?} on {broker:?}"
            );
        }
    }
}
