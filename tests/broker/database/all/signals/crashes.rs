//! Signals race their waits, deadlines and cancellations, while three workers with relays are killed in turn.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    env,
    fs::{self, File},
    io::Write,
    time::{Duration, Instant},
};

use futures_util::{StreamExt, stream};
use queuey::{prelude::*, queue_settings::SignalType};
use queuey_broker_tests::{Admin, captured_at, eventually, is_long, shared_broker};
use queuey_sqlx::{Relay, SignalReceipt, Signals, Tracker};
use tokio::time::sleep;
use uuid::Uuid;

use super::NAME;
use crate::{
    DB,
    jobs::{MOMENT, Work, rabbit},
    process::{Process, gate_of_child},
    test_database::{Db, Store, connect},
};

const SEED: u64 = 7;

/// Longest time in which no job ends.
const STALL_TIMEOUT: Duration = Duration::from_secs(100);

/// Longest time for which the senders wait for a job's first run.
const PATIENCE: Duration = Duration::from_secs(2);

/// The database rounds its times to milliseconds.
const CLOCK_STEP: Duration = Duration::from_millis(2);

/// The state of the call that cancels a job.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Phase {
    Open,
    Cancelling,
    Cancelled,
}

/// A job with its number, and its timeout in milliseconds.
#[derive(Serialize, Deserialize)]
struct Task(usize, u64);

impl Job for Task {
    type Queue = Work;
    const NAME: &'static str = "task";
    const QUEUE: Work = Work;
    const JOB_SIGNAL: Option<SignalType> = Some(SignalType::of::<u8>());
}

