//! Starts the tasks that follow the logs of a worker's queue set, at its start or when the logs appear.

use std::sync::Arc;

use tokio::task::JoinSet;
use tracing::info;

use crate::{
    Backend,
    observe::StallReason,
    worker::{
        cancel::follower::{Follower, limit_waits, spawn_follower},
        control::{
            listener::{spawn_listener, spawn_marker_polls},
            state::Control,
        },
        log_search::wait_for_logs,
        shared::WorkerShared,
    },
};

/// Spawns the tasks, and waits for the first read of each log that exists. Dropping the result aborts the tasks.
pub(super) async fn follow_logs(backend: &Arc<dyn Backend>, shared: &Arc<WorkerShared>) -> Vec<JoinSet<()>> {
    let mut tasks = Vec::new();
    let Some(control) = &shared.control else { return tasks };
    if control.log.polls_markers {
        tasks.push(spawn_marker_polls(backend, control).await);
    }
    if let Some(log) = control.log.name.get() {
        tasks.push(spawn_listener(backend, control, log, &shared.outages).await);
        // No queue is consumed before the first read.
        let _waits =
            Vec::from_iter(shared.states.iter().map(|state| state.waits.begin(StallReason::CancelLog)));
        tasks.extend(follow_cancel_log(backend, shared, control, log).await);
    } else {
        let mut later = JoinSet::new();
        later.spawn(follow_later(backend.clone(), shared.clone(), control.clone()));
        tasks.push(later);
    }
    tasks
}

/// Tells the tools that the worker has stopped by itself, unless the broker is known to take no note.
pub(super) async fn note_stop(backend: &dyn Backend, shared: &WorkerShared) {
    let Some(control) = shared.control.as_ref().filter(|control| control.log.name.get().is_some()) else {
        return;
    };
    let health = backend.health().await;
    if health.connected && health.blocked.is_none() {
        control.run_notes.note_stop(&control.log.worker_id).await;
    }
}

/// Waits until the logs exist, and then follows them. Returns at once if the worker has opted out.
async fn follow_later(backend: Arc<dyn Backend>, shared: Arc<WorkerShared>, control: Arc<Control>) {
    let Some(set) = &control.log.awaited else { return };
    let found = wait_for_logs(&*backend, set).await;
    let log = control.log.name.get_or_init(|| found);
    info!(control_log = log, "the logs of the queue set have appeared, so the worker follows them");
    control.begin_reporting();
    let _tasks = tokio::join!(
        biased;
        follow_cancel_log(&backend, &shared, &control, log),
        spawn_listener(&backend, &control, log, &shared.outages),
    );
    std::future::pending::<()>().await;
}

/// Spawns the task that follows the cancel log, and waits for its first read.
async fn follow_cancel_log(
    backend: &Arc<dyn Backend>,
    shared: &WorkerShared,
    control: &Control,
    log: &str,
) -> Option<JoinSet<()>> {
    let WorkerShared { settings, cancellations, outages, pauses, shutdown, .. } = shared;
    let known = cancellations.as_ref()?;
    let pauses = pauses.clone();
    let follower = Follower {
        backend: backend.clone(),
        control_log: log.to_owned(),
        declares: control.log.declares_cancel_log,
        known: known.clone(),
        observers: settings.observers.clone(),
        stand_back: Box::new(move |stands_back| pauses.set_standing_back(stands_back)),
    };
    let mut tasks = spawn_follower(follower, outages, shutdown).await;
    // Before its first read, the worker knows no cancellation at all.
    if let Some(limit) = settings.cancel_log_wait {
        tasks.spawn(limit_waits(log.to_owned(), known.clone(), outages.clone(), limit));
    }
    Some(tasks)
}
