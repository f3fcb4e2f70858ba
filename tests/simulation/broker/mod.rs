//! The world of RabbitMQ and the real clock.

mod socket;
mod database;
mod link;
mod open_jobs;
mod queues;

use std::{
    cell::{Cell, RefCell},
    panic::{AssertUnwindSafe, resume_unwind},
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use futures_util::FutureExt;
use queuey::{
    Backend, Envelope, QueueSet, RabbitMqBackend, RabbitMqOptions,
    observe::{HoldLease, Observation, Observer},
    ops::{DeadLetters, Filter},
};
use queuey_broker_tests::{Node, unique};
use queuey_rabbitmq::topology::dead_queue_name;
use tokio::{sync::Mutex, time::timeout};
use uuid::Uuid;

pub(crate) use self::database::choose_database;
use self::{database::Database, link::Link, open_jobs::open_jobs, queues::Queues};
use crate::{
    driver::{self, number_of, wait},
    history::{Event, History, Recorder, Tolerance, WorkerId},
    program::{NAME, Work},
    scenario::{Burst, Release, Scenario},
    world::{Network, World},
};

/// Error of the comparison of two times, because the product, the broker and the history each round to
/// milliseconds.
const CLOCK_PRECISION_MS: u64 = 2;

/// Time that the broker may need for a message on a busy machine.
const BROKER_LAG_MS: u64 = 1_000;

/// Time after which a run counts as endless.
const RUN_TIMEOUT: Duration = Duration::from_secs(500);

/// Time without an event of any job after which the driver stops waiting for jobs.
const MAX_IDLE_MS: u64 = 40_000;

/// The nodes on which scenarios run.
pub(crate) struct Broker {
    pub(crate) urls: Vec<String>,
    /// Node for real alarms. With `None`, the proxies imitate alarms.
    pub(crate) own_node: Option<Arc<Node>>,
}

impl Broker {
    /// Runs a scenario on a runtime of its own, and deletes its queues.
    pub(crate) fn run(&self, scenario: &Scenario) -> History {
        NAME.set(unique(&Uuid::now_v7().simple().to_string()[20..], "work").leak());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let world = Rc::new(Rabbit::new(self, scenario).await);
            let longest_pause_ms = Cell::new(0);
            let running = async {
                tokio::select! {
                    history = timeout(RUN_TIMEOUT, driver::run(scenario, world.clone())) => history.unwrap(),
                    history = measure_pauses(&longest_pause_ms) => history,
                }
            };
            let result = AssertUnwindSafe(running).catch_unwind().await;
            let jobs_on_broker = world.clean_up().await;
            let mut history = result.unwrap_or_else(|panic| resume_unwind(panic));
            for (_, event) in &mut history.events {
                if let Event::Finished { left } = event {
                    *left = jobs_on_broker;
                }
            }
            if let Some(database) = &world.database {
                database.store().complete(&mut history, &world.dead.take()).await;
            }
            let (pause_ms, republishes) = (longest_pause_ms.get(), world.republishes.0.load(Relaxed));
            history.tolerance = Tolerance {
                clock_ms: CLOCK_PRECISION_MS,
                pause_ms,
                lag_ms: BROKER_LAG_MS + pause_ms,
                republishes,
            };
            history
        })
    }
}

/// Keeps the longest time for which this thread may have stood still. Never returns.
async fn measure_pauses<T>(longest_ms: &Cell<u64>) -> T {
    loop {
        let began = Instant::now();
        wait(20).await;
        longest_ms.set(longest_ms.get().max(began.elapsed().as_millis() as u64));
    }
}

/// Counter of the documented duplicates that a slow hold queue causes.
#[derive(Default)]
struct Republishes(AtomicUsize);

impl Observer for Republishes {
    fn observe(&self, observation: &Observation<'_>) {
        if let Observation::HoldLease(HoldLease::Republished | HoldLease::Lengthened) = observation {
            self.0.fetch_add(1, Relaxed);
        }
    }
}

struct Rabbit {
    urls: Vec<String>,
    own_node: Option<Arc<Node>>,
    backend: Arc<RabbitMqBackend>,
    /// Options of all processes. The seed chooses those that the memory backend lacks.
    options: RabbitMqOptions,
    republishes: Arc<Republishes>,
    queues: Queues,
    /// `None` in a scenario without an outbox.
    database: Option<Box<dyn Database>>,
    links: RefCell<Vec<Link>>,
    /// Number of current alarms.
    alarms: Mutex<usize>,
    /// Dead letters at the last count of the jobs.
    dead: RefCell<Vec<Envelope>>,
}

