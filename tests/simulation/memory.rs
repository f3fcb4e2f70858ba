//! The world of the memory backend, SQLite and the paused clock.

use std::{
    rc::Rc,
    sync::Arc,
    time::{Duration, Instant},
};

use queuey::{Backend, Envelope, MemoryBackend, WorkerBuilder};
use queuey_core::backend::now_ms;
use queuey_sqlx::Once;
use queuey_tests::Hooked;
use tokio_util::sync::CancellationToken;

use crate::{
    application::{Application, Record},
    database::{Process, Store, Tables},
    driver::{self, EPOCH_STEP_MS, number_of, wait},
    history::{Recorder, WorkerId},
    link::{Link, Watched},
    program::{NAME, Program, Queue, SIDE_NAMES, Work},
    scenario::{Burst, Fault, Release},
    side::{Host, SideJobs, Stage},
    sqlite::{MAX_REAL_TIME, Sqlite, stop_clock_during_statements},
    world::{Network, World},
};

/// Error of the comparison of two times, because the product and the database round to milliseconds.
const SQL_CLOCK_PRECISION_MS: u64 = 2;

/// Runs an application. Runs it once more if the machine was so slow that SQLite may have left the paused clock.
pub(crate) fn run(application: &Application) -> Record {
    let began = Instant::now();
    let record = run_once(application);
    let is_void = application.scenario.outbox.is_some() && began.elapsed() >= MAX_REAL_TIME;
    if is_void { run_once(application) } else { record }
}

/// Runs an application on a runtime of its own.
fn run_once(application: &Application) -> Record {
    let (scenario, mut runtime) = (&application.scenario, tokio::runtime::Builder::new_current_thread());
    // A process refuses a unique job if any of its workers runs that job on the same queue without `Once`.
    let [work, sides @ ..] = match scenario.outbox {
        Some(_) => ["stored.work", "stored.left", "stored.right"],
        None => ["simulation.work", "simulation.left", "simulation.right"],
    };
    NAME.set(work);
    SIDE_NAMES.set(sides);
    let runtime = runtime.enable_time().start_paused(true).on_thread_park(stop_clock_during_statements);
    runtime.build().unwrap().block_on(async {
        let (mut sqlite, mut tables) = (None, None);
        if let Some(plan) = scenario.outbox {
            let pool = sqlite.insert(Sqlite::open().await).0.clone();
            tables = Some(Tables::create(plan, scenario.seed, pool).await);
        }
        // Each run has the same times only if it begins at its epoch.
        wait(EPOCH_STEP_MS - now_ms() % EPOCH_STEP_MS).await;
        fastrand::seed(scenario.seed);
        let (broker, alarms, side_jobs) = Default::default();
        let world = Rc::new(Memory { application: application.clone(), broker, alarms, tables, side_jobs });
        let mut history = driver::run(scenario, world.clone()).await;
        if let Some(tables) = &world.tables {
            tables.complete(&mut history, &world.dead()).await;
            history.tolerance.clock_ms = SQL_CLOCK_PRECISION_MS;
        }
        Record { history, side_jobs: world.side_jobs.all().clone() }
    })
}

struct Memory {
    application: Application,
    broker: Arc<MemoryBackend>,
    /// Number of current alarms.
    alarms: Watched<usize>,
    /// `None` in a scenario without an outbox.
    tables: Option<Tables<sqlx::Sqlite>>,
    side_jobs: SideJobs,
}

impl Memory {
    fn dead(&self) -> Vec<Envelope> {
        self.broker.dead_letters(Work).into_iter().map(|(job, _)| job).collect()
    }

    fn store(&self) -> Option<queuey_sqlx::Store<Queue, sqlx::Sqlite>> {
        self.tables.as_ref().map(|tables| tables.store.clone())
    }
}

impl World for Memory {
    type Link = (Link, Option<Arc<Process>>);

    const MAX_RECOVERY_MS: (u64, u64) = (120_000, 15_000);
    const AFTERMATH_MS: (u64, u64) = (12_000, 12_000);

    fn backend(&self) -> Arc<dyn Backend> {
        self.broker.clone()
    }

    async fn connect(
        &self,
        worker: WorkerId,
        release: Release,
        round_trip: Duration,
    ) -> (Self::Link, Arc<dyn Backend>) {
        let link = Link::new((*self.broker).clone(), worker, self.alarms.clone(), round_trip);
        let backend: Arc<dyn Backend> = Arc::new(Hooked(link.clone()));
        let process = self.tables.as_ref().map(|tables| {
            let (features, once) = (self.application.features.iter(), Once::new(tables.store.pool.clone()));
            let once = features.fold(once, |once, feature| feature.add_keys(once, release));
            Arc::new(Process::new(
                tables,
                (tables.store.pool.clone(), once),
                backend.clone(),
                CancellationToken::new(),
            ))
        });
        ((link, process), backend)
    }

    async fn commit(&self, burst: Burst, recorder: &Recorder, set_release: &dyn Fn()) {
        self.tables.as_ref().unwrap().commit(burst, recorder, set_release).await;
    }

    fn equip(
        &self,
        builder: WorkerBuilder<Queue>,
        program: &Program,
        release: Release,
    ) -> WorkerBuilder<Queue> {
        let host =
            Host { program: program.clone(), release, jobs: self.side_jobs.clone(), store: self.store() };
        self.application.equip(builder, &host)
    }

    async fn play(self: Rc<Self>, recorder: Recorder) {
        let (scenario, jobs) = (self.application.scenario.clone(), self.side_jobs.clone());
        self.application.play(&Stage::new(scenario, recorder, jobs, &self.broker, self.store())).await;
    }

    async fn alarm(&self, ms: u64) {
        self.alarms.set(self.alarms.get() + 1);
        wait(ms).await;
        self.alarms.set(self.alarms.get() - 1);
    }

    async fn dead_letters(&self) -> Vec<(Envelope, String)> {
        self.broker.dead_letters(Work)
    }

    /// Counts the jobs on the broker and in the outbox, without those of the schedule that are ready or delayed.
    async fn jobs_left(&self, _: &Recorder) -> usize {
        let stored = match &self.tables {
            Some(tables) => tables.open_follow_ups(&self.dead()).await + tables.rows().await,
            None => 0,
        };
        let waiting = self.broker.pending(Work).into_iter().chain(self.broker.deferred(Work));
        stored + waiting.filter_map(|envelope| number_of(&envelope)).count() + self.broker.unsettled(Work)
    }
}

impl Network for (Link, Option<Arc<Process>>) {
    fn is_frozen(&self) -> Watched<bool> {
        self.0.is_frozen.clone()
    }

    fn process(&self) -> Option<Arc<Process>> {
        self.1.clone()
    }

    async fn suffer(&self, fault: Fault) {
        self.1.iter().filter(|_| fault == Fault::Kill).for_each(|process| process.kill());
        self.0.suffer(fault).await;
    }
}
