//! Throughput and fairness of shared rates, on the paused clock.

use std::{collections::VecDeque, time::Duration};

use queuey::{MemoryBackend, prelude::*};
use queuey_tests::{Hooked, Running, Starts, queue_set, shared_rate};
use tokio::time::sleep;

use crate::fixtures::unreliable_protocols::{Link, Unreliable};

const SECOND: Duration = Duration::from_secs(1);

/// Declares `Set` with one queue, and its job `Call`.
macro_rules! limited {
    ($with:expr $(, $($keys:tt)+)?) => {
        queue_set!(Set { Work: $with });
        #[derive(Default, Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "call" $(, $($keys)+)?)]
        struct Call {
            customer: u8,
        }
    };
}

async fn enqueue<J: Job>(backend: &MemoryBackend, job: J, count: usize) {
    let producer = Producer::<J::Queue>::new(Arc::new(backend.clone())).await.unwrap();
    for _ in 0..count {
        producer.enqueue(&job).await.unwrap();
    }
}

async fn start<J: Job>(backend: &MemoryBackend, starts: &Starts) -> Running {
    Running::start(Worker::<J::Queue>::builder(Arc::new(backend.clone())).handler(starts.handler::<J>()))
        .await
}

/// Goes from one worker to eight and back in 16 steps, and kills the leader once.
async fn check_changing_fleet<J: Job + Default>(limit: usize, seconds: u32) {
    let (backend, starts, mut workers) = (MemoryBackend::new(), Starts::default(), VecDeque::new());
    let allowed = limit * seconds as usize;
    enqueue(&backend, J::default(), allowed + limit + 200).await;
    for step in 0..16 {
        match step {
            0..8 => workers.push_back(start::<J>(&backend, &starts).await),
            10 => workers.pop_front().unwrap().cut_off().await,
            8 | 11 | 13 => workers.pop_back().unwrap().cut_off().await,
            9 | 12 | 14 => drop(workers.pop_back().unwrap().stop().await),
            _ => {}
        }
        sleep(SECOND * seconds / 16).await;
    }
    assert_eq!(starts.peak(SECOND), limit);
    assert!(starts.count() * 100 >= allowed * 95, "{} of {allowed}", starts.count());
    assert!(starts.longest_gap() < SECOND * 10);
}

#[tokio::test(start_paused = true)]
async fn a_changing_fleet_keeps_to_1_per_second() {
    limited!(|queue| shared_rate(queue, "1/s"));
    check_changing_fleet::<Call>(1, 160).await;
}

#[tokio::test(start_paused = true)]
async fn a_changing_fleet_keeps_to_100_per_second() {
    limited!(|queue| shared_rate(queue, "100/s"));
    check_changing_fleet::<Call>(100, 64).await;
}

#[tokio::test(start_paused = true)]
async fn free_workers_divide_the_share_of_a_busy_worker() {
    limited!(|queue| shared_rate(queue, "10/s"));
    let (backend, starts) = (MemoryBackend::new(), Starts::default());
    enqueue(&backend, Call::default(), 500).await;
    let endless = FnHandler::<Call, _>::new(|_, _| std::future::pending());
    let _busy =
        Running::start(Worker::<Set>::builder(Arc::new(backend.clone())).concurrency(1).handler(endless))
            .await;
    let free = [start::<Call>(&backend, &starts).await, start::<Call>(&backend, &starts).await];
    sleep(SECOND * 40).await;
    assert!(starts.count() >= 380, "{}", starts.count());
    assert!(free.iter().all(|worker| worker.ended() >= 100));
}

/// Returns the round trips at which one of two workers gets less than a tenth of 100 permits.
async fn starving_round_trips<J: Job + Default>(interval: Duration) -> Vec<(u64, [u64; 2])> {
    let mut starving = Vec::new();
    for round_trip_ms in [5, 25, 35, 100, 200, 700] {
        let (far, starts) = (Unreliable::default(), Starts::default());
        enqueue(&far.inner, J::default(), 400).await;
        far.set(Link { latency: Duration::from_millis(round_trip_ms), ..Link::default() });
        let near = start::<J>(&far.inner, &starts).await;
        let builder = Worker::<J::Queue>::builder(Arc::new(Hooked(far)));
        let workers = [near, Running::start(builder.handler(starts.handler::<J>())).await];
        sleep(SECOND * 10).await;
        let before = workers.each_ref().map(Running::ended);
        sleep(interval * 100).await;
        let ended = [0, 1].map(|index| workers[index].ended() - before[index]);
        starving.extend(ended.iter().any(|count| *count < 10).then_some((round_trip_ms, ended)));
        for worker in workers {
            worker.stop().await;
        }
    }
    starving
}

#[tokio::test(start_paused = true)]
async fn a_distant_worker_gets_its_part_of_10_per_minute() {
    limited!(|queue| shared_rate(queue, "10/m"));
    assert_eq!(starving_round_trips::<Call>(SECOND * 6).await, []);
}

#[tokio::test(start_paused = true)]
async fn a_distant_worker_gets_its_part_of_20_per_second() {
    limited!(|queue| shared_rate(queue, "20/s"));
    assert_eq!(starving_round_trips::<Call>(SECOND / 20).await, []);
}

