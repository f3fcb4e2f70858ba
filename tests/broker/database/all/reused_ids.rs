//! The status and the unique key of an id that is enqueued again while its earlier copy is under way.

use queuey::prelude::*;
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::{JobState, Unique, UniqueJob};
use tokio::time::sleep;
use uuid::Uuid;

use crate::{
    DB,
    all::unique_endings::{enqueued, later, worker},
    jobs::{HOUR, MOMENT},
    test_database::Store,
    tracked_application::{Export, Plain, Site},
};

const ID: Uuid = Uuid::from_u128(1);

fn now() -> EnqueueOptions {
    EnqueueOptions::now().job_id(ID)
}

#[tokio::test]
async fn the_cancelled_copy_of_a_reused_id_leaves_the_status_and_the_key_of_the_new_job() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let worker = worker(&site).await;
    for (key, options) in (1..).zip([later("v1"), later("other"), EnqueueOptions::after(HOUR)]) {
        let (id, tag) = (Uuid::from_u64_pair(0, key), format!("v{key}"));
        site.enqueue_keyed(&Export(0), Unique::key(key), EnqueueOptions::now().tag(&tag).job_id(id)).await;
        site.producer.cancel_tag(&tag).await.unwrap();
        site.until_state(id, JobState::Cancelled).await;
        enqueued(site.enqueue_keyed(&Export(1), Unique::key(key), options.job_id(id)).await);
        site.publish().await;
        until("the first copy ends", || worker.running.stats().cancelled == key).await;
        let third = site.enqueue_keyed(&Export(2), Unique::key(key), later("third")).await;
        assert_eq!((site.state(id).await, third), (Some(JobState::Waiting), UniqueJob::Exists(id)));
    }
}

#[tokio::test]
async fn an_expired_copy_leaves_the_status_to_the_newest_one() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site
        .enqueue_keyed(&Export(0), Unique::key(1), EnqueueOptions::now().expires_after(MOMENT))
        .await
        .id();
    sleep(MOMENT * 5).await;
    enqueued(site.enqueue_keyed(&Export(1), Unique::key(1), later("new").job_id(id)).await);
    site.publish().await;
    let _worker = worker(&site).await;
    site.until_idle().await;
    let (status, third) =
        (site.status(id).await, site.enqueue_keyed(&Export(2), Unique::key(1), now()).await);
    assert_eq!((status.state, third), (JobState::Waiting, UniqueJob::Exists(id)));
    assert!(status.due_at_ms.unwrap() > status.updated_at_ms + 1_800_000);

    site.producer.cancel_tag("new").await.unwrap();
    site.until_state(id, JobState::Cancelled).await;
}

#[tokio::test]
async fn a_copy_that_ends_during_the_next_enqueue_leaves_the_status() {
    let site = Site::new(Store::<DB>::shared().await).await;
    site.enqueue(&Export(0), now().expires_after(MOMENT)).await;
    site.publish().await;
    sleep(MOMENT * 5).await;
    let mut tx = site.pool.begin().await.unwrap();
    site.on(&mut tx).enqueue_with(&Export(1), later("new").job_id(ID)).await.unwrap();
    let _worker = site.worker().await;
    sleep(MOMENT * 20).await;
    tx.commit().await.unwrap();
    site.until_idle().await;
    assert_eq!(site.state(ID).await, Some(JobState::Waiting));
}

#[tokio::test]
async fn a_cancelled_run_leaves_the_status_to_the_newest_copy() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut worker = worker(&site).await;
    site.producer.enqueue_with(&Export(0), now().tag("old")).await.unwrap();
    let run = worker.next().await;
    run.progress.save(&7).await.unwrap();
    site.producer.cancel_tag("old").await.unwrap();
    site.enqueue(&Export(1), now().expires_after(MOMENT)).await;
    run.ctx.cancelled().await;
    run.end(Err(JobError::requeue()));
    site.until_idle().await;
    assert_eq!((site.state(ID).await, site.count("queuey_cursors").await), (Some(JobState::Waiting), 0));

    sleep(MOMENT * 5).await;
    site.publish().await;
    site.until_state(ID, JobState::Cancelled).await;
}

#[tokio::test]
async fn a_cancelled_id_ends_the_status_of_all_its_copies() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut worker = worker(&site).await;
    site.producer.enqueue_with(&Export(0), now().tag("old")).await.unwrap();
    let run = worker.next().await;
    site.enqueue(&Export(1), later("new").job_id(ID)).await;
    site.producer.cancel(ID).await.unwrap();
    run.ctx.cancelled().await;
    run.end(Err(JobError::requeue()));
    site.until_state(ID, JobState::Cancelled).await;
}

#[tokio::test]
async fn the_tag_of_an_earlier_copy_leaves_the_key_of_an_untracked_job() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let worker = worker(&site).await;
    let enqueue = async |key, options| site.enqueue_keyed(&Plain(0), Unique::key(key), options).await;
    enqueue(1, now().tag("old")).await;
    site.producer.cancel_tag("old").await.unwrap();
    enqueued(enqueue(1, later("new").job_id(ID)).await);
    let witness = enqueue(2, later("old")).await.id();
    site.producer.cancel_tag("old").await.unwrap();
    site.publish().await;
    until("the first copy ends", || worker.running.stats().cancelled == 1).await;
    eventually("the other key is free", async || enqueue(2, later("other")).await.id() != witness).await;
    assert_eq!(enqueue(1, later("other")).await, UniqueJob::Exists(ID));
}
