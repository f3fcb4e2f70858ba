//! Cancelled groups, and groups that are deleted after their retention time.

use std::time::Duration;

use queuey::{prelude::*, queue_settings::Rate};
use queuey_broker_tests::{Running, eventually, until};
use queuey_sqlx::{Group, Once};
use queuey_tests::simple_queue;

use crate::{
    DB,
    jobs::HOUR,
    test_database::Store,
    tracked_application::{Mail, Plain, Remote, Shop, Site, fatal},
};

#[tokio::test]
async fn a_cancelled_member_leaves_no_mark_so_its_key_runs_in_the_next_group() {
    let store = Store::<DB>::shared().await;
    let (site, rows) = (Site::new(store).await, [0, 1, 2].map(Plain));
    site.tracker.cancel_group(site.start_group(Group::of(&rows)).await).await.unwrap();
    let once = Once::new(site.pool.clone()).key(|job: &Plain| job.0);
    let mut worker = Remote::start(&site.backend, |it| it.layer(once).layer(site.tracker.clone())).await;
    site.until_idle().await;
    let again = site.start_group(Group::of(&rows)).await;
    until("a member starts or ends", || !worker.is_quiet() || worker.running.stats().discarded > 3).await;
    assert_eq!((worker.running.stats().cancelled, worker.running.stats().discarded), (3, 0));
    for run in worker.take::<3>().await {
        worker.end(run, Ok(())).await;
    }
    assert_eq!(site.counts(again).await, "succeeded of 3: 3 succeeded");
}

#[tokio::test]
async fn a_member_stays_cancelled_after_its_group_is_deleted() {
    let mut site = Site::new(Store::<DB>::shared().await).await;
    site.change_tracker(|tracker| tracker.retention(Duration::ZERO));
    let id = site.commit(Group::of(&[Plain(0)]).job_with(&Plain(1), EnqueueOptions::after(HOUR))).await;
    site.enqueue(&Plain(2), EnqueueOptions::after(HOUR).metadata("note", id.to_string())).await;
    site.tracker.cancel_group(id).await.unwrap();
    let relay = site.relay();
    eventually("the group is deleted", async || site.tracker.group(id).await.unwrap().is_none()).await;
    let worker = site.worker().await;
    site.until_idle().await;
    assert!(worker.is_quiet() && worker.running.stats().cancelled == 1);
    eventually("the settled members are deleted", async || site.count("queuey_jobs").await == 0).await;
    relay.stop().await;
    assert_eq!(site.count("queuey_outbox").await, 1);
}

#[tokio::test]
async fn a_replay_starts_no_member_of_a_cancelled_group() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let ids = [site.start_group(Group::of(&[Plain(0)])).await, site.commit(Group::of(&[Plain(1)])).await];
    site.publish().await;
    let mut worker = site.worker().await;
    for run in worker.take::<2>().await {
        worker.end(run, fatal()).await;
    }
    assert!(site.tracker.cancel_group(ids[0]).await.unwrap());
    assert!(site.tracker.clone().retention(Duration::ZERO).cancel_group(ids[1]).await.unwrap());
    let relay = site.relay();
    eventually("one group is deleted", async || site.tracker.group(ids[1]).await.unwrap().is_none()).await;
    relay.stop().await;
    for (letter, _) in site.backend.dead_letters(Shop::Work) {
        site.backend.publish(&letter.replayed(), None).await.unwrap();
    }
    until("the replays start or end", || !worker.is_quiet() || worker.running.stats().cancelled == 2).await;
    assert!(worker.is_quiet());
    assert_eq!(site.counts(ids[0]).await, "cancelled of 1: 1 cancelled");
    assert_eq!(site.mails().await, ["finally", "on_failure"]);
}

#[tokio::test]
async fn a_cancelled_tag_spares_on_failure_and_finally() {
    let mut site = Site::new(Store::<DB>::shared().await).await;
    site.jobs = site
        .enqueuer_with(|outbox| {
            outbox.with_hook(|job| {
                job.add_tag("ana");
                Ok(())
            })
        })
        .await;
    let mails = Worker::<Shop>::builder(site.backend.clone()).queues(&[Shop::Mails]).control(true);
    let mails = Running::start(mails.handler(FnHandler::<Mail, _>::new(async |_, _| Ok(())))).await;
    site.start_group(Group::of(&[Plain(0)])).await;
    site.producer.cancel_tag("ana").await.unwrap();
    let _worker = Remote::start(&site.backend, |it| it.layer(site.tracker.clone()).control(true)).await;
    site.until_idle().await;
    site.publish().await;
    until("the follow-ups end", || mails.stats().succeeded + mails.stats().cancelled == 2).await;
    assert_eq!(mails.stats().succeeded, 2);
}

