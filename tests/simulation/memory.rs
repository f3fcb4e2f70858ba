//! The world of the memory backend and the paused clock.

use std::{rc::Rc, sync::Arc, time::Duration};

use queuey::{Backend, Envelope, MemoryBackend, backend::now_ms};

use crate::{
    driver::{self, EPOCH_STEP_MS, number_of, wait},
    history::{History, Recorder, WorkerId},
    link::{Link, Watched},
    program::Work,
    scenario::{Fault, Scenario},
    world::{Network, World},
};

/// Runs a scenario on a runtime of its own.
pub(crate) fn run(scenario: &Scenario) -> History {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        // Each run has the same times only if it begins at its epoch.
        wait(EPOCH_STEP_MS - now_ms() % EPOCH_STEP_MS).await;
        fastrand::seed(scenario.seed);
        let world = Memory { broker: Arc::new(MemoryBackend::new()), alarms: Watched::new(0) };
        driver::run(scenario, Rc::new(world)).await
    })
}

struct Memory {
    broker: Arc<MemoryBackend>,
    /// Number of current alarms.
    alarms: Watched<usize>,
}

impl World for Memory {
    type Link = Link;

    const MAX_RECOVERY_MS: (u64, u64) = (120_000, 15_000);
    const AFTERMATH_MS: (u64, u64) = (12_000, 12_000);

    fn backend(&self) -> Arc<dyn Backend> {
        self.broker.clone()
    }

    async fn connect(&self, worker: WorkerId, round_trip: Duration) -> (Link, Arc<dyn Backend>) {
        let link = Link::new((*self.broker).clone(), worker, self.alarms.clone(), round_trip);
        (link.clone(), Arc::new(link))
    }

    async fn alarm(&self, ms: u64) {
        self.alarms.set(self.alarms.get() + 1);
        wait(ms).await;
        self.alarms.set(self.alarms.get() - 1);
    }

    async fn dead_letters(&self) -> Vec<(Envelope, String)> {
        self.broker.dead_letters(Work)
    }

    /// Counts the jobs on the broker, without those of the schedule that are ready or delayed.
    async fn jobs_left(&self, _: &Recorder) -> usize {
        let waiting = self.broker.pending(Work).into_iter().chain(self.broker.deferred(Work));
        waiting.filter_map(|envelope| number_of(&envelope)).count() + self.broker.unsettled(Work)
    }
}

impl Network for Link {
    fn is_frozen(&self) -> Watched<bool> {
        self.is_frozen.clone()
    }

    async fn suffer(&self, fault: Fault) {
        Link::suffer(self, fault).await;
    }
}
