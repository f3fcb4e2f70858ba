//! An application with default options behind a proxy, and the ledger of its jobs.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    sync::Mutex,
    thread,
    time::{Duration, Instant},
};

use futures_util::future::try_join_all;
use queuey::{prelude::*, worker_monitoring::CheckState};
use queuey_broker_tests::{DatabaseProxy, DatabaseServer, Running};
use queuey_sqlx::Unique;
use sqlx::Pool;
use tokio::time::{sleep, timeout};

use crate::{DB, gate::Gate, test_database::Store};

/// Time limit of each wait. It leaves room for a busy machine.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

const ENQUEUE_TIMEOUT: Duration = Duration::from_secs(5);
const ORDER_INTERVAL: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Names of the jobs of each order.
const JOBS: [&str; 4] = [Plain::NAME, Keyed::NAME, Tracked::NAME, Limited::NAME];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[queues(prefix = "failover")]
enum Orders {
    Work,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Orders::Work, name = "plain")]
struct Plain(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Orders::Work, name = "unique")]
struct Keyed(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Orders::Work, name = "tracked", tracked)]
struct Tracked(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Orders::Work, name = "limited", concurrency = 1)]
struct Limited(u64);

/// The name and the order of each job that has run.
type Runs = Arc<Mutex<BTreeSet<(&'static str, u64)>>>;

pub(crate) struct Application {
    /// The database, without the proxy.
    pub(crate) database: Store<DB>,
    pub(crate) proxy: DatabaseProxy,
    /// Stops the relay after it has locked the rows of a batch.
    pub(crate) batch: &'static Gate,
    /// The pool of the enqueues. Default: the store's pool.
    pub(crate) enqueue_pool: Pool<DB>,
    store: queuey_sqlx::Store<Orders, DB>,
    worker: Running,
    runs: Runs,
    next_order: Cell<u64>,
    /// Is locked during the transaction of each order.
    ordering: tokio::sync::Mutex<()>,
    committed: RefCell<Vec<u64>>,
    commits_in_a_row: Cell<u32>,
    last_error: RefCell<Option<String>>,
}

impl Application {
    /// Starts a store and a worker, runs one order, and fills the pool.
    pub(crate) async fn start(database: Store<DB>) -> Self {
        let proxy = DatabaseProxy::start(database.server.as_ref().unwrap()).await;
        let pool = Pool::<DB>::connect(&proxy.url(&database.url)).await.unwrap();
        let backend = Arc::new(MemoryBackend::new());
        let batch = Gate::later_at("taken");
        let store = queuey_sqlx::Store::start(pool.clone(), batch.around(backend.clone())).await.unwrap();
        let runs = Runs::default();
        let worker = Running::start(with_handlers(store.worker_on(backend), &runs)).await;
        let app = Application {
            database,
            proxy,
            batch,
            enqueue_pool: pool,
            store,
            worker,
            runs,
            next_order: Cell::new(1),
            ordering: tokio::sync::Mutex::default(),
            committed: RefCell::new(vec![0]),
            commits_in_a_row: Cell::default(),
            last_error: RefCell::default(),
        };
        app.enqueue(0).await.unwrap();
        app.worker.until_ended(JOBS.len() as u64).await;
        app.fill_pool().await;
        app
    }

    pub(crate) fn primary(&self) -> &DatabaseServer {
        self.database.server.as_ref().unwrap()
    }

    /// Opens all connections of the store's pool, and leaves them idle.
    pub(crate) async fn fill_pool(&self) {
        try_join_all((0..self.pool_size()).map(|_| self.store.pool.acquire())).await.unwrap();
        // sqlx pings a returned connection without a time limit, so silence during that ping would shrink the pool.
        self.until("the pool is idle", async || {
            self.store.pool.num_idle() == self.store.pool.size() as usize
        })
        .await;
    }

    /// Enqueues orders while `scenario` runs, and then checks that no job is lost.
    pub(crate) async fn under_load(&self, scenario: impl Future<Output = ()>) {
        let is_over = Cell::new(false);
        let load = async {
            while !is_over.get() {
                self.try_next_order().await;
                sleep(ORDER_INTERVAL).await;
            }
        };
        tokio::join!(load, async {
            scenario.await;
            is_over.set(true);
        });
        self.check_ledger().await;
    }

    /// Causes a fault while the application has no open transaction. A silent one would keep its row locks, and at a page
    /// split InnoDB extends those to a gap, which blocks the keys of other orders.
    pub(crate) async fn between_orders(&self, fault: impl FnOnce(&DatabaseProxy)) {
        let _ordering = self.ordering.lock().await;
        fault(&self.proxy);
    }

    /// Waits until as many enqueues in a row have worked as the pool has connections.
    pub(crate) async fn until_enqueues_work(&self) {
        self.commits_in_a_row.set(0);
        self.until("all enqueues work", async || self.commits_in_a_row.get() >= self.pool_size()).await;
    }

    /// Waits until a check that needs attention contains one of `causes`.
    pub(crate) async fn until_health_names(&self, causes: &[&str]) {
        let start = Instant::now();
        let is_named = async || causes.iter().any(|cause| self.problems().contains(cause));
        self.until(&format!("health names one of {causes:?}"), is_named).await;
        print_time("health names the cause", start);
    }

    /// Waits until a job of each type has run whose enqueue begins after this call, and until enqueues work.
    pub(crate) async fn until_recovered(&self) {
        let start = Instant::now();
        let first = self.next_order.get();
        let waits = JOBS.map(async |job| {
            let event = format!("a new {job} job runs");
            self.until(&event, async || (first..self.next_order.get()).any(|order| self.has_run(job, order)))
                .await;
            print_time(&event, start);
        });
        futures_util::future::join_all(waits).await;
        self.until_enqueues_work().await;
    }

    /// Stops the worker, lets the relay continue its batch, and stops the store.
    pub(crate) async fn stop(self) {
        timeout(DEADLINE, self.worker.stop()).await.expect("the worker stops");
        self.batch.open();
        let start = Instant::now();
        timeout(DEADLINE, self.store.stop()).await.expect("the store stops");
        print_time("the store stops", start);
    }

    async fn try_next_order(&self) {
        let _ordering = self.ordering.lock().await;
        let order = self.next_order.replace(self.next_order.get() + 1);
        let error = match timeout(ENQUEUE_TIMEOUT, self.enqueue(order)).await {
            Ok(Ok(())) => {
                self.committed.borrow_mut().push(order);
                self.commits_in_a_row.update(|commits| commits + 1);
                return;
            }
            Ok(Err(error)) => error.to_string(),
            Err(elapsed) => elapsed.to_string(),
        };
        self.commits_in_a_row.set(0);
        self.last_error.replace(Some(error));
    }

    pub(crate) async fn enqueue(&self, order: u64) -> queuey_sqlx::Result<()> {
        let enqueuer = &self.store;
        let mut tx = self.enqueue_pool.begin().await?;
        enqueuer.on(&mut tx).enqueue(&Plain(order)).await?;
        enqueuer.on(&mut tx).enqueue_unique(&Keyed(order), Unique::key(order)).await?;
        enqueuer.on(&mut tx).enqueue(&Tracked(order)).await?;
        enqueuer.on(&mut tx).enqueue(&Limited(order)).await?;
        Ok(tx.commit().await?)
    }

    async fn check_ledger(&self) {
        // Each job has its own deadline, because a busy machine drains a backlog slowly.
        while let Some(&(job, order)) = self.missing().first() {
            self.until("each committed job runs", async || self.has_run(job, order)).await;
        }
        let open = "queuey_jobs where state <> 'succeeded'";
        self.until("each status is `succeeded`", async || self.database.count(open).await == 0).await;
        assert_eq!(self.worker.stats().dead_total(), 0);
    }

    /// Returns the committed jobs that have not run. One run proves a commit whose reply was lost.
    fn missing(&self) -> Vec<(&'static str, u64)> {
        let mut orders = BTreeSet::from_iter(self.runs.lock().unwrap().iter().map(|(_, order)| *order));
        orders.extend(self.committed.borrow().iter());
        let jobs = orders.into_iter().flat_map(|order| JOBS.map(|job| (job, order)));
        jobs.filter(|(job, order)| !self.has_run(job, *order)).collect()
    }

    fn has_run(&self, job: &'static str, order: u64) -> bool {
        self.runs.lock().unwrap().contains(&(job, order))
    }

    fn problems(&self) -> String {
        let checks =
            self.worker.handle.health().checks.into_iter().filter(|check| check.state != CheckState::Ok);
        Vec::from_iter(checks.map(|check| format!("{}: {}", check.name, check.detail))).join("; ")
    }

    fn pool_size(&self) -> u32 {
        self.store.pool.options().get_max_connections()
    }

    async fn until(&self, event: &str, condition: impl AsyncFn() -> bool) {
        let start = Instant::now();
        while !condition().await {
            assert!(start.elapsed() < DEADLINE, "never came true: {event}\n{}", self.describe());
            sleep(POLL_INTERVAL).await;
        }
    }

    fn describe(&self) -> String {
        let missing = self.missing();
        [
            format!("orders: {} of {} committed", self.committed.borrow().len(), self.next_order.get()),
            format!("last error of an enqueue: {:?}", self.last_error.borrow()),
            format!("jobs that have not run: {}, first {:?}", missing.len(), missing.first()),
            format!("pool: {} of {} idle", self.store.pool.num_idle(), self.store.pool.size()),
            format!("problems in health: {:?}", self.problems()),
        ]
        .join("\n")
    }
}

pub(crate) fn print_time(event: &str, start: Instant) {
    println!("{}: {event} after {:.1?}", thread::current().name().unwrap_or_default(), start.elapsed());
}

fn with_handlers(worker: WorkerBuilder<Orders>, runs: &Runs) -> WorkerBuilder<Orders> {
    worker
        .handler(FnHandler::<Plain, _>::with(runs.clone(), |runs, job, _| run(runs, Plain::NAME, job.0)))
        .handler(FnHandler::<Keyed, _>::with(runs.clone(), |runs, job, _| run(runs, Keyed::NAME, job.0)))
        .handler(FnHandler::<Tracked, _>::with(runs.clone(), |runs, job, _| run(runs, Tracked::NAME, job.0)))
        .handler(FnHandler::<Limited, _>::with(runs.clone(), |runs, job, _| run(runs, Limited::NAME, job.0)))
}

async fn run(runs: Runs, job: &'static str, order: u64) -> JobResult {
    sleep(crate::jobs::MOMENT).await;
    runs.lock().unwrap().insert((job, order));
    Ok(())
}
