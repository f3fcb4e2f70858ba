//! Tests of the commands `queuey queue`, `workers`, `worker` and `stats`.

use std::process::{Command, Stdio};

use queuey::{QueueSet, queue_settings::QueueKind};
use queuey_broker_tests::{Admin, ClosedPort, Direction, Proxy, eventually};
use serde_json::Value;
use tokio::task::spawn_blocking;

use crate::control::fixtures::*;

queue_set!(Set { Work: |queue| queue.prefetch(2), Other });

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Work, name = "task")]
struct Task;

/// Runs `queuey --json`. Returns the exit code, the parsed lines of stdout, and stderr.
pub(crate) async fn run(url: &str, arguments: &[&str]) -> (i32, Vec<Value>, String) {
    let mut program = super::program(url, arguments);
    program.arg("--json");
    let output = spawn_blocking(move || program.output().unwrap()).await.unwrap();
    let data = String::from_utf8(output.stdout).unwrap();
    let objects: Vec<Value> = data.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(objects.iter().all(|object| object["v"] == 1), "{data}");
    (output.status.code().unwrap(), objects, String::from_utf8(output.stderr).unwrap())
}

/// Repeats `command` until its result is complete, because a command omits a worker that replies late.
/// Returns an incomplete result after a minute.
pub(crate) async fn repeat_until(
    command: impl AsyncFn() -> (i32, Vec<Value>, String),
    is_complete: impl Fn(i32, &[Value]) -> bool,
) -> (i32, Vec<Value>, String) {
    let begun = Instant::now();
    loop {
        let (code, objects, talk) = command().await;
        if is_complete(code, &objects) || begun.elapsed() > Duration::from_secs(60) {
            return (code, objects, talk);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_with_prefetched_jobs_is_not_reported_as_empty() {
    let url = shared_broker();
    queue_set!(Busy { Work, Other });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Busy::Work, name = "blocks")]
    struct Blocks;
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Busy::Other, name = "waits")]
    struct Waits;
    let place = Place::broker(&url);
    let builder = Worker::<Busy>::builder(place.backend().await).control(true).concurrency(1);
    let builder = builder.handler(FnHandler::<Waits, _>::new(async |_, _| Ok(())));
    let worker = Running::start(builder.handler(FnHandler::<Blocks, _>::new(async |_, run: JobContext| {
        run.cancelled().await;
        Ok(())
    })))
    .await;
    let producer = Producer::<Busy>::new(place.backend().await).await.unwrap();
    producer.enqueue(&Blocks).await.unwrap();
    until("it is busy", || worker.stats().in_flight == 1).await;
    producer.enqueue(&Waits).await.unwrap();
    let admin = Admin::new(&url);
    eventually("the worker has the other one", async || admin.ready(Busy::Other.name()).await == 0).await;
    let closed = ClosedPort::new();
    let nowhere = ["--mgmt-url", &format!("http://{}", closed.address())];
    let wait = ["queue", "wait", Busy::Other.name(), "--empty", "--timeout", "2s", nowhere[0], nowhere[1]];
    let (code, told, talk) = run(&url, &wait).await;
    assert_eq!((code, &told[0]["in_hand"]), (3, &Value::Null), "{talk}");
    worker.stop().await;
    place.clear::<Busy>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_pauses_a_queue_lists_its_workers_and_drains_them() {
    let url = shared_broker();
    let (place, log, queue) = (Place::broker(&url), log_of::<Set>(), Set::Work.name());
    let mut workers = Vec::new();
    for _ in 0..3 {
        let handler = FnHandler::<Task, _>::new(async |_, ctx: JobContext| {
            ctx.cancelled().await;
            Ok(())
        });
        let builder = Worker::<Set>::builder(place.backend().await).control(true).handler(handler);
        workers.push(Running::start(builder).await);
    }
    let producer = Producer::<Set>::new(place.backend().await).await.unwrap();
    for _ in 0..2 {
        producer.enqueue(&Task).await.unwrap();
    }
    let running = || workers.iter().map(|worker| worker.stats().in_flight).sum::<u64>();
    until("both run", || running() == 2).await;
    until("all consume", || workers.iter().all(|worker| worker.handle.health().ready)).await;
    let has_all_workers = |_: i32, rows: &[Value]| rows.first().is_none_or(|row| row["workers"] == 3);

    for (arguments, code) in [
        (vec!["queue", "pause", queue], 5),
        (vec!["queue", "pause"], 2),
        (vec!["queue", "pause", queue, "--for", "soon", "--yes"], 2),
        (vec!["queue", "pause", "nowhere", "--yes"], 1),
        (vec!["queue", "resume", queue], 5),
        (vec!["queue", "wait", queue], 2),
        (vec!["worker", "drain", "nobody"], 5),
        (vec!["worker", "drain", "nobody", "--yes", "--log", &log], 1),
    ] {
        let (ended, _, talk) = run(&url, &arguments).await;
        assert_eq!(ended, code, "{arguments:?}: {talk}");
    }
    let (code, told, talk) = run(&url, &["queue", "pause", queue, "--dry-run"]).await;
    assert_eq!((code, &told[0]["queues"][0]), (0, &queue.into()), "{talk}");
    assert!(workers.iter().all(|worker| worker.handle.paused().is_empty()));

    let begun = Instant::now();
    let pause = ["queue", "pause", queue, "--for", "10m", "--why", "a test", "--yes"];
    let (code, told, talk) = repeat_until(async || run(&url, &pause).await, has_all_workers).await;
    eprintln!("told after {:?}", begun.elapsed());
    assert_eq!(code, 0, "{talk}");
    assert_eq!(
        (&told[0]["done"], &told[0]["workers"], &told[0]["running"]),
        (&3.into(), &3.into(), &2.into())
    );
    assert!(workers.iter().all(|worker| worker.handle.paused()[queue].why == "a test"));

    let list = async || run(&url, &["workers", "--log", &log]).await;
    let (code, listed, talk) = repeat_until(list, |_, rows| rows.len() >= 3).await;
    assert_eq!((code, listed.len()), (0, 3), "{talk}");
    assert!(listed.iter().all(|worker| worker["pid"] == std::process::id() && worker["slots"] == 18));
    for worker in &listed {
        let queues = worker["queues"].as_array().unwrap();
        let paused = queues.iter().find(|one| one["name"] == queue).unwrap();
        assert_eq!((&paused["paused"], &paused["paused_why"]), (&true.into(), &"a test".into()));
        assert!(paused["paused_by"].as_str().is_some_and(|by| !by.is_empty()), "{paused}");
    }
    let (code, stats, talk) =
        repeat_until(async || run(&url, &["stats", queue]).await, has_all_workers).await;
    assert_eq!((code, &stats[0]["running"], &stats[0]["paused"]), (0, &2.into(), &3.into()), "{talk}");
    assert_eq!((&stats[0]["consumers"], &stats[0]["ready"]), (&0.into(), &0.into()));
    assert!(stats[0]["latency_ms"].is_u64() && stats[0]["in_per_s"].is_null(), "{stats:?}");
    // The figures of a worker without control messages are reported as unknown instead of zero.
    queue_set!(Deaf { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Deaf::Work, name = "unheard")]
    struct Unheard;
    let unheard = FnHandler::<Unheard, _>::new(async |_, _| Ok(()));
    let deaf = Running::start(Worker::<Deaf>::builder(place.backend().await).handler(unheard)).await;
    until("it consumes", || deaf.handle.health().ready).await;
    let (code, stats, talk) = run(&url, &["stats", Deaf::Work.name(), "--log", &log]).await;
    assert!(code == 0 && stats[0]["running"].is_null() && stats[0]["workers"].is_null(), "{stats:?} {talk}");
    // The number of its unacknowledged jobs is also unknown.
    let closed = ClosedPort::new();
    let nowhere = format!("http://{}", closed.address());
    let wait = ["queue", "wait", Deaf::Work.name(), "--empty", "--mgmt-url", &nowhere];
    let (code, _, talk) = run(&url, &wait).await;
    assert!(code == 6 && talk.contains("no job is ready"), "{talk}");
    deaf.stop().await;
    place.clear::<Deaf>().await;
    let (code, left, talk) = run(&url, &["queue", "wait", queue, "--empty", "--timeout", "1s"]).await;
    assert_eq!((code, &left[0]["empty"]), (3, &false.into()), "{talk}");

    for worker in listed {
        let drain = ["worker", "drain", worker["id"].as_str().unwrap(), "--log", &log, "--yes"];
        // Exit code 1 means that the worker was not found.
        let (code, _, talk) = repeat_until(async || run(&url, &drain).await, |code, _| code != 1).await;
        assert_eq!(code, 0, "{talk}");
    }
    until("all have shut down", || workers.iter().all(|worker| worker.handle.is_shutdown())).await;
    for worker in workers {
        worker.stop().await;
    }
    let (code, left, talk) = run(&url, &["queue", "wait", queue, "--empty"]).await;
    assert_eq!((code, &left[0]["empty"]), (0, &true.into()), "{talk}");
    let (code, told, talk) = run(&url, &["queue", "resume", "--all", "--log", &log, "--yes"]).await;
    assert_eq!((code, &told[0]["queues"][0], &told[0]["workers"]), (0, &queue.into(), &0.into()), "{talk}");
    place.clear::<Set>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_pause_command_reports_that_the_pause_is_in_effect() {
    queue_set!(Mixed { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Mixed::Work, name = "mixed")]
    struct Quiet;
    let url = shared_broker();
    let place = Place::broker(&url);
    let mut workers = Vec::new();
    // The worker without control messages keeps the command waiting.
    for hears in [true, false] {
        let handler = FnHandler::<Quiet, _>::new(async |_, _| Ok(()));
        let builder = Worker::<Mixed>::builder(place.backend().await).control(hears).handler(handler);
        workers.push(Running::start(builder).await);
    }
    until("both consume", || workers.iter().all(|worker| worker.handle.health().ready)).await;
    let (proxy, mut program) = (Proxy::start(&url).await, Command::new(env!("CARGO_BIN_EXE_command-line")));
    program.args(["queue", "pause", Mixed::Work.name(), "--yes"]).env("QUEUEY_URL", proxy.url());
    // The latency lets the signal arrive before the command has read its own change back.
    proxy.set_latency(Direction::ToClient, Duration::from_millis(20));
    let program = program.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    until("it joins the log", || proxy.frames().iter().any(|frame| frame.name == "basic.publish")).await;
    proxy.set_latency(Direction::ToClient, Duration::from_millis(300));
    until("it is paused", || !workers[0].handle.paused().is_empty()).await;
    Command::new("kill").args(["-INT", &program.id().to_string()]).status().unwrap();
    let output = spawn_blocking(move || program.wait_with_output().unwrap()).await.unwrap();
    let talk = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(4) && talk.contains("before the workers confirmed"), "{talk}");
    assert!(!workers[0].handle.paused().is_empty());
    for worker in workers {
        worker.stop().await;
    }
    place.clear::<Mixed>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pause_of_a_quorum_queue_succeeds_while_a_job_runs() {
    queue_set!(Quorum { Work: |queue| queue.kind(QueueKind::Quorum) });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Quorum::Work, name = "endless")]
    struct Endless;
    let url = shared_broker();
    let place = Place::broker(&url);
    let handler = FnHandler::<Endless, _>::new(async |_, ctx: JobContext| {
        ctx.cancelled().await;
        Ok(())
    });
    let builder = Worker::<Quorum>::builder(place.backend().await).control(true).handler(handler);
    let worker = Running::start(builder).await;
    Producer::<Quorum>::new(place.backend().await).await.unwrap().enqueue(&Endless).await.unwrap();
    until("the job runs", || worker.stats().in_flight == 1).await;

    // A quorum queue counts a cancelled consumer until its jobs are settled.
    let pause = async || run(&url, &["queue", "pause", Quorum::Work.name(), "--yes"]).await;
    let (code, told, talk) = repeat_until(pause, |code, _| code == 0).await;
    assert_eq!((code, &told[0]["workers"], &told[0]["running"]), (0, &1.into(), &1.into()), "{talk}");
    worker.stop().await;
    place.clear::<Quorum>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_ends_its_consumers_by_closing_their_channels() {
    queue_set!(Idle { Work });
    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Idle::Work, name = "absent")]
    struct Absent;
    let url = shared_broker();
    let (place, proxy) = (Place::broker(&url), Proxy::start(&url).await);
    let handler = FnHandler::<Absent, _>::new(async |_, _| Ok(()));
    let worker =
        Running::start(Worker::<Idle>::builder(place.backend().await).control(true).handler(handler)).await;

    run(proxy.url(), &["queue", "pause", Idle::Work.name(), "--yes"]).await;

    let sent = |method| {
        proxy
            .frames()
            .iter()
            .filter(|frame| (frame.direction, frame.name) == (Direction::ToBroker, method))
            .count()
    };
    assert!(sent("basic.consume") > 1);
    assert_eq!(sent("basic.cancel"), 0, "a cancel that meets a close would end the connection");
    worker.stop().await;
    place.clear::<Idle>().await;
}
