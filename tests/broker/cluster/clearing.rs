//! No tool takes a queue without a leader for empty.

use std::{
    process::Command,
    sync::Mutex,
    time::{Duration, Instant},
};

use queuey::{
    RabbitMqBackend, RabbitMqOptions,
    ops::{Management, QueueAccess, QueueError},
    prelude::*,
};
use queuey_broker_tests::{ClosedPort, Cluster, Running, broker_version, eventually, is_long, until};
use queuey_core::operate::Operate;
use tokio::{sync::watch, time::sleep};

#[derive(Clone, Copy, Queues)]
#[queues(prefix = "clearing")]
enum Shop {
    #[queue(prefetch = 20)]
    Mails,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "mail")]
struct Mail;

/// Takes the only slot until the test opens the gate.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "blocker")]
struct Blocker;

/// Becomes due after the jobs with a short delay.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "marker")]
struct Marker(Duration);

const QUEUE: &str = "clearing.mails";

async fn connect(cluster: &Cluster) -> Arc<RabbitMqBackend> {
    let [first, others @ ..] = cluster.members() else { panic!("three members") };
    let options = RabbitMqOptions::default().with_addresses(others.iter().map(|node| node.url().to_owned()));
    Arc::new(RabbitMqBackend::with_options(first.url(), options).await.unwrap())
}

/// Counts the ready messages of the queue and its delay levels.
async fn count_messages(backend: &RabbitMqBackend) -> u64 {
    let mut messages = 0;
    for queue in backend.companions(QUEUE).iter().map(String::as_str).chain([QUEUE]) {
        if queue == QUEUE || queue.contains(".delay.") {
            messages += backend.level(queue).await.map_or(0, |level| level.ready);
        }
    }
    messages
}

#[tokio::test(flavor = "multi_thread")]
async fn no_job_runs_after_a_complete_clear_whose_leader_was_killed() {
    let cluster = Cluster::start().await;
    let version = broker_version(cluster.members()[0].url());
    let backend = connect(&cluster).await;
    let producer = Producer::<Shop>::new(backend.clone()).await.unwrap();
    let marked = watch::Sender::new(Duration::ZERO);
    let starts = Arc::new(Mutex::new(Vec::new()));
    let gate = watch::Sender::new(true);
    let builder = Worker::<Shop>::builder(connect(&cluster).await)
        .control(true)
        .concurrency(1)
        .handler(FnHandler::<Marker, _>::with(
            marked.clone(),
            async |marked: watch::Sender<Duration>, job: Marker, _| {
                marked.send_replace(job.0);
                Ok(())
            },
        ))
        .handler(FnHandler::<Mail, _>::with(
            starts.clone(),
            async |starts: Arc<Mutex<Vec<Instant>>>, _, _| {
                starts.lock().unwrap().push(Instant::now());
                Ok(())
            },
        ))
        .handler(FnHandler::<Blocker, _>::with(
            gate.subscribe(),
            async |mut gate: watch::Receiver<bool>, _, _| {
                gate.wait_for(|is_open| *is_open).await.map(drop).map_err(Into::into)
            },
        ));
    let worker = Running::start(builder).await;
    let queue = producer.queue(Shop::Mails);
    let moments = if is_long() { 20 } else { 3 };
    // RabbitMQ 4.0 to 4.2 keeps delayed jobs out of reach without a policy, so no clear is complete before they are due.
    let longest_delay = if version < (4, 3) { 4 } else { 600 };
    for moment in (0..moments).map(|step| Duration::from_millis(150 + 2_400 * step / moments)) {
        gate.send_replace(false);
        eventually("the broker takes a job", async || producer.enqueue(&Blocker).await.is_ok()).await;
        until("the slot is taken", || worker.stats().in_flight == 1).await;
        let leader = cluster.leader_of(QUEUE).await;
        producer.try_enqueue_many(&Vec::from_iter((0..200).map(|_| Mail))).await.unwrap();
        for seconds in [1, 2, 3, longest_delay] {
            producer.enqueue_after(&Mail, Duration::from_secs(seconds)).await.unwrap();
        }
        let killing = async {
            sleep(moment).await;
            leader.kill9().await;
        };
        let (result, ()) = tokio::join!(queue.clear(), killing);
        println!("killed after {moment:?}: {result:?}");
        let mut is_complete = result.is_ok_and(|report| report.is_complete());
        let mut cleared_at = Instant::now();
        leader.restart().await;
        let deadline = Instant::now() + Duration::from_mins(5);
        while !is_complete {
            let result = queue.clear().await;
            assert!(Instant::now() < deadline, "no clear is complete: {result:?}");
            // These versions keep the jobs of a cancelled consumer whose node was killed, until the leader changes.
            // RabbitMQ 3 may still list the former leader, so each node restarts.
            if version < (4, 3) && matches!(result, Err(QueueError::Refused { .. })) {
                for node in cluster.members() {
                    node.stop().await;
                    node.restart().await;
                }
            }
            is_complete = result.is_ok_and(|report| report.is_complete());
            cleared_at = Instant::now();
        }
        gate.send_replace(true);
        let marking = async || producer.enqueue_after(&Marker(moment), Duration::from_secs(4)).await.is_ok();
        eventually("the broker takes the marker", marking).await;
        until("the marker has run", || *marked.borrow() == moment).await;
        eventually("the broker is empty", async || count_messages(&backend).await == 0).await;
        let late = starts.lock().unwrap().iter().filter(|start| **start > cleared_at).count();
        assert_eq!(late, 0, "killed after {moment:?}");
    }
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_takes_a_queue_without_a_majority_for_empty() {
    let cluster = Cluster::start_with_management().await;
    let [leader, other, survivor] = cluster.members() else { panic!("three members") };
    let producer = Producer::<Shop>::new(queuey::connect(leader.url()).await.unwrap()).await.unwrap();
    producer.try_enqueue_many(&Vec::from_iter((0..200).map(|_| Mail))).await.unwrap();
    let watcher = Producer::<Shop>::new(queuey::connect(survivor.url()).await.unwrap()).await.unwrap();
    let api = Management::new(survivor.url(), Some(&survivor.management_url())).unwrap();
    let queue = watcher.queue(Shop::Mails).management(api);
    assert_eq!(queue.counts().await.unwrap().dead, Some(0), "an empty queue with a leader");
    tokio::join!(leader.kill9(), other.kill9());
    let run_with = |api: String, arguments: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_command-line"));
        command.args(arguments.split(' ')).args(["--url", survivor.url()]).env("QUEUEY_MGMT_URL", api);
        tokio::task::spawn_blocking(move || command.output().unwrap())
    };
    let counts = queue.counts().await;
    assert!(matches!(counts, Err(queuey::Error::Unavailable { .. })), "{counts:?}");
    for (arguments, code) in [("stats clearing.mails", 1), ("stats", 0)] {
        let output = run_with(survivor.management_url(), arguments).await.unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("no leader"), "{output:?}");
        assert!(!String::from_utf8_lossy(&output.stdout).contains("\t0"), "{output:?}");
    }
    let closed = ClosedPort::new();
    let run = |arguments| run_with(format!("http://{}", closed.address()), arguments);
    let clearing = run("queue clear clearing.mails --yes");
    let retiring = run("queue retire clearing.mails --blind --yes");
    for (running, code) in [(clearing, 4), (retiring, 1)] {
        let output = running.await.unwrap();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("leader"), "{output:?}");
    }
    tokio::join!(leader.restart(), other.restart());
    let backend = connect(&cluster).await;
    eventually("all jobs are left", async || count_messages(&backend).await == 200).await;
}
