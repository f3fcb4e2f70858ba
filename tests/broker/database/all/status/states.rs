//! The state that each outcome leads to.

use std::time::Duration;

use futures_util::future::join_all;
use queuey::{Chain, prelude::*};
use queuey_broker_tests::eventually;
use queuey_sqlx::{Fraction, JobState::*, Status};
use serde_json::json;

use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::Store,
    tracked_application::{Export, Link, PATIENCE, Plain, Remote, Shop, Site, fatal, late_retry, link},
};

fn errors(status: &Status<Link>) -> Vec<String> {
    Vec::from_iter(status.errors.iter().map(|error| format!("{} {}", error.attempt, error.message)))
}

#[tokio::test]
async fn each_outcome_has_its_state_with_its_answer_or_its_errors() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut worker = site.worker().await;
    let again = || Err(JobError::retryable_msg("again"));
    let cases: [(Vec<JobResult>, _, &[&str]); 7] = [
        (vec![Ok(())], Succeeded, &[]),
        (vec![again(), Ok(())], Succeeded, &["1 again"]),
        (vec![late_retry()], Retrying, &["1 busy"]),
        (vec![Err(JobError::deferred(HOUR))], Waiting, &[]),
        (vec![fatal()], Dead, &["1 broken"]),
        (vec![again(), again()], Dead, &["1 again", "2 again"]),
        (vec![Err(JobError::discard_msg("unwanted"))], Discarded, &["1 unwanted"]),
    ];
    for (results, state, expected) in cases {
        let (id, runs) = (site.producer.enqueue(&Export(0)).await.unwrap(), results.len() as u64);
        for (number, result) in (1..).zip(results) {
            let (run, status) = (worker.next().await, site.status(id).await);
            assert_eq!((status.state, status.runs, status.attempt.into()), (Running, number, number));
            assert_eq!((status.due_at_ms, status.answer), (None, None));
            run.progress.set(number, 9);
            run.ctx.set_answer::<Export>(&link(number)).unwrap();
            worker.end(run, result).await;
        }
        let limit = if state.is_final() { HOUR } else { MOMENT };
        let wait = tokio::time::timeout(PATIENCE, site.tracker.wait::<Export>(id, limit));
        let status = wait.await.unwrap().unwrap().unwrap();
        assert_eq!((status.state, status.progress), (state, Some(Fraction { done: runs, total: 9 })));
        assert_eq!(status.answer, (state == Succeeded).then(|| link(runs)));
        let due_in = status.due_at_ms.map(|due| Duration::from_secs((due - status.updated_at_ms) / 1_000));
        assert_eq!(due_in, (!state.is_final()).then_some(HOUR));
        let agrees = |(error, expected): (&String, &&str)| {
            error.starts_with(&expected[..2]) && error.contains(&expected[2..])
        };
        assert!(
            status.errors.len() == expected.len() && errors(&status).iter().zip(expected).all(agrees),
            "{status:?}"
        );

        let json = serde_json::to_value(&status).unwrap();
        assert_eq!((&json["state"], &json["progress"]["total"]), (&json!(state.as_str()), &json!(9)));
        assert_eq!(serde_json::to_value(site.tracker.raw_status(id).await.unwrap()).unwrap(), json);
        assert_eq!(serde_json::from_value::<Status<Link>>(json).unwrap(), status);
    }
}

#[tokio::test]
async fn a_duplicate_of_an_ended_job_never_runs_and_a_replay_reopens_a_dead_job() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let jobs = [site.export(0).await, site.export(1).await, site.export(2).await];
    let mut worker = site.worker().await;
    let [succeeds, is_discarded, dies] = worker.take().await;
    worker.answer(succeeds, &link(1)).await;
    worker.end(is_discarded, Err(JobError::discard_msg("unwanted"))).await;
    worker.end(dies, fatal()).await;
    let statuses = async || join_all(jobs.iter().map(|job| site.status(job.job_id))).await;
    let before = statuses().await;

    site.backend.publish_many(&jobs).await;
    site.backend.publish(&jobs[0].replayed(), None).await.unwrap();
    site.producer.enqueue_with(&Export(0), EnqueueOptions::now().job_id(jobs[0].job_id)).await.unwrap();
    site.until_idle().await;
    assert_eq!((statuses().await, site.backend.dead_letters(Shop::Work).len()), (before, 2));
    assert!(worker.is_quiet());

    let (replay, id) = (site.backend.dead_letters(Shop::Work)[0].0.replayed(), jobs[2].job_id);
    site.backend.publish(&replay, None).await.unwrap();
    let run = worker.next().await;
    assert_eq!((site.status(id).await.state, site.status(id).await.runs), (Running, 2));
    worker.answer(run, &link(2)).await;
    site.backend.publish(&jobs[2], None).await.unwrap();
    site.until_idle().await;
    let status = site.status(id).await;
    assert_eq!((status.state, status.errors.len(), status.answer), (Succeeded, 1, Some(link(2))));
    assert_eq!(site.backend.dead_letters(Shop::Work).len(), 2);
}

