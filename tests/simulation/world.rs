//! The part of a simulation that depends on the backend.

use std::{sync::Arc, time::Duration};

use queuey::{Backend, Envelope, WorkerBuilder};

use crate::{
    Watched,
    history::{Recorder, WorkerId},
    program::{Program, Work},
    scenario::{Burst, Fault},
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
    async fn connect(&self, worker: WorkerId, round_trip: Duration) -> (Self::Link, Arc<dyn Backend>);

    /// Enqueues a burst through the outbox. `set_release` must be called before each job is serialized.
    async fn commit(&self, _: Burst, _: &Recorder, _set_release: &dyn Fn()) {
        unreachable!("this world has no database");
    }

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

    /// Adds the layers that need this network.
    fn equip(&self, builder: WorkerBuilder<Work>, _: &Program) -> WorkerBuilder<Work> {
        builder
    }

    /// Tells the network that its worker is built.
    fn start(&self) {}

    /// Tells the network that its worker shuts down.
    fn stop(&self) {}

    /// Waits until the process has stopped all that runs beside its worker.
    fn stopped(&self) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Applies a fault, and returns when it is over. The network stays down after a kill.
    fn suffer(&self, fault: Fault) -> impl Future<Output = ()> + Send;
}
