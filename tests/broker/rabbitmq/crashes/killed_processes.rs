//! Tests with worker and producer processes that are killed, stopped or abort.

use std::{
    collections::HashMap,
    io::{BufRead, BufReader},
    process::{Child, Command, ExitStatus, Stdio},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use queuey::{
    Backend, Envelope, RabbitMqBackend,
    queue_settings::{QueueConfig, QueueKind},
};
use queuey_broker_tests::{
    Admin, Ledger, Node, broker_version, eventually, is_long, require_4_3, shared_broker, unique, until,
};
use queuey_tests::simple_queue;
use serde_json::value::{RawValue, to_raw_value};
use tokio::task::spawn_blocking;
use uuid::Uuid;

use crate::fixtures::backend_and_jobs::{dead, memory};

/// Must match the prefetch in `programs/worker.rs`.
const PREFETCH: u16 = 20;

/// A child process whose job events go to a ledger. Killed on drop, so that a failed test leaks no worker.
struct Process {
    child: Child,
    /// Thread that reads stdout. `None` once `end` has joined it.
    reading: Option<std::thread::JoinHandle<Vec<String>>>,
}

impl Drop for Process {
    fn drop(&mut self) {
        // These calls fail only if the process has already exited.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

impl Process {
    fn start(scene: &Scene, arguments: &[&str], ledger: &Arc<Ledger>) -> Self {
        let mut program = Command::new(env!("CARGO_BIN_EXE_worker"));
        program.envs(scene.quorum_limit.map(|limit| ("QUORUM_LIMIT", limit.to_string())));
        program.envs(scene.defaults_limit.map(|limit| ("DEFAULTS_LIMIT", limit.to_string())));
        let mut child = program
            .args([&scene.url, &scene.queue])
            .args(arguments)
            .stdout(Stdio::piped())
            .spawn()
            .expect("it starts");
        let (lines, ledger) = (BufReader::new(child.stdout.take().unwrap()).lines(), ledger.clone());
        let reading = std::thread::spawn(move || {
            let read = |line: String| {
                match line.split_once(' ').map(|(what, job)| (what, Uuid::parse_str(job))) {
                    Some(("began", Ok(job))) => ledger.started(job),
                    Some(("finished", Ok(job))) => ledger.finished(job),
                    Some(("enqueued", Ok(job))) => ledger.enqueued(job),
                    _ => return Some(line),
                }
                None
            };
            lines.map_while(Result::ok).filter_map(read).collect()
        });
        Process { child, reading: Some(reading) }
    }

    fn is_alive(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    fn signal(&self, signal: &str) {
        let sent = Command::new("kill").args([signal, &self.child.id().to_string()]).status();
        assert!(sent.unwrap().success());
    }

    /// Returns the resident memory in MiB.
    fn memory(&self) -> usize {
        memory(self.child.id(), "VmRSS").expect("it runs")
    }

    /// Waits for the exit. Returns the status and the output lines other than job events.
    async fn end(mut self) -> (ExitStatus, Vec<String>) {
        let end = move || (self.child.wait().unwrap(), self.reading.take().unwrap().join().unwrap());
        spawn_blocking(end).await.unwrap()
    }
}

/// A queue for worker processes, with a backend that enqueues to it.
struct Scene {
    url: String,
    queue: String,
    backend: RabbitMqBackend,
    ledger: Arc<Ledger>,
    /// Redelivery limit of a quorum queue. `None` for a classic queue.
    quorum_limit: Option<u32>,
    /// Redelivery limit of a queue with the defaults. `None` for any other queue.
    defaults_limit: Option<u32>,
}

impl Scene {
    async fn set(name: &str) -> Self {
        Self::on(&shared_broker(), name, None).await
    }

    async fn quorum(name: &str) -> Self {
        let url = shared_broker();
        require_4_3(&url);
        Self::on(&url, &format!("{name}-quorum"), Some(4)).await
    }

    async fn on(url: &str, name: &str, quorum_limit: Option<u32>) -> Self {
        let (queue, backend) = (unique("processes", name), RabbitMqBackend::connect(url).await.unwrap());
        let config = match quorum_limit {
            Some(limit) => simple_queue(&queue).kind(QueueKind::Quorum).redelivery_limit(limit),
            None => simple_queue(&queue),
        };
        backend.declare(&[config]).await.unwrap();
        let ledger = Arc::default();
        Scene { url: url.to_owned(), queue, backend, ledger, quorum_limit, defaults_limit: None }
    }

    async fn with_defaults(name: &str, limit: u32) -> Self {
        let url = shared_broker();
        let queue = unique("processes", name);
        let backend = RabbitMqBackend::connect(&url).await.unwrap();
        backend.declare(&[QueueConfig::new(&queue).redelivery_limit(limit)]).await.unwrap();
        let ledger = Arc::default();
        Scene { url, queue, backend, ledger, quorum_limit: None, defaults_limit: Some(limit) }
    }

    fn start(&self) -> Process {
        Process::start(self, &["work"], &self.ledger)
    }

    /// Enqueues `jobs` jobs. `how` maps a job's number to the JSON of the worker program's `Task`.
    async fn enqueue(&self, jobs: usize, how: impl Fn(usize) -> serde_json::Value) {
        let envelope = |number| Envelope::raw("task", &self.queue, to_raw_value(&how(number)).unwrap());
        let envelopes: Vec<_> = (0..jobs).map(envelope).collect();
        for (envelope, published) in envelopes.iter().zip(self.backend.publish_many(&envelopes).await) {
            published.unwrap();
            self.ledger.enqueued(envelope.job_id);
        }
    }

    /// Moves the dead letters into the ledger and returns their number. All must have the cause
    /// `redelivered`.
    async fn take_dead_letters(&self, admin: &Admin) -> usize {
        let dead = admin.take_dead_letters(&self.queue).await;
        for (job, cause) in &dead {
            assert_eq!(cause, "redelivered", "{job}");
            self.ledger.dead(*job);
        }
        dead.len()
    }

    /// Asserts that all jobs finished, and deletes the queues. Returns the number of duplicates.
    async fn end(self) -> usize {
        let admin = Admin::new(&self.url);
        self.take_dead_letters(&admin).await;
        assert_eq!(admin.ready(&self.queue).await, 0);
        self.backend.close().await.unwrap();
        admin.delete_all(&self.queue, &[Duration::from_secs(1)]).await;
        if self.quorum_limit.or(self.defaults_limit).is_some() {
            admin.delete_levels(&self.queue, 0).await;
        }
        self.ledger.assert_balanced(&[])
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_that_are_killed_under_load_lose_no_job() {
    let scene = Scene::set("killed").await;
    kill_workers_under_load(scene).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_of_a_quorum_queue_that_are_killed_lose_no_job() {
    let scene = Scene::quorum("killed").await;
    kill_workers_under_load(scene).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn chains_stay_complete_and_in_order_despite_kills() {
    // Only the long variant kills the broker, because a restart takes long.
    let (count, kills, node) =
        if is_long() { (1_500, 16, Some(Node::start().await)) } else { (200, 4, None) };
    let url = node.as_ref().map_or_else(shared_broker, |node| node.url().to_owned());
    let scene = Scene::on(&url, "chains", None).await;
    let (_, lines) = Process::start(&scene, &["chain", &count.to_string()], &scene.ledger).end().await;
    let chains: Vec<[Uuid; 5]> = lines.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(chains.len(), count);
    chains.iter().flatten().for_each(|job| scene.ledger.enqueued(*job));
    let (steady, mut lines) = (scene.start(), Vec::new());
    for kill in 1..=kills {
        let victim = scene.start();
        until("more jobs have run", || scene.ledger.runs() >= kill * count * 4 / kills).await;
        if let Some(node) = node.as_ref().filter(|_| kill % 8 == 7) {
            node.flush().await;
            node.kill9().await;
            node.restart().await;
        }
        victim.signal("-KILL");
        lines.extend(victim.end().await.1);
    }
    let admin = Admin::new(&url);
    eventually("each job has run or is in a dead letter", async || {
        for message in admin.take_all(&dead(&scene.queue)).await {
            let job = Envelope::from_bytes(&message.body).unwrap();
            job.rest_of_chain().unwrap().iter().chain([&job]).for_each(|job| scene.ledger.dead(job.job_id));
        }
        chains.iter().flatten().all(|job| scene.ledger.has_ended(*job))
    })
    .await;
    steady.signal("-TERM");
    lines.extend(steady.end().await.1);
    let mut first_runs = HashMap::<Uuid, u128>::new();
    for (job, time) in lines.iter().filter_map(|line| line.strip_prefix("at ")?.split_once(' ')) {
        let first = first_runs.entry(job.parse().unwrap()).or_insert(u128::MAX);
        *first = (*first).min(time.parse().unwrap());
    }
    assert!(first_runs.len() > count * 4);
    for chain in &chains {
        assert!(chain.map(|job| first_runs.get(&job).unwrap_or(&u128::MAX)).is_sorted(), "{chain:?}");
    }
    scene.backend.close().await.unwrap();
    admin.delete_all(&scene.queue, &[Duration::from_secs(1)]).await;
}

async fn kill_workers_under_load(scene: Scene) {
    let kills = if is_long() { 25 } else { 6 };
    // Enough jobs to keep every worker busy until its kill. 30 % fail on the first attempt.
    let jobs = kills * 60;
    scene
        .enqueue(
            jobs,
            |number| if number % 10 < 3 { "FailsOnce".into() } else { serde_json::json!({"IsSlow": 20}) },
        )
        .await;
    for _ in 0..kills {
        let (worker, before) = (scene.start(), scene.ledger.runs());
        until("it is under way", || scene.ledger.runs() > before || scene.ledger.open() == 0).await;
        tokio::time::sleep(Duration::from_millis(fastrand::u64(0..100))).await;
        worker.signal("-KILL");
        worker.end().await;
    }
    let (admin, given_up) = (Admin::new(&scene.url), AtomicUsize::new(0));
    let consumers = async || admin.queue(&scene.queue).await.unwrap().consumers;
    eventually("the killed workers are gone", async || consumers().await == 0).await;
    let last = scene.start();
    // All jobs may have ended already, and a worker that is still starting has no signal handler.
    eventually("the last worker consumes", async || consumers().await > 0).await;
    // A job that was in flight during more kills than its redelivery limit is dead-lettered as a poison job.
    eventually("all have ended", async || {
        given_up.fetch_add(scene.take_dead_letters(&admin).await, SeqCst);
        scene.ledger.open() == 0 && admin.ready(&scene.queue).await == 0
    })
    .await;
    last.signal("-TERM");
    assert!(last.end().await.0.success());
    let twice = scene.end().await;
    println!(
        "{kills} workers killed: 0 of {jobs} jobs lost, {twice} done twice, for they were in hand, \
         {given_up:?} dead letters, for they were so too often"
    );
    assert!(twice <= kills * usize::from(PREFETCH));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deploy_loses_nothing_and_repeats_nothing() {
    let scene = Scene::set("stopped").await;
    deploy_repeatedly(scene).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deploy_on_a_quorum_queue_loses_nothing_and_repeats_nothing() {
    let scene = Scene::quorum("stopped").await;
    deploy_repeatedly(scene).await;
}

async fn deploy_repeatedly(scene: Scene) {
    scene.enqueue(600, |_| serde_json::json!({"IsSlow": 50})).await;
    while scene.ledger.open() > 0 {
        let (worker, before) = (scene.start(), scene.ledger.ended());
        // Each stop counts a redelivery for the prefetched jobs, so the next worker needs time to run them.
        until("it is under way", || scene.ledger.ended() > before + 20 || scene.ledger.open() == 0).await;
        tokio::time::sleep(Duration::from_millis(fastrand::u64(0..200))).await;
        let told = Instant::now();
        worker.signal("-TERM");
        let (status, lines) = worker.end().await;
        // The shutdown timeout is 25 s, and every job takes less than a second.
        assert!(
            status.success() && told.elapsed() < Duration::from_secs(24),
            "{status} {:?}",
            told.elapsed()
        );
        assert_eq!(lines, ["runs", "left 0"]);
    }
    let runs = scene.ledger.runs();
    assert_eq!((scene.end().await, runs), (0, 600));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_takes_its_process_down_is_a_dead_letter_and_its_neighbours_finish() {
    let scene = Scene::set("aborting").await;
    run_a_poison_job(scene).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_poison_job_is_a_dead_letter_on_a_quorum_queue() {
    let scene = Scene::quorum("aborting").await;
    run_a_poison_job(scene).await;
}

async fn run_a_poison_job(scene: Scene) {
    let aborting = 4;
    let how = |number| if number == aborting { "Aborts".into() } else { serde_json::json!({"IsSlow": 700}) };
    scene.enqueue(10, how).await;
    restart_until_poison_is_dead(&scene, &["work"]).await;
    // A job that finished just before a crash may run again.
    println!("{} of its neighbours were done twice", scene.end().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_aborts_the_process_costs_its_batch_two_repetitions() {
    let size = if is_long() { 200 } else { 20 };
    let quorum =
        if broker_version(&shared_broker()) >= (4, 3) { Some(Scene::quorum("batch").await) } else { None };
    for scene in [Scene::set("batch").await].into_iter().chain(quorum) {
        scene.enqueue(size, |number| if number == size / 2 { "Aborts" } else { "Succeeds" }.into()).await;
        restart_until_poison_is_dead(&scene, &["batch", &size.to_string()]).await;
        assert_eq!(scene.ledger.runs(), 3 * (size - 1) + 5, "{}", scene.queue);
        assert_eq!(scene.end().await, 0);
    }
}

/// Restarts a worker after each crash until all jobs have ended. Asserts that one job is a dead letter.
async fn restart_until_poison_is_dead(scene: &Scene, arguments: &[&str]) {
    let admin = Admin::new(&scene.url);
    let dead = queuey_rabbitmq::topology::dead_queue_name(&scene.queue, ".dead");
    let mut crashes = 0;
    loop {
        let mut worker = Process::start(scene, arguments, &scene.ledger);
        let is_over = async || admin.ready(&dead).await as usize + scene.ledger.ended() >= scene.ledger.len();
        while worker.is_alive() && !is_over().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        if worker.is_alive() {
            worker.signal("-TERM");
            worker.end().await;
            break;
        }
        worker.end().await;
        crashes += 1;
        assert!(crashes < 20, "it is never given up on");
    }
    assert_eq!(admin.ready(&dead).await, 1, "none of its neighbours is a dead letter");
    // One crash for the first run, and one for each allowed redelivery.
    assert_eq!(crashes, 1 + scene.defaults_limit.unwrap_or(4));
}

#[tokio::test(flavor = "multi_thread")]
async fn confirmed_jobs_survive_an_immediate_exit_of_the_producer() {
    let scene = Scene::set("enqueued").await;
    let producer = Process::start(&scene, &["enqueue", "200"], &scene.ledger);
    assert!(producer.end().await.0.success());
    assert_eq!((scene.ledger.len(), Admin::new(&scene.url).ready(&scene.queue).await), (200, 200));
    let worker = scene.start();
    until("all have ended", || scene.ledger.open() == 0).await;
    worker.signal("-TERM");
    worker.end().await;
    assert_eq!(scene.end().await, 0);
}

/// A worker process with its own ledger.
struct Member {
    process: Process,
    book: Arc<Ledger>,
}

impl Member {
    fn join(scene: &Scene) -> Self {
        let book = Arc::default();
        Member { process: Process::start(scene, &["work"], &book), book }
    }

    /// Stops the worker and returns the number of jobs that it finished.
    async fn leave(self) -> usize {
        self.process.signal("-TERM");
        assert!(self.process.end().await.0.success());
        self.book.ended()
    }
}

/// Returns the number of unacknowledged deliveries on each consuming channel.
async fn held_by_each(node: &Node) -> Vec<usize> {
    let list = r#"
        [io:format("~p~n", [Held]) ||
            [{consumer_count, Consumers}, {messages_unacknowledged, Held}]
                <- rabbit_channel:info_all([consumer_count, messages_unacknowledged]), Consumers > 0],
        ok."#;
    node.ctl(&["eval", list]).await.lines().filter_map(|held| held.parse().ok()).collect()
}

mod each_version {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_isolation_of_a_batch_spends_no_redeliveries_of_its_healthy_jobs() {
        let scene = Scene::with_defaults("isolated-batch", 3).await;
        scene.enqueue(150, |number| if number == 25 { "Aborts" } else { "Succeeds" }.into()).await;
        restart_until_poison_is_dead(&scene, &["batch", "50"]).await;
        scene.end().await;
    }
}

mod extra {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_backlog_stays_on_the_broker_and_is_shared_with_new_workers() {
        let node = Node::start().await;
        let (scene, admin) = (Scene::on(node.url(), "shared", None).await, Admin::new(node.url()));
        // The backlog must outlast the `ctl` calls, which take many seconds on a busy machine.
        let (jobs, ms, share) = if is_long() { (20_000, 100, 1_500) } else { (5_000, 1_000, 100) };
        let idle = Member::join(&scene);
        eventually("it consumes", async || admin.queue(&scene.queue).await.unwrap().consumers == 1).await;
        let at_rest = idle.process.memory();
        idle.leave().await;
        // Pad each payload to 20 kB with JSON whitespace.
        let payload = RawValue::from_string(format!(r#"{{"IsSlow":{ms:20000}}}"#)).unwrap();
        for _ in 0..jobs / 1_000 {
            let envelopes: Vec<_> =
                (0..1_000).map(|_| Envelope::raw("task", &scene.queue, payload.clone())).collect();
            assert!(scene.backend.publish_many(&envelopes).await.iter().all(Result::is_ok));
        }
        let mut members = vec![Member::join(&scene), Member::join(&scene)];
        until("both work", || members.iter().all(|member| member.book.ended() > 0)).await;
        members.push(Member::join(&scene));
        until("the third has work", || members[2].book.ended() > 0).await;
        assert!(admin.ready(&scene.queue).await > 0, "nobody had taken it all");
        let done = || members.iter().map(|member| member.book.ended()).collect::<Vec<_>>();
        let (before, start, mut most_held, mut most_memory) = (done(), Instant::now(), 0, 0);
        loop {
            assert!(start.elapsed() < Duration::from_secs(900), "{:?} done, {before:?} before", done());
            let held = held_by_each(&node).await;
            assert!(held.len() >= 3, "{held:?}");
            most_held = held.into_iter().fold(most_held, usize::max);
            most_memory = members.iter().map(|member| member.process.memory()).fold(most_memory, usize::max);
            if done()[2] >= share {
                break;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        let shares: Vec<_> = done().iter().zip(before).map(|(now, before)| now - before).collect();
        println!(
            "{jobs} jobs: shares {shares:?}, {most_held} held at most, {most_memory} MiB, {at_rest} MiB at rest"
        );
        assert!((1..=usize::from(PREFETCH)).contains(&most_held), "{most_held} unsettled");
        assert!(shares.iter().all(|others| *others < 2 * shares[2]), "{shares:?}");
        // Allow a quarter of the backlog's size, and at most 100 MiB.
        assert!(most_memory < at_rest + (jobs / 200).min(100), "{most_memory} MiB, {at_rest} MiB at rest");
        let mut ended = 0;
        for member in members {
            ended += member.leave().await;
        }
        // The broker may requeue the prefetched jobs after their worker has exited.
        eventually("the others are requeued", async || {
            ended + admin.ready(&scene.queue).await as usize >= jobs
        })
        .await;
        assert_eq!(ended + admin.ready(&scene.queue).await as usize, jobs, "each is done once, or is there");
        scene.backend.close().await.unwrap();
    }
}
