//! The schedule queue or an intake queue that a renamed queue has taken over.
//!
//! While `drains` is set, workers use the former queue alone, as those of the earlier release do. The first worker without
//! `drains` records that the new queue replaces it. All workers follow that record, so no two undo each other's bindings.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use tokio::time::sleep;
use tracing::{debug, info};

use crate::{
    Backend, QueueConfig, Result,
    cancel::CancelStreams,
    fleet::former_names::{Entry, FormerNames, Stage},
    renames::{patiently, read_record, record},
    signal::Signal,
};

/// Pause before a worker subscribes to the record again.
const RESUBSCRIBE_PAUSE: Duration = Duration::from_secs(5);

/// An auxiliary queue that is named after a former name of its work queue.
#[derive(Debug)]
pub(crate) struct Former {
    /// The current name of the work queue.
    queue: String,
    /// The former name of the work queue.
    pub(crate) owner: String,
    suffix: String,
    replaced: Signal,
    is_finished: AtomicBool,
}

impl Former {
    /// Finds the former queue with this suffix, and records its stage. Returns `None` if the worker needs only its own.
    pub(crate) async fn find(
        backend: &dyn Backend,
        config: &QueueConfig,
        suffix: &str,
    ) -> Result<Option<Self>> {
        patiently(|| Self::try_find(backend, config, suffix)).await
    }

    pub(crate) fn name(&self) -> String {
        [&*self.owner, &self.suffix].concat()
    }

    pub(crate) fn is_in_use(&self) -> bool {
        !self.replaced.is_cancelled()
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.is_finished.load(Relaxed)
    }

    /// Lets this worker turn to its own queue, because the former one has been deleted.
    pub(crate) fn give_up(&self) {
        self.replaced.cancel();
    }

    /// Records that the former queue has nothing more to fetch.
    pub(crate) async fn finish(&self, backend: &dyn Backend) {
        self.is_finished.store(true, Relaxed);
        // The next worker that starts only repeats the work.
        if let Err(error) = record(backend, &self.queue, &self.entry(Stage::Finished)).await {
            debug!(queue = self.queue, %error, "cannot record the end of a rename");
        }
    }

    /// Waits until the worker's own queue replaces the former one.
    pub(crate) async fn replaced(&self, backend: &dyn Backend) {
        let streams = backend.cancel_streams();
        let following = async {
            while let Err(error) = self.follow_record(&*streams).await {
                debug!(queue = self.queue, %error, "lost the subscription to the record of a rename");
                sleep(RESUBSCRIBE_PAUSE).await;
            }
        };
        tokio::select! {
            biased;
            () = self.replaced.cancelled() => {}
            () = following => self.replaced.cancel(),
        }
    }

    async fn try_find(backend: &dyn Backend, config: &QueueConfig, suffix: &str) -> Result<Option<Self>> {
        let known = read_record(backend, &config.name).await?;
        let (owner, recorded) = match known.find(suffix) {
            Some((owner, stage)) if stage < Stage::Finished => (owner.to_owned(), Some(stage)),
            _ => match find_owner(backend, config, suffix).await? {
                Some(owner) if known.find(suffix).is_none_or(|(finished, _)| finished != owner) => {
                    (owner, None)
                }
                _ => return Ok(None),
            },
        };
        let former = Former {
            queue: config.name.clone(),
            owner,
            suffix: suffix.to_owned(),
            replaced: Signal::default(),
            is_finished: AtomicBool::new(false),
        };
        let stage = next_stage(recorded, config.drains.is_some(), backend.has_queue(&former.name()).await?);
        if stage == Stage::Finished && recorded.is_none() {
            return Ok(None);
        }
        if recorded != Some(stage) {
            record(backend, &config.name, &former.entry(stage)).await?;
        }
        match stage {
            Stage::InUse => info!(queue = config.name, "using `{}` while `drains` is set", former.name()),
            Stage::Replaced => former.replaced.cancel(),
            Stage::Finished => return Ok(None),
        }
        Ok(Some(former))
    }

    /// Returns `Ok` once the record shows that the former queue is out of use.
    async fn follow_record(&self, streams: &dyn CancelStreams) -> Result<()> {
        let mut reader = streams.subscribe(&FormerNames::stream(&self.queue), 0).await?;
        let mut known = FormerNames::default();
        while known.find(&self.suffix).is_none_or(|(_, stage)| stage == Stage::InUse) {
            reader.readable().await;
            known.catch_up(&mut *reader).await?;
        }
        Ok(())
    }

    fn entry(&self, stage: Stage) -> Entry {
        Entry::Queue { owner: self.owner.clone(), suffix: self.suffix.clone(), stage }
    }
}

/// Returns the name under which the workers of the drained queue use the queue with this suffix. Returns `None` without
/// `drains`, and if the renamed queue has its own already.
async fn find_owner(backend: &dyn Backend, config: &QueueConfig, suffix: &str) -> Result<Option<String>> {
    let Some(drained) = &config.drains else { return Ok(None) };
    if backend.has_queue(&[&config.name, suffix].concat()).await? {
        return Ok(None);
    }
    // The drained queue may itself be in the middle of a rename.
    Ok(Some(match read_record(backend, drained).await?.find(suffix) {
        Some((owner, Stage::InUse)) => owner.to_owned(),
        _ => drained.clone(),
    }))
}

/// Returns the stage of a former queue after the start of a worker.
fn next_stage(recorded: Option<Stage>, has_drains: bool, exists: bool) -> Stage {
    match (exists, has_drains) {
        (false, _) => Stage::Finished,
        (true, false) => Stage::Replaced,
        (true, true) => recorded.unwrap_or(Stage::InUse),
    }
}
