//! Worker processes on an ordered queue, for the tests on one node and on a cluster.

use std::{
    collections::{HashMap, HashSet},
    env,
    fs::{self, File},
    io::{self, Write},
    path::PathBuf,
    process::{self, Child, Command, Stdio},
    sync::LazyLock,
    time::Duration,
};

use queuey::{Envelope, prelude::*};
use queuey_broker_tests::{Admin, is_long, unique, until};
use queuey_tests::simple_queue;

/// Environment variable with the queue of a worker process.
const QUEUE_VARIABLE: &str = "QUEUEY_TEST_ORDERED_QUEUE";

/// Job number that ends its worker's process.
pub(crate) const POISON: u32 = u32::MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Shop {
    Ledger,
}

impl QueueSet for Shop {
    fn all() -> &'static [Self] {
        &[Shop::Ledger]
    }

    fn name(&self) -> &'static str {
        static NAME: LazyLock<String> = LazyLock::new(|| env::var(QUEUE_VARIABLE).unwrap_or("ledger".into()));
        &NAME
    }

    fn config(&self) -> QueueConfig {
        config(self.name())
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Shop::Ledger.name()).then_some(Shop::Ledger)
    }
}

fn config(name: &str) -> QueueConfig {
    let config = simple_queue(name).kind(QueueKind::Quorum).shards(8).prefetch(40);
    let limit = if name.ends_with("poison") { 4 } else { 20 };
    config.redelivery_limit(limit).retry(RetryPolicy::fixed(20, Duration::from_millis(20)))
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Ledger, name = "book", key = key)]
struct Book {
    key: u32,
    number: u32,
}

fn log_path(queue: &str) -> PathBuf {
    env::temp_dir().join(queue)
}

/// Runs a worker until its standard input closes. Does nothing unless [`Fleet::spawn`] started the process.
#[tokio::test]
#[ignore = "other tests run this as a process"]
async fn child_process() {
    let Ok(queue) = env::var(QUEUE_VARIABLE) else { return };
    let log = Arc::new(File::options().append(true).open(log_path(&queue)).unwrap());
    let handler = FnHandler::<Book, _>::with(log, async |log: Arc<File>, Book { key, number }, _| {
        let write = |event: &str| {
            (&*log).write_all(format!("{event} {key} {number} {}\n", process::id()).as_bytes()).unwrap();
        };
        if number == POISON {
            process::exit(1);
        }
        write("start");
        tokio::time::sleep(Duration::from_millis(fastrand::u64(..20))).await;
        let fails = fastrand::u8(..20) == 0;
        write(if fails { "failed" } else { "done" });
        if fails { Err(JobError::retryable_msg("at random")) } else { Ok(()) }
    });
    let backend = queuey::connect(&env::var("AMQP_URL").unwrap()).await.unwrap();
    let worker = Worker::<Shop>::builder(backend).handler(handler).build().await.unwrap();
    let closed = tokio::task::spawn_blocking(|| io::read_to_string(io::stdin()));
    worker.run_until(async { drop(closed.await) }).await.unwrap();
}

/// An ordered queue, and the log to which its workers append the start and the end of each run.
pub(crate) struct Fleet {
    pub(crate) queue: QueueConfig,
    urls: Vec<String>,
}

impl Fleet {
    /// Declares the queue, and enqueues a job for each key and number.
    pub(crate) async fn new(urls: Vec<String>, name: &str, jobs: impl Iterator<Item = (u32, u32)>) -> Self {
        let queue = config(&unique("ordered", name));
        File::create(log_path(&queue.name)).unwrap();
        // A declare waits for a third of this time, in which a busy broker must create all shards.
        let options = RabbitMqOptions::default().publish_timeout(Duration::from_secs(360));
        let backend = RabbitMqBackend::with_options(&urls[0], options).await.unwrap();
        backend.declare(std::slice::from_ref(&queue)).await.unwrap();
        let mut jobs: Vec<_> =
            jobs.map(|(key, number)| Envelope::new(&Book { key, number }).unwrap()).collect();
        jobs.iter_mut().for_each(|job| job.queue.clone_from(&queue.name));
        backend.publish_many(&jobs).await.into_iter().for_each(Result::unwrap);
        backend.close().await.unwrap();
        Fleet { queue, urls }
    }

    /// Starts a worker on a random node. `Child::wait` closes its standard input, and so shuts it down.
    pub(crate) fn spawn(&self) -> Child {
        let mut command = Command::new(env::current_exe().unwrap());
        // Two programs include this file, under different paths.
        let (_program, module) = module_path!().split_once("::").unwrap();
        command.args(["--exact", &format!("{module}::child_process"), "--ignored", "--nocapture"]);
        command.env(QUEUE_VARIABLE, &self.queue.name).env("AMQP_URL", fastrand::choice(&self.urls).unwrap());
        command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap()
    }

    /// Checks the log, and returns the number of jobs that succeeded.
    pub(crate) fn check(&self) -> usize {
        let log = fs::read_to_string(log_path(&self.queue.name)).unwrap();
        let (mut last_start, mut done) = (HashMap::new(), HashSet::new());
        for line in log.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
            let [event, key, number, worker] = line.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            let number: u32 = number.parse().unwrap();
            if event == "start" {
                assert!(number == 0 || done.contains(&(key, number - 1)), "out of order: {line}");
                last_start.insert(key, (number, worker));
            } else {
                assert_eq!(last_start.remove(key), Some((number, worker)), "two at a time: {line}");
                done.extend((event == "done").then_some((key, number)));
            }
        }
        done.len()
    }

    pub(crate) async fn delete(self) {
        let admin = Admin::new(&self.urls[0]);
        for shard in self.queue.shard_names() {
            admin.delete(&format!("{shard}.state")).await;
            admin.delete(&shard).await;
        }
        admin.delete(&format!("{}.shard-counts", self.queue.name)).await;
        admin.delete_all(&self.queue.name, &[]).await;
        admin.delete_levels(&self.queue.name, 0).await;
        fs::remove_file(log_path(&self.queue.name)).unwrap();
    }
}

/// Runs jobs that fail at random on five workers, which are killed, shut down and replaced at random.
pub(crate) async fn run_with_changing_workers(urls: Vec<String>) {
    let (jobs, keys, changes) = if is_long() { (12_000, 120, 20) } else { (4_000, 40, 8) };
    // Five jobs of a key follow each other, so that every prefetch has jobs that could overtake.
    let numbered = (0..jobs).map(|n| (n / 5 % keys, n / 5 / keys * 5 + n % 5));
    let fleet = Fleet::new(urls, "changes", numbered).await;
    let mut workers: Vec<_> = (0..5).map(|_| fleet.spawn()).collect();
    for change in 1..=changes {
        // Each job logs at least 25 bytes.
        let bytes = u64::from(25 * jobs / changes * change);
        until("jobs run", || fs::metadata(log_path(&fleet.queue.name)).unwrap().len() >= bytes).await;
        let mut worker = std::mem::replace(&mut workers[fastrand::usize(..5)], fleet.spawn());
        let is_killed = fastrand::bool();
        if is_killed {
            worker.kill().unwrap();
        }
        assert!(worker.wait().unwrap().success() || is_killed);
    }
    until("all jobs succeeded", || fleet.check() == jobs as usize).await;
    workers.iter_mut().for_each(|worker| assert!(worker.wait().unwrap().success()));
    fleet.delete().await;
}
