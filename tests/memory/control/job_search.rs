//! The workers' answers to the question where a job is.

use std::time::Duration;

use queuey::{QueueSet, ops::Fleet, queue_settings::Rate};
use queuey_core::{
    backend::now_ms,
    control::{JobQuery, control_name},
};
use queuey_ops::{JobSearch, QueueWorkers, Severity, Whereabouts, examine_all};
use queuey_tests::{Running, queue_set};
use tokio::time::sleep;
use uuid::Uuid;

use crate::fixtures::*;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// Declares `Set` with one queue, and its job `Task`, which runs for `seconds` and fails `failures` times.
macro_rules! tasks {
    ($with:expr $(, $($keys:tt)+)?) => {
        queue_set!(Set { Work: $with });
        #[derive(Default, Serialize, Deserialize, Job)]
        #[job(queue = Set::Work, name = "task" $(, $($keys)+)?)]
        struct Task {
            key: u8,
            seconds: u32,
            failures: u32,
        }
        fn handler() -> impl JobHandler<Job = Task> {
            FnHandler::<Task, _>::new(async |task: Task, ctx: JobContext| {
                sleep(task.seconds * SECOND).await;
                match ctx.attempt <= task.failures {
                    true => Err(JobError::retryable_msg(format!("error {}", ctx.attempt))),
                    false => Ok(()),
                }
            })
        }
    };
}

struct Fixture<Q: QueueSet> {
    backend: Arc<MemoryBackend>,
    producer: Producer<Q>,
    worker: Running,
    fleet: Fleet,
}

impl<Q: QueueSet> Fixture<Q> {
    async fn start(build: impl FnOnce(WorkerBuilder<Q>) -> WorkerBuilder<Q>) -> Self {
        let backend = Arc::new(MemoryBackend::new());
        let erased: Arc<dyn Backend> = backend.clone();
        let worker = Running::start(build(Worker::<Q>::builder(erased.clone()).control(true))).await;
        let log = control_name(Q::all().iter().map(QueueSet::name));
        let fleet = Fleet::join(&backend, &log, "ana").await.unwrap();
        Fixture { producer: Producer::new(erased).await.unwrap(), backend, worker, fleet }
    }

    async fn search(&mut self, query: &JobQuery) -> JobSearch {
        sleep(SECOND).await;
        let search = self.fleet.jobs(query).await.unwrap();
        assert_eq!(search.gaps, [""; 0]);
        search
    }

    async fn find(&mut self, id: Uuid) -> Whereabouts {
        self.search(&JobQuery::of(&[id], &[])).await.whereabouts(id, None, now_ms())
    }

    /// Returns the label of the reason why a job waits.
    async fn reason(&mut self, id: Uuid) -> String {
        self.search(&JobQuery::of(&[id], &[])).await.sightings.remove(0).job.reason
    }
}

fn messages(found: &Whereabouts) -> Vec<&str> {
    found.earlier_errors.iter().map(|error| &*error.message).collect()
}

#[tokio::test(start_paused = true)]
async fn a_job_is_followed_from_its_first_run_over_the_broker_to_its_success() {
    tasks!(|queue| queue.retry(RetryPolicy::fixed(3, 60 * SECOND)));
    let mut it = Fixture::<Set>::start(|builder| builder.handler(handler())).await;
    let id = it.producer.enqueue(&Task { seconds: 10, failures: 1, key: 0 }).await.unwrap();
    let (enqueued_ms, found) = (now_ms(), it.find(id).await);
    assert_eq!((found.state, found.attempt, found.job_type.as_deref()), ("running", Some(1), Some("task")));
    assert!(found.since_ms.unwrap().abs_diff(enqueued_ms) < 100 && found.worker.is_some(), "{found:?}");
    sleep(10 * SECOND).await;
    let found = it.find(id).await;
    assert_eq!((found.state, messages(&found)), ("on_broker", vec!["error 1"]));
    assert!(found.due_ms.unwrap().abs_diff(enqueued_ms + 70_000) < 100, "{found:?}");
    sleep(58 * SECOND).await;
    let found = it.find(id).await;
    assert_eq!((found.state, found.attempt, messages(&found)), ("running", Some(2), vec!["error 1"]));
    sleep(10 * SECOND).await;
    let found = it.find(id).await;
    assert_eq!((found.state, messages(&found)), ("succeeded", vec!["error 1"]));

    let plain = it.producer.enqueue(&Task::default()).await.unwrap();
    assert_eq!(it.find(plain).await.state, "succeeded");
    assert!(it.find(Uuid::now_v7()).await.summary.contains("can only be on the broker"));
    let history = it.search(&JobQuery::activity()).await.history.remove(Set::Work.name()).unwrap();
    let sum = history.values().fold((0, 0), |sum, minute| (sum.0 + minute.succeeded, sum.1 + minute.failed));
    assert_eq!(sum, (2, 1));
}

