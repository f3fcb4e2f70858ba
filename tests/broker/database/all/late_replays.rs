//! The marks, cursors and groups that a late replay needs.

use queuey::{
    outbox::{Erasure, OutboxTables},
    prelude::*,
};
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::{Begun, Group, JobState, Once, Tables};

use crate::{
    DB,
    test_database::Store,
    tracked_application::{Export, Plain, Remote, Run, Shop, Site, fatal, link},
};

const DAY_MS: i64 = 86_400_000;

/// Moves the stored times into the past, and waits until the expired rows are swept.
async fn pass_days(site: &Site<DB>, days: i64) {
    let ms = days * DAY_MS;
    site.sql(&format!("update queuey_once set expires_at = expires_at - {ms}")).await;
    site.sql(&format!(
        "update queuey_jobs set expires_at = expires_at - {ms}, updated_at = updated_at - {ms}"
    ))
    .await;
    site.sql(&format!(
        "update queuey_groups set expires_at = expires_at - {ms}, created_at = created_at - {ms}"
    ))
    .await;
    let (relay, now) = (site.relay(), queuey_core::store::now_ms());
    for table in ["queuey_jobs", "queuey_groups"] {
        let expired = format!("{table} where expires_at <= {now}");
        eventually("the rows are swept", async || site.count(&expired).await == 0).await;
    }
    relay.stop().await;
}

async fn replay(site: &Site<DB>, number: u64) {
    let dead = site.backend.dead_letters(Shop::Work).into_iter().map(|(job, _)| job);
    let job = dead.rev().find(|job| job.payload.get() == number.to_string()).unwrap();
    site.backend.publish(&job.replayed(), None).await.unwrap();
}

async fn commit_mark(site: &Site<DB>, once: &Once<DB>, run: &Run) -> Begun {
    let store = site.builder::<Shop>().once(|_| once.clone()).start().await.unwrap();
    let mut tx = site.pool.begin().await.unwrap();
    let begun = store.on(&mut tx).begin_once(&run.ctx).await.unwrap();
    tx.commit().await.unwrap();
    begun
}

#[tokio::test]
async fn a_mark_outlasts_the_retention_until_its_job_succeeds_or_is_discarded_or_cancelled() {
    for (is_tracked, has_key) in [(false, false), (true, false), (false, true)] {
        let site = Site::new(Store::<DB>::shared().await).await;
        let mut once = Once::new(site.pool.clone());
        if has_key {
            once = once.key(|job: &Plain| job.0);
        }
        let add = |it: WorkerBuilder<_>| it.layer(once.clone()).layer(site.tracker.clone()).control(true);
        let mut worker = Remote::start(&site.backend, add).await;
        for number in 0..4 {
            match is_tracked {
                true => site.producer.enqueue(&Export(number)).await.unwrap(),
                false => site.producer.enqueue(&Plain(number)).await.unwrap(),
            };
        }
        let runs = worker.take().await;
        for run in &runs {
            assert_eq!(commit_mark(&site, &once, run).await, Begun::First);
        }
        let [dead, succeeded, discarded, cancelled] = runs;
        worker.end(dead, fatal()).await;
        succeeded.ctx.set_answer::<Export>(&link(0)).ok();
        worker.end(succeeded, Ok(())).await;
        worker.end(discarded, Err(JobError::discard_msg("unwanted"))).await;
        site.producer.cancel(cancelled.ctx.job_id).await.unwrap();
        cancelled.end(Err(JobError::retryable_msg("failed")));
        until("the job is cancelled", || worker.running.stats().cancelled == 1).await;
        let lasting =
            format!("queuey_once where expires_at > {}", queuey_core::store::now_ms() as i64 + 8 * DAY_MS);
        eventually("only one mark lasts", async || site.count(&lasting).await <= 1).await;

        pass_days(&site, 399).await;
        replay(&site, 0).await;
        let run = worker.next().await;
        assert_eq!(commit_mark(&site, &once, &run).await, Begun::AlreadyDone, "{is_tracked} {has_key}");
        worker.end(run, fatal()).await;

        // Another job with the same key follows the retention.
        site.producer.enqueue(&Plain(0)).await.unwrap();
        let run = worker.next().await;
        assert_eq!(commit_mark(&site, &once, &run).await, Begun::First);
    }
}

