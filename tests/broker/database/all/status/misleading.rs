//! Values that must follow a rollback, a debounce or a dead letter.

use std::time::Duration;

use queuey::{Chain, prelude::*};
use queuey_broker_tests::until;
use queuey_sqlx::{JobState::*, Unique};

use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::{Store, add_fact},
    tracked_application::{Export, Plain, Run, Shop, Site, Summary, fatal, link},
};

const PAGES: u64 = 3;

/// Writes the pages from the cursor on, and rolls back `odd_page` once.
async fn write_pages(site: &Site<DB>, run: &Run, odd_page: &mut Option<u64>) -> JobResult {
    while let page @ ..PAGES = run.progress.cursor()?.unwrap_or(0) {
        let mut tx = site.pool.begin().await?;
        add_fact::<DB>(&mut tx, "page", &page.to_string()).await?;
        site.on(&mut tx).save_cursor(&run.progress, &(page + 1)).await?;
        if odd_page.take_if(|odd| *odd == page).is_some() { tx.rollback().await } else { tx.commit().await }?;
    }
    Ok(())
}

#[tokio::test]
async fn a_job_that_follows_its_cursor_skips_no_page_after_a_rollback() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut worker = site.worker().await;
    for mut odd_page in [Some(1), Some(PAGES - 1)] {
        let id = site.producer.enqueue(&Export(0)).await.unwrap();
        while site.state(id).await != Some(Succeeded) {
            let run = worker.next().await;
            assert_eq!(run.ctx.attempt, 1);
            let result = write_pages(&site, &run, &mut odd_page).await;
            worker.end(run, result).await;
        }
        assert_eq!(site.facts("page").await, ["0", "1", "2"]);
        site.sql("delete from facts").await;
    }
}

#[tokio::test]
async fn a_run_continues_at_its_committed_cursor_after_a_rollback() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (id, mut worker) = (site.export(0).await.job_id, site.worker().await);
    let run = worker.next().await;
    run.progress.save(&1).await.unwrap();
    let mut tx = site.pool.begin().await.unwrap();
    site.on(&mut tx).save_cursor(&run.progress, &2).await.unwrap();
    tx.rollback().await.unwrap();
    assert_eq!(run.progress.committed_cursor().await.unwrap(), Some(1));
    write_pages(&site, &run, &mut None).await.unwrap();
    worker.answer(run, &link(0)).await;
    assert_eq!(
        (site.status(id).await.state, site.facts("page").await),
        (Succeeded, vec!["1".into(), "2".into()])
    );
}

#[tokio::test]
async fn a_debounce_moves_the_due_time_of_the_status() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site
        .enqueue_keyed(&Export(0), Unique::key(1).debounce(MOMENT, HOUR * 2), EnqueueOptions::now())
        .await
        .id();
    site.enqueue_keyed(&Export(0), Unique::key(1).debounce(HOUR, HOUR * 2), EnqueueOptions::now()).await;
    tokio::time::sleep(MOMENT * 2).await;
    let status = site.tracker.clone().overdue_after(Duration::ZERO).raw_status(id).await.unwrap().unwrap();
    assert_eq!(status.state, Waiting);
    assert!(status.due_at_ms > Some(status.updated_at_ms + 3_000_000));
}

#[tokio::test]
async fn the_jobs_after_a_dead_letter_are_blocked_until_its_replay_succeeds() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let ids = Chain::of(&Export(0)).then(&Export(1)).then(&Export(2)).enqueue(&site.producer).await.unwrap();
    let states =
        async || [site.status(ids[1]).await.state.as_str(), site.status(ids[2]).await.state.as_str()];
    let mut worker = site.worker().await;
    let run = worker.next().await;
    worker.end(run, fatal()).await;
    assert_eq!(states().await, ["blocked"; 2]);
    site.backend.publish(&site.backend.dead_letters(Shop::Work)[0].0.replayed(), None).await.unwrap();
    let run = worker.next().await;
    worker.answer(run, &link(0)).await;
    let _second = worker.next().await;
    assert_eq!(states().await, ["running", "waiting"]);
}

#[tokio::test]
async fn the_expired_duplicate_of_a_started_job_leaves_the_rest_of_its_chain() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let chain = Chain::of_with(&Export(0), EnqueueOptions::now().expires_after(HOUR)).then(&Export(1));
    let ids = chain.enqueue(&site.producer).await.unwrap();
    let (mut copy, mut worker) = (site.backend.pending(Shop::Work).pop().unwrap(), site.worker().await);
    let _run = worker.next().await;
    (copy.enqueued_at_ms, copy.due_at_ms) = (1, None);
    site.backend.publish(&copy, None).await.unwrap();
    until("the copy expires", || worker.running.stats().expired == 1).await;
    assert_eq!(site.state(ids[1]).await, Some(Waiting));
}

#[tokio::test]
async fn the_expired_duplicate_of_an_untracked_job_leaves_a_chain_that_has_continued() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let chain = Chain::of_with(&Plain(0), EnqueueOptions::now().expires_after(HOUR));
    let chain = chain.then(&Summary).then(&Export(2));
    let ids = chain.enqueue(&site.producer).await.unwrap();
    let (mut copy, mut worker) = (site.backend.pending(Shop::Work).pop().unwrap(), site.worker().await);
    let run = worker.next().await;
    run.ctx.set_answer::<Plain>(&0).unwrap();
    worker.end(run, Ok(())).await;
    (copy.enqueued_at_ms, copy.due_at_ms) = (1, None);
    site.backend.publish(&copy, None).await.unwrap();
    until("the copy expires", || worker.running.stats().expired == 1).await;
    assert_eq!([site.state(ids[1]).await, site.state(ids[2]).await], [Some(Waiting); 2]);
}