#[tokio::test]
async fn a_job_that_is_cancelled_or_has_expired_reads_as_cancelled() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let start = || Remote::start(&site.backend, |it| it.layer(site.tracker.clone()).control(true));
    // The first worker creates the log of cancellations.
    start().await.running.stop().await;
    let expiring = EnqueueOptions::now().expires_after(MOMENT);
    let expired = site.producer.enqueue_with(&Export(0), expiring).await.unwrap();
    let tagged = site.producer.enqueue_with(&Export(0), EnqueueOptions::now().tag("old")).await.unwrap();
    site.producer.cancel_tag("old").await.unwrap();
    tokio::time::sleep(MOMENT * 2).await;
    let mut worker = start().await;
    site.until_idle().await;
    assert_eq!((site.state(expired).await, site.state(tagged).await), (Some(Cancelled), Some(Cancelled)));
    assert!(site.status(expired).await.errors[0].message.contains("expired"));

    let delayed = site.producer.enqueue_after(&Export(0), HOUR).await.unwrap();
    let in_outbox = site.enqueue(&Export(0), EnqueueOptions::now()).await;
    let [running, finished] =
        Vec::from(site.producer.enqueue_many(&[Export(1), Export(2)]).await).try_into().unwrap();
    let ([run, other], running, finished) = (worker.take().await, running.unwrap(), finished.unwrap());
    worker.answer(other, &link(2)).await;
    site.producer.cancel_many(&[finished, running, delayed, in_outbox]).await.unwrap();
    site.until_state(delayed, Cancelled).await;
    site.until_state(in_outbox, Cancelled).await;
    assert_eq!((site.state(running).await, site.state(finished).await), (Some(Running), Some(Succeeded)));
    run.ctx.cancelled().await;
    worker.end(run, late_retry()).await;
    assert_eq!(site.state(running).await, Some(Cancelled));
    site.publish().await;
    worker.running.until_ended(5).await;
    assert!(worker.is_quiet() && site.status(in_outbox).await.runs == 0);
}

#[tokio::test]
async fn a_job_long_past_its_due_time_reads_as_overdue() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let delayed = site.producer.enqueue_after(&Export(0), HOUR).await.unwrap();
    let chain = Chain::of(&Export(0)).then(&Export(1)).enqueue(&site.producer).await.unwrap();
    let impatient = site.tracker.clone().overdue_after(MOMENT);
    let state = async |id| impatient.status::<Export>(id).await.unwrap().unwrap().state;
    eventually("the job is overdue", async || state(chain[0]).await == Overdue).await;
    assert_eq!([state(delayed).await, state(chain[1]).await], [Waiting; 2]);
    for (minutes, expected) in [(10, Waiting), (10, Overdue)] {
        site.sql(&format!("update queuey_jobs set due_at = due_at - {minutes} * 60000 where due_at > 0"))
            .await;
        assert_eq!(site.state(chain[0]).await, Some(expected));
    }
    let mut worker = site.worker().await;
    let _run = worker.next().await;
    assert_eq!(state(chain[0]).await, Running);
}

#[tokio::test]
async fn the_later_jobs_of_a_chain_become_due_or_end_with_it() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut worker = site.worker().await;
    let chain = || Chain::of(&Plain(0)).then(&Export(1)).then_with(&Export(2), EnqueueOptions::after(HOUR));
    let ids = chain().enqueue(&site.producer).await.unwrap();
    let first = worker.next().await;
    assert_eq!((site.state(ids[0]).await, site.status(ids[1]).await.due_at_ms), (None, None));
    worker.end(first, Ok(())).await;
    let second = worker.next().await;
    worker.answer(second, &link(1)).await;
    let (second, third) = (site.status(ids[1]).await, site.status(ids[2]).await);
    assert_eq!((second.state, second.answer, third.state), (Succeeded, Some(link(1)), Waiting));
    assert_eq!((third.due_at_ms.unwrap() - third.updated_at_ms) / 1_000, HOUR.as_secs());

    let ids = chain().enqueue(&site.producer).await.unwrap();
    let first = worker.next().await;
    worker.end(first, Err(JobError::discard_msg("unwanted"))).await;
    assert_eq!([site.state(ids[1]).await, site.state(ids[2]).await], [Some(Discarded); 2]);
}
