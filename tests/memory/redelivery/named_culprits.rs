//! The log and the observers name a job that keeps being redelivered.

use std::{
    future::pending,
    io::Write,
    process::{Command, Stdio},
    time::Duration,
};

use queuey::{
    Backend, Envelope,
    observe::{Observation, Observer},
};
use queuey_core::store::{Application, Cancellation, StoreLayer, requeue_after};
use queuey_tests::{Running, captured, queue_set};
use tokio::time::sleep;

use crate::fixtures::*;

queue_set!(Set { Work: |queue| QueueConfig::new(queue.name) });

/// A job that never ends if its flag is set.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "import")]
struct Import(bool);

/// Records the starts and the ends that the metric counts.
struct Runs(Log<bool>);

impl Observer for Runs {
    fn observe(&self, observation: &Observation<'_>) {
        if let Observation::RedeliveredRun { is_running, .. } = observation {
            note(&self.0, *is_running);
        }
    }
}

/// Runs jobs with these flags and redeliveries for ten seconds. Returns their ids, the log and the observed runs.
async fn run(jobs: &[(bool, u32)]) -> (Vec<String>, String, Vec<bool>) {
    let (log, _guard) = captured();
    let backend = Arc::new(MemoryBackend::new());
    backend.declare(&[Set::Work.config()]).await.unwrap();
    let mut ids = Vec::new();
    for &(hangs, redeliveries) in jobs {
        let mut job = Envelope::new(&Import(hangs)).unwrap();
        job.redeliveries = redeliveries;
        backend.publish(&job, None).await.unwrap();
        ids.push(job.job_id.to_string());
    }
    let runs = Log::default();
    let handler =
        FnHandler::<Import, _>::new(async |Import(hangs), _| if hangs { pending().await } else { Ok(()) });
    let worker =
        Running::start(Worker::<Set>::builder(backend.clone()).handler(handler).observer(Runs(runs.clone())))
            .await;
    sleep(Duration::from_secs(1)).await;
    backend.publish(&Envelope::new(&Import(false)).unwrap(), None).await.unwrap();
    sleep(Duration::from_secs(9)).await;
    let seen = (ids, log.text(), noted(&runs));
    worker.cut_off().await;
    seen
}

/// Passes a log through the runbook's search.
fn search(log: &str) -> String {
    let runbook = include_str!("../../../docs/operating/runbook.md");
    let program = runbook.split_once("awk '").unwrap().1.split_once('\'').unwrap().0;
    let mut awk =
        Command::new("awk").arg(program).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    awk.stdin.take().unwrap().write_all(log.as_bytes()).unwrap();
    String::from_utf8(awk.wait_with_output().unwrap().stdout).unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_search_of_the_runbook_leaves_only_the_job_whose_runs_never_end() {
    let (ids, log, observed) = run(&[(false, 2), (true, 1), (true, 2), (false, 3)]).await;
    let found = search(&log);
    assert_eq!(found.lines().count(), 1, "{found}");
    assert!([&*ids[2], "import", "redeliveries=2"].iter().all(|part| found.contains(part)), "{found}");
    assert_eq!(observed, [true, false], "only the third redelivery raises the alert");
}

#[tokio::test(start_paused = true)]
async fn the_search_leaves_the_job_that_was_running_at_the_most_crashes() {
    let (ids, log, _) = run(&[(true, 2), (true, 2), (false, 2)]).await;
    let of_first = log.lines().filter(|line| line.contains(&ids[0]));
    let second_crash = String::from_iter(of_first.map(|line| format!("{line}\n")));
    // One run of the culprit has ended, as at a timeout.
    let ended_run = log.replace(&ids[2], &ids[0]).replace(&ids[1], &ids[2]);
    let found = search(&[log, second_crash, ended_run].join("\n"));
    assert!(found.lines().count() == 1 && found.contains(&ids[0]), "{found}");
}

/// A store that waits for the claim of a killed worker.
struct Claimed;

impl Layer for Claimed {
    async fn call(&self, _: JobContext, _: Next) -> JobResult {
        Err(requeue_after(Duration::from_secs(1)))
    }

    fn as_store(&self) -> Option<&dyn StoreLayer> {
        Some(self)
    }
}

impl StoreLayer for Claimed {
    fn scope(&self) -> Option<&str> {
        None
    }

    fn on_cancelled(&self, _: &Arc<Application>, _: &[Cancellation]) {}
}

#[tokio::test(start_paused = true)]
async fn a_job_that_a_store_requeues_logs_no_run() {
    let (log, _guard) = captured();
    let backend = Arc::new(MemoryBackend::new());
    let handler = FnHandler::<Import, _>::new(async |_, _| Ok(()));
    let worker =
        Running::start(Worker::<Set>::builder(backend.clone()).handler(handler).layer(Claimed)).await;
    let mut job = Envelope::new(&Import(false)).unwrap();
    job.redeliveries = 3;
    backend.publish(&job, None).await.unwrap();
    sleep(Duration::from_secs(10)).await;
    assert!(worker.stats().requeued > 1 && !log.text().contains("redelivered run"), "{}", log.text());
    worker.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_warning_of_an_isolation_names_its_job() {
    let (ids, log, _) = run(&[(true, 0), (true, 10)]).await;
    let warning = log.lines().find(|line| line.contains("the worker isolates")).expect(&log);
    assert!(warning.contains(&ids[1]) && warning.contains("import"), "{warning}");
}
