//! Tests of `queuey job`, of the answers of `queuey cancel`, and of workers that don't answer.

use queuey::{QueueSet, operate::Operable};
use queuey_broker_tests::{ClosedPort, Proxy, captured_at};
use queuey_core::control::{ControlState, Event, Member, Request, control_name};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::{
    command_line::{prompts::Terminal, queues_and_workers::repeat_until},
    control::fixtures::*,
};

/// Declares `Set`, its job `Task`, and `worker`, which starts a worker with one slot.
macro_rules! tasks {
    () => {
        queue_set!(Set { Work: |queue| queue.retry(RetryPolicy::fixed(2, Duration::ZERO)) });
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "task")]
        struct Task(Behavior);
        async fn worker(url: &str, has_control: bool) -> Running {
            let handler = FnHandler::<Task, _>::new(async |task: Task, ctx: JobContext| match task.0 {
                Behavior::Succeed => Ok(()),
                Behavior::Fail => Err(JobError::retryable_msg(format!("\u{1b}[2J error {}", ctx.attempt))),
                Behavior::Hang => std::future::pending().await,
            });
            let builder = Worker::<Set>::builder(queuey::connect(url).await.unwrap()).control(has_control);
            Running::start(builder.concurrency(1).shutdown_timeout(Duration::ZERO).handler(handler)).await
        }
    };
}

#[derive(Serialize, Deserialize)]
enum Behavior {
    Succeed,
    Fail,
    Hang,
}

