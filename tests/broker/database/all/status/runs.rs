//! Leases, progress and cursors, with several runs of one job.

use std::time::Duration;

use queuey::{Chain, prelude::*};
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::{Error, Fraction, JobState::*, Progress};

use crate::{
    DB,
    jobs::MOMENT,
    test_database::{Db, Store, add_fact},
    tracked_application::{Export, Shop, Site, fatal, late_retry, link},
};

fn cursor(progress: &Progress) -> Option<u64> {
    progress.cursor().unwrap()
}

#[tokio::test]
async fn a_running_job_stores_its_progress_and_renews_its_lease_while_a_copy_waits() {
    let mut site = Site::new(Store::<DB>::shared().await).await;
    site.change_tracker(|tracker| tracker.lease(Duration::from_secs(3)));
    let job = site.export(0).await;
    let mut worker = site.worker().await;
    let run = worker.next().await;
    let lease = site.sql("select concat(due_at, '') from queuey_jobs").await.remove(0);
    let renewed = format!("queuey_jobs where due_at > {lease}");
    eventually("the lease is renewed", async || site.count(&renewed).await == 1).await;

    (0..=40).for_each(|done| run.progress.set(done, 100));
    let expected = Some(Fraction { done: 40, total: 100 });
    let copy = site.worker_with_copy(&job).await;
    eventually("the progress is stored", async || site.status(job.job_id).await.progress == expected).await;
    until("the copy is requeued", || copy.running.stats().requeued > 0).await;
    assert_eq!(run.progress.get(), expected);
    worker.answer(run, &link(1)).await;
    until("the copy is discarded", || copy.running.stats().discarded == 1).await;
    assert!(copy.is_quiet() && site.status(job.job_id).await.runs == 1);
}

#[tokio::test]
async fn a_job_without_a_lease_reads_as_interrupted_and_continues_at_its_cursor() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site.export(0).await.job_id;
    let mut worker = site.worker().await;
    let aborted = worker.next().await;
    assert_eq!(cursor(&aborted.progress), None);
    aborted.progress.save(&1).await.unwrap();
    assert!(matches!(aborted.progress.cursor::<String>(), Err(Error::Json(_))));
    worker.running.cut_off().await;
    drop(aborted);
    site.until_state(id, Interrupted).await;

    // This run keeps its lease after it has lost its delivery.
    let mut worker = site.worker().await;
    let frozen = worker.next().await;
    assert_eq!((cursor(&frozen.progress), site.state(id).await), (Some(1), Some(Running)));
    frozen.progress.save(&2).await.unwrap();
    worker.running.cut_off().await;

    let mut worker = site.worker().await;
    let redelivered = worker.next().await;
    assert_eq!(cursor(&redelivered.progress), Some(2));
    assert!(matches!(frozen.progress.save(&9).await, Err(Error::Superseded)));
    site.expire_leases().await;
    assert_eq!(site.state(id).await, Some(Interrupted));
    worker.end(redelivered, Err(JobError::retryable_msg("again"))).await;

    let retried = worker.next().await;
    let status = site.status(id).await;
    assert_eq!((cursor(&retried.progress), status.runs, status.attempt), (Some(2), 4, 2));
}

#[tokio::test]
async fn an_old_run_writes_neither_progress_nor_cursor_nor_failure() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (job, mut olds) = (site.export(0).await, Vec::new());
    for _ in 0..4 {
        let mut worker = site.worker_with_copy(&job).await;
        let copy = worker.next().await;
        assert_eq!(copy.ctx.may_have_run(), !olds.is_empty());
        olds.push((copy, worker));
        site.expire_leases().await;
    }
    let mut worker = site.worker().await;
    let newest = worker.next().await;
    newest.progress.save(&5).await.unwrap();
    let before = site.status(job.job_id).await;
    assert_eq!((before.state, before.runs), (Running, 5));

    let results = [fatal(), late_retry(), Err(JobError::discard_msg("old")), Err(JobError::deferred(MOMENT))];
    for ((old, worker), result) in olds.into_iter().zip(results) {
        let progress = old.progress.clone();
        progress.set(1, 1);
        worker.end(old, result).await;
        worker.running.cut_off().await;
        assert!(matches!(progress.save(&1).await, Err(Error::Superseded)));
        let mut tx = site.pool.begin().await.unwrap();
        assert!(matches!(site.on(&mut tx).save_cursor(&progress, &1).await, Err(Error::Superseded)));
        tx.commit().await.unwrap();
        assert_eq!(site.status(job.job_id).await, before);
    }
    worker.end(newest, Err(JobError::retryable_msg("again"))).await;
    assert_eq!(cursor(&worker.next().await.progress), Some(5));
}

