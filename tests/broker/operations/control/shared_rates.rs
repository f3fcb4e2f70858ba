//! Shared rates on RabbitMQ, with workers that come, go, crash and freeze.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use queuey::{Backend, Envelope, prelude::*};
use queuey_broker_tests::{
    Admin, Direction, Proxy, Running, clean_up, queue_set, rabbit_world, shared_broker, until,
};
use queuey_tests::{Starts, World, is_long, shared_rate, simple_queue};

const SECOND: Duration = Duration::from_secs(1);

/// Declares `Set` with one queue, and its job `Call`.
macro_rules! limited {
    ($rate:literal, $prefetch:literal) => {
        queue_set!(Set { Work: |queue| shared_rate(queue, $rate).prefetch($prefetch) });
        #[derive(Default, Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "call")]
        struct Call {}
    };
}

/// A worker with its own connections, which pass through a proxy.
struct Member(Running, Proxy);

impl Member {
    async fn start<J: Job>(url: &str, starts: &Starts) -> Self {
        let proxy = Proxy::start(url).await;
        let backend = queuey::connect(proxy.url()).await.unwrap();
        Member(
            Running::start(Worker::<J::Queue>::builder(backend).handler(starts.handler::<J>())).await,
            proxy,
        )
    }

    async fn kill(self) {
        self.1.close_new();
        self.1.cut();
        self.0.cut_off().await;
    }

    async fn stop(self) {
        self.0.stop().await;
    }
}

async fn fill<J: Job + Default>(url: &str, jobs: usize) -> World {
    let world = rabbit_world(url).await;
    world.backend.declare(&[J::QUEUE.config()]).await.unwrap();
    for _ in 0..jobs.div_ceil(500) {
        let jobs: Vec<_> = (0..500).map(|_| Envelope::new(&J::default()).unwrap()).collect();
        assert!(Backend::publish_many(&*world.backend, &jobs).await.iter().all(Result::is_ok));
    }
    world
}

/// Goes from one worker to eight and back, and kills the leader once. Prints the share of the limit in use.
async fn check_changing_fleet<J: Job + Default>(limit: usize) {
    let url = shared_broker();
    let seconds = if is_long() { 16 } else { 4 };
    let world = fill::<J>(&url, limit * (seconds as usize + 15)).await;
    let (starts, mut members, began) = (Starts::default(), VecDeque::new(), Instant::now());
    for step in 0..16 {
        match step {
            0..8 => members.push_back(Member::start::<J>(&url, &starts).await),
            10 => members.pop_front().unwrap().kill().await,
            8 | 11 | 13 => members.pop_back().unwrap().kill().await,
            9 | 12 | 14 => members.pop_back().unwrap().stop().await,
            _ => {}
        }
        tokio::time::sleep_until((began + SECOND * seconds * (step + 1) / 16).into()).await;
    }
    let count = starts.count();
    let share = 100.0 * count as f64 / limit as f64 / began.elapsed().as_secs_f64();
    until("the last worker continues", || starts.count() > count).await;
    members.pop_back().unwrap().stop().await;
    clean_up(&world, &url).await;
    let peak = starts.peak(SECOND);
    println!("{limit}/s: {share:.1} % used, peak {peak}, longest gap {:?}", starts.longest_gap());
    assert!(peak <= limit + limit / 10, "{peak}");
}

#[tokio::test]
async fn a_changing_fleet_keeps_to_1_per_second() {
    limited!("1/s", 16);
    check_changing_fleet::<Call>(1).await;
}

#[tokio::test]
async fn a_changing_fleet_keeps_to_100_per_second() {
    limited!("100/s", 16);
    check_changing_fleet::<Call>(100).await;
}