/// Runs a command without the management API.
async fn run(url: &str, arguments: &[&str]) -> (i32, Vec<Value>, String) {
    let closed = ClosedPort::new();
    crate::command_line::queues_and_workers::run(
        url,
        &[arguments, &["--mgmt-url", &format!("http://{}", closed.address())]].concat(),
    )
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn job_and_cancel_tell_each_state_apart() {
    tasks!();
    let url = shared_broker();
    let (running, queue) = (worker(&url, true).await, Set::Work.name());
    let producer = Producer::<Set>::new(queuey::connect(&url).await.unwrap()).await.unwrap();
    let enqueue = async |behavior| {
        producer.enqueue_with(&Task(behavior), EnqueueOptions::now().tag("a")).await.unwrap().to_string()
    };
    let (succeeded, dead) = (enqueue(Behavior::Succeed).await, enqueue(Behavior::Fail).await);
    until("two jobs have finished", || running.stats().dead_total() == 1).await;
    let (hanging, waiting) = (enqueue(Behavior::Hang).await, enqueue(Behavior::Succeed).await);
    until("one job hangs", || running.stats().started == 4).await;
    let invented = Uuid::now_v7().to_string();

    let find = async |id: &str| {
        let search = async || run(&url, &["job", id, "--queue", queue]).await;
        repeat_until(search, |_, found| found.iter().all(|job| job["gaps"] == json!([]))).await
    };
    let (code, found, talk) = find(&format!("job_id={dead}")).await;
    assert_eq!((code, &found[0]["state"], &found[0]["gaps"]), (0, &json!("dead"), &json!([])), "{talk}");
    assert_eq!(found[0]["earlier_errors"][0]["message"], " [2J error 1");
    assert!(found[0]["error"].as_str().unwrap().ends_with("error 2"), "{found:?}");
    let (code, found, _) = find(&invented).await;
    assert!(
        code == 0 && found[0]["summary"].as_str().unwrap().contains("only be on the broker"),
        "{found:?}"
    );

    let cancel = async |last| {
        let (_, lines, talk) = run(
            &url,
            &["cancel", &succeeded, &hanging, &waiting, &invented, "--tag", "a", "--queue", queue, last],
        )
        .await;
        assert_eq!((&lines[4]["running"], &lines[4]["waiting"]), (&json!(1), &json!(1)), "{talk}");
        Value::from_iter(lines[..4].iter().map(|line| line["state"].clone()))
    };
    assert_eq!(cancel("--dry-run").await, json!(["succeeded", "running", "waiting", "unknown"]));
    assert_eq!(cancel("--yes").await, json!(["succeeded", "running", "cancelled", "cancelled"]));
    let (_, found, _) = find(&hanging).await;
    assert!(found[0]["summary"].as_str().unwrap().contains("was asked to stop"), "{found:?}");
    running.stop().await;
    Place::broker(&url).clear::<Set>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_worker_is_named_instead_of_blaming_the_broker() {
    tasks!();
    let url = shared_broker();
    let (proxy, queue) = (Proxy::start(&url).await, Set::Work.name());
    let frozen = worker(proxy.url(), true).await;
    let producer = Producer::<Set>::new(queuey::connect(&url).await.unwrap()).await.unwrap();
    let id = producer.enqueue(&Task(Behavior::Hang)).await.unwrap().to_string();
    until("the job runs", || frozen.stats().started == 1).await;
    proxy.stall();
    let silent = format!("1 worker of `{queue}` doesn't answer");
    let (backend, known) = (producer.backend().clone().operate().unwrap(), [Set::Work.config()]);
    let (job, stats) = (["job", &id, "--queue", queue], ["stats", queue]);
    let (job, stats, findings) = tokio::join!(
        run(&url, &job),
        run(&url, &stats),
        queuey_ops::examine_all(&*backend, None, &known, None)
    );
    assert!(job.0 == 4 && job.2.contains(&silent), "{job:?}");
    assert!(stats.1[0]["silent_workers"] == 1 && stats.2.contains(&silent), "{stats:?}");
    assert!(findings.iter().any(|finding| finding.detail.contains(&silent)), "{findings:?}");
    proxy.resume();
    frozen.stop().await;
    Place::broker(&url).clear::<Set>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_that_appears_after_the_reports_does_not_count_as_frozen() {
    tasks!();
    let (url, queue) = (shared_broker(), Set::Work.name());
    let first = worker(&url, true).await;
    until("the first worker is ready", || first.handle.health().ready).await;
    let backend = queuey::connect(&url).await.unwrap();
    let stats_beside_a_start = async || {
        let mut member =
            Member::join(&*backend, &control_name([queue]), ControlState::default()).await.unwrap();
        let starting = async {
            while !matches!(member.next().await.unwrap(), Event::Asked(Request::Report, _)) {}
            worker(&url, true).await
        };
        let arguments = ["stats", queue];
        let (stats, second) = tokio::join!(run(&url, &arguments), starting);
        second.stop().await;
        stats
    };
    let stats = repeat_until(stats_beside_a_start, |_, rows| rows[0]["silent_workers"] == 0).await;
    assert_eq!(stats.1[0]["silent_workers"], 0, "{stats:?}");
    first.stop().await;
    Place::broker(&url).clear::<Set>().await;
}

#[tokio::test]
async fn a_worker_that_runs_cancelled_jobs_is_reported_at_its_start_by_cancel_and_by_the_doctor() {
    tasks!();
    const WARNING: &str = "runs cancelled jobs";
    let (url, queue) = (shared_broker(), Set::Work.name());
    let (log, _guard) = captured_at("queuey_core=info");
    let obeying = worker(&url, true).await;
    until("the first worker is ready", || obeying.handle.health().ready).await;
    assert!(!log.text().contains(WARNING), "{}", log.text());
    let ignoring = worker(&url, false).await;
    until("the second worker is ready", || ignoring.handle.health().ready).await;

    let (code, _, talk) = run(&url, &["cancel", "--tag", "a", "--queue", queue, "--yes"]).await;
    assert_eq!(code, 0, "{talk}");
    let backend = queuey::connect(&url).await.unwrap().operate().unwrap();
    let findings = queuey_ops::examine_all(&*backend, None, &[Set::Work.config()], None).await;
    let texts = [log.text(), talk, format!("{findings:?}")];
    assert_eq!(texts.each_ref().map(|text| text.contains(WARNING)), [true; 3], "{texts:#?}");
    obeying.stop().await;
    ignoring.stop().await;
    Place::broker(&url).clear::<Set>().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_does_not_warn_of_a_worker_that_starts_meanwhile() {
    tasks!();
    let url = shared_broker();
    let first = worker(&url, true).await;
    let terminal = Terminal::prompt(&url, &format!("cancel --tag a --queue {}", Set::Work.name()));
    let second = worker(&url, true).await;
    until("the second worker is ready", || second.handle.health().ready).await;
    let (code, shown) = terminal.answer("y").end();
    assert!(code == 0 && !shown.contains("control(true)"), "{shown}");
    first.stop().await;
    second.stop().await;
    Place::broker(&url).clear::<Set>().await;
}
