//! `store.queue(…)` counts and clears the jobs that have rows, keys, statuses, places and groups.

use queuey::{
    ops::{QueueAccess, QueueError},
    prelude::*,
};
use queuey_broker_tests::{eventually, is_long};
use queuey_sqlx::{Group, JobState, Store as Jobs};

use crate::{
    DB,
    all::extra::bad_days::{Rebuild, Refresh, jobs, site_with_store},
    jobs::HOUR,
    test_database::Store,
    tracked_application::{Export, Remote, Shop, pass},
};

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "thumbnail")]
struct Thumbnail(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "limited", concurrency = 2)]
struct Limited(u64);

async fn start_worker(store: &Jobs<Shop, DB>) -> Remote {
    Remote::of(|to| {
        let worker = store.worker().queues(&[Shop::Work]).control(true).allow_missing_handlers();
        worker
            .concurrency(1)
            .handler(FnHandler::<Export, _>::with(to, |to, job, ctx| pass(to, job.0, ctx)))
            .handler(FnHandler::<Thumbnail, _>::new(async |_, _| Ok(())))
            .handler(FnHandler::<Rebuild, _>::new(async |_, _| Ok(())))
            .handler(FnHandler::<Refresh, _>::new(async |_, _| Ok(())))
            .handler(FnHandler::<Limited, _>::new(async |_, _| Ok(())))
    })
    .await
}

/// Enqueues `count` jobs of each untracked kind, and as many limited ones.
async fn enqueue_all(store: &Jobs<Shop, DB>, count: u64) {
    store.enqueue_many(&jobs(0..count, Thumbnail)).await.unwrap();
    store.enqueue_many(&jobs(0..count, Rebuild)).await.unwrap();
    store.enqueue_many(&jobs(0..count, Refresh)).await.unwrap();
    store.enqueue_many(&jobs(0..count, Limited)).await.unwrap();
}

#[tokio::test]
async fn a_clear_frees_keys_and_places_and_the_running_job_finishes() {
    let (site, store) = site_with_store(Store::<DB>::shared().await).await;
    let count = if is_long() { 2_000 } else { 300 };
    let mut worker = start_worker(&store).await;
    let running = store.enqueue(&Export(0)).await.unwrap();
    site.publish().await;
    let run = worker.next().await;
    enqueue_all(&store, count).await;
    let ready = store.enqueue(&Export(1)).await.unwrap();
    site.publish().await;
    let due = store.enqueue(&Export(2)).await.unwrap();
    let delayed = store.enqueue_after(&Export(3), HOUR).await.unwrap();
    let on_broker = store.producer.enqueue_after(&Export(4), HOUR).await.unwrap();

    let queue = store.queue(Shop::Work);
    queue.pause("counting").await.unwrap();
    let counts = queue.counts().await.unwrap();
    assert_eq!(
        [counts.ready, counts.held, counts.delayed, counts.running],
        [3 * count + 4, count - 2, 2, 1].map(Some)
    );
    queue.resume().await.unwrap();
    let report = queue.clear().await.unwrap();
    assert!(report.is_complete() && report.removed == 4 * count + 4, "{report:?}");
    assert_eq!(report.until_started, count);
    assert!(report.gaps.iter().any(|gap| gap.text.contains("enqueue them again")), "{report:?}");
    for id in [ready, due, delayed, on_broker] {
        assert_eq!(site.state(id).await, Some(JobState::Cancelled));
    }
    assert_eq!(site.count("queuey_outbox").await, 0);

    run.end(Ok(()));
    site.until_state(running, JobState::Succeeded).await;
    enqueue_all(&store, count).await;
    let _relay = site.relay();
    // Each step has its own deadline, so that only a stall fails a long run.
    for step in (100..=4 * count).step_by(100) {
        eventually("the same jobs all run", async || worker.running.stats().succeeded > step).await;
    }
    assert_eq!(worker.running.stats().started, 4 * count + 1);
}

#[tokio::test]
async fn a_clear_spares_the_follow_up_that_it_causes_and_other_scopes() {
    let (site, store) = site_with_store(Store::<DB>::shared().await).await;
    let other =
        Jobs::<Shop, DB>::builder(site.pool.clone(), site.backend.clone()).scope("other").without_relay();
    let other = other.start().await.unwrap();
    let spared =
        [other.enqueue(&Export(1)).await.unwrap(), other.enqueue_after(&Export(2), HOUR).await.unwrap()];
    let group =
        site.commit(Group::new().jobs_from([Thumbnail(1), Thumbnail(2)]).on_failure(&Thumbnail(3))).await;
    site.publish().await;

    assert_eq!(store.queue(Shop::Work).clear().await.unwrap().removed, 2);
    assert_eq!(site.counts(group).await, "failed of 2: 2 cancelled");
    site.publish().await;
    let follow_ups =
        site.backend.pending(Shop::Work).into_iter().filter_map(|job| job.decode::<Thumbnail>().ok());
    assert!(follow_ups.map(|job| job.0).any(|number| number == 3));
    for id in spared {
        assert!(!other.tracker.raw_status(id).await.unwrap().unwrap().state.is_final());
    }
}

#[tokio::test]
async fn a_handle_without_the_database_removes_no_job_that_has_a_key() {
    let (site, store) = site_with_store(Store::<DB>::shared().await).await;
    store.enqueue(&Rebuild(1)).await.unwrap();
    site.publish().await;
    let queue = Producer::<Shop>::new_undeclared(site.backend.clone()).queue(Shop::Work);
    let refused = queue.clear().await.unwrap_err();
    assert!(matches!(&refused, QueueError::Refused { why, .. } if why.contains("database")), "{refused}");
    assert_eq!(queue.counts().await.unwrap().held, None);
    assert_eq!(store.producer.queue(Shop::Work).clear().await.unwrap().removed, 1);
}
