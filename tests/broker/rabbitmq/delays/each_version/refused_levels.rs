//! Brokers that refuse delay levels, or quorum queues altogether.

use std::{
    collections::HashMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use queuey::{
    Error, prelude::*, queue_settings::QueueKind, rabbitmq_settings::Holds, worker_monitoring::CheckState,
};
use queuey_broker_tests::{Node, Running, node_release, queue_set, require, until};

use crate::fixtures::backend_and_jobs::{SECOND, connect};

/// A delay that needs the levels 1 and 2.
const DELAY: Duration = Duration::from_secs(6);

queue_set!(Set {
    Quorum: |queue| QueueConfig::new(queue.name).prefetch(16),
    Classic: |queue| QueueConfig::new(queue.name).kind(QueueKind::Classic),
    Ordered: |queue| QueueConfig::new(queue.name).shards(2),
});

#[derive(Clone, Copy, Serialize, Deserialize, Job)]
#[job(queue = Set::Quorum, name = "task")]
struct Task {
    fails: bool,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Classic, name = "classic")]
struct OnClassic;

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Set::Ordered, name = "keyed", key = 0)]
struct Keyed(u32);

/// The starts of each job's runs.
type Runs = Arc<Mutex<HashMap<uuid::Uuid, Vec<Instant>>>>;

/// Builds a worker for the queue of `J`, whose jobs fail once if `fails` says so.
async fn build<J: Job<Queue = Set>>(
    backend: &Arc<RabbitMqBackend>,
    runs: &Runs,
    fails: fn(&J) -> bool,
) -> Result<Worker<Set>, Error> {
    let handler = FnHandler::<J, _>::with(runs.clone(), move |runs: Runs, job: J, ctx: JobContext| {
        runs.lock().unwrap().entry(ctx.job_id).or_default().push(Instant::now());
        let is_failure = fails(&job) && ctx.attempt == 1;
        async move { if is_failure { Err(JobError::retry_after(DELAY, "as planned")) } else { Ok(()) } }
    });
    Worker::<Set>::builder(backend.clone()).queues(&[J::QUEUE]).handler(handler).build().await
}

/// Starts a worker on a new backend, and returns its error.
async fn start<J: Job<Queue = Set>>(url: &str, holds: Holds) -> Result<(), String> {
    let (backend, _) = connect(url, RabbitMqOptions::default().holds(holds)).await;
    let built = build::<J>(&backend, &Runs::default(), |_| false).await;
    backend.close().await.unwrap();
    built.map(drop).map_err(|error| error.to_string())
}

/// Creates the virtual host `limited`, and returns its URL.
async fn limited_vhost(node: &Node) -> String {
    node.ctl(&["add_vhost", "limited"]).await;
    node.ctl(&["set_permissions", "-p", "limited", "guest", ".*", ".*", ".*"]).await;
    node.url().replace("%2f", "limited")
}