#[tokio::test]
async fn jobs_continue_after_a_frozen_leader_and_a_deleted_permit_queue() {
    limited!("20/s", 4);
    let url = shared_broker();
    // These jobs outlast the time limit of a step.
    let (world, starts) = (fill::<Call>(&url, 4_000).await, Starts::default());
    let ten_more = async |member: &Member| member.0.until_ended(member.0.ended() + 10).await;
    let leader = Member::start::<Call>(&url, &starts).await;
    ten_more(&leader).await;
    let other = Member::start::<Call>(&url, &starts).await;
    leader.1.stall();
    ten_more(&other).await;
    println!("frozen leader: gap {:?}", starts.longest_gap());
    leader.1.resume();
    ten_more(&leader).await;
    let admin = Admin::new(&url);
    for _ in 0..2 {
        admin.delete(&format!("{}.rate-permits", Set::Work.name())).await;
        ten_more(&other).await;
    }
    assert!(starts.peak(SECOND) <= 22, "{}", starts.peak(SECOND));
    tokio::join!(leader.stop(), other.stop());
    clean_up(&world, &url).await;
}

/// Prints the share of the limit in use, for each round trip, without and with the cancel log.
async fn check_slow_links<J: Job + Default>(limit: usize) {
    let url = shared_broker();
    for (round_trip_ms, has_control) in [0, 100, 300].into_iter().flat_map(|ms| [(ms, false), (ms, true)]) {
        let (world, starts, proxy) =
            (fill::<J>(&url, limit * 20).await, Starts::default(), Proxy::start(&url).await);
        let builder = Worker::<J::Queue>::builder(queuey::connect(proxy.url()).await.unwrap());
        let worker = Running::start(builder.control(has_control).handler(starts.handler::<J>())).await;
        worker.until_ended(1).await;
        for direction in [Direction::ToBroker, Direction::ToClient] {
            proxy.set_latency(direction, Duration::from_millis(round_trip_ms / 2));
        }
        tokio::time::sleep(SECOND * 5).await;
        let (before, began) = (starts.count(), Instant::now());
        tokio::time::sleep(SECOND * 8).await;
        let share = 100.0 * (starts.count() - before) as f64 / limit as f64 / began.elapsed().as_secs_f64();
        worker.stop().await;
        clean_up(&world, &url).await;
        let peak = starts.peak(SECOND);
        println!("{limit}/s, {round_trip_ms} ms, control {has_control}: {share:.1} % used, peak {peak}");
        assert!(share > 0.0 && peak <= limit + limit / 10, "{peak}");
    }
    crate::control::fixtures::Place::broker(&url).clear::<J::Queue>().await;
}

#[tokio::test]
async fn limited_queues_share_one_connection_whatever_the_kind_of_their_permit_queues() {
    let url = shared_broker();
    let (admin, proxy) = (Admin::new(&url), Proxy::start(&url).await);
    let name = |number| queuey_broker_tests::unique("rates", &format!("queue-{number}"));
    let queues = Vec::from_iter((0..20).map(|number| shared_rate(simple_queue(name(number)), "1/s")));
    let replicated = RabbitMqBackend::with_options(&url, RabbitMqOptions::default().replicated_permits(true));
    replicated.await.unwrap().permit_transport().prepare_permits(&queues[..1]).await.unwrap();
    let backend = RabbitMqBackend::connect(proxy.url()).await.unwrap();
    let joins = queues.iter().map(|queue| backend.permit_transport().join_permits(queue));
    let subscriptions = futures_util::future::try_join_all(joins).await.unwrap();
    assert_eq!(proxy.open(), 2);
    drop(subscriptions);
    until("the connection is closed", || proxy.open() == 1).await;
    for queue in &queues {
        admin.delete(&format!("{}.rate-permits", queue.name)).await;
    }
}

mod alone {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "long: scripts/test --all"]
    async fn a_changing_fleet_keeps_to_5000_per_second() {
        limited!("5000/s", 500);
        check_changing_fleet::<Call>(5_000).await;
    }

    #[tokio::test]
    #[ignore = "long: scripts/test --all"]
    async fn a_slow_link_keeps_to_10_per_second() {
        limited!("10/s", 100);
        check_slow_links::<Call>(10).await;
    }

    #[tokio::test]
    #[ignore = "long: scripts/test --all"]
    async fn a_slow_link_keeps_to_100_per_second() {
        limited!("100/s", 100);
        check_slow_links::<Call>(100).await;
    }
}
