//! The rows that the enqueue of a group writes.

use std::time::Duration;

use queuey::{outbox::OutboxTables, prelude::*};
use queuey_sqlx::{Error, Group, JobState, Relay, Tables};
use uuid::Uuid;

use crate::{
    DB,
    jobs::HOUR,
    test_database::{Store, add_fact},
    tracked_application::{AWKWARD, Export, Mail, PATIENCE, Plain, Shop, Site, Summary},
};

async fn rows(site: &Site<DB>) -> [usize; 3] {
    [site.count("queuey_groups").await, site.count("queuey_jobs").await, site.count("queuey_outbox").await]
}

#[tokio::test]
async fn a_group_that_is_rolled_back_or_has_an_invalid_job_writes_nothing() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let mut tx = site.pool.begin().await.unwrap();
    site.on(&mut tx).enqueue_group(Group::of(&[Export(0)]).then(&Summary)).await.unwrap();
    site.on(&mut tx).enqueue_group(Group::<Shop>::new().then(&Summary)).await.unwrap();
    tx.rollback().await.unwrap();
    assert_eq!(rows(&site).await, [0; 3]);

    let (enqueuer, large) =
        (site.enqueuer_with::<Shop>(|outbox| outbox.max_job_size(1_000)).await, Mail("x".repeat(1_000)));
    let (taken, twice) = (site.export(0).await.job_id, EnqueueOptions::now().job_id(Uuid::now_v7()));
    // The first members are written before the invalid one is found.
    let many = || Group::<Shop>::new().jobs_from((0..600).map(Plain));
    let pair = [Plain(0), Plain(1)];
    let invalid = [
        many().job(&large),
        many().then(&large),
        many().job_with(&Export(0), EnqueueOptions::now().job_id(taken)),
        Group::new().job_with(&Plain(0), twice.clone()).job_with(&Plain(1), twice.clone()),
        Group::new().jobs_with(&pair, twice),
    ];
    let (mut tx, cases) = (site.pool.begin().await.unwrap(), invalid.len());
    for group in invalid {
        let error = enqueuer.on(&mut tx).enqueue_group(group).await.unwrap_err();
        assert!(matches!(error, Error::Queue(_) | Error::Database(_)), "{error:?}");
        add_fact::<DB>(&mut tx, "continued", "").await.unwrap();
    }
    tx.commit().await.unwrap();
    assert_eq!((rows(&site).await, site.facts("continued").await.len()), ([0, 1, 0], cases));
}

#[tokio::test]
async fn members_of_several_types_are_known_with_the_commit() {
    let store = Store::<DB>::shared().await;
    let (site, delayed, exports) = (Site::new(store).await, Uuid::now_v7(), [Export(0), Export(1)]);
    let members = Group::of(&exports).job_with(&Plain(2), EnqueueOptions::after(HOUR).job_id(delayed));
    let id = site.commit(members.jobs_from((3..5).map(Plain)).then(&Summary)).await;
    let group = site.group(id).await;
    let minutes = (group.deadline_ms - group.created_at_ms) / 60_000;
    assert_eq!((group.id, &*group.name, minutes), (id, "export", 24 * 60));
    assert_eq!((&*site.counts(id).await, rows(&site).await), ("running of 5: 5 waiting", [1, 5, 5]));
    let status = site.tracker.raw_status(delayed).await.unwrap().unwrap();
    assert_eq!((status.state, status.group, &*status.job_type), (JobState::Waiting, Some(id), "plain"));
    assert!(status.due_at_ms.unwrap() > group.created_at_ms + 3_000_000);
    site.publish().await;
    for run in site.worker().await.take::<4>().await {
        assert_eq!(run.ctx.group(), Some(id));
    }
    assert_eq!(site.count("queuey_outbox").await, 1);

    let named = Group::of(&exports).name(format!("{AWKWARD}{}", "🦀".repeat(300))).deadline(Duration::MAX);
    let group = site.group(site.commit(named).await).await;
    assert!(group.name.contains(&AWKWARD[1..]) && group.name.chars().count() == 255, "{group:?}");
    assert_eq!(site.counts(group.id).await, "running of 2: 2 waiting");
}

#[tokio::test]
async fn an_empty_group_succeeds_at_once() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site.start_group(Group::new()).await;
    assert_eq!(site.counts(id).await, "succeeded of 0: ");
    let wait = tokio::time::timeout(PATIENCE, site.tracker.wait_group(id, HOUR));
    assert!(wait.await.unwrap().unwrap().unwrap().has_ended());
    assert!(!site.tracker.cancel_group(id).await.unwrap());
    assert_eq!(site.mails().await, ["finally", "then"]);
}

#[tokio::test]
async fn the_scope_and_the_hooks_of_the_outbox_apply_to_members_and_follow_ups() {
    let mut site = Site::new(Store::<DB>::shared().await).await;
    let unscoped = site.commit(Group::new()).await;
    let builder = site.builder().scope("eu").outbox(|outbox| {
        outbox.with_hook(|job| {
            job.set_metadata("tenant", "ada");
            Ok(())
        })
    });
    site.jobs = builder.start().await.unwrap();
    let id = site.start_group(Group::of(&[Plain(0)])).await;
    let relay = Relay::new(site.pool.clone(), site.backend.clone()).scope("eu");
    assert!(site.backend.is_idle(&[Shop::Work]) && relay.run_once().await.unwrap() == 1);
    let member = site.backend.pending(Shop::Work);
    let mut worker = site.worker().await;
    let run = worker.next().await;
    worker.end(run, Ok(())).await;
    assert!(site.mails().await.is_empty() && relay.run_once().await.unwrap() == 2);
    for job in [member, site.backend.pending(Shop::Mails)].concat() {
        assert_eq!((&*job.metadata["tenant"], &job.metadata["queuey.group"]), ("ada", &id.to_string()));
    }

    let tables = Tables::new(site.pool.clone());
    let listed = async |tables: &Tables<DB>, limit| {
        Vec::from_iter(tables.groups(limit).await.unwrap().iter().map(|group| group.id))
    };
    assert_eq!((listed(&tables, 9).await, listed(&tables, 1).await), (vec![id, unscoped], vec![id]));
    assert_eq!(listed(&tables.clone().scope("eu"), 9).await, [id]);
    assert_eq!(listed(&tables.clone().scope(""), 9).await, [unscoped]);
    assert_eq!(tables.group_status(id).await.unwrap(), Some(site.group(id).await));
    let member = site.backend.succeeded(Shop::Work)[0].job_id;
    assert_eq!(tables.job_status(member).await.unwrap().unwrap().state, JobState::Succeeded);

    let (refusing, mut tx) = (
        site.enqueuer_with::<Shop>(|outbox| outbox.with_hook(|_| Err("no".into()))).await,
        site.pool.begin().await.unwrap(),
    );
    for group in [Group::new().job(&Plain(0)), Group::new().finally(&Summary)] {
        assert!(matches!(refusing.on(&mut tx).enqueue_group(group).await, Err(Error::Queue(_))));
    }
}
