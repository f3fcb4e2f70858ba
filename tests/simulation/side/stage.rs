//! The producer, the broker and the database, as a feature uses them while it plays.

use std::{sync::Arc, time::Duration};

use queuey::{MemoryBackend, prelude::*};
use queuey_core::backend::now_ms;
use queuey_sqlx::{Once, Sqlite, Store, Tracker};
use queuey_tests::Hooked;
use sqlx::SqlitePool;

use super::{Host, OPEN, OTHER_WORKER, OtherQueue, Payload, SideJob, SideJobs};
use crate::{
    driver::wait,
    history::{Event, Recorder},
    link::{Link, Watched},
    program::{Program, Queue},
    scenario::{Fault, Scenario, Step},
};

const POLL_INTERVAL_MS: u64 = 250;

/// Time after the last step of a scenario within which each side job must end.
const MAX_RECOVERY_MS: u64 = 400_000;

pub(crate) struct Stage {
    pub(crate) scenario: Scenario,
    pub(crate) jobs: SideJobs,
    pub(crate) broker: Arc<MemoryBackend>,
    /// A producer whose network has no faults.
    pub(crate) producer: Producer<Queue>,
    recorder: Recorder,
    store: Option<Store<Queue, Sqlite>>,
}

impl Stage {
    pub(crate) fn new(
        scenario: Scenario,
        recorder: Recorder,
        jobs: SideJobs,
        broker: &Arc<MemoryBackend>,
        store: Option<Store<Queue, Sqlite>>,
    ) -> Self {
        let mut producer = Producer::<Queue>::new_undeclared(broker.clone());
        if let Some(store) = &store {
            producer = producer.with_tracker(store.tracker.clone());
        }
        Stage { scenario, jobs, broker: broker.clone(), producer, recorder, store }
    }

    pub(crate) fn now(&self) -> u64 {
        self.recorder.now()
    }

    /// Returns the database, which the scenario must have.
    pub(crate) fn pool(&self) -> &SqlitePool {
        &self.store().pool
    }

    /// Returns the store of the producer, which the scenario must have.
    pub(crate) fn store(&self) -> &Store<Queue, Sqlite> {
        self.store.as_ref().unwrap()
    }

    /// Adds a promised job that is due now.
    pub(crate) fn add(&self, role: &'static str, queue: Queue, key: usize) -> Payload {
        self.jobs.add(SideJob::new(role, queue, key, self.now()))
    }

    pub(crate) async fn enqueue<J: Job<Queue = Queue> + AsRef<Payload>>(
        &self,
        job: J,
        options: EnqueueOptions,
    ) {
        self.producer.enqueue_with(&job, job.as_ref().with_id(options)).await.unwrap();
    }

    /// Waits until `lead_ms` before the first deploy. Returns at once if the scenario has none.
    pub(crate) async fn wait_for_deploy(&self, lead_ms: u64) {
        let steps = &self.scenario.steps;
        let deploy = steps.iter().position(|(_, step)| matches!(step, Step::Deploy { .. }));
        let ms: u64 = deploy.map_or(0, |deploy| steps[..=deploy].iter().map(|(ms, _)| ms).sum());
        wait(ms.saturating_sub(lead_ms)).await;
    }

    /// Waits until the first release has no worker left, or until the steps are over. Returns `true` in the first case.
    pub(crate) async fn wait_for_rollout(&self) -> bool {
        while !self.is_rolled_out() && self.calm_at().is_none() {
            wait(POLL_INTERVAL_MS).await;
        }
        self.is_rolled_out()
    }

    /// Waits until each promised job with one of these roles has a final outcome, or until it is too late for that.
    pub(crate) async fn wait_for_jobs(&self, roles: &[&str]) {
        self.wait_for_each(roles, |job| !job.is_promised || job.finished() != OPEN).await;
    }

    /// Waits until each job with one of these roles meets a condition, or until it is too late for that.
    pub(crate) async fn wait_for_each(&self, roles: &[&str], condition: impl Fn(&SideJob) -> bool) {
        let is_over = || self.jobs.all().iter().all(|job| !roles.contains(&job.role) || condition(job));
        while !is_over() && self.calm_at().is_none_or(|calm| self.now() < calm + MAX_RECOVERY_MS) {
            wait(POLL_INTERVAL_MS).await;
        }
    }

    /// Returns the builder of the second application's worker, which has no faults.
    pub(crate) fn other_worker(&self) -> (WorkerBuilder<OtherQueue>, Host) {
        let (recorder, (is_frozen, counts)) = (self.recorder.clone(), Default::default());
        let program =
            Program { worker: OTHER_WORKER, is_frozen, recorder, counts, epoch_ms: now_ms() - self.now() };
        let host = Host {
            program,
            release: self.scenario.release,
            jobs: self.jobs.clone(),
            store: self.store.clone(),
        };
        let builder = Worker::<OtherQueue>::builder(self.broker.clone()).layer(host.clone());
        match self.store.clone() {
            Some(Store { pool, .. }) => {
                (builder.layer(Once::new(pool.clone())).layer(Tracker::new(pool)), host)
            }
            None => (builder, host),
        }
    }

    /// Returns the link and the host of a worker on a feature's own queues. The feature chooses its faults.
    pub(crate) fn lone_worker(&self, round_trip: u64) -> (Arc<Hooked<Link>>, Host) {
        let link = Link::new((*self.broker).clone(), 0, Watched::new(0), Duration::from_millis(round_trip));
        (Arc::new(Hooked(link)), self.other_worker().1)
    }

    fn is_rolled_out(&self) -> bool {
        let (history, mut old, mut has_new) = (self.recorder.history(), Vec::new(), false);
        for (_, event) in &history.events {
            match *event {
                Event::Joined { worker, release, .. } if release.generation == 0 => old.push(worker),
                Event::Joined { .. } => has_new = true,
                Event::Stopping { worker } | Event::Fault { worker, fault: Fault::Kill } => {
                    old.retain(|other| *other != worker);
                }
                _ => {}
            }
        }
        has_new && old.is_empty()
    }

    /// Returns the time at which the steps were over, if they are.
    fn calm_at(&self) -> Option<u64> {
        self.recorder
            .history()
            .events
            .iter()
            .rev()
            .find(|(_, event)| *event == Event::Calm)
            .map(|(at, _)| *at)
    }
}
