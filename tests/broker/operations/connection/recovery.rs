//! Tests that the backend recovers from repeated network and broker failures without leaking resources.

use std::{
    fs,
    sync::atomic::{AtomicBool, Ordering},
    time::{Duration, Instant},
};

use futures_util::future::join_all;
use queuey::{
    prelude::*,
    rabbitmq_settings::{BackoffPolicy, ConnectionEvent},
};
use queuey_broker_tests::{
    Admin, Fault, Ledger, Node, Proxy, Running, eventually, is_long, queue_set, shared_broker, until,
};
use tokio::runtime::Handle;
use uuid::Uuid;

const SECOND: Duration = Duration::from_secs(1);

/// Maximum reconnect backoff.
const CAP: Duration = Duration::from_secs(2);

/// Extra time allowed for a busy machine.
const SLACK: Duration = Duration::from_secs(20);

const PREFETCH: u16 = 20;

queue_set!(Set {
    First: |queue| queue.prefetch(PREFETCH),
    Second: |queue| queue.prefetch(PREFETCH),
    Third: |queue| queue.prefetch(PREFETCH),
});

macro_rules! job {
    ($job:ident = $name:literal, $queue:ident) => {
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = Set::$queue, name = $name)]
        struct $job;
    };
}
job!(One = "one", First);
job!(Two = "two", Second);
job!(Three = "three", Third);

/// The module `mixed` covers broker restarts.
#[tokio::test(flavor = "multi_thread")]
async fn after_every_cut_each_queue_has_one_consumer_and_its_jobs_run() {
    let url = shared_broker();
    let scene =
        Scene::set(&url, Backoff::Exponential { base: SECOND / 10, factor: 2.0, max: CAP }, 100).await;
    let (cuts, over) = (if is_long() { 12 } else { 5 }, AtomicBool::new(false));
    let cut_and_probe = async {
        let mut slowest = Duration::ZERO;
        for round in 0..cuts {
            scene.cut(round).await;
            let took = scene.probe().await;
            assert!(took < CAP + 5 * SECOND + SLACK, "round {round}: {took:?}");
            slowest = slowest.max(took);
        }
        over.store(true, Ordering::SeqCst);
        slowest
    };
    let (slowest, _) = tokio::join!(cut_and_probe, join_all((0..LOADS).map(|_| scene.load(&over))));
    until("all jobs run", || scene.ledger.open() == 0).await;
    let (jobs, duplicates) = (scene.ledger.len(), scene.ledger.assert_balanced(&[]));
    println!("{cuts} cuts, {jobs} jobs, {duplicates} duplicates, the slowest recovery took {slowest:?}");
    let in_flight = LOADS + Set::all().len() * usize::from(PREFETCH);
    assert!(duplicates <= MOST_CUTS * cuts * in_flight, "{duplicates} duplicates");
    scene.end().await;
}

/// Number of concurrent enqueue loops that generate background load.
const LOADS: usize = 3;

/// Maximum number of cuts per round: one of all connections, then one for each recovering connection.
const MOST_CUTS: usize = 3;

/// A worker of three queues and a producer on one backend, behind a proxy.
struct Scene {
    proxy: Proxy,
    admin: Admin,
    producer: Producer<Set>,
    worker: Running,
    ledger: Arc<Ledger>,
}

impl Scene {
    async fn set(url: &str, backoff: Backoff, concurrency: usize) -> Self {
        let (admin, proxy) = (Admin::new(url), Proxy::start(url).await);
        let policy = BackoffPolicy::new(backoff);
        let options = RabbitMqOptions::default().reconnect(policy).connect_timeout(CAP);
        // A busy machine can exceed that short timeout, and the backend repeats only later connects.
        let began = Instant::now();
        let backend = loop {
            match RabbitMqBackend::with_options(proxy.url(), options.clone()).await {
                Ok(backend) => break Arc::new(backend),
                Err(error) => assert!(began.elapsed() < SLACK, "{error}"),
            }
        };
        let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
        let ledger = Arc::new(Ledger::default());
        let builder = Worker::<Set>::builder(backend.clone())
            .handler(FnHandler::<One, _>::with(ledger.clone(), async |ledger, _, ctx| {
                run(&ledger, &ctx).await
            }))
            .handler(FnHandler::<Two, _>::with(ledger.clone(), async |ledger, _, ctx| {
                run(&ledger, &ctx).await
            }))
            .handler(FnHandler::<Three, _>::with(ledger.clone(), async |ledger, _, ctx| {
                run(&ledger, &ctx).await
            }));
        let worker = Running::start(builder.concurrency(concurrency)).await;
        subscribed(&backend).await;
        Scene { proxy, admin, producer, worker, ledger }
    }

    /// Enqueues continuously during every other second, until `over` is set.
    async fn load(&self, over: &AtomicBool) {
        let start = Instant::now();
        while !over.load(Ordering::SeqCst) {
            let is_idle = start.elapsed().as_secs() % 2 == 1;
            tokio::time::sleep(Duration::from_millis(if is_idle { 20 } else { 1 })).await;
            if !is_idle {
                self.enqueue().await;
            }
        }
    }

