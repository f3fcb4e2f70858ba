//! The part of a worker's process that uses the database: its pool, its layers and its relay.

use std::{sync::Arc, time::Duration};

use queuey::{Backend, FnHandler, WorkerBuilder};
use queuey_sqlx::{Once, Relay, Tracker};
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::{
    Db, Tables,
    layers::{AfterOnce, BeforeOnce},
    open,
    socket::Socket,
    statuses::follow_up,
};
use crate::{
    Watched,
    history::{Event, SqlEvent},
    program::{Program, Work},
};

/// Lease of `Once` and of the tracker. It is shorter than the longest freeze.
const LEASE: Duration = Duration::from_millis(1_500);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

type Equip = dyn Fn(WorkerBuilder<Work>, &Program) -> WorkerBuilder<Work> + Send + Sync;

pub(crate) struct Process {
    equip: Box<Equip>,
    /// `None` if a cut leaves the database alone.
    cut: Option<Arc<Notify>>,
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
    pub(super) fn new<DB: Db>(
        tables: &Tables<DB>,
        backend: Arc<dyn Backend>,
        is_frozen: Watched<bool>,
    ) -> Self {
        let (plan, life, cut) = (tables.plan, Life::default(), Arc::<Notify>::default());
        let is_frozen = if plan.shares_faults { is_frozen } else { Watched::new(false) };
        let socket = Socket { cut: cut.clone(), killed: life.killed.clone(), is_frozen };
        let pool = open::<DB>(&match plan.database {
            "sqlite" => tables.url.clone(),
            _ => socket.listen(&tables.url, &tables.folder.join(&Uuid::now_v7().simple().to_string()[20..])),
        });
        let (closing, killed) = (pool.clone(), life.killed.clone());
        tokio::spawn(async move {
            killed.cancelled().await;
            closing.close().await;
        });
        let relay =
            Relay::new(pool.clone(), backend).batch_size(plan.batch_size).poll_interval(POLL_INTERVAL);
        let (permits, own_life) = (tables.relays.clone(), life.clone());
        let equip = move |builder: WorkerBuilder<Work>, program: &Program| {
            tokio::spawn(run_relay(relay.clone(), permits.clone(), own_life.clone(), program.clone()));
            let once = Once::new(pool.clone()).lease(LEASE);
            let after = AfterOnce { program: program.clone(), once: once.clone(), pool: pool.clone() };
            let tracker = Tracker::new(pool.clone()).lease(LEASE);
            let builder = builder.handler(FnHandler::with(program.clone(), follow_up));
            builder.layer(BeforeOnce(program.clone())).layer(once).layer(tracker).layer(after)
        };
        Process { equip: Box::new(equip), cut: plan.shares_faults.then_some(cut), life }
    }

    /// Adds the layers and the handler of follow-ups, and prepares the relay.
    pub(crate) fn equip(&self, builder: WorkerBuilder<Work>, program: &Program) -> WorkerBuilder<Work> {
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

    pub(crate) fn cut(&self) {
        self.cut.iter().for_each(|cut| cut.notify_one());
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
    // After a kill, the relay reaches neither the broker nor the database.
    life.killed.run_until_cancelled(running.stop()).await;
}