#[tokio::test(start_paused = true)]
async fn a_distant_worker_gets_its_part_if_its_jobs_also_have_a_rate() {
    limited!(|queue| shared_rate(queue, "1/s"), rate = "100/s");
    assert_eq!(starving_round_trips::<Call>(SECOND).await, []);
}

#[tokio::test(start_paused = true)]
async fn a_backlog_of_one_key_runs_at_its_rate_and_leaves_the_queue_rate_to_others() {
    limited!(|queue| shared_rate(queue, "5/s"), rate = "10/m", rate_by = customer);
    let (backend, starts) = (MemoryBackend::new(), Starts::default());
    enqueue(&backend, Call { customer: 1 }, 300).await;
    enqueue(&backend, Call { customer: 2 }, 1).await;
    let worker = start::<Call>(&backend, &starts).await;
    sleep(SECOND * 3).await;
    assert_eq!(starts.count(), 11);
    sleep(SECOND * 60 * 30).await;
    assert_eq!((starts.count(), starts.peak(SECOND * 60)), (301, 11));
    assert!(worker.stats().deferred < 300 * 12, "{}", worker.stats().deferred);
}

#[tokio::test(start_paused = true)]
async fn a_limited_queue_keeps_its_order_and_leaves_its_slot_to_other_queues() {
    queue_set!(Set { Slow: |queue| shared_rate(queue, "50/s"), Free });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Slow, name = "slow")]
    struct Slow(u8);
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Set::Free, name = "free")]
    struct Free;
    let (backend, starts) = (MemoryBackend::new(), Starts::default());
    for number in 0..60 {
        enqueue(&backend, Slow(number), 1).await;
    }
    enqueue(&backend, Free, 100).await;
    let builder = Worker::<Set>::builder(Arc::new(backend.clone())).concurrency(3);
    let builder = builder.handler(Starts::default().handler::<Slow>()).handler(starts.handler::<Free>());
    let worker = Running::start(builder).await;
    sleep(SECOND / 100).await;
    assert_eq!(starts.count(), 100);
    worker.until_ended(160).await;
    assert!(backend.succeeded(Set::Slow).iter().map(|job| job.decode::<Slow>().unwrap().0).eq(0..60));
}

#[tokio::test(start_paused = true)]
async fn a_queue_with_shards_shares_its_rate() {
    limited!(
        |queue| shared_rate(queue, "5/s").kind(queuey::queue_settings::QueueKind::Quorum).shards(2),
        key = customer
    );
    let (backend, starts) = (MemoryBackend::new(), Starts::default());
    for customer in 0..4 {
        enqueue(&backend, Call { customer }, 5).await;
    }
    let _workers = [start::<Call>(&backend, &starts).await, start::<Call>(&backend, &starts).await];
    sleep(SECOND * 10).await;
    assert_eq!((starts.count(), starts.peak(SECOND)), (20, 5));
}

#[tokio::test(start_paused = true)]
async fn cancelled_jobs_use_no_permits() {
    limited!(|queue| shared_rate(queue, "1/s"));
    let (backend, starts) = (Arc::new(MemoryBackend::new()), Starts::default());
    let builder = Worker::<Set>::builder(backend.clone()).control(true);
    let worker = builder.handler(starts.handler::<Call>()).build().await.unwrap();
    let producer = Producer::<Set>::new(backend.clone()).await.unwrap();
    for _ in 0..10 {
        producer.cancel(producer.enqueue(&Call::default()).await.unwrap()).await.unwrap();
    }
    enqueue(&backend, Call::default(), 30).await;
    let _worker = Running::start_built(worker);
    sleep(SECOND * 20).await;
    assert_eq!((starts.count(), backend.succeeded(Set::Work).len(), starts.peak(SECOND)), (20, 20, 1));
}

#[tokio::test]
async fn a_job_rate_on_shards_and_a_shared_rate_of_batches_are_refused() {
    {
        limited!(
            |queue| queue.kind(queuey::queue_settings::QueueKind::Quorum).shards(2),
            rate = "1/s",
            key = customer
        );
        let builder = Worker::<Set>::builder(Arc::new(MemoryBackend::new()));
        let error = builder.handler(Starts::default().handler::<Call>()).build().await.unwrap_err();
        assert!(error.to_string().contains("would block their shard"), "{error}");
    }
    limited!(|queue| shared_rate(queue, "1/s"));
    #[handler(batch = 5, within = "1s")]
    async fn calls(_jobs: queuey::JobBatch<Call>) -> JobResult {
        Ok(())
    }
    let error =
        Worker::<Set>::builder(Arc::new(MemoryBackend::new())).discover_handlers().build().await.unwrap_err();
    assert!(error.to_string().contains("has a batch handler"), "{error}");
}

#[tokio::test(start_paused = true)]
#[ignore = "long: scripts/test --all"]
async fn a_changing_fleet_keeps_to_5000_per_second() {
    limited!(|queue| shared_rate(queue, "5000/s").prefetch(50));
    check_changing_fleet::<Call>(5_000, 96).await;
}
