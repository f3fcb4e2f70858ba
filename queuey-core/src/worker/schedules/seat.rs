//! Subscribes to the schedule queue of a queue, which is the former one during a rename.

use crate::{
    Backend, Error, Result,
    recurring::{Notice, Seated, Told},
    worker::{former::Former, settings::ConsumedQueue},
};

/// Subscribes to the schedule queue in use. The first subscription after a rename also copies the last runs.
pub(super) async fn take(backend: &dyn Backend, queue: &ConsumedQueue) -> Result<Seated> {
    let Some(former) = queue.former_schedules.as_ref().filter(|former| !former.is_finished()) else {
        return backend.take_seat(&queue.config).await;
    };
    if former.is_in_use() {
        match backend.take_former_seat(&queue.config, &former.owner).await {
            Err(Error::NoQueue(_)) => former.give_up(),
            seated => return seated,
        }
    }
    take_with_last_runs(backend, queue, former).await
}

/// Waits until the subscription that [`take`] has just returned is to the wrong queue.
pub(super) async fn outdated(backend: &dyn Backend, queue: &ConsumedQueue) {
    match queue.former_schedules.as_ref().filter(|former| former.is_in_use()) {
        Some(former) => former.replaced(backend).await,
        None => std::future::pending().await,
    }
}

async fn take_with_last_runs(
    backend: &dyn Backend,
    queue: &ConsumedQueue,
    former: &Former,
) -> Result<Seated> {
    let mut last_runs = Vec::new();
    // The listing comes first, because a leader without records would begin its schedules anew.
    if backend.has_queue(&former.name()).await? {
        last_runs = backend.schedules(&former.owner).await?.schedules;
    }
    let (seat, notices) = backend.take_seat(&queue.config).await?;
    for firing in &last_runs {
        // The copy of a slower worker must not replace a newer run.
        match seat.tell(&Notice::Fired(firing.clone().into_fallback())).await {
            Told::Kept => {}
            Told::Refused(error) => return Err(error),
            Told::InDoubt => return Err(Error::NotConnected),
        }
    }
    // The listing of another worker hides the records for a moment, and that worker may fail.
    if !last_runs.is_empty() {
        former.finish(backend).await;
    }
    Ok((seat, notices))
}
