//! The counts of a group, and the moments at which its follow-ups are enqueued.

use queuey::prelude::*;
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::{Group, JobState};
use uuid::Uuid;

use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::Store,
    tracked_application::{Export, Plain, Remote, Shop, Site, Summary, fatal, late_retry},
};

const NONE: [&str; 0] = [];

#[tokio::test]
async fn then_follows_the_last_member_however_often_the_others_are_delivered() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site.start_group(Group::of(&[Export(0), Export(1)]).job(&Plain(2))).await;
    let members = site.backend.pending(Shop::Work);
    let mut worker = site.worker().await;
    let [first, second, last] = worker.take().await;
    assert_eq!(site.counts(id).await, "running of 3: 3 running");

    // Two runs of the first member succeed.
    site.expire_leases().await;
    let mut other = site.worker_with_copy(&members[0]).await;
    let copy = other.next().await;
    tokio::join!(worker.end(first, Ok(())), other.end(copy, Ok(())));
    worker.end(second, Err(JobError::discard_msg("unwanted"))).await;
    site.backend.publish_many(&[&members[..2], &members[..2]].concat()).await;
    worker.running.until_ended(6).await;
    assert_eq!(site.counts(id).await, "running of 3: 1 running, 1 succeeded, 1 discarded");
    worker.end(last, late_retry()).await;
    assert_eq!(site.counts(id).await, "running of 3: 1 retrying, 1 succeeded, 1 discarded");
    assert!(!site.tracker.wait_group(id, MOMENT).await.unwrap().unwrap().has_ended());
    assert_eq!(site.mails().await, NONE);

    site.backend.publish(&members[2], None).await.unwrap();
    let last = worker.next().await;
    worker.end(last, Ok(())).await;
    assert_eq!(site.mails().await, ["finally", "then"]);
    site.backend.publish_many(&members).await;
    worker.running.until_ended(10).await;
    assert_eq!(site.counts(id).await, "succeeded of 3: 2 succeeded, 1 discarded");
    assert_eq!(site.mails().await, ["finally", "then"]);
}

#[tokio::test]
async fn the_last_member_ends_in_one_transaction_with_its_follow_up() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site.commit(Group::of(&[Plain(0)]).then(&Summary)).await;
    site.publish().await;
    let mut worker = site.worker().await;
    let run = worker.next().await;
    let member = run.ctx.job_id;
    site.sql("alter table queuey_outbox rename to hidden").await;
    run.end(Ok(()));
    until("the outcome waits", || worker.problem().is_some()).await;
    assert_eq!(site.counts(id).await, "running of 1: 1 running");
    assert_eq!((site.state(member).await, site.backend.unsettled(Shop::Work)), (Some(JobState::Running), 1));

    site.sql("alter table hidden rename to queuey_outbox").await;
    site.until_idle().await;
    let then = Uuid::new_v5(&id, b"on_success");
    assert_eq!(site.group(id).await.then_id(), then);
    let status = site.tracker.status::<Summary>(then).await.unwrap().unwrap();
    assert_eq!((status.state, status.group), (JobState::Waiting, None));
    site.publish().await;
    assert!(site.backend.pending(Shop::Mails).iter().map(|job| job.job_id).eq([then]));
}

#[tokio::test]
async fn on_failure_follows_the_first_dead_member_and_a_replay_completes_the_group() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site.start_group(Group::of(&[0, 1, 2].map(Plain))).await;
    let mut worker = site.worker().await;
    let [first, second, third] = worker.take().await;
    worker.end(first, fatal()).await;
    assert_eq!(site.counts(id).await, "failed of 3: 2 running, 1 dead");
    assert_eq!(site.mails().await, ["on_failure"]);
    worker.end(second, fatal()).await;
    assert_eq!(site.mails().await, ["on_failure"]);
    worker.end(third, Ok(())).await;
    assert_eq!(site.counts(id).await, "failed of 3: 1 succeeded, 2 dead");
    assert_eq!(site.mails().await, ["finally", "on_failure"]);

    // The first replay of the first member dies again.
    for (index, result) in [(0, fatal()), (1, Ok(())), (2, Ok(()))] {
        assert_eq!(site.mails().await, ["finally", "on_failure"]);
        site.backend.publish(&site.backend.dead_letters(Shop::Work)[index].0.replayed(), None).await.unwrap();
        let run = worker.next().await;
        assert_eq!((site.group(id).await.running, site.group(id).await.has_ended()), (1, false));
        worker.end(run, result).await;
    }
    assert_eq!(site.counts(id).await, "succeeded of 3: 3 succeeded");
    assert_eq!(site.mails().await, ["finally", "on_failure", "then"]);
    let (group, mails) = (site.group(id).await, site.backend.pending(Shop::Mails));
    assert!(mails.iter().map(|job| job.job_id).eq([
        group.on_failure_id(),
        group.finally_id(),
        group.then_id()
    ]));
}