#[tokio::test]
async fn the_answers_of_a_group_last_until_its_follow_up_has_ended() {
    let mut site = Site::new(Store::<DB>::shared().await).await;
    site.change_tracker(|tracker| tracker.retention(Duration::ZERO));
    let (mut worker, relay) = (site.worker().await, site.relay());
    let id = site.commit(Group::of(&[Plain(0)]).then(&Plain(1))).await;
    let member = worker.next().await;
    member.ctx.set_answer::<Plain>(&7).unwrap();
    worker.end(member, Ok(())).await;
    let then = worker.next().await;
    worker.end(then, fatal()).await;
    let witness = site.commit(Group::of(&[Plain(2)])).await;
    let member = worker.next().await;
    worker.end(member, Ok(())).await;
    eventually("a later group is deleted", async || site.tracker.group(witness).await.unwrap().is_none())
        .await;
    assert_eq!(site.tracker.answers::<Plain>(id).next().await.unwrap().unwrap().1, 7);

    site.backend.publish(&site.backend.dead_letters(Shop::Work)[0].0.replayed(), None).await.unwrap();
    let then = worker.next().await;
    worker.end(then, Ok(())).await;
    eventually("the group is deleted", async || site.tracker.group(id).await.unwrap().is_none()).await;
    relay.stop().await;
    let error = site.tracker.answers::<Plain>(id).next().await.unwrap_err();
    assert!(error.to_string().contains("retention"), "{error}");
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Limited;

impl QueueSet for Limited {
    fn all() -> &'static [Self] {
        &[Limited]
    }

    fn name(&self) -> &'static str {
        "limited.work"
    }

    fn config(&self) -> QueueConfig {
        simple_queue(self.name()).rate(Rate::per_second(3.try_into().unwrap()))
    }

    fn from_name(name: &str) -> Option<Self> {
        (name == Limited.name()).then_some(Limited)
    }
}

#[derive(Serialize, Deserialize)]
struct Call;

impl Job for Call {
    type Queue = Limited;
    const NAME: &'static str = "call";
    const QUEUE: Limited = Limited;
}

#[tokio::test]
async fn the_members_of_a_cancelled_group_use_no_rate() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (mut tx, members) = (site.pool.begin().await.unwrap(), Group::new().jobs_from((0..30).map(|_| Call)));
    let id = site.enqueuer::<Limited>().await.on(&mut tx).enqueue_group(members).await.unwrap();
    tx.commit().await.unwrap();
    site.tracker.cancel_group(id).await.unwrap();
    let worker = Worker::<Limited>::builder(site.backend.clone()).layer(site.tracker.clone());
    let worker = Running::start(worker.handler(FnHandler::<Call, _>::new(async |_, _| Ok(())))).await;
    site.publish().await;
    until("all members end", || worker.stats().cancelled + worker.stats().discarded == 30).await;
    // Each start has used the rate. The worker learns of the cancellation from the first.
    assert!(worker.stats().started < 20, "{:?}", worker.stats());
}

#[tokio::test]
async fn the_cancelled_duplicate_of_a_running_member_does_not_end_its_group() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site.start_group(Group::of(&[Plain(0)])).await;
    let copy = site.backend.pending(Shop::Work).pop().unwrap();
    let mut worker = Remote::start(&site.backend, |it| it.layer(site.tracker.clone()).control(true)).await;
    let run = worker.next().await;
    site.producer.cancel(copy.job_id).await.unwrap();
    site.backend.publish(&copy.redelivered(), None).await.unwrap();
    until("the copy is settled", || worker.running.stats().cancelled + worker.running.stats().deferred > 0)
        .await;
    assert_eq!(site.counts(id).await, "running of 1: 1 running");
    site.tracker.cancel_group(id).await.unwrap();
    let other = site.worker_with_copy(&copy.redelivered()).await;
    until("that copy is settled", || other.running.stats().cancelled + other.running.stats().requeued > 0)
        .await;
    assert_eq!(site.counts(id).await, "cancelled of 1: 1 running");
    run.end(Ok(()));
    other.running.until_ended(1).await;
    worker.running.until_ended(2).await;
}