    /// Cuts all connections at a random moment. Depending on `round`, cuts again during the recovery:
    /// immediately, at a `queue.declare` or at a `basic.consume`.
    async fn cut(&self, round: usize) {
        tokio::time::sleep(Duration::from_millis(fastrand::u64(0..2_000))).await;
        let next = self.proxy.connections() + 1;
        let fault = [Fault::CutBefore, Fault::CutWithin, Fault::CutAfter][fastrand::usize(0..3)];
        for connection in [next, next + 1] {
            let ordinal = fastrand::usize(1..=3);
            match round % 4 {
                1 => self.plan(&format!("{connection}>queue.declare#{ordinal}"), fault),
                2 => self.plan(&format!("{connection}>basic.consume#{ordinal}"), fault),
                _ => {}
            }
        }
        self.proxy.cut();
        if round % 4 == 3 {
            tokio::time::sleep(Duration::from_millis(fastrand::u64(0..50))).await;
            self.proxy.cut();
        }
    }

    /// Cuts all connections and waits for the recovery. In some rounds, the first attempts fail or hang.
    async fn reconnect(&self, round: usize) {
        let dials = self.proxy.connections();
        match round % 10 {
            1 | 6 => self.proxy.close_new(),
            2 => self.proxy.stall(),
            _ => {}
        }
        self.proxy.cut();
        if matches!(round % 10, 1 | 2 | 6) {
            until("some dials fail", || self.proxy.connections() > dials + 3).await;
            self.proxy.accept_new().await;
            self.proxy.resume();
        }
        self.probe().await;
    }

    fn plan(&self, frame: &str, fault: Fault) {
        self.proxy.plan(frame.parse().unwrap(), fault);
    }

    /// Waits until each queue has run a new job and has exactly one consumer. Returns the elapsed time.
    async fn probe(&self) -> Duration {
        let start = Instant::now();
        let probes = self.enqueue().await;
        until("the probes run", || probes.iter().all(|probe| self.ledger.has_ended(*probe))).await;
        eventually("each queue has one consumer", async || {
            let found = join_all(Set::all().iter().map(|queue| self.admin.queue(queue.name()))).await;
            found.into_iter().all(|queue| queue.is_some_and(|queue| queue.consumers == 1))
        })
        .await;
        start.elapsed()
    }

    /// Enqueues a job to each queue.
    async fn enqueue(&self) -> [Uuid; 3] {
        let jobs = [(); 3].map(|()| Uuid::now_v7());
        let [one, two, three] = jobs.map(|job| EnqueueOptions::now().job_id(job));
        let (one, two, three) = tokio::join!(
            self.producer.enqueue_with(&One, one),
            self.producer.enqueue_with(&Two, two),
            self.producer.enqueue_with(&Three, three),
        );
        for enqueued in [one, two, three] {
            self.ledger.enqueued(enqueued.unwrap());
        }
        jobs
    }

    async fn end(self) {
        self.worker.stop().await;
        for queue in Set::all() {
            self.admin.delete_all(queue.name(), &[]).await;
        }
    }
}

/// Waits until all queues are consumed. An earlier cut would fail the first subscription and stop the worker.
async fn subscribed(backend: &RabbitMqBackend) {
    eventually("it is subscribed", async || backend.health().await.consuming.len() == Set::all().len()).await;
}

async fn run(ledger: &Ledger, ctx: &JobContext) -> JobResult {
    ledger.began(ctx);
    tokio::time::sleep(Duration::from_millis(5)).await;
    ledger.finished(ctx.job_id);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn jobs_due_during_an_outage_run_once_and_not_early() {
    let node = Node::start().await;
    let ledger = Arc::new(Ledger::default());
    let options = RabbitMqOptions::default().reconnect(BackoffPolicy::new(Backoff::Fixed(CAP)));
    let backend = Arc::new(RabbitMqBackend::with_options(node.url(), options).await.unwrap());
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    let handler = FnHandler::<One, _>::with(ledger.clone(), async |ledger, _, ctx| run(&ledger, &ctx).await);
    let builder = Worker::<Set>::builder(backend.clone())
        .handler(handler)
        .handler(FnHandler::<Two, _>::new(async |_, _| Ok(())))
        .handler(FnHandler::<Three, _>::new(async |_, _| Ok(())));
    let worker = Running::start(builder).await;
    subscribed(&backend).await;
    let ways: &[bool] = if is_long() { &[true, false] } else { &[true] };
    for is_crash in ways {
        let (soon, late, start) = (5 * SECOND, 20 * SECOND, Instant::now());
        for (delay, options) in [
            (soon, EnqueueOptions::after(soon)),
            (soon, EnqueueOptions::deferred(soon)),
            (late, EnqueueOptions::after(late)),
        ] {
            for _ in 0..3 {
                let job = Uuid::now_v7();
                ledger.delayed(job, delay);
                ledger.enqueued(producer.enqueue_with(&One, options.clone().job_id(job)).await.unwrap());
            }
        }
        // The delay levels were just declared, and must be on disk before the crash.
        node.flush().await;
        if *is_crash {
            node.kill9().await;
        } else {
            node.stop().await;
        }
        tokio::time::sleep((soon + SECOND).saturating_sub(start.elapsed())).await;
        node.restart().await;
        until("all run", || ledger.open() == 0).await;
    }
    assert_eq!((ledger.assert_balanced(&[]), ledger.runs()), (0, ways.len() * 9));
    worker.stop().await;
}

#[test]
fn many_reconnects_leave_nothing_behind() {
    crate::fixtures::backend_and_jobs::in_own_process(reconnect_many_times());
}

/// Counts of open resources in the process, the runtime and the broker.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Open {
    files: usize,
    threads: usize,
    tasks: usize,
    connections: usize,
    channels: usize,
}

