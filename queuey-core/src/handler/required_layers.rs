//! Layers that job types need. The record is global, because producers and workers share no other value.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use crate::{BuildError, Job, QueueSet};

/// Layers by queue and job name.
static JOBS: Mutex<BTreeMap<(&str, &str), JobLayers>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct JobLayers {
    required: BTreeSet<&'static str>,
    /// Layers of the job's latest worker. `None` before the first worker.
    present: Option<Vec<&'static str>>,
}

/// Makes [`build`](crate::WorkerBuilder::build) fail for each later worker of this process that runs `J`
/// without the layer of this [name](crate::Layer::layer_name).
///
/// Returns `false` if the latest worker for `J` was already built without the layer.
#[must_use]
pub fn require_layer<J: Job>(name: &'static str) -> bool {
    let mut jobs = JOBS.lock();
    let layers = jobs.entry((J::QUEUE.name(), J::NAME)).or_default();
    layers.required.insert(name);
    layers.present.as_ref().is_none_or(|present| present.contains(&name))
}

/// Records the layers of a new worker for one job, or returns an error if a required layer is missing.
pub(crate) fn register_layers(
    queue: &'static str,
    job: &'static str,
    present: Vec<&'static str>,
) -> Option<BuildError> {
    let mut jobs = JOBS.lock();
    let layers = jobs.entry((queue, job)).or_default();
    if let Some(layer) = layers.required.iter().find(|layer| !present.contains(layer)) {
        return Some(BuildError::MissingLayer { job, layer });
    }
    layers.present = Some(present);
    None
}