#[tokio::test]
async fn a_superseded_run_keeps_its_job_because_the_newer_run_may_have_lost_its_delivery() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let ids = Chain::of(&Export(0)).then(&Export(1)).enqueue(&site.producer).await.unwrap();
    let mut owner = site.worker_with_copy(&site.backend.pending(Shop::Work)[0].redelivered()).await;
    let old = owner.next().await;
    site.expire_leases().await;
    let mut stale = site.worker().await;
    let newest = stale.next().await;
    let error = old.progress.save(&1).await.unwrap_err();
    owner.end(old, Err(error.into())).await;
    assert_eq!(owner.running.stats().discarded, 0);

    // The job was a redelivery, but must not replace the newer run in turn.
    until("the job waits for the newer run", || owner.running.stats().requeued > 0).await;
    assert_eq!([site.state(ids[0]).await, site.state(ids[1]).await], [Some(Running), Some(Waiting)]);
    assert_eq!(site.status(ids[0]).await.runs, 2);
    stale.running.cut_off().await;
    drop(newest);
    let again = owner.next().await;
    assert_eq!((again.ctx.attempt, site.status(ids[0]).await.runs), (1, 3));
}

#[tokio::test]
async fn a_superseded_run_that_gives_up_unaware_keeps_its_job_too() {
    let site = Site::new(Store::<DB>::shared().await).await;
    for (result, state) in
        [(fatal as fn() -> JobResult, Dead), (|| Err(JobError::discard_msg("old")), Discarded)]
    {
        let job = site.export(0).await;
        let mut owner = site.worker().await;
        let old = owner.next().await;
        site.expire_leases().await;
        let mut stale = site.worker_with_copy(&job).await;
        let newest = stale.next().await;
        owner.end(old, result()).await;
        assert_eq!((owner.running.ended(), site.state(job.job_id).await), (0, Some(Running)));

        stale.running.cut_off().await;
        drop(newest);
        let again = owner.next().await;
        owner.end(again, result()).await;
        assert_eq!((owner.running.ended(), site.state(job.job_id).await), (1, Some(state)));
        owner.running.stop().await;
    }
}

#[tokio::test]
async fn the_first_success_is_final_even_if_an_old_run_has_it() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (job, mut runs) = (site.export(0).await, Vec::new());
    for _ in 0..4 {
        site.expire_leases().await;
        let mut worker = site.worker_with_copy(&job).await;
        runs.push((worker.next().await, worker));
    }
    let (old, worker) = runs.remove(0);
    worker.answer(old, &link(1)).await;
    let before = site.status(job.job_id).await;
    assert_eq!((before.state, &before.answer), (Succeeded, &Some(link(1))));
    for ((run, worker), result) in runs.into_iter().zip([late_retry(), Ok(()), fatal()]) {
        run.progress.set(1, 2);
        run.ctx.set_answer::<Export>(&link(2)).unwrap();
        worker.end(run, result).await;
        assert_eq!(site.status(job.job_id).await, before);
    }
}

#[tokio::test]
async fn a_cursor_commits_and_rolls_back_with_its_transaction_and_a_takeover_waits_for_it() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let job = site.export(0).await;
    let mut worker = site.worker().await;
    let first = worker.next().await;
    for (number, commits) in [(1, true), (2, false)] {
        let mut tx = site.pool.begin().await.unwrap();
        add_fact::<DB>(&mut tx, "row", &number.to_string()).await.unwrap();
        site.on(&mut tx).save_cursor(&first.progress, &number).await.unwrap();
        if commits { tx.commit().await } else { tx.rollback().await }.unwrap();
    }
    worker.end(first, Err(JobError::retryable_msg("again"))).await;
    let second = worker.next().await;
    assert_eq!((cursor(&second.progress), site.facts("row").await), (Some(1), vec!["1".to_owned()]));

    site.expire_leases().await;
    let mut tx = site.pool.begin().await.unwrap();
    site.on(&mut tx).save_cursor(&second.progress, &3).await.unwrap();
    let mut other = site.worker_with_copy(&job).await;
    until("the copy has arrived", || other.running.stats().in_flight > 0).await;
    // On SQLite, the transaction also holds up the new run's number.
    if DB::KIND != "sqlite" {
        eventually("the takeover has begun", async || site.status(job.job_id).await.runs >= 3).await;
    }
    assert!(other.is_quiet());
    tx.commit().await.unwrap();
    assert_eq!(cursor(&other.next().await.progress), Some(3));
}

#[tokio::test]
async fn the_default_progress_keeps_its_values_in_memory() {
    let outside_a_worker = Progress::of(&JobContext::new::<Export>(1, 1));
    for progress in [Progress::default(), outside_a_worker] {
        assert_eq!((progress.get(), cursor(&progress)), (None, None));
        progress.clone().set(-1, 5_usize);
        progress.clone().save(&7).await.unwrap();
        assert_eq!((progress.get(), cursor(&progress)), (Some(Fraction { done: 0, total: 5 }), Some(7)));
    }
}