impl Open {
    async fn count(node: &Node) -> Self {
        let length = async |list| {
            node.ctl(&["eval", &format!("length({list}).")]).await.trim().parse().expect("a number")
        };
        let connections = length("rabbit_networking:connections()").await;
        let channels = length("rabbit_channel:list()").await;
        let tasks = Handle::current().metrics().num_alive_tasks();
        let files = fs::read_dir("/proc/self/fd").unwrap().count();
        Open { files, threads: threads(), tasks, connections, channels }
    }

    /// Counts repeatedly until two consecutive results are equal.
    async fn settled(node: &Node) -> Self {
        let mut last = Open::count(node).await;
        loop {
            let now = Open::count(node).await;
            if now == last {
                return now;
            }
            last = now;
        }
    }

    /// Returns true if no count exceeds `before`. Allows `RUNNERS` extra tasks and three lazily opened
    /// channels: the second publishing channel, and a liveness probe on each of the two connections.
    fn is_within(self, before: Open) -> bool {
        let parts = |open: Open| [open.files, open.threads, open.tasks, open.connections, open.channels];
        let before = Open { channels: before.channels + 3, tasks: before.tasks + RUNNERS, ..before };
        parts(self).iter().zip(parts(before)).all(|(this, before)| *this <= before)
    }
}

/// Allowance for extra tasks. A worker keeps as many tasks as it ever had jobs running or settling at once. A
/// leak of one task per reconnect far exceeds this number.
const RUNNERS: usize = 4;

/// Counts the threads of the process, except for tokio's, whose number varies.
fn threads() -> usize {
    let threads = fs::read_dir("/proc/self/task").unwrap();
    // A thread may have exited since the directory was opened.
    let names = threads.filter_map(|thread| fs::read_to_string(thread.unwrap().path().join("comm")).ok());
    names.filter(|name| name.trim_end() != "tokio-rt-worker").count()
}

async fn reconnect_many_times() {
    let node = Node::start().await;
    let scene = Scene::set(node.url(), Backoff::Fixed(SECOND / 20), 1).await;
    // Warm up: lapin starts a permanent thread when it first loses a connection.
    for round in 0..3 {
        scene.reconnect(round).await;
    }
    let (before, rounds) = (Open::settled(&node).await, if is_long() { 100 } else { 20 });
    for round in 0..rounds {
        scene.reconnect(round).await;
    }
    until("the worker is idle", || scene.ledger.open() == 0).await;
    let start = Instant::now();
    loop {
        let now = Open::count(&node).await;
        if now.is_within(before) {
            println!("{rounds} reconnects: {now:?}, before {before:?}");
            break;
        }
        assert!(start.elapsed() < 60 * SECOND, "{rounds} reconnects: {now:?}, before {before:?}");
    }
    scene.ledger.assert_balanced(&[]);
    scene.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reconnect_tries_other_nodes_before_the_unresponsive_node() {
    let url = shared_broker();
    let nodes = [Proxy::start(&url).await, Proxy::start(&url).await];
    // With this timeout, trying the unresponsive node first would outlast the test.
    let options = RabbitMqOptions::default()
        .connect_timeout(600 * SECOND)
        .heartbeat(2 * SECOND)
        .with_addresses([nodes[1].url()]);
    let (backend, events) = crate::fixtures::backend_and_jobs::connect(nodes[0].url(), options).await;
    let recovered = |event: &ConnectionEvent| matches!(event, ConnectionEvent::Recovered { .. });
    for round in 1..5 {
        let silent = nodes.iter().find(|node| node.open() > 0).expect("it is connected to one of them");
        let dialled = silent.connections();
        silent.stall();
        eventually("it is connected to the other", || async { events.count(recovered) == round }).await;
        assert_eq!(silent.connections(), dialled, "the silent one was dialled");
        silent.resume();
        eventually("the old one is closed", || async { silent.open() == 0 }).await;
    }
    backend.close().await.unwrap();
}