#[tokio::test]
async fn a_cancelled_or_expired_member_fails_the_group() {
    let store = Store::<DB>::shared().await;
    let (site, member) = (Site::new(store).await, Uuid::now_v7());
    let with = |options| Group::new().job_with(&Plain(0), options);
    let expiring = site.start_group(with(EnqueueOptions::now().expires_after(MOMENT))).await;
    let delayed = site.start_group(with(EnqueueOptions::after(HOUR).job_id(member))).await;
    tokio::time::sleep(MOMENT * 2).await;
    let worker = Remote::start(&site.backend, |it| it.layer(site.tracker.clone()).control(true)).await;
    site.producer.cancel(member).await.unwrap();
    for id in [expiring, delayed] {
        eventually("the group fails", async || site.counts(id).await == "failed of 1: 1 cancelled").await;
    }
    assert_eq!(site.mails().await, ["finally", "finally", "on_failure", "on_failure"]);
    assert!(worker.is_quiet());
}

#[tokio::test]
async fn the_deadline_fails_a_group_whose_members_can_still_complete_it() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let patient = site.start_group(Group::new().job_with(&Plain(0), EnqueueOptions::after(HOUR))).await;
    let id = site.start_group(Group::of(&[Plain(0)]).deadline(MOMENT * 5)).await;
    let relay = site.relay();
    until("the relay applies the deadline", || !site.backend.pending(Shop::Mails).is_empty()).await;
    relay.stop().await;
    assert_eq!(site.counts(id).await, "failed of 1: 1 waiting");
    assert_eq!(site.counts(patient).await, "running of 1: 1 waiting");
    assert_eq!(site.mails().await, ["on_failure"]);

    let mut worker = site.worker().await;
    let run = worker.next().await;
    worker.end(run, Ok(())).await;
    assert_eq!(site.counts(id).await, "succeeded of 1: 1 succeeded");
    assert_eq!(site.mails().await, ["finally", "on_failure", "then"]);
}

#[tokio::test]
async fn a_cancelled_group_starts_no_member_and_never_enqueues_then() {
    let site = Site::new(Store::<DB>::shared().await).await;
    // One statement can't cancel this many members.
    let delayed = Vec::from_iter((0..600).map(Plain));
    let started = [0, 1, 2].map(Plain);
    let id = site.start_group(Group::of(&started).jobs_with(&delayed, EnqueueOptions::after(HOUR))).await;
    let mut worker = site.worker().await;
    let [done, succeeds, fails] = worker.take().await;
    worker.end(done, Ok(())).await;
    for _ in 0..2 {
        assert!(site.tracker.cancel_group(id).await.unwrap());
        assert_eq!(site.counts(id).await, "cancelled of 603: 2 running, 1 succeeded, 600 cancelled");
        assert_eq!(site.mails().await, ["on_failure"]);
    }
    assert!(!site.tracker.cancel_group(Uuid::now_v7()).await.unwrap());

    worker.end(succeeds, Ok(())).await;
    worker.end(fails, Err(JobError::retryable_msg("again"))).await;
    site.publish().await;
    site.until_idle().await;
    until("the retry ends", || worker.running.stats().cancelled == 1).await;
    assert!(worker.is_quiet() && site.count("queuey_outbox").await == 0);
    assert_eq!(site.counts(id).await, "cancelled of 603: 2 succeeded, 601 cancelled");
    assert_eq!(site.mails().await, ["finally", "on_failure"]);
}
