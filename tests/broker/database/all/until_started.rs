//! With `until_started`, a run follows each commit soon, and a failing key keeps two retries.

use queuey::prelude::*;
use queuey_broker_tests::until;
use queuey_sqlx::{Unique, UniqueJob};

use crate::{
    DB,
    jobs::HOUR,
    test_database::Store,
    tracked_application::{Export, Plain, Remote, Shop, Site, broker, late_retry, pass},
};

/// Priority of the jobs that [`fail`] enqueues.
const PRIORITY: u8 = 3;

pub(crate) fn key() -> Unique {
    Unique::key("feed").until_started()
}

pub(crate) async fn worker(site: &Site<DB>) -> Remote {
    let once = queuey_sqlx::Once::new(site.pool.clone());
    Remote::start(&site.backend, |worker| worker.layer(once).layer(site.tracker.clone())).await
}

/// Enqueues a job that fails once, and returns `true` if its retry waits on the broker.
async fn fail(site: &Site<DB>, worker: &mut Remote, job: &impl Job<Queue = Shop>, tag: &str) -> bool {
    let retried = worker.running.stats().retried;
    site.enqueue_keyed(job, key(), EnqueueOptions::now().tag(tag).priority(PRIORITY)).await;
    site.publish().await;
    let run = worker.next().await;
    worker.end(run, late_retry()).await;
    worker.running.stats().retried > retried
}

#[tokio::test]
async fn only_a_higher_priority_adds_a_job() {
    let site = Site::new(Store::<DB>::never_blind().await).await;
    let mut added = Vec::new();
    for priority in [1, 0, 1, 9, 9, 1] {
        let job = site.enqueue_keyed(&Plain(0), key(), EnqueueOptions::now().priority(priority)).await;
        added.extend(matches!(job, UniqueJob::Enqueued(_)).then_some(priority));
    }
    assert_eq!(added, [1, 9]);
}

#[tokio::test]
async fn a_retry_yields_only_to_an_equal_retry() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let worker = &mut worker(&site).await;
    for (number, tag, is_retried) in
        [(0, "a", true), (0, "a", false), (1, "a", true), (0, "b", true), (0, "a", false)]
    {
        assert_eq!(fail(&site, worker, &Plain(number), tag).await, is_retried, "{number} {tag}");
        assert_eq!(fail(&site, worker, &Export(number), tag).await, is_retried, "{number} {tag}");
    }
    assert_eq!(site.count("queuey_jobs where state = 'retrying'").await, 3);
    assert_eq!(site.count("queuey_jobs where state = 'waiting'").await, 1);
    assert_eq!(site.count("queuey_outbox").await, 2);
}

#[tokio::test]
async fn a_failed_job_is_retried_whatever_became_of_the_equal_ones() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let once = queuey_sqlx::Once::new(site.pool.clone());
    let worker =
        &mut Remote::start(&site.backend, |it| it.control(true).layer(once).layer(site.tracker.clone()))
            .await;
    for (number, fate) in (0..).zip(["waiting", "cancelled", "deleted"]) {
        for _ in 0..2 {
            fail(&site, worker, &Plain(number), fate).await;
            fail(&site, worker, &Export(number), fate).await;
        }
        match fate {
            "cancelled" => site.producer.cancel_tag(fate).await.unwrap(),
            "deleted" => drop(site.sql("delete from queuey_outbox").await),
            _ => {}
        }
        fail(&site, worker, &Plain(number), fate).await;
        fail(&site, worker, &Export(number), fate).await;

        // The retries on the broker never arrive, as after a purge.
        assert_eq!(site.count("queuey_outbox").await, 2, "{fate}");
        site.sql("update queuey_outbox set due_at = 1").await;
        site.publish().await;
        for run in worker.take::<2>().await {
            assert_eq!((run.number, run.ctx.attempt), (number, 2));
            assert_eq!(run.ctx.priority, PRIORITY, "a substitute keeps the priority: {fate}");
            worker.end(run, Ok(())).await;
        }
    }
}

#[tokio::test]
async fn only_replace_retries_ends_a_version_that_has_started() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut worker = worker(&site).await;
    for (unique, is_retried) in [(Unique::key(0).replace_retries(), false), (Unique::key(1).replace(), true)]
    {
        site.enqueue_keyed(&Plain(1), unique.clone(), EnqueueOptions::now()).await;
        site.publish().await;
        let first = worker.next().await;
        site.enqueue_keyed(&Plain(2), unique, EnqueueOptions::now()).await;
        site.publish().await;
        let second = worker.next().await;
        worker.end(second, Ok(())).await;
        let cancelled = worker.running.stats().cancelled;
        first.end(Err(JobError::retryable_msg("down")));
        until("the retry arrives", || !worker.is_quiet() || worker.running.stats().cancelled > cancelled)
            .await;
        assert_eq!(!worker.is_quiet(), is_retried);
    }
}

#[tokio::test]
async fn a_version_at_its_upper_bound_runs_but_is_not_retried() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut worker = worker(&site).await;
    let unique = || key().replace_retries().debounce(HOUR, HOUR);
    site.enqueue_keyed(&Plain(1), unique(), EnqueueOptions::now()).await;
    site.sql("update queuey_outbox set due_at = 1; update queuey_once set due_at = 1, latest_at = 1").await;
    site.enqueue_keyed(&Plain(2), unique(), EnqueueOptions::now()).await;
    site.publish().await;
    worker.next().await.end(Err(JobError::retryable_msg("down")));
    until("the retry arrives", || !worker.is_quiet() || worker.running.stats().cancelled > 0).await;
    assert!(worker.is_quiet());
}

#[tokio::test]
async fn a_worker_without_the_store_leaves_a_unique_job_to_another_and_runs_the_rest() {
    let site = Site::new(Store::<DB>::shared().await).await;
    // The store has its own backend, as in another process.
    let store =
        queuey_sqlx::Store::<Shop, DB>::without_relay(site.pool.clone(), broker().await).await.unwrap();
    store.enqueue_unique(&Plain(1), key()).await.unwrap();
    store.enqueue_unique(&Plain(2), Unique::key(2).for_(HOUR)).await.unwrap();
    store.enqueue(&Plain(3)).await.unwrap();
    site.publish().await;

    let plain = |to| {
        let handler = FnHandler::<Plain, _>::with(to, |to, job, ctx| pass(to, job.0, ctx));
        Worker::builder(site.backend.clone()).queues(&[Shop::Work]).handler(handler)
    };
    let mut bare = Remote::of(plain).await;
    for (run, number) in bare.take::<2>().await.into_iter().zip([2, 3]) {
        assert_eq!(run.number, number);
        run.end(Ok(()));
    }
    let check = || bare.running.handle.health().checks.into_iter().find(|check| check.name == "once");
    until("health says why", || check().is_some()).await;
    assert!(check().unwrap().detail.contains("`store.worker()`") && bare.is_quiet());
    // In memory, the first worker could get each further delivery.
    bare.running.stop().await;

    let mut worker = Remote::of(|to| plain(to).layer(store.once.clone())).await;
    let run = worker.next().await;
    assert_eq!((run.number, run.ctx.attempt, run.ctx.deferrals), (1, 1, 0));
    assert_ne!(store.enqueue_unique(&Plain(1), key()).await.unwrap().id(), run.ctx.job_id);
}
