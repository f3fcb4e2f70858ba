//! The part of a worker's process that uses the database: its layers and its relay.

use std::{sync::Arc, time::Duration};

use queuey::{Backend, WorkerBuilder, job_handling::FnHandler};
use queuey_sqlx::{Once, Relay, Tracker};
use sqlx::Pool;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::{
    Db, Tables,
    layers::{AfterOnce, BeforeOnce},
    statuses::follow_up,
};
use crate::{
    history::{Event, SqlEvent},
    program::{Program, Queue},
};

/// Lease of `Once` and of the tracker. It is shorter than the longest freeze.
const LEASE: Duration = Duration::from_millis(1_500);

type Equip = dyn Fn(WorkerBuilder<Queue>, &Program) -> WorkerBuilder<Queue> + Send + Sync;

pub(crate) struct Process {
    equip: Box<Equip>,
    life: Life,
}

/// The moments in the life of a process.
#[derive(Clone, Default)]
struct Life {
    started: CancellationToken,
    stopping: CancellationToken,
    /// Fires when the relay has ended.
    stopped: CancellationToken,
    killed: CancellationToken,
}

impl Process {
    /// Creates a process with its own `pool` and `once`. [`kill`](Self::kill) fires `killed`.
    pub(crate) fn new<DB: Db>(
        tables: &Tables<DB>,
        (pool, once): (Pool<DB>, Once<DB>),
        backend: Arc<dyn Backend>,
        killed: CancellationToken,
    ) -> Self {
        let (plan, life) = (tables.plan, Life { killed, ..Life::default() });
        let relay = Relay::new(pool.clone(), backend).batch_size(plan.batch_size);
        let relay = relay.poll_interval(Duration::from_millis(plan.poll_ms));
        let (permits, own_life) = (tables.relays.clone(), life.clone());
        let store = tables.store.clone();
        let equip = move |builder: WorkerBuilder<Queue>, program: &Program| {
            tokio::spawn(run_relay(relay.clone(), permits.clone(), own_life.clone(), program.clone()));
            let once = once.clone().lease(LEASE);
            let after = AfterOnce { program: program.clone(), store: store.clone(), pool: pool.clone() };
            let tracker = Tracker::new(pool.clone()).lease(LEASE);
            let builder = builder.handler(FnHandler::with(program.clone(), follow_up));
            builder.layer(BeforeOnce(program.clone())).layer(once).layer(tracker).layer(after)
        };
        Process { equip: Box::new(equip), life }
    }

    /// Adds the layers and the handler of follow-ups, and prepares the relay.
    pub(crate) fn equip(&self, builder: WorkerBuilder<Queue>, program: &Program) -> WorkerBuilder<Queue> {
        (self.equip)(builder, program)
    }

    pub(crate) fn start(&self) {
        self.life.started.cancel();
    }

    pub(crate) fn stop(&self) {
        self.life.stopping.cancel();
    }

    pub(crate) async fn stopped(&self) {
        self.stop();
        self.life.stopped.cancelled().await;
    }

    pub(crate) fn kill(&self) {
        self.stop();
        self.life.killed.cancel();
    }
}

/// Runs a relay as soon as the fleet has room for one, until the process ends.
async fn run_relay<DB: Db>(relay: Relay<DB>, permits: Arc<Semaphore>, life: Life, program: Program) {
    let _guard = life.stopped.drop_guard();
    life.started.cancelled().await;
    let Some(_permit) = life.stopping.run_until_cancelled(permits.acquire()).await else { return };
    program.recorder.record(Event::Sql(SqlEvent::Relaying { worker: program.worker }));
    let running = relay.spawn();
    life.stopping.cancelled().await;
    // After a kill, the relay waits for the broker for ever.
    life.killed.run_until_cancelled(tokio::spawn(running.stop())).await;
}
