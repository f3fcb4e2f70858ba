//! Members that add members, and the answers of members.

use queuey::prelude::*;
use queuey_broker_tests::Running;
use queuey_sqlx::{Error, Group};

use crate::{
    DB,
    test_database::Store,
    tracked_application::{Export, Link, PATIENCE, Plain, Shop, Site, Summary, link},
};

async fn add(site: &Site<DB>, ctx: &JobContext, name: &str, members: &[Plain]) -> Result<u64, Error> {
    site.tracker.add_members(&site.jobs.outbox, ctx, name, Group::of(members)).await
}

#[tokio::test]
async fn a_running_member_adds_the_members_of_each_name_once() {
    let store = Store::<DB>::shared().await;
    let (site, pair) = (Site::new(store).await, [Plain(1), Plain(2)]);
    let id = site.start_group(Group::of(&[Export(0)])).await;
    let mut worker = site.worker().await;
    let run = worker.next().await;
    let (first, second) = tokio::join!(add(&site, &run.ctx, "a", &pair), add(&site, &run.ctx, "a", &pair));
    assert_eq!(first.unwrap() + second.unwrap(), 2);
    worker.end(run, Err(JobError::retryable_msg("again"))).await;

    let run = worker.next().await;
    assert_eq!(add(&site, &run.ctx, "a", &[1, 2, 3].map(Plain)).await.unwrap(), 0);
    assert_eq!(add(&site, &run.ctx, "b", &[Plain(3)]).await.unwrap(), 1);
    assert_eq!(add(&site, &run.ctx, "c", &[]).await.unwrap(), 0);
    worker.end(run, Ok(())).await;
    assert_eq!(site.counts(id).await, "running of 4: 3 waiting, 1 succeeded");
    assert_eq!(site.count("queuey_outbox").await, 3);
    site.publish().await;
    for run in worker.take::<3>().await {
        assert!(site.mails().await.is_empty() && run.ctx.group() == Some(id));
        worker.end(run, Ok(())).await;
    }
    assert_eq!(site.counts(id).await, "succeeded of 4: 4 succeeded");
    assert_eq!(site.mails().await, ["finally", "then"]);
}

#[tokio::test]
async fn two_members_each_add_under_the_same_name() {
    let store = Store::<DB>::shared().await;
    let (site, pair) = (Site::new(store).await, [Plain(1), Plain(2)]);
    let id = site.start_group(Group::of(&[0, 1, 2].map(Export))).await;
    let mut worker = site.worker().await;
    let runs = worker.take::<3>().await;
    for expected in [2, 0] {
        for run in &runs {
            assert_eq!(add(&site, &run.ctx, "pages", &pair).await.unwrap(), expected);
        }
    }
    assert_eq!(site.counts(id).await, "running of 9: 6 waiting, 3 running");
}

#[tokio::test]
async fn only_a_member_of_an_open_group_adds_members() {
    let store = Store::<DB>::shared().await;
    let (site, one) = (Site::new(store).await, [Plain(9)]);
    site.export(0).await;
    site.commit(Group::of(&[Plain(1)])).await;
    let cancelled = site.commit(Group::of(&[Plain(2)])).await;
    site.publish().await;
    let mut worker = site.worker().await;
    let [alone, member, other] = worker.take().await;
    assert!(matches!(add(&site, &alone.ctx, "a", &one).await, Err(Error::NoOpenGroup)));

    let ctx = member.ctx.clone();
    let with_follow_up =
        site.tracker.add_members(&site.jobs.outbox, &ctx, "a", Group::of(&one).then(&Summary));
    assert!(matches!(with_follow_up.await, Err(Error::Queue(_))));
    worker.end(member, Ok(())).await;
    assert!(matches!(add(&site, &ctx, "a", &one).await, Err(Error::NoOpenGroup)));

    site.tracker.cancel_group(cancelled).await.unwrap();
    assert_eq!(add(&site, &other.ctx, "a", &one).await.unwrap(), 0);
    assert_eq!((site.count("queuey_jobs").await, site.count("queuey_outbox").await), (3, 0));
}

#[tokio::test]
async fn the_answers_of_one_type_are_read_over_several_pages() {
    let site = Site::new(Store::<DB>::shared().await).await;
    // A whole page has no export, and the answers fill the last page exactly.
    let members = Group::new().jobs_from((0..200).map(Export)).jobs_from((0..320).map(Plain));
    let id = site.start_group(members.jobs_from((200..449).map(Export))).await;
    site.start_group(Group::of(&[Export(1_000)])).await;
    let export = FnHandler::<Export, _>::answering(async |Export(number), _| match number {
        7 => Err(JobError::fatal_msg("broken")),
        _ => Ok(link(number)),
    });
    let plain = FnHandler::<Plain, _>::answering(async |Plain(number), _| Ok(number));
    let worker = Worker::<Shop>::builder(site.backend.clone()).queues(&[Shop::Work]).prefetch(256);
    let _running = Running::start(worker.handler(export).handler(plain).layer(site.tracker.clone())).await;
    site.tracker.wait_group(id, PATIENCE).await.unwrap();
    assert_eq!(site.counts(id).await, "failed of 769: 768 succeeded, 1 dead");

    let (mut answers, mut read) = (site.tracker.answers::<Export>(id), Vec::new());
    while let Some((member, Link(_, number))) = answers.next().await.unwrap() {
        read.push((member, number));
    }
    assert!(read.is_sorted() && answers.next().await.unwrap().is_none());
    assert_eq!(site.status(read[0].0).await.answer, Some(link(read[0].1)));
    let mut numbers = Vec::from_iter(read.iter().map(|(_, number)| *number));
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq((0..449).filter(|number| *number != 7)));
    let (mut answers, mut sum) = (site.tracker.answers::<Plain>(id), 0);
    while let Some((_, number)) = answers.next().await.unwrap() {
        sum += number;
    }
    assert_eq!(sum, (0..320).sum::<u64>());
}
