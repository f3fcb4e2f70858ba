//! Layers that job types need.
//!
//! A store passes its layers to the workers that it builds. This global record is the fallback for workers that the
//! application builds itself, with which the store shares no value.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::{Backend, BuildError, Job, QueueSet, backend::WeakBackend};

/// The names that identify a job type.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct QueueAndJob {
    pub(crate) queue: &'static str,
    pub(crate) job: &'static str,
}

static JOBS: Mutex<Vec<JobLayers>> = Mutex::new(Vec::new());

struct JobLayers {
    backend: WeakBackend,
    job: QueueAndJob,
    required: Vec<&'static str>,
    /// Layers of the job's latest worker. `None` before the first worker.
    present: Option<Vec<&'static str>>,
}

/// The workers in this process that must have a layer.
#[derive(Clone)]
#[allow(missing_debug_implementations, reason = "it has only the address of a backend")]
pub struct LayerRequirement(WeakBackend);

impl LayerRequirement {
    /// Selects the workers of one backend.
    pub fn on<B: Backend + ?Sized>(backend: &Arc<B>) -> Self {
        LayerRequirement(WeakBackend::of(backend))
    }

    /// Makes [`build`](crate::WorkerBuilder::build) fail for each later of these workers that runs `J` without the layer of this
    /// [name](crate::Layer::layer_name).
    ///
    /// Returns `false` if the latest worker for `J` was already built without the layer.
    #[must_use]
    pub fn require<J: Job>(&self, name: &'static str) -> bool {
        let mut jobs = JOBS.lock();
        let layers = entry(&mut jobs, &self.0, QueueAndJob { queue: J::QUEUE.name(), job: J::NAME });
        if !layers.required.contains(&name) {
            layers.required.push(name);
        }
        layers.present.as_ref().is_none_or(|present| present.contains(&name))
    }
}

/// Records the layers of a new worker for one job, or returns an error if a required layer is missing.
pub(crate) fn register_layers(
    backend: &WeakBackend,
    job: QueueAndJob,
    present: &[&'static str],
) -> Option<BuildError> {
    let mut jobs = JOBS.lock();
    jobs.retain(|layers| layers.backend.upgrade().is_some());
    let layers = entry(&mut jobs, backend, job);
    if let Some(layer) = layers.required.iter().find(|it| !present.contains(it)) {
        return Some(BuildError::MissingLayer { job: job.job, layer });
    }
    layers.present = Some(present.to_vec());
    None
}

fn entry<'a>(jobs: &'a mut Vec<JobLayers>, backend: &WeakBackend, job: QueueAndJob) -> &'a mut JobLayers {
    let index = jobs.iter().position(|layers| layers.job == job && layers.backend == *backend);
    let index = index.unwrap_or_else(|| {
        jobs.push(JobLayers { backend: backend.clone(), job, required: Vec::new(), present: None });
        jobs.len() - 1
    });
    &mut jobs[index]
}