async fn limit_queues(node: &Node, count: usize) {
    node.ctl(&["set_vhost_limits", "-p", "limited", &format!(r#"{{"max-queues": {count}}}"#)]).await;
}

#[track_caller]
fn assert_names(error: &str, words: &[&str]) {
    assert!(words.iter().all(|word| error.contains(word)), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn at_a_queue_limit_a_worker_needs_only_the_lowest_level_and_runs_no_job_early() {
    let node = Node::start().await;
    let url = limited_vhost(&node).await;
    // The queue, its dead letters, and the levels 0 and 1.
    limit_queues(&node, 4).await;
    let (backend, _) = connect(&url, RabbitMqOptions::default()).await;
    let runs = Runs::default();
    let worker = Running::start_built(build::<Task>(&backend, &runs, |task| task.fails).await.unwrap());
    let (elsewhere, _) = connect(&url, RabbitMqOptions::default()).await;
    elsewhere.declare(&[Set::Quorum.config()]).await.unwrap();
    let producer = Producer::<Set>::new_undeclared(elsewhere);
    producer.try_enqueue_many(&[Task { fails: true }; 64]).await.unwrap();
    producer.try_enqueue_many(&[Task { fails: false }; 10]).await.unwrap();
    until("the healthy jobs have run", || worker.stats().succeeded >= 10).await;
    let enqueued = Instant::now();
    let delayed = producer.enqueue_after(&Task { fails: false }, DELAY).await.unwrap();
    worker.until_ended(75).await;

    let mut runs = runs.lock().unwrap().clone();
    assert!(matches!(runs.remove(&delayed).unwrap()[..], [run] if run >= enqueued + DELAY));
    let waits = Vec::from_iter(runs.values().filter_map(|starts| Some(*starts.get(1)? - starts[0])));
    println!("the retries waited from {:?} to {:?}", waits.iter().min(), waits.iter().max());
    assert!(waits.len() == 64 && waits.iter().all(|wait| *wait >= DELAY), "{waits:?}");
    assert_eq!((runs.values().flatten().count(), worker.stats().retried), (138, 64));
    let check = || worker.handle.health().checks.into_iter().find(|check| check.name == "delays");
    until("health reports it", || check().is_some()).await;
    let check = check().unwrap();
    assert_eq!(check.state, CheckState::Degraded);
    assert_names(&check.detail, &[Set::Quorum.name(), "lower level", "queue limit"]);
    worker.stop().await;
    start::<Task>(&url, Holds::Replicated).await.expect("a worker restarts at the limit");

    limit_queues(&node, 6).await;
    let error = start::<OnClassic>(&url, Holds::Replicated).await.unwrap_err();
    assert_names(&error, &[".delay.00", "raise that limit"]);
    assert!(!error.contains("AsQueue"), "a hold queue is refused too: {error}");
}

mod extra {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_job_with_a_key_does_not_reach_its_shard_early_at_a_queue_limit() {
        let node = Node::start().await;
        let (backend, _) = connect(&limited_vhost(&node).await, RabbitMqOptions::default()).await;
        let runs = Runs::default();
        let worker = Running::start_built(build::<Keyed>(&backend, &runs, |_| false).await.unwrap());
        let producer = Producer::<Set>::new_undeclared(backend.clone());
        // This job creates the route into the shards.
        producer.enqueue_after(&Keyed(1), SECOND).await.unwrap();
        worker.until_ended(1).await;
        assert_eq!(backend.health().await.late_delays, []);

        limit_queues(&node, 1).await;
        let enqueued = Instant::now();
        let delayed = producer.enqueue_after(&Keyed(1), DELAY).await.unwrap();
        worker.until_ended(2).await;
        assert!(matches!(runs.lock().unwrap()[&delayed][..], [run] if run >= enqueued + DELAY));
        worker.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_start_without_the_permission_for_levels_names_hold_queues_only_if_they_work() {
        let node = Node::start().await;
        node.ctl(&["add_user", "guarded", "secret"]).await;
        let url = node.url().replace("guest:guest", "guarded:secret");
        let allow = async |names| node.ctl(&["set_permissions", "guarded", names, ".*", ".*"]).await;
        allow(r"(Quorum|Classic|\.dead)$").await;
        let error = start::<OnClassic>(&url, Holds::Replicated).await.unwrap_err();
        assert!(error.contains(".delay.*") && !error.contains("AsQueue"), "{error}");

        allow(r"(Quorum|Classic|\.dead|\.deferred\.\d+)$").await;
        let error = start::<Task>(&url, Holds::AsQueue).await.unwrap_err();
        assert_names(&error, &[".delay.*", r#"kind = "classic""#, "Holds::AsQueue"]);
        assert_names(&start::<OnClassic>(&url, Holds::Replicated).await.unwrap_err(), &["Holds::AsQueue"]);
        start::<OnClassic>(&url, Holds::AsQueue).await.unwrap();
    }

    /// Checks that only a classic queue with hold queues starts while the broker has this setting.
    async fn expect_only_hold_queues(setting: &str, value: &str, usual: &str, cause: &str) {
        let node = Node::start().await;
        let set = async |value| {
            node.ctl(&["eval", &format!("application:set_env(rabbit, {setting}, {value}).")]).await;
        };
        set(value).await;
        let quorum = start::<Task>(node.url(), Holds::AsQueue).await;
        let levels = start::<OnClassic>(node.url(), Holds::Replicated).await;
        let hold_queues = start::<OnClassic>(node.url(), Holds::AsQueue).await;
        set(usual).await;
        for refused in [quorum, levels] {
            assert_names(&refused.unwrap_err(), &[cause, r#"kind = "classic""#, "Holds::AsQueue"]);
        }
        hold_queues.unwrap();
        let queues = node.queues().await;
        assert!(!queues.iter().any(|queue| queue.starts_with(Set::Quorum.name())), "{queues:?}");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_start_on_a_broker_that_has_disabled_quorum_queues_names_the_settings_that_work() {
        require(["4.2", "4.3"].contains(&node_release()), "RabbitMQ 4.2");
        expect_only_hold_queues("quorum_queues_enabled", "false", "true", "disabled quorum queues").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_start_on_a_product_without_quorum_queues_names_the_settings_that_work() {
        expect_only_hold_queues("server_properties", r#"[{product, "LavinMQ"}]"#, "[]", "LavinMQ").await;
    }
}
