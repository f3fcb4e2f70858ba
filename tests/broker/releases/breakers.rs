//! A worker of the last release, which has no breaker here, runs the jobs that an open breaker has left on the broker.

use std::{fs, sync::OnceLock, time::Duration};

use queuey::{job_handling::Breaker, prelude::*};
use queuey_broker_tests::{Admin, Running, shared_broker, until};

use crate::{Fleet, Release, program, with_fleet};

const JOBS: usize = 40;

/// The name of the fleet's queue.
static QUEUE: OnceLock<String> = OnceLock::new();

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Calls;

impl QueueSet for Calls {
    fn all() -> &'static [Self] {
        &[Calls]
    }

    fn name(&self) -> &'static str {
        QUEUE.get().unwrap()
    }

    fn config(&self) -> QueueConfig {
        program::config(self.name())
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Calls.name()).then_some(Calls)
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Call {
    is_cancelled: bool,
}

impl Job for Call {
    type Queue = Calls;
    const NAME: &'static str = "call";
    const QUEUE: Calls = Calls;

    fn retry_policy() -> Option<RetryPolicy> {
        Some(RetryPolicy::fixed(100, Duration::from_secs(1)))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_of_the_last_release_runs_each_job_that_waits_for_a_breaker_once() {
    let name = format!("breaker-{}", program::LIMITED);
    with_fleet(&name, async |fleet| share_the_jobs(fleet).await).await;
}

async fn share_the_jobs(fleet: &Fleet) {
    QUEUE.set(fleet.queue.clone()).unwrap();
    let url = shared_broker();
    let backend = queuey::connect(&url).await.unwrap();
    let failing =
        FnHandler::<Call, _>::new(async |_, _| Err(JobError::retryable_msg("no route to the service")));
    let builder =
        Worker::<Calls>::builder(backend.clone()).control(true).handler(failing.breaker(Breaker::new()));
    let new = Running::start(builder).await;
    let producer = Producer::<Calls>::new(backend).await.unwrap();
    producer.try_enqueue_many(&vec![Call { is_cancelled: false }; JOBS]).await.unwrap();
    until("jobs wait for the breaker", || new.stats().deferred >= JOBS as u64).await;

    let old = fleet.spawn(Release::Old, None);
    let calls = || fs::read_to_string(&fleet.ledger).unwrap().matches("called").count();
    until("the other worker has run all jobs", || calls() >= JOBS).await;
    let stats = new.stats();
    new.stop().await;
    fleet.stop(old).await;
    assert_eq!((calls(), stats.dead_total()), (JOBS, 0));
    Admin::new(&url).delete(&format!("{}.rate-permits", fleet.queue)).await;
    fleet.delete_streams().await;
}
