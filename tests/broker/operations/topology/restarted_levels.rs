//! After a restart, a delay level may forward due jobs to a queue that has yet to start.

use std::{
    sync::Mutex,
    time::{Duration, Instant},
};

use futures_util::StreamExt;
use queuey::prelude::*;
use queuey_broker_tests::{Ledger, Node};
use tokio::{task::JoinSet, time::sleep};

use crate::fixtures::backend_and_jobs::{SECOND, job};

const SETTING: &str = "{dead_letter_worker_publisher_confirm_timeout, 10000}";

/// Restarts a node while jobs become due, and checks that all arrive. Returns the time from the restart to the last job.
async fn restart(node: &Node) -> Duration {
    let (backend, ledger) = (queuey::connect(node.url()).await.unwrap(), Arc::new(Ledger::default()));
    let queues = Vec::from_iter((0..6).map(|number| QueueConfig::new(format!("work{number}"))));
    backend.declare(&queues).await.unwrap();
    let (mut consumers, arrivals) = (JoinSet::new(), Arc::new(Mutex::new(Vec::new())));
    for queue in &queues {
        let (mut jobs, ledger, arrivals) =
            (backend.consume(queue).await.unwrap(), ledger.clone(), arrivals.clone());
        consumers.spawn(async move {
            while let Some(Ok(job)) = jobs.next().await {
                arrivals.lock().unwrap().push(Instant::now());
                ledger.started(job.envelope().job_id);
                ledger.finished(job.envelope().job_id);
                let _ = job.ack().await;
            }
        });
    }
    for seconds in (1..32).rev() {
        for job in queues.iter().map(|queue| job(queue, "due")) {
            backend.publish(&job, Some(seconds * SECOND)).await.unwrap();
            ledger.enqueued(job.job_id);
        }
    }
    node.stop().await;
    sleep(15 * SECOND).await;
    node.restart().await;
    let restarted = Instant::now();
    while ledger.open() > 0 && restarted.elapsed() < 900 * SECOND {
        sleep(SECOND).await;
    }
    let twice = ledger.assert_balanced(&[]);
    let late = arrivals.lock().unwrap().iter().filter(|at| **at > restarted + 120 * SECOND).count();
    println!("{} jobs, {late} late, {twice} twice, the last after {:.0?}", ledger.len(), restarted.elapsed());
    restarted.elapsed()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: scripts/test --all"]
async fn jobs_that_become_due_during_a_restart_are_not_lost() {
    restart(&Node::start().await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: scripts/test --all"]
async fn with_the_documented_setting_no_job_waits_three_minutes() {
    let node = Node::options().advanced(&format!("[{{rabbit, [{SETTING}]}}].")).start().await;
    assert!(restart(&node).await < 180 * SECOND);
    assert!(include_str!("../../../../docs/operating/rabbitmq.md").contains(SETTING));
}
