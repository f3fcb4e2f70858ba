//! The limits of size and time on stored values.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::eventually;
use queuey_sqlx::{Error, Fraction, Group, JobState::*, Progress};

use crate::{
    DB,
    test_database::Store,
    tracked_application::{AWKWARD, Export, Link, Remote, Shop, Site, link},
};

#[tokio::test]
async fn awkward_text_and_large_numbers_stay_unchanged() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (value, large) = (Link(AWKWARD.to_owned(), u64::MAX), (1 << 53) + 1);
    let printable = &AWKWARD[2..];
    // Several rows in one statement travel in another form than a single row.
    let ids = site.producer.enqueue_many(&[0, 1, 2, 3].map(Export)).await;
    let mut worker = site.worker().await;
    let runs = worker.take::<4>().await;
    for run in &runs {
        run.progress.save(&value).await.unwrap();
    }
    runs.into_iter().for_each(|run| run.end(Err(JobError::retryable_msg(format!("{printable}\0")))));
    for run in worker.take::<4>().await {
        assert_eq!(run.progress.cursor().unwrap(), Some(value.clone()));
        run.progress.set(large, u64::MAX);
        run.ctx.set_answer::<Export>(&value).unwrap();
        run.end(Ok(()));
    }
    site.until_idle().await;
    for id in ids {
        let status = site.status(id.unwrap()).await;
        assert!(status.errors[0].message.contains(printable), "{status:?}");
        assert_eq!(status.answer, Some(value.clone()));
        assert_eq!(status.progress, Some(Fraction { done: large, total: i64::MAX.unsigned_abs() }));
    }
}

#[tokio::test]
async fn answers_and_cursors_have_up_to_64_kib() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let of_size = |bytes: usize| Link("x".repeat(bytes - r#"["",0]"#.len()), 0);
    let (largest, too_large) = (of_size(Progress::MAX_BYTES), of_size(Progress::MAX_BYTES + 1));
    let ids = [site.export(0).await.job_id, site.export(1).await.job_id];
    let mut worker = site.worker().await;
    let [fits, exceeds] = worker.take().await;
    fits.progress.save(&largest).await.unwrap();
    assert!(matches!(fits.progress.save(&too_large).await, Err(Error::CursorTooLarge { size: 65_537 })));
    worker.end(fits, Err(JobError::retryable_msg("🦀".repeat(100_000)))).await;
    let fits = worker.next().await;
    assert!(fits.progress.cursor().unwrap() == Some(largest.clone()));
    worker.answer(fits, &largest).await;
    assert!(site.status(ids[0]).await.answer == Some(largest));

    worker.answer(exceeds, &too_large).await;
    let status = site.status(ids[1]).await;
    assert_eq!((status.state, status.runs, status.answer), (Dead, 1, None));
    assert!(status.errors[0].message.contains("65537 bytes, and 65536 is the maximum"));
    assert_eq!(site.backend.dead_letters(Shop::Work).len(), 1);
}

#[tokio::test]
async fn an_ended_job_goes_after_its_retention_time_but_never_from_an_open_group() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let kept = site.export(0).await.job_id;
    let mut worker = site.worker().await;
    let run = worker.next().await;
    worker.answer(run, &link(0)).await;
    worker.running.stop().await;

    let group = site.commit(Group::of(&[Export(0), Export(1)])).await;
    site.publish().await;
    let (open, brief) = (site.export(2).await.job_id, site.export(3).await.job_id);
    let forgetful = site.tracker.clone().retention(Duration::ZERO);
    let (mut worker, relay) = (Remote::start(&site.backend, |it| it.layer(forgetful)).await, site.relay());
    let runs = worker.take::<4>().await;
    for run in &runs {
        run.progress.save(&1).await.unwrap();
    }
    let member = runs[0].ctx.job_id;
    let [first, last, _open, alone] = runs;
    worker.answer(first, &link(0)).await;
    worker.answer(alone, &link(3)).await;
    eventually("the job is deleted", async || site.state(brief).await.is_none()).await;
    assert_eq!((site.status(member).await.answer, site.count("queuey_cursors").await), (Some(link(0)), 3));

    worker.answer(last, &link(1)).await;
    eventually("the group is deleted", async || site.tracker.group(group).await.unwrap().is_none()).await;
    relay.stop().await;
    assert_eq!((site.state(kept).await, site.state(open).await), (Some(Succeeded), Some(Running)));
    assert_eq!((site.count("queuey_jobs").await, site.count("queuey_cursors").await), (2, 1));
}