impl queuey::Signalled for Task {
    type Signal = u8;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_job_has_the_one_outcome_that_its_senders_were_told() {
    let database = Store::<DB>::shared().await;
    let (jobs, jobs_per_kill) = if is_long() { (10_000, 200) } else { (300, 50) };
    let url = shared_broker();
    let store = queuey_sqlx::Store::<Work, DB>::without_relay(connect(&database.url), rabbit(&url).await);
    let store = store.await.unwrap();
    let path = env::temp_dir().join(format!("queuey-ledger-{}", Uuid::now_v7()));
    File::create_new(&path).unwrap();
    let start = || {
        let variables = [
            ("CHILD_DATABASE", &*database.url),
            ("AMQP_URL", &url),
            ("CHILD_LEDGER", path.to_str().unwrap()),
        ];
        Process::of_module(module_path!(), &variables)
    };
    let mut workers = [(); 3].map(|()| start());
    store.enqueue(&Task(jobs, 0)).await.unwrap();
    eventually("a worker runs", async || !outcomes(&path).is_empty()).await;

    let (log, _guard) = captured_at("off,queuey_core::producer::cancel=warn");
    // Each job has two senders, which may come before its wait, during it, or after its deadline. One job in four is cancelled.
    let race = async |number: usize| {
        let mut random = fastrand::Rng::with_seed(SEED + number as u64);
        // The timeouts vary widely, so that some senders are in time on any machine.
        let (timeout_ms, tag) = (random.u64(..600) << random.u8(..5), number.to_string());
        let earliest_deadline = Instant::now() + Duration::from_millis(timeout_ms);
        let id =
            store.enqueue_with(&Task(number, timeout_ms), EnqueueOptions::now().tag(&tag)).await.unwrap();
        // On a busy machine, all senders would otherwise come before the workers.
        let enqueued = Instant::now();
        while !number.is_multiple_of(3)
            && enqueued.elapsed() < PATIENCE
            && store.tracker.raw_status(id).await.unwrap().unwrap().runs == 0
        {
            sleep(MOMENT * 5).await;
        }
        let phase = Cell::new(Phase::Open);
        let cancel = async |pause_ms| {
            if number.is_multiple_of(4) {
                sleep(Duration::from_millis(pause_ms)).await;
                phase.set(Phase::Cancelling);
                let warnings = log.text();
                if number.is_multiple_of(8) { store.cancel(id).await } else { store.cancel_tag(&tag).await }
                    .unwrap();
                // After a warning that the database has failed, it is the workers that record the cancellation.
                if log.text() == warnings {
                    phase.set(Phase::Cancelled);
                }
            }
        };
        let send = async |value: u8, pause_ms, open_ms, commits| {
            sleep(Duration::from_millis(pause_ms)).await;
            let (tx, receipt, at_begin) = loop {
                let at_begin = phase.get();
                let mut tx = database.pool.begin().await.unwrap();
                let sent = store.on(&mut tx).signal::<Task>(id, NAME, &value).await;
                match sent {
                    // MySQL ends one of two senders that wait for a third, and SQLite has a busy timeout.
                    Err(error) if DB::KIND != "postgres" && error.to_string().contains("lock") => {
                        println!("{error}");
                    }
                    receipt => break (tx, receipt.unwrap(), at_begin),
                }
            };
            let is_true = match receipt {
                SignalReceipt::Woken | SignalReceipt::Kept => at_begin != Phase::Cancelled,
                SignalReceipt::TimedOut => Instant::now() + CLOCK_STEP >= earliest_deadline,
                SignalReceipt::Ended => phase.get() != Phase::Open,
                other => other == SignalReceipt::AlreadySignalled,
            };
            assert!(is_true, "job {number}: {receipt:?} from {at_begin:?} to {:?}", phase.get());
            sleep(Duration::from_millis(open_ms)).await;
            if commits { tx.commit().await } else { tx.rollback().await }.unwrap();
            commits.then_some((value, receipt))
        };
        let longest_open_ms = if DB::KIND == "sqlite" { 1 } else { 20 };
        let cancelling = cancel(random.u64(..500));
        let mut sender =
            |value| send(value, random.u64(..900), random.u64(..longest_open_ms), random.u8(..4) > 0);
        let (first, second, ()) = tokio::join!(sender(1), sender(2), cancelling);
        (number, Vec::from_iter(first.into_iter().chain(second)))
    };
    let mut racing = stream::iter(0..jobs).map(race).buffer_unordered(40);
    let mut receipts = BTreeMap::new();
    while let Some((number, told)) = racing.next().await {
        receipts.insert(number, told);
        if receipts.len().is_multiple_of(jobs_per_kill) {
            workers[receipts.len() / jobs_per_kill % 3] = start();
        }
    }

    let mut progress = (Instant::now(), usize::MAX);
    while progress.1 > 0 {
        sleep(MOMENT * 10).await;
        let open = database.count("queuey_jobs where state not in ('succeeded', 'cancelled')").await;
        progress = if open < progress.1 { (Instant::now(), open) } else { progress };
        assert!(progress.0.elapsed() < STALL_TIMEOUT, "{open} jobs are open");
    }
    eventually("no job is left asleep", async || database.count("queuey_outbox").await == 0).await;
    drop(workers);
    let outcomes = outcomes(&path);
    let mut kinds = BTreeMap::<_, usize>::new();
    for (number, receipts) in receipts {
        let counted = Vec::from_iter(receipts.iter().filter(|it| it.1.has_counted()).map(|it| it.0));
        let is_second = receipts.iter().any(|it| it.1 == SignalReceipt::AlreadySignalled);
        assert!(counted.len() < 2 && counted.len() >= usize::from(is_second), "job {number}: {receipts:?}");
        if outcomes.contains_key(&number) || !number.is_multiple_of(4) {
            assert_eq!(outcomes[&number], [counted.first().copied()].into(), "job {number}: {receipts:?}");
        }
        receipts.iter().for_each(|(_, receipt)| *kinds.entry(format!("{receipt:?}")).or_default() += 1);
    }
    println!("{kinds:?}\n{}", log.text());
    assert!(kinds.len() > 2, "{kinds:?}");
    assert_eq!(database.count("queuey_jobs where attempt > 1").await, 0);
    fs::remove_file(&path).unwrap();
    Admin::new(&url).delete_all(Work.name(), &[]).await;
}

/// Returns the outcomes that the runs of each job have seen.
fn outcomes(ledger: &std::path::Path) -> BTreeMap<usize, BTreeSet<Option<u8>>> {
    let mut outcomes = BTreeMap::<_, BTreeSet<_>>::new();
    // SIGKILL can cut a line short.
    for (number, outcome) in fs::read_to_string(ledger).unwrap().lines().flat_map(serde_json::from_str) {
        outcomes.entry(number).or_default().insert(outcome);
    }
    outcomes
}

#[tokio::test]
#[ignore = "other tests run this as a process"]
async fn child_process() {
    let Ok(url) = env::var("CHILD_DATABASE") else { return };
    gate_of_child("");
    let pool = connect::<DB>(&url);
    let backend = rabbit(&env::var("AMQP_URL").unwrap()).await;
    let ledger = Arc::new(File::options().append(true).open(env::var("CHILD_LEDGER").unwrap()).unwrap());
    let handler =
        FnHandler::<Task, _>::with(ledger, async |ledger: Arc<File>, Task(number, timeout), ctx| {
            let outcome = Signals::<Task>::of(&ctx).wait(NAME, Duration::from_millis(timeout)).await?;
            Ok((&*ledger).write_all(format!("\n{}\n", serde_json::json!([number, outcome])).as_bytes())?)
        });
    let _relay = Relay::new(pool.clone(), backend.clone()).poll_interval(MOMENT * 5).spawn();
    let worker = Worker::<Work>::builder(backend).control(true).layer(Tracker::new(pool)).handler(handler);
    worker.build().await.unwrap().run().await.unwrap();
}