impl Rabbit {
    async fn new(broker: &Broker, scenario: &Scenario) -> Self {
        let mut urls = broker.urls.clone();
        // New queues are created on the producer's node.
        urls.rotate_left(scenario.seed as usize % broker.urls.len());
        let republishes = Arc::<Republishes>::default();
        let options = RabbitMqOptions::default()
            .observer(republishes.clone())
            .holds(if scenario.seed % 5 < 2 {
                queuey::rabbitmq_settings::Holds::AsQueue
            } else {
                queuey::rabbitmq_settings::Holds::Replicated
            })
            .replicated_permits(scenario.seed % 4 < 2);
        Rabbit {
            database: database::create(scenario).await,
            backend: Arc::new(RabbitMqBackend::with_options(&urls[0], options.clone()).await.unwrap()),
            options,
            republishes,
            queues: Queues::new(&urls[0], scenario),
            urls,
            own_node: broker.own_node.clone(),
            links: RefCell::default(),
            alarms: Mutex::new(0),
            dead: RefCell::default(),
        }
    }

    async fn change_alarms(&self, change: isize) {
        let mut alarms = self.alarms.lock().await;
        *alarms = alarms.saturating_add_signed(change);
        match &self.own_node {
            Some(node) => node.memory_alarm(*alarms > 0).await,
            None => self.links.borrow().iter().for_each(|link| link.proxy.set_alarm(*alarms > 0)),
        }
    }

    /// Deletes the queues, and returns the number of jobs that they had, without those of the schedule.
    async fn clean_up(&self) -> usize {
        self.links.borrow().iter().for_each(Link::disconnect);
        let _ = self.backend.close().await;
        // The broker requeues the deliveries of the closed connections.
        wait(BROKER_LAG_MS).await;
        self.queues.delete().await.iter().filter_map(number_of).count() + self.outbox_rows().await
    }

    async fn outbox_rows(&self) -> usize {
        let Some(database) = &self.database else { return 0 };
        database.store().rows().await
    }

    async fn open_follow_ups(&self) -> usize {
        let (Some(database), dead) = (&self.database, self.dead.borrow().clone()) else { return 0 };
        database.store().open_follow_ups(&dead).await
    }
}

impl World for Rabbit {
    type Link = Link;

    const MAX_RECOVERY_MS: (u64, u64) = (60_000, 15_000);
    const AFTERMATH_MS: (u64, u64) = (1_500, 30_000);

    fn backend(&self) -> Arc<dyn Backend> {
        self.backend.clone()
    }

    async fn connect(&self, worker: WorkerId, _: Release, round_trip: Duration) -> (Link, Arc<dyn Backend>) {
        let mut link = Link::new(&self.urls[(worker + 1) % self.urls.len()], round_trip).await;
        let backend = RabbitMqBackend::with_options(link.proxy.url(), self.options.clone()).await.unwrap();
        let backend: Arc<dyn Backend> = Arc::new(backend);
        let (is_frozen, cut) = (link.is_frozen(), link.cut_database.clone());
        link.process =
            self.database.as_ref().map(|database| database.connect(backend.clone(), is_frozen, cut));
        let alarms = *self.alarms.lock().await;
        link.proxy.set_alarm(alarms > 0 && self.own_node.is_none());
        self.links.borrow_mut().push(link.clone());
        (link, backend)
    }

    async fn commit(&self, burst: Burst, recorder: &Recorder, set_release: &dyn Fn()) {
        self.database.as_ref().unwrap().store().commit(burst, recorder, set_release).await;
    }

    async fn alarm(&self, ms: u64) {
        self.change_alarms(1).await;
        wait(ms).await;
        self.change_alarms(-1).await;
    }

    async fn dead_letters(&self) -> Vec<(Envelope, String)> {
        let letters = DeadLetters::open(&self.backend, Work.name()).await.unwrap();
        let (mut scan, mut all) = (letters.scan(Filter::new(), u64::MAX).await.unwrap(), Vec::new());
        while let Some(letter) = scan.next_letter().await.unwrap() {
            all.push((letter.envelope.unwrap(), letter.info.reason));
        }
        scan.end().await;
        all
    }

    /// Estimates the number, because AMQP doesn't count unacknowledged messages. The estimate only decides
    /// how long the driver waits. The checker gets the count of [`Rabbit::clean_up`].
    async fn jobs_left(&self, recorder: &Recorder) -> usize {
        if self.queues.ready(&dead_queue_name(Work.name(), ".dead")).await != self.dead.borrow().len() {
            self.dead.replace(self.dead_letters().await.into_iter().map(|(job, _)| job).collect());
        }
        let dead = Vec::from_iter(self.dead.borrow().iter().filter_map(number_of));
        let (open, last_ms) = open_jobs(&recorder.history(), &dead);
        match recorder.now() - last_ms {
            MAX_IDLE_MS.. => 0,
            // A duplicate is missing from the history until it starts.
            ..BROKER_LAG_MS => open.max(1),
            _ if open > 0 => open,
            _ => self.outbox_rows().await + self.queues.waiting().await + self.open_follow_ups().await,
        }
    }
}
