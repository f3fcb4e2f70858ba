//! Checks of the limits on the jobs that run at once over all workers.

use std::{any::TypeId, sync::Arc};

use crate::{
    BuildError,
    handler::tracking::ProblemReporter,
    registration::JobRegistration,
    worker::{
        handlers::registry::{RegisteredHandler, Registry},
        settings::Settings,
    },
};

/// Adds an error for each job type whose limit can't work.
pub(super) fn check_concurrency(registry: &Registry, set: TypeId, errors: &mut Vec<BuildError>) {
    let is_first_entry =
        |handler: &&RegisteredHandler| registry.find(handler.job).is_some_and(|it| it.queue == handler.queue);
    for handler in registry.iter().filter(is_first_entry) {
        if let Some(why) = find_conflict(handler, registry, set) {
            errors.push(BuildError::InvalidConcurrency { job: handler.job, why });
        }
    }
}

/// Lets the stores watch the held jobs, if a job type has a limit or a signal.
pub(super) fn watch_held_jobs(settings: &Settings) {
    if settings.registry.iter().all(|handler| handler.job_concurrency.is_none() && !handler.takes_signals) {
        return;
    }
    for store in settings.layers.iter().filter_map(|layer| layer.store()) {
        store.watch_held_jobs(
            &settings.application,
            ProblemReporter(Arc::downgrade(&settings.tracker_health)),
        );
    }
}

/// Returns a job's concurrency group and another type in that group, if there is one.
pub(super) fn find_rival(
    handler: &RegisteredHandler,
    registry: &Registry,
    set: TypeId,
) -> Option<(&'static str, &'static str)> {
    let group = handler.job_concurrency?.group.unwrap_or(handler.job);
    let handled = registry.iter().map(|other| (other.job, other.job_concurrency));
    // Another worker may have the handlers of the group's other types.
    let declared = JobRegistration::all(set).map(|job| (job.name, job.concurrency));
    let (other, _) = handled.chain(declared).find(|(name, concurrency)| {
        *name != handler.job && concurrency.is_some_and(|it| it.group.unwrap_or(name) == group)
    })?;
    Some((group, other))
}

fn find_conflict(handler: &RegisteredHandler, registry: &Registry, set: TypeId) -> Option<String> {
    let of = |handler: &RegisteredHandler| {
        handler.job_concurrency.map(|it| (it.group.unwrap_or(handler.job), (it.limit, it.has_key)))
    };
    let (group, limit) = of(handler)?;
    if handler.batch.is_some() {
        return Some("a batch runs many jobs at once; use a handler of single jobs".to_owned());
    }
    if handler.has_order_key {
        return Some(
            "a held job would lose its place in the order; leave out its `key` or its concurrency".to_owned(),
        );
    }
    let members = || registry.iter().filter(|other| of(other).is_some_and(|other| other.0 == group));
    if handler.rate.is_some()
        && let Some((_, other)) = find_rival(handler, registry, set)
    {
        return Some(format!(
            "job `{other}` of its group `{group}` could take its place whenever it waits for its `rate`; put the whole \
             group on a queue with that rate, or give the job a group of its own"
        ));
    }
    let first = members().next()?;
    (of(first) != Some((group, limit))).then(|| {
        format!(
            "job `{}` is in the same group `{group}`; give both the same `concurrency`, and `concurrency_by` to both or \
             to neither",
            first.job
        )
    })
}
