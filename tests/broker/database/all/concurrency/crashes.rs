//! Three workers with a relay, which are killed in turn with the broker and the database.
//!
//! The workers append their starts and ends to a file, whose order is the order in time.

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    fs::{self, File},
    io::Write,
    time::{Duration, Instant},
};

use queuey::{prelude::*, queue_settings::Concurrency};
use queuey_broker_tests::{Admin, Node, Proxy, eventually, is_long, shared_broker};
use queuey_sqlx::{Relay, Tracker};
use sqlx::Pool;
use tokio::{task::spawn_blocking, time::sleep};
use uuid::Uuid;

use crate::{
    DB,
    jobs::{MOMENT, Work, rabbit},
    process::{Process, gate_of_child},
    test_database::{Db, Store, connect},
};

const LIMIT: usize = 2;
const LEASE: Duration = Duration::from_secs(4);

/// Longest time in which no job ends. It exceeds the life of a reservation whose message was lost.
const STALL_TIMEOUT: Duration = Duration::from_secs(150);

/// A job with its key and its number.
#[derive(Serialize, Deserialize)]
struct Task(usize, usize);

impl Job for Task {
    type Queue = Work;
    const NAME: &'static str = "task";
    const QUEUE: Work = Work;
    const JOB_CONCURRENCY: Option<Concurrency> = Some(Concurrency::of(LIMIT as u32).by_key());

    fn job_concurrency_key(job: &Self) -> Option<String> {
        Some(job.0.to_string())
    }
}

#[tokio::test]
async fn no_job_is_lost_or_left_held_and_no_key_exceeds_its_limit() {
    let store = Store::<DB>::dedicated().await;
    let (jobs, keys, faults) = if is_long() { (10_000, 50, 15) } else { (400, 5, 5) };
    let node = if is_long() { Some(Node::start().await) } else { None };
    let url = node.as_ref().map_or_else(shared_broker, |node| node.url().to_owned());
    let producer = Producer::<Work>::new(rabbit(&url).await)
        .await
        .unwrap()
        .with_tracker(Tracker::new(store.pool.clone()));
    if let Some(node) = &node {
        node.flush().await;
    }
    // The workers hold the tenth that bypasses the relay.
    let (mut tx, tasks) =
        (store.pool.begin().await.unwrap(), Vec::from_iter((0..jobs).map(|job| Task(job % keys, job))));
    store.enqueuer::<Work>().await.on(&mut tx).enqueue_many(&tasks[jobs / 10..]).await.unwrap();
    tx.commit().await.unwrap();
    producer.enqueue_many(&tasks[..jobs / 10]).await.into_iter().for_each(|enqueued| _ = enqueued.unwrap());

    let (proxy, path) =
        (Proxy::start(&url).await, env::temp_dir().join(format!("queuey-ledger-{}", Uuid::now_v7())));
    let mut ledger = File::options().append(true).create_new(true).open(&path).unwrap();
    let start = |worker: usize| {
        let name = worker.to_string();
        let variables = [
            ("CHILD_DATABASE", &*store.url),
            ("AMQP_URL", proxy.url()),
            ("CHILD_LEDGER", path.to_str().unwrap()),
            ("CHILD_NAME", &name),
        ];
        Some(Process::of_module(module_path!(), &variables))
    };
    let wait_for = async |goal: usize| {
        let mut progress = (Instant::now(), 0);
        while progress.1 < goal {
            sleep(MOMENT * 10).await;
            let done = check(&fs::read_to_string(&path).unwrap()).0;
            progress = if done > progress.1 { (Instant::now(), done) } else { progress };
            assert!(
                progress.0.elapsed() < STALL_TIMEOUT,
                "{:?}",
                store.sql("select places from queuey_limits").await
            );
        }
    };
    let mut workers = [0, 1, 2].map(start);
    for fault in 0..faults {
        wait_for(jobs * (fault + 1) / (faults + 2)).await;
        match (fault % 5, &node, store.server.clone()) {
            (worker @ 0..3, ..) => {
                workers[worker] = None;
                ledger.write_all(format!("\nkilled {worker} 0 0 0\n").as_bytes()).unwrap();
                workers[worker] = start(worker);
            }
            (3, Some(node), _) => {
                node.kill9().await;
                node.restart().await;
            }
            (4, _, Some(server)) => spawn_blocking(move || server.crash()).await.unwrap(),
            _ => proxy.cut(),
        }
    }
    wait_for(jobs).await;
    eventually("all jobs have succeeded", async || {
        store.count("queuey_jobs where state = 'succeeded'").await == jobs
    })
    .await;
    eventually("no job is left held", async || store.count("queuey_outbox").await == 0).await;
    drop(workers);
    assert_eq!(check(&fs::read_to_string(&path).unwrap()), (jobs, LIMIT));
    fs::remove_file(&path).unwrap();
    Admin::new(&url).delete_all(Work.name(), &[]).await;
}

/// Returns the number of jobs that have ended, and the most jobs of one key that have run at once.
fn check(ledger: &str) -> (usize, usize) {
    let (mut ended, mut running, mut most) = (BTreeSet::new(), BTreeMap::<_, Vec<_>>::new(), 0);
    // SIGKILL can cut a line short.
    for line in ledger.lines() {
        let [event, worker, key, job, "0"] = Vec::from_iter(line.split(' '))[..] else { continue };
        let runs = running.entry(key).or_default();
        match event {
            "started" => runs.push((worker, job)),
            "killed" => running.values_mut().for_each(|runs| runs.retain(|run| run.0 != worker)),
            _ => {
                runs.iter().position(|run| *run == (worker, job)).map(|index| runs.remove(index)).unwrap();
                ended.extend((event == "ended").then_some(job));
            }
        }
        most = most.max(BTreeSet::from_iter(running[key].iter().map(|run| run.1)).len());
    }
    (ended.len(), most)
}

#[tokio::test]
#[ignore = "other tests run this as a process"]
async fn child_process() {
    let Ok(url) = env::var("CHILD_DATABASE") else { return };
    gate_of_child("");
    serve(connect::<DB>(&url)).await;
}

async fn serve(pool: Pool<DB>) {
    let [url, ledger, name] = ["AMQP_URL", "CHILD_LEDGER", "CHILD_NAME"].map(|name| env::var(name).unwrap());
    let backend =
        RabbitMqBackend::with_options(&url, RabbitMqOptions::default().retry_first_connect(true)).await;
    let (backend, has_relay) = (Arc::new(backend.unwrap()), name == "0" || DB::KIND != "sqlite");
    let ledger = Arc::new((File::options().append(true).open(ledger).unwrap(), name));
    let handler =
        FnHandler::<Task, _>::with(ledger, async |ledger: Arc<(File, String)>, Task(key, job), _| {
            let write =
                |event| (&ledger.0).write_all(format!("\n{event} {} {key} {job} 0\n", ledger.1).as_bytes());
            write("started")?;
            sleep(Duration::from_millis(fastrand::u64(..40))).await;
            let is_requeued = fastrand::u8(..20) == 0;
            write(if is_requeued { "requeued" } else { "ended" })?;
            if is_requeued { Err(JobError::requeue()) } else { Ok(()) }
        });
    let _relay =
        has_relay.then(|| Relay::new(pool.clone(), backend.clone()).poll_interval(MOMENT * 10).spawn());
    let tracker = Tracker::new(pool).lease(LEASE);
    Worker::<Work>::builder(backend)
        .layer(tracker)
        .handler(handler)
        .build()
        .await
        .unwrap()
        .run()
        .await
        .unwrap();
}
