//! Shared rates over simulated links. The checker sees only whether a rate is exceeded, not whether it is used.

use std::{sync::Arc, time::Duration};

use futures_util::StreamExt;
use queuey::{Backend, MemoryBackend, Next, prelude::*};
use queuey_core::permits::{Incoming, Outgoing};
use queuey_tests::{Hooked, Running, Starts, captured, queue_set, shared_rate};
use tokio::time::{Instant, sleep};

use crate::{
    checker::check,
    history::Event,
    link::{Link, Watched},
    memory,
    scenario::{Behavior, Burst, Fault, QueuePlan, Release, Scenario, Shape, Step, Tracking},
};

const SECOND: Duration = Duration::from_secs(1);

/// Declares `Set` with one queue, and its job `Call`.
macro_rules! limited {
    ($rate:literal) => {
        queue_set!(Set { Work: |queue| shared_rate(queue, $rate).prefetch(100) });
        #[derive(Default, Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "call")]
        struct Call {}
    };
}

fn builder<Q: QueueSet>(broker: &MemoryBackend, round_trip_ms: u64) -> WorkerBuilder<Q> {
    let link = Link::new(broker.clone(), 0, Watched::new(0), Duration::from_millis(round_trip_ms));
    Worker::<Q>::builder(Arc::new(Hooked(link)))
}

async fn fill<J: Job + Default>(jobs: usize) -> MemoryBackend {
    let broker = MemoryBackend::new();
    let producer = Producer::<J::Queue>::new(Arc::new(broker.clone())).await.unwrap();
    for _ in 0..jobs {
        producer.enqueue(&J::default()).await.unwrap();
    }
    broker
}

/// Returns the percentage of `limit` that the workers use in ten seconds, after a time to settle.
async fn percent_used(starts: &Starts, limit: usize) -> usize {
    sleep(SECOND * 10).await;
    let before = starts.count();
    sleep(SECOND * 10).await;
    assert!(starts.peak(SECOND) <= limit, "{}", starts.peak(SECOND));
    (starts.count() - before) * 10 / limit
}

async fn check_fleets<J: Job + Default>(limit: usize) {
    let mut low = Vec::new();
    for round_trips in [&[0][..], &[100], &[300], &[100; 3], &[300; 3], &[300, 0, 100]] {
        for has_control in [false, true] {
            let (broker, starts, mut workers) =
                (fill::<J>(limit * 30 + 400).await, Starts::default(), Vec::new());
            for &ms in round_trips {
                let builder = builder::<J::Queue>(&broker, ms).control(has_control);
                workers.push(Running::start(builder.handler(starts.handler::<J>())).await);
            }
            let percent = percent_used(&starts, limit).await;
            println!("{limit}/s, round trips {round_trips:?}, control {has_control}: {percent} %");
            low.extend((percent < 90).then_some((round_trips, has_control, percent)));
            futures_util::future::join_all(workers.into_iter().map(Running::cut_off)).await;
        }
    }
    assert!(low.is_empty(), "{low:?}");
}

#[tokio::test(start_paused = true)]
async fn far_workers_use_a_rate_of_10_per_second() {
    limited!("10/s");
    check_fleets::<Call>(10).await;
}

#[tokio::test(start_paused = true)]
async fn far_workers_use_a_rate_of_100_per_second() {
    limited!("100/s");
    check_fleets::<Call>(100).await;
}

