//! Waived members, chosen ids, and the options of follow-ups.

use std::time::SystemTime;

use queuey::{outbox::OutboxTables, prelude::*};
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::{Error, Group, JobFilter, JobState, Once, Tables};
use uuid::Uuid;

use crate::{
    DB,
    jobs::{HOUR, MOMENT},
    test_database::Store,
    tracked_application::{Export, Mail, Plain, Remote, Shop, Site, Summary, fatal},
};

#[tokio::test]
async fn waived_members_let_their_group_succeed() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site
        .start_group(Group::of(&[Plain(0), Plain(1)]).job_with(&Plain(2), EnqueueOptions::after(HOUR)))
        .await;
    site.sql("delete from queuey_outbox").await;
    let (mut worker, tracker) = (site.worker().await, &site.tracker);
    let [dead, running] = worker.take().await;
    let (dead_id, running_id) = (dead.ctx.job_id, running.ctx.job_id);
    worker.end(dead, fatal()).await;
    let purged = tracker.members(id, JobFilter::new().state(JobState::Waiting)).await.unwrap().jobs[0].id;
    let alone = site.enqueue(&Summary, EnqueueOptions::after(HOUR)).await;
    for (job, is_waived) in
        [(dead_id, true), (dead_id, false), (running_id, false), (purged, true), (alone, false), (id, false)]
    {
        assert_eq!(tracker.waive(job).await.unwrap(), is_waived);
    }
    worker.end(running, Ok(())).await;
    assert_eq!(site.counts(id).await, "succeeded of 3: 1 succeeded, 2 discarded");
    assert_eq!(site.mails().await, ["finally", "on_failure", "then"]);

    let cancelled = site.start_group(Group::of(&[Plain(3)])).await;
    let run = worker.next().await;
    let member = run.ctx.job_id;
    worker.end(run, fatal()).await;
    tracker.cancel_group(cancelled).await.unwrap();
    assert!(!tracker.waive(member).await.unwrap());
}

#[tokio::test]
async fn a_chosen_id_starts_one_group_which_is_listed_by_its_time() {
    let store = Store::<DB>::shared().await;
    let (site, mut expected) = (Site::new(store).await, Vec::new());
    for id in [Some(Uuid::max()), None, Some(Uuid::from_u128(7)), None] {
        let group = id.into_iter().fold(Group::new().job(&Plain(0)), Group::id);
        expected.insert(0, site.commit(group).await);
        assert_eq!(id.unwrap_or(expected[0]), expected[0]);
        tokio::time::sleep(MOMENT).await;
    }
    let mut tx = site.pool.begin().await.unwrap();
    let again = site.on(&mut tx).enqueue_group(Group::of(&[Plain(1)]).id(Uuid::max())).await;
    assert!(matches!(again, Err(Error::GroupExists(id)) if id == Uuid::max()), "{again:?}");
    site.on(&mut tx).enqueue(&Plain(2)).await.unwrap();
    tx.commit().await.unwrap();
    assert_eq!((site.count("queuey_jobs").await, site.count("queuey_outbox").await), (4, 5));
    let listed = Tables::new(site.pool.clone()).groups(3).await.unwrap();
    assert_eq!(Vec::from_iter(listed.iter().map(|group| group.id)), expected[..3]);
}

#[tokio::test]
async fn a_follow_up_has_its_options_and_its_delay_counts_from_the_end() {
    let store = Store::<DB>::shared().await;
    let (site, mail) = (Site::new(store).await, Mail("finally".to_owned()));
    let group = Group::of(&[Plain(0)]).then_with(&Summary, EnqueueOptions::after(HOUR).tag("ana"));
    let past = EnqueueOptions::at(SystemTime::now() + MOMENT * 5).correlation_id("7");
    let id = site.commit(group.finally_with(&mail, past)).await;
    site.publish().await;
    let mut worker = site.worker().await;
    let run = worker.next().await;
    tokio::time::sleep(MOMENT * 20).await;
    worker.end(run, Ok(())).await;
    assert_eq!(site.mails().await, ["finally"]);
    assert_eq!(site.backend.pending(Shop::Mails)[0].correlation_id.as_deref(), Some("7"));
    let group = site.group(id).await;
    let then = site.tracker.raw_status(group.then_id()).await.unwrap().unwrap();
    assert!(then.due_at_ms >= Some(group.created_at_ms + 3_600_100) && then.tags == ["ana"], "{then:?}");

    let (mut tx, with_id) = (site.pool.begin().await.unwrap(), EnqueueOptions::now().job_id(id));
    let refused = site.on(&mut tx).enqueue_group(Group::new().on_failure_with(&mail, with_id)).await;
    assert!(refused.unwrap_err().to_string().contains("job_id"));
}

/// Begins the deletion of all groups, and waits until they are deleted.
async fn delete_groups(site: &Site<DB>) {
    site.sql("update queuey_groups set expires_at = 0").await;
    let relay = site.relay();
    eventually("the groups are deleted", async || site.count("queuey_groups").await == 0).await;
    relay.stop().await;
}

#[tokio::test]
async fn a_waived_member_starts_neither_in_a_replay_nor_after_the_retention() {
    let site = Site::new(Store::<DB>::shared().await).await;
    site.start_group(Group::of(&[Plain(0)])).await;
    let mut replayed = site.backend.pending(Shop::Work).pop().unwrap();
    replayed.replays = 1;
    assert!(site.tracker.waive(replayed.job_id).await.unwrap());
    let is_dropped = async |worker: Remote| {
        until("the member starts or ends", || !worker.is_quiet() || worker.running.ended() == 1).await;
        worker.is_quiet()
    };
    assert!(is_dropped(site.worker_with_copy(&replayed).await).await);
    delete_groups(&site).await;
    assert!(is_dropped(site.worker().await).await);
}

#[tokio::test]
async fn the_follow_up_of_a_reused_group_id_runs_again() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let once = Once::new(site.pool.clone());
    let mut worker = Remote::start(&site.backend, |it| it.layer(once).layer(site.tracker.clone())).await;
    for _ in 0..2 {
        site.commit(Group::new().id(Uuid::max()).then(&Plain(0)).finally(&Export(1))).await;
        site.publish().await;
        for _ in 0..2 {
            until("a follow-up starts or ends", || {
                !worker.is_quiet() || worker.running.stats().discarded > 0
            })
            .await;
            assert_eq!(worker.running.stats().discarded, 0);
            let run = worker.next().await;
            worker.end(run, Ok(())).await;
        }
        delete_groups(&site).await;
    }
}

#[tokio::test]
async fn the_relay_of_a_store_ends_a_group_with_the_retention_of_its_tracker() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site.commit(Group::of(&[Plain(0)])).await;
    site.sql("update queuey_groups set state = 'cancelled', check_at = 0").await;
    let builder = queuey_sqlx::Store::<Shop, _>::builder(site.pool.clone(), site.backend.clone());
    let _store = builder.tracker(|it| it.retention(HOUR)).start().await.unwrap();
    eventually("the group has ended", async || site.group(id).await.has_ended()).await;
    assert_eq!(site.count("queuey_groups where expires_at < created_at + 7200000").await, 1);
}
