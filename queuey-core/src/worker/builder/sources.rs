//! Collects and declares the sources of a worker: those of its builder, and the subscriptions of its jobs.

use std::sync::Arc;

use crate::{
    Backend, Error, QueueConfig, Result,
    backend::{BindFailure, Intake, IntakeOwner},
    events::{ErasedSource, Reader},
    worker::{
        former::Former,
        handlers::registry::Registry,
        settings::{ConsumedQueue, ConsumedSource},
    },
};

/// Returns the sources. Fails for a source that the worker can't serve.
pub(super) fn collect_sources(
    added: Vec<ErasedSource>,
    queues: &[ConsumedQueue],
    registry: &Registry,
    own_names: &[&str],
) -> Result<Vec<ConsumedSource>> {
    let index_of = |name: &str| queues.iter().position(|queue| queue.name == name);
    let mut sources = Vec::new();
    for handler in registry.iter().filter(|handler| !handler.bindings.is_empty()) {
        let Some(queue) = index_of(handler.queue) else { continue };
        if handler.queue != handler.queues[0].0 {
            continue;
        }
        let intake = Intake::of_job(handler.job, queues[queue].config.clone(), handler.bindings);
        let reader = Reader::Job(handler.job, Arc::new(handler.readers.json));
        sources.push(ConsumedSource { intake, reader, queue, former: None });
    }
    for ErasedSource { name, bindings, owner, arguments, reader, queue } in added {
        let invalid = |why: String| Err(Error::InvalidQueue { name: name.clone(), why });
        let first_handled =
            || queues.iter().position(|own| registry.iter().any(|handler| handler.queue == own.name));
        let Some(queue) = queue.map_or_else(first_handled, index_of) else {
            return invalid("its source belongs to a queue that this worker doesn't consume; add that queue, or call `belongs_to`".to_owned());
        };
        if name.trim().is_empty() {
            return invalid("a source needs the name of a queue".to_owned());
        }
        if own_names.contains(&name.as_str()) || sources.iter().any(|other| other.intake.name == name) {
            return invalid(
                "it is a source, and also a queue of jobs or another source; give each its own queue"
                    .to_owned(),
            );
        }
        let is_locked = match &reader {
            Reader::Job(job, _) => match registry.find(job) {
                Some(handler) => handler.has_order_key,
                None => return invalid(format!("its messages become the job `{job}`, which has no handler")),
            },
            Reader::Celery => registry.iter().any(|handler| handler.has_order_key),
        };
        let intake = Intake {
            name,
            queue: queues[queue].config.clone(),
            bindings,
            owner,
            arguments,
            is_locked,
            is_former: false,
        };
        sources.push(ConsumedSource { intake, reader, queue, former: None });
    }
    Ok(sources)
}

/// Declares the intake queues, and the queues that their jobs go to.
pub(super) async fn prepare_sources(
    backend: &dyn Backend,
    sources: &mut [ConsumedSource],
    queues: &[ConsumedQueue],
    registry: &Registry,
) -> Result<()> {
    if sources.is_empty() {
        return Ok(());
    }
    let transport = backend.intake_transport();
    let is_fed = |job: &str| {
        sources.iter().any(|source| !matches!(source.reader, Reader::Job(name, _) if name != job))
    };
    let targets =
        registry.iter().filter(|handler| is_fed(handler.job)).flat_map(|handler| handler.queues.iter());
    let mut others: Vec<QueueConfig> = Vec::new();
    for (name, config) in targets {
        if queues.iter().all(|queue| queue.name != *name) && !others.contains(config) {
            others.push(config.clone());
        }
    }
    if !others.is_empty() {
        backend.declare(&others).await?;
    }
    find_former_intakes(backend, sources).await?;
    for ConsumedSource { intake, former, .. } in &*sources {
        let former = former.as_ref().filter(|former| former.is_in_use());
        let former = former.map(|former| intake.under_former_name(&former.owner));
        let intake = former.as_ref().unwrap_or(intake);
        for failure in transport.try_bindings(intake).await? {
            match failure {
                // The owner may have deleted one exchange of a working subscription. Its mover reports that.
                BindFailure::MissingExchange(_) => {}
                BindFailure::Refused(error) => return Err(error),
            }
        }
        transport.check_intake(intake).await?;
        if intake.is_locked {
            // Checks the permission, with a name that no other worker has.
            backend.try_lock(&intake.queue.name, &uuid::Uuid::now_v7().to_string()).await?;
        }
    }
    Ok(())
}

/// Gives each subscription its intake queue from before a rename, unless the program has a source of its own for that.
async fn find_former_intakes(backend: &dyn Backend, sources: &mut [ConsumedSource]) -> Result<()> {
    let names = Vec::from_iter(sources.iter().map(|source| source.intake.name.clone()));
    for ConsumedSource { intake, former, .. } in sources {
        let drained = intake.queue.drains.as_ref().map(|drained| intake.under_former_name(drained).name);
        if intake.owner == IntakeOwner::Subscription && drained.is_none_or(|name| !names.contains(&name)) {
            *former = Former::find(backend, &intake.queue, intake.suffix()).await?;
        }
    }
    Ok(())
}