#[tokio::test(start_paused = true)]
async fn a_busy_far_worker_leaves_the_rest_of_its_share_to_the_others() {
    limited!("100/s");
    let (broker, starts) = (fill::<Call>(3_000).await, Starts::default());
    let slow = FnHandler::<Call, _>::new(async |_, _| {
        sleep(SECOND / 4).await;
        Ok(())
    });
    let _busy = Running::start(builder::<Set>(&broker, 300).concurrency(1).handler(slow)).await;
    let _free = Running::start(builder::<Set>(&broker, 300).handler(starts.handler::<Call>())).await;
    let percent = percent_used(&starts, 100).await;
    assert!(percent >= 85, "{percent}");
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_too_far_away_resigns() {
    limited!("10/s");
    let (broker, starts) = (fill::<Call>(500).await, Starts::default());
    let _far = Running::start(builder::<Set>(&broker, 1_200).handler(starts.handler::<Call>())).await;
    sleep(SECOND * 5).await;
    let _near = Running::start(builder::<Set>(&broker, 0).handler(starts.handler::<Call>())).await;
    let percent = percent_used(&starts, 10).await;
    assert!(percent >= 50, "{percent}");
}

#[tokio::test(start_paused = true)]
async fn no_leader_resigns_because_the_broker_is_slow() {
    limited!("3/s");
    let (broker, starts, (log, _guard)) = (fill::<Call>(500).await, Starts::default(), captured());
    let links = [0, 1].map(|worker| Link::new(broker.clone(), worker, Watched::new(0), SECOND / 10));
    let start = |link: &Link| {
        Running::start(
            Worker::<Set>::builder(Arc::new(Hooked(link.clone()))).handler(starts.handler::<Call>()),
        )
    };
    let _workers = futures_util::future::join_all(links.iter().map(start)).await;
    for _ in 0..100 {
        sleep(SECOND * 4 / 5).await;
        futures_util::future::join_all(links.iter().map(|link| link.suffer(Fault::Freeze { ms: 700 }))).await;
    }
    assert!(starts.count() > 100, "{}", starts.count());
    assert_eq!(log.lines_with(&["takes over as the leader"]), 0);
}

#[tokio::test(start_paused = true)]
async fn an_idle_worker_asks_its_leader_once_a_minute() {
    limited!("3/s");
    let broker = fill::<Call>(0).await;
    let (permits, config) = (broker.permit_transport(), Set::Work.config());
    permits.prepare_permits(std::slice::from_ref(&config)).await.unwrap();
    let (leader, mut requests) = permits.join_permits(&config).await.unwrap();
    let _worker =
        Running::start(builder::<Set>(&broker, 0).handler(Starts::default().handler::<Call>())).await;
    let mut times = Vec::new();
    while let Some(Incoming::Delivery { tag, reply_to, .. }) =
        requests.next().await.filter(|_| times.len() < 11)
    {
        times.push(Instant::now());
        leader.write(Outgoing::Reply(reply_to, Vec::new())).await.unwrap();
        leader.write(Outgoing::Ack(tag)).await.unwrap();
    }
    assert_eq!((times[10] - times[9]).as_secs() / 10, 6);
}

/// Returns the percentage of `limit` in use while the handlers of every third second are called 200 ms late.
async fn percent_with_late_calls<J: Job + Default>(limit: usize, round_trips: &[u64]) -> usize {
    let (broker, starts, began) = (fill::<J>(limit * 30).await, Starts::default(), Instant::now());
    let delay = move |ctx: JobContext, next: Next| async move {
        if began.elapsed().as_secs().is_multiple_of(3) {
            sleep(SECOND / 5).await;
        }
        next.run(ctx).await
    };
    let mut workers = Vec::new();
    for &ms in round_trips {
        let builder = builder::<J::Queue>(&broker, ms).layer(delay);
        workers.push(Running::start(builder.handler(starts.handler::<J>())).await);
    }
    percent_used(&starts, limit).await
}

#[tokio::test(start_paused = true)]
async fn late_handler_calls_keep_the_rate_of_single_permits() {
    limited!("20/s");
    let percent = percent_with_late_calls::<Call>(20, &[0, 0]).await;
    assert!(percent >= 80, "{percent}");
}

#[tokio::test(start_paused = true)]
async fn late_handler_calls_keep_the_rate_of_shares() {
    limited!("20/s");
    let percent = percent_with_late_calls::<Call>(20, &[100, 300]).await;
    assert!(percent >= 80, "{percent}");
}

#[tokio::test(start_paused = true)]
async fn late_handler_calls_keep_the_rate_of_a_job_type() {
    queue_set!(Set { Work });
    #[derive(Default, Serialize, Deserialize, Job)]
    #[job(queue = Set::Work, name = "call", rate = "5/s")]
    struct Call {}
    let percent = percent_with_late_calls::<Call>(5, &[0]).await;
    assert!(percent >= 50, "{percent}");
}

#[tokio::test(start_paused = true)]
async fn jobs_that_hang_in_a_layer_free_their_permits() {
    limited!("2/s");
    for round_trip_ms in [0, 100] {
        let (broker, starts, began) = (fill::<Call>(100).await, Starts::default(), Instant::now());
        let hang = move |ctx: JobContext, next: Next| async move {
            if (4..7).contains(&began.elapsed().as_secs()) {
                std::future::pending::<()>().await;
            }
            next.run(ctx).await
        };
        let builder = builder::<Set>(&broker, round_trip_ms).layer(hang);
        let _worker = Running::start(builder.handler(starts.handler::<Call>())).await;
        let percent = percent_used(&starts, 2).await;
        assert!(percent >= 90, "{round_trip_ms} ms: {percent}");
    }
}

#[test]
fn an_isolated_job_takes_its_permit_after_it_has_waited_for_the_broker() {
    let burst = |jobs, gap_ms| {
        let (behavior, shape) = (Behavior::Succeed, Shape::Plain);
        Step::Enqueue(Burst {
            jobs,
            gap_ms,
            keys: 1,
            run_ms: 0,
            behavior,
            every: 15,
            shape,
            tracking: Tracking::Off,
        })
    };
    let release = Release { prefetch: 16, rate: Some(5), ..Release::default() };
    let queue = QueuePlan { is_quorum: true, shares_rate: true, ..QueuePlan::default() };
    let scenario = Scenario {
        seed: 4601,
        queue: QueuePlan { attempts: 2, retry_ms: 100, redelivery_limit: 4, ..queue },
        release,
        workers: vec![100],
        steps: vec![
            (0, burst(20, 200)),
            (338, Step::Join { round_trip: 0 }),
            (73, burst(15, 0)),
            (335, Step::Fault { worker: 1, fault: Fault::Kill }),
            (55, Step::Deploy { release, ms: 10_000 }),
            (11, Step::PauseOne { worker: 3, ms: 300 }),
            (44, Step::Alarm { ms: 15_000 }),
        ],
        outbox: None,
    };
    let violations = check(&scenario, &memory::run(&scenario.clone().into()).history);
    assert_eq!(Vec::from_iter(violations.iter().map(|found| found.rule)), []);
}

#[test]
fn an_automatic_prefetch_grows_for_a_backlog_of_expired_jobs() {
    let (behavior, shape) = (Behavior::Succeed, Shape::Plain);
    let burst = Burst {
        jobs: 200,
        gap_ms: 0,
        keys: 1,
        run_ms: 0,
        behavior,
        every: 1,
        shape,
        tracking: Tracking::Off,
    };
    let scenario = Scenario {
        seed: 0,
        queue: QueuePlan { attempts: 1, redelivery_limit: 4, expires_ms: Some(100), ..QueuePlan::default() },
        release: Release { prefetch: 1, is_auto: true, ..Release::default() },
        workers: vec![300],
        steps: vec![(0, Step::Enqueue(burst))],
        outbox: None,
    };
    let is_expiry = |event: &Event| matches!(event, Event::Settled { outcome: "expired", .. });
    let expiries = Vec::from_iter(
        memory::run(&scenario.into()).history.events.into_iter().filter(|(_, event)| is_expiry(event)),
    );
    // One job in each round trip would take a minute.
    assert!(expiries.len() == 200 && expiries[199].0 < 15_000, "{:?}", expiries.last());
}
