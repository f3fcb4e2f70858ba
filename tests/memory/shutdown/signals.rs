//! SIGTERM drains the worker, and another signal a second later stops it at once. This test has a process of
//! its own, because a signal reaches the whole process.

#![cfg(unix)]

use std::{
    process::{Command, id},
    time::Duration,
};

use queuey::prelude::*;
use queuey_tests::{in_own_process, queue_set, until};

queue_set!(Set { Work });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task {
    endless: bool,
}

fn signal_self(signal: &str) {
    assert!(Command::new("kill").args([signal, &id().to_string()]).status().unwrap().success());
}

async fn worker(backend: &Arc<MemoryBackend>, endless: bool) -> Worker<Set> {
    Producer::<Set>::new(backend.clone()).await.unwrap().enqueue(&Task { endless }).await.unwrap();
    let handler = FnHandler::<Task, _>::new(async |job, ctx: JobContext| {
        ctx.cancelled().await;
        if job.endless {
            std::future::pending::<()>().await;
        }
        // A wrapper forwards the signal that the process group has delivered already.
        signal_self("-TERM");
        tokio::time::sleep(Duration::from_millis(100)).await;
        Ok(())
    });
    Worker::<Set>::builder(backend.clone())
        .handler(handler)
        .shutdown_timeout(Duration::from_secs(3600))
        .build()
        .await
        .unwrap()
}

#[test]
fn a_stop_drains_even_if_delivered_twice_and_a_later_one_stops_at_once() {
    in_own_process(signal_two_workers());
}

async fn signal_two_workers() {
    let backend = Arc::new(MemoryBackend::new());
    let polite = worker(&backend, false).await;
    let (handle, running) = (polite.handle(), tokio::spawn(polite.run_until_signal()));
    until("it runs", || handle.stats().in_flight == 1).await;
    signal_self("-INT");
    let report = running.await.unwrap().unwrap();
    assert_eq!((report.finished, report.aborted.len()), (1, 0));

    let stubborn = worker(&backend, true).await;
    let (handle, running) = (stubborn.handle(), tokio::spawn(stubborn.run_until_signal()));
    until("it runs", || handle.stats().in_flight == 1).await;
    signal_self("-TERM");
    until("the drain has begun", || handle.is_shutdown()).await;
    while !running.is_finished() {
        signal_self("-TERM");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    // The shutdown timeout is an hour, so a later signal must have stopped the worker.
    let report = running.await.unwrap().unwrap();
    assert_eq!((report.finished, report.aborted.len()), (0, 1));
    assert_eq!(backend.pending(Set::Work.name()).len(), 1);
}