#[tokio::test(start_paused = true)]
async fn a_long_job_reports_its_growing_age_and_on_request_its_payload() {
    tasks!(|queue| queue.prefetch(1));
    let mut it = Fixture::<Set>::start(|builder| builder.handler(handler())).await;
    let id = it.producer.enqueue(&Task { seconds: 100, ..Task::default() }).await.unwrap();
    sleep(60 * SECOND).await;
    let workers = QueueWorkers::of(Set::Work.name(), &it.fleet.workers().await.unwrap(), 1);
    assert!(workers.latency_ms < Some(1_000) && workers.last_started_age_ms >= Some(60_000), "{workers:?}");
    assert_eq!(it.find(id).await.payload, None);
    let search = it.search(&JobQuery::of(&[id], &[]).with_payloads()).await;
    assert!(search.whereabouts(id, None, now_ms()).payload.unwrap().contains(r#""seconds":100"#));
}

#[tokio::test(start_paused = true)]
async fn a_waiting_job_names_the_slot_the_pause_or_the_rate() {
    tasks!(|queue| queue.rate("1/m".parse::<Rate>().unwrap()));
    let mut it = Fixture::<Set>::start(|builder| builder.handler(handler()).concurrency(1)).await;
    it.producer.enqueue(&Task { seconds: 100, ..Task::default() }).await.unwrap();
    let id = it.producer.enqueue(&Task::default()).await.unwrap();
    assert_eq!(it.reason(id).await, "rate");
    assert!(QueueWorkers::of(Set::Work.name(), &it.fleet.workers().await.unwrap(), 1).is_at_rate);
    sleep(70 * SECOND).await;
    assert_eq!(it.reason(id).await, "slot");
    it.worker.handle.pause_for(Set::Work, 10 * SECOND).unwrap();
    assert_eq!(it.reason(id).await, "pause");
}

#[tokio::test(start_paused = true)]
async fn a_job_that_blocks_a_shard_is_named_by_its_followers_the_report_and_the_doctor() {
    tasks!(
        |queue| queue.kind(QueueKind::Quorum).shards(1).prefetch(3).retry(RetryPolicy::fixed(3, HOUR / 6)),
        key = key
    );
    let mut it = Fixture::<Set>::start(|builder| builder.handler(handler())).await;
    let first = it.producer.enqueue(&Task { failures: 1, key: 7, seconds: 0 }).await.unwrap();
    let mut later = Vec::new();
    for key in [7, 7, 8] {
        later.push(it.producer.enqueue(&Task { key, ..Task::default() }).await.unwrap());
    }
    sleep(60 * SECOND).await;
    let found = it.find(first).await;
    assert_eq!(
        (found.state, found.key.as_deref(), messages(&found)),
        ("waiting", Some("7"), vec!["error 1"])
    );
    assert!(found.summary.ends_with("due in 8m"), "{}", found.summary);
    assert!(it.find(later[1]).await.summary.contains(&format!("job {first} of its key comes first")));

    let workers = QueueWorkers::of(Set::Work.name(), &it.fleet.workers().await.unwrap(), 1);
    let blocked = workers.blocked.as_ref().map(|blocked| (blocked.job, &*blocked.key, blocked.waiting));
    assert_eq!((blocked, workers.delayed), (Some((first, "7", 2)), 1));
    assert!(workers.oldest_waiting_ms > Some(60_000), "{workers:?}");
    let findings = examine_all(&*it.backend, None, &[Set::Work.config()], None).await;
    let problem = findings.iter().find(|finding| finding.severity == Severity::Problem).unwrap();
    assert!(problem.detail.contains(&format!("is blocked by job {first}")), "{findings:?}");
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_shows_in_each_stage() {
    tasks!(|queue| queue);
    let mut it = Fixture::<Set>::start(|builder| builder.handler(handler()).concurrency(1)).await;
    let (task, tagged) = (Task { seconds: 20, ..Task::default() }, || EnqueueOptions::now().tag("a"));
    let running = it.producer.enqueue_with(&task, tagged()).await.unwrap();
    let waiting = it.producer.enqueue_with(&task, tagged()).await.unwrap();
    let delayed = it.producer.enqueue_after(&task, HOUR).await.unwrap();
    let search = it.search(&JobQuery::of(&[], &["a".to_owned(), "b".to_owned()])).await;
    assert_eq!(Vec::from_iter(search.sightings.iter().map(|seen| seen.job.id)), [running, waiting]);
    it.producer.cancel_many(&[running, waiting, delayed]).await.unwrap();
    assert!(it.find(running).await.summary.contains("was asked to stop"));
    assert!(it.find(waiting).await.summary.ends_with("will discard it"));
    assert_eq!(it.find(delayed).await.state, "cancelled");
    sleep(20 * SECOND).await;
    assert_eq!((it.find(running).await.state, it.find(waiting).await.state), ("succeeded", "cancelled"));
}

#[tokio::test(start_paused = true)]
async fn a_draining_worker_reports_its_running_job() {
    tasks!(|queue| queue);
    let mut it = Fixture::<Set>::start(|builder| builder.handler(handler())).await;
    let id = it.producer.enqueue(&Task { seconds: 20, ..Task::default() }).await.unwrap();
    sleep(5 * SECOND).await;
    it.worker.handle.shutdown();
    assert_eq!(it.find(id).await.state, "running");
    let report = it.fleet.workers().await.unwrap().remove(0);
    assert!(report.drains && report.oldest_ms > Some(5_000), "{report:?}");
}

#[tokio::test(start_paused = true)]
async fn the_longest_runs_are_listed_and_the_rest_is_counted() {
    tasks!(|queue| queue.prefetch(300));
    let mut it = Fixture::<Set>::start(|builder| builder.handler(handler())).await;
    let task = Task { seconds: 100, ..Task::default() };
    let longest = it.producer.enqueue(&task).await.unwrap();
    sleep(SECOND).await;
    for _ in 0..249 {
        it.producer.enqueue(&task).await.unwrap();
    }
    sleep(SECOND).await;
    let search = it.fleet.jobs(&JobQuery::activity()).await.unwrap();
    assert_eq!((search.sightings.len(), search.sightings[0].job.id), (200, longest));
    assert!(search.gaps[0].ends_with("has 50 more such jobs"), "{:?}", search.gaps);
}
