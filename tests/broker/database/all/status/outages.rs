//! Jobs while the database fails.

use std::time::Duration;

use queuey::{Chain, prelude::*};
use queuey_broker_tests::{captured, until};
use queuey_sqlx::{JobState::*, Tracker};

use crate::{
    DB,
    test_database::Store,
    tracked_application::{Export, Plain, Remote, Shop, Site, broker, fatal, late_retry, link},
};

#[tokio::test]
async fn a_job_that_cannot_record_its_start_waits_and_uses_no_attempt() {
    let mut site = Site::new(Store::<DB>::shared().await).await;
    site.change_tracker(|tracker| tracker.lease(Duration::from_millis(200)));
    let id = site.export(0).await.job_id;
    site.hide_jobs(true).await;
    let (log, _guard) = captured();
    let mut worker = site.worker().await;
    until("the job is requeued", || worker.running.stats().requeued > 3).await;
    assert!(log.text().contains(&format!("using up an attempt job_id={id}")), "{}", log.text());
    assert!(worker.is_quiet());
    assert!(worker.problem().unwrap().starts_with("degraded: tracked jobs wait for the database"));
    site.hide_jobs(false).await;
    let run = worker.next().await;
    assert_eq!((run.ctx.attempt, run.ctx.redeliveries), (1, 0));
    worker.answer(run, &link(1)).await;
    let status = site.status(id).await;
    assert_eq!((status.state, status.runs, status.errors.len(), worker.problem()), (Succeeded, 1, 0, None));
}

#[tokio::test]
async fn an_outcome_is_settled_only_after_its_commit() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let ids = site.producer.enqueue_many(&[0, 1, 2, 3].map(Export)).await;
    let mut worker = site.worker().await;
    let runs = worker.take::<4>().await;
    site.hide_jobs(true).await;
    let results = [Ok(()), fatal(), Err(JobError::discard_msg("unwanted")), late_retry()];
    runs.into_iter().zip(results).for_each(|(run, result)| run.end(result));
    until("health reports the wait", || worker.problem().is_some()).await;
    assert!(worker.problem().unwrap().starts_with("degraded: jobs wait until their outcome is recorded"));

    site.producer.enqueue(&Plain(0)).await.unwrap();
    let untracked = worker.next().await;
    worker.end(untracked, Ok(())).await;
    assert_eq!((site.backend.unsettled(Shop::Work), site.backend.dead_letters(Shop::Work).len()), (4, 0));
    assert!(worker.problem().is_some());

    site.hide_jobs(false).await;
    until("the jobs are settled", || site.backend.unsettled(Shop::Work) == 0).await;
    for (id, state) in ids.into_iter().zip([Succeeded, Dead, Discarded, Retrying]) {
        let status = site.status(id.unwrap()).await;
        assert_eq!((status.state, status.runs, status.errors.len()), (state, 1, (state != Succeeded).into()));
    }
    assert_eq!((worker.is_quiet(), worker.problem()), (true, None));
}

#[tokio::test]
async fn a_cursor_that_cannot_be_saved_uses_no_attempt() {
    let mut site = Site::new(Store::<DB>::shared().await).await;
    site.change_tracker(|tracker| tracker.lease(Duration::from_secs(1)));
    site.export(0).await;
    let mut worker = site.worker().await;
    let run = worker.next().await;
    run.progress.save(&1).await.unwrap();
    site.sql("alter table queuey_cursors rename to hidden").await;
    let error = run.progress.save(&2).await.unwrap_err();
    run.end(Err(error.into()));
    until("later runs can't read the cursor", || worker.running.stats().requeued > 1).await;
    assert!(worker.is_quiet());
    site.sql("alter table hidden rename to queuey_cursors").await;
    let run = worker.next().await;
    assert_eq!((run.ctx.attempt, run.progress.cursor().unwrap()), (1, Some(1)));
}

#[tokio::test]
async fn an_untracked_job_causes_no_database_call() {
    let store = Store::<DB>::without_tables().await;
    for is_closed in [false, true] {
        let backend = broker().await;
        let pool = crate::test_database::connect::<DB>(&store.url);
        if is_closed {
            pool.close().await;
        }
        let tracker = Tracker::new(pool.clone());
        let producer = Producer::<Shop>::new_undeclared(backend.clone()).with_tracker(tracker.clone());
        let mut worker = Remote::start(&backend, |it| it.layer(tracker)).await;
        producer.enqueue(&Plain(0)).await.unwrap();
        producer.enqueue_many(&[Plain(1)]).await.remove(0).unwrap();
        Chain::of(&Plain(2)).then(&Plain(3)).enqueue(&producer).await.unwrap();
        for result in [late_retry(), fatal(), Ok(()), Err(JobError::discard_msg("unwanted"))] {
            let run = worker.next().await;
            run.progress.set(1, 2);
            run.progress.save(&1).await.unwrap();
            worker.end(run, result).await;
        }
        assert_eq!((pool.size(), worker.problem()), (0, None));
    }
}