#[tokio::test]
async fn the_cursor_of_a_dead_job_outlasts_its_errors_and_serves_only_its_replay() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut ids = Vec::new();
    for number in 0..4 {
        ids.push(site.export(number).await.job_id);
    }
    let mut worker = site.worker().await;
    for run in worker.take::<4>().await {
        if run.number < 3 {
            run.progress.save(&90).await.unwrap();
        }
        worker.end(run, fatal()).await;
    }
    pass_days(&site, 8).await;
    assert_eq!((site.state(ids[0]).await, site.state(ids[3]).await), (Some(JobState::Dead), None));
    assert_eq!(site.count("queuey_jobs where errors <> ''").await, 0);

    pass_days(&site, 391).await;
    replay(&site, 0).await;
    site.enqueue(&Export(1), EnqueueOptions::now().job_id(ids[1])).await;
    site.publish().await;
    for (run, cursor) in worker.take::<2>().await.into_iter().zip([Some(90), None]) {
        assert_eq!(run.progress.cursor::<u64>().unwrap(), cursor);
        worker.answer(run, &link(0)).await;
    }
    pass_days(&site, 8).await;
    assert_eq!((site.count("queuey_jobs").await, site.count("queuey_cursors").await), (0, 0));
}

#[tokio::test]
async fn a_group_with_a_dead_member_outlasts_its_errors_unless_it_is_cancelled() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let repaired = site.commit(Group::of(&[Plain(0), Plain(1), Plain(2)]).then(&Plain(9))).await;
    let forgotten = site.commit(Group::of(&[Plain(3)])).await;
    let cancelled = site.commit(Group::of(&[Plain(4)])).await;
    site.publish().await;
    let mut worker = site.worker().await;
    for run in worker.take::<5>().await {
        run.ctx.set_answer::<Plain>(&7).unwrap();
        let result = if run.number == 2 { Ok(()) } else { fatal() };
        worker.end(run, result).await;
    }
    site.tracker.cancel_group(cancelled).await.unwrap();
    pass_days(&site, 8).await;
    assert_eq!(site.tracker.group(cancelled).await.unwrap(), None);
    assert_eq!(site.counts(repaired).await, "failed of 3: 1 succeeded, 2 dead");
    assert_eq!(site.count("queuey_jobs where group_id <> '' and errors <> ''").await, 0);
    assert_eq!(site.tracker.answers::<Plain>(repaired).next().await.unwrap().unwrap().1, 7);

    for (number, days) in [(0, 391), (1, 9)] {
        pass_days(&site, days).await;
        replay(&site, number).await;
        let run = worker.next().await;
        worker.end(run, Ok(())).await;
    }
    assert_eq!(site.tracker.group(forgotten).await.unwrap(), None);
    site.publish().await;
    let then = worker.next().await;
    assert_eq!(then.number, 9);
    worker.end(then, Ok(())).await;
    pass_days(&site, 8).await;
    assert_eq!((site.count("queuey_groups").await, site.count("queuey_jobs").await), (0, 0));
}

#[tokio::test]
async fn an_operator_erases_only_an_ended_job_or_group_of_the_scope() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (once, tables) = (Once::new(site.pool.clone()), Tables::new(site.pool.clone()));
    let group = site.start_group(Group::of(&[Plain(0)])).await;
    let tracked = site.export(1).await.job_id;
    let untracked = site.producer.enqueue(&Plain(2)).await.unwrap();
    let mut worker = site.worker().await;
    let runs = worker.take::<3>().await;
    let member = runs[0].ctx.job_id;
    for id in [group, tracked] {
        assert_eq!(tables.erase(id).await.unwrap(), Erasure::Open);
    }
    for run in runs {
        run.progress.save(&90).await.unwrap();
        assert_eq!(commit_mark(&site, &once, &run).await, Begun::First);
        worker.end(run, fatal()).await;
    }
    assert_eq!(tables.erase(member).await.unwrap(), Erasure::Member(group));
    for id in [group, member, tracked, untracked] {
        assert_eq!(tables.clone().scope("other").erase(id).await.unwrap(), Erasure::Unknown);
        assert_eq!(tables.erase(id).await.unwrap(), Erasure::Erased);
        assert_eq!(tables.erase(id).await.unwrap(), Erasure::Unknown);
    }
    for table in ["queuey_jobs", "queuey_cursors", "queuey_groups", "queuey_once where expires_at > 0"] {
        assert_eq!(site.count(table).await, 0, "{table}");
    }
}
