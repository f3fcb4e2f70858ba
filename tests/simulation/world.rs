//! The part of a simulation that depends on the backend.

use std::{rc::Rc, sync::Arc, time::Duration};

use queuey::{Backend, Envelope, WorkerBuilder};

use crate::{
    Watched,
    database::Process,
    history::{Recorder, WorkerId},
    program::{Program, Queue},
    scenario::{Burst, Fault, Release},
};

/// A broker for one scenario.
pub(crate) trait World: 'static {
    type Link: Network;

    /// Time after the last step within which all jobs must end, and the extra time for each job.
    const MAX_RECOVERY_MS: (u64, u64);

    /// Shortest and longest time for which the workers keep running after the last job, so that their health
    /// recovers.
    const AFTERMATH_MS: (u64, u64);

    /// Returns the backend of the producer and the operator, whose network has no faults.
    fn backend(&self) -> Arc<dyn Backend>;

    /// Returns the network and the backend of a new worker.
    async fn connect(
        &self,
        worker: WorkerId,
        release: Release,
        round_trip: Duration,
    ) -> (Self::Link, Arc<dyn Backend>);

    /// Enqueues a burst through the outbox. `set_release` must be called before each job is serialized.
    async fn commit(&self, burst: Burst, recorder: &Recorder, set_release: &dyn Fn());

    /// Adds the handlers of the scenario's features to a worker of this release.
    fn equip(&self, builder: WorkerBuilder<Queue>, _: &Program, _: Release) -> WorkerBuilder<Queue> {
        builder
    }

    /// Plays the scenario's features beside its steps, and returns when their jobs have ended.
    async fn play(self: Rc<Self>, _: Recorder) {}

    /// Blocks publishers, and returns when the alarm is over. Alarms may overlap.
    async fn alarm(&self, ms: u64);

    /// Returns the dead letters with their reasons, the oldest first.
    async fn dead_letters(&self) -> Vec<(Envelope, String)>;

    /// Returns the number of jobs that have yet to end. The driver asks only after the last step.
    async fn jobs_left(&self, recorder: &Recorder) -> usize;
}

/// The network between one worker and its broker.
pub(crate) trait Network: Clone + Send + 'static {
    /// Returns a flag that is set during a freeze.
    fn is_frozen(&self) -> Watched<bool>;

    /// Returns the part of the worker's process that uses the database, or `None` if the scenario has no outbox.
    fn process(&self) -> Option<Arc<Process>>;

    /// Tells the network that its worker is built.
    fn start(&self) {}

    /// Applies a fault, and returns when it is over. The network stays down after a kill.
    fn suffer(&self, fault: Fault) -> impl Future<Output = ()> + Send;
}
