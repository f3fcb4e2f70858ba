//! The backlog of a key waits in the outbox, and holds up no other key.

use queuey::{outbox::OutboxTables, prelude::*, status::JobFilter};
use queuey_broker_tests::{eventually, until};
use queuey_core::outbox::RowFilter;
use queuey_sqlx::{JobState, Relay, Tables};

use super::{App, Call, Poll, PollQueue, Sync, Tenants, run_all, sync};
use crate::{
    DB,
    jobs::HOUR,
    test_database::{Db, Store},
    tracked_application::PATIENCE,
};

#[tokio::test]
async fn the_relay_holds_the_surplus_and_releases_it_by_priority_and_age() {
    let app = App::new(Store::<DB>::shared().await).await;
    let mut ids = vec![app.enqueue(&sync("a", 0), EnqueueOptions::now().priority(2)).await];
    ids.extend(app.commit((1..3).map(|number| sync("a", number))).await);
    app.enqueue(&sync("a", 3), EnqueueOptions::now().priority(2)).await;
    app.commit([sync("b", 4)]).await;
    app.publish().await;
    assert_eq!(app.on_broker(), [0, 4]);
    assert_eq!([app.state(ids[0]).await, app.state(ids[1]).await], [JobState::Waiting, JobState::Held]);
    for (state, count) in [(JobState::Held, 3), (JobState::Waiting, 2), (JobState::Overdue, 0)] {
        assert_eq!(
            app.store.tracker.list::<Sync>(JobFilter::new().state(state)).await.unwrap().jobs.len(),
            count
        );
    }
    let (mut worker, _relay) = (app.worker().await, app.relay());
    let [first, _other] = worker.take().await;
    worker.end(first, Ok(())).await;
    assert_eq!(run_all(&mut worker, 3).await, [3, 1, 2]);
}

#[tokio::test]
async fn a_new_key_is_published_before_the_relay_has_held_a_backlog() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..2_000).map(|number| sync("a", number))).await;
    app.commit([sync("b", 2_000)]).await;
    let relay = Relay::new(app.pool.clone(), app.backend.clone()).batch_size(2).spawn();
    until("the new key is published", || app.on_broker().contains(&2_000)).await;
    relay.stop().await;
    assert!(app.held().await < 1_000);
    assert_eq!(app.on_broker(), [0, 2_000]);
}

#[tokio::test]
async fn an_enqueue_that_commits_after_the_last_release_runs() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    for round in 0..20 {
        app.commit([sync("a", round)]).await;
        let (run, mut tx) = (worker.next().await, app.pool.begin().await.unwrap());
        app.store.on(&mut tx).enqueue(&sync("a", 100)).await.unwrap();
        let (committed, ()) = tokio::join!(tx.commit(), worker.end(run, Ok(())));
        committed.unwrap();
        assert_eq!(run_all(&mut worker, 1).await, [100]);
    }
}

#[tokio::test]
async fn jobs_that_a_rate_defers_keep_their_places() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    app.commit((0..20).map(Call)).await;
    run_all(&mut worker, 1).await;
    until("two jobs wait for the rate", || worker.running.stats().deferred >= 2).await;
    app.until_held(17).await;
}

#[tokio::test]
async fn a_job_in_a_paused_queue_holds_up_no_other_type_of_its_group() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..10).map(|number| Poll("a".to_owned(), number).on(PollQueue::Paused))).await;
    app.commit((10..13).map(|number| sync("a", number))).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    assert_eq!(run_all(&mut worker, 3).await, [10, 11, 12]);
    assert!(app.backend.pending(Tenants::Paused).len() < 4);
}

#[tokio::test]
async fn held_jobs_that_an_operator_moves_to_a_paused_queue_hold_up_no_other() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..10).map(|number| sync("a", number))).await;
    app.publish().await;
    let tables = Tables::new(app.pool.clone());
    for row in tables.rows(&RowFilter::default()).await.unwrap() {
        assert!(tables.put_back(row.row, Some(Tenants::Paused.name())).await.unwrap());
    }
    app.commit([sync("a", 10)]).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    assert_eq!(run_all(&mut worker, 2).await, [0, 10]);
    assert!(app.held().await >= 6);
}

#[tokio::test]
async fn a_sweep_refills_a_key_whose_jobs_were_purged() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..3).map(|number| sync("a", number))).await;
    app.publish().await;
    queuey::operate::Operate::purge(&*app.backend, Tenants::Work.name()).await.unwrap();
    let (mut worker, _relay) = (app.worker().await, app.relay());
    app.expire_places().await;
    assert_eq!(run_all(&mut worker, 2).await, [1, 2]);
}

#[tokio::test]
async fn the_limit_holds_beside_a_relay_that_publishes_everything() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..5).map(|number| sync("a", number))).await;
    app.sql("update queuey_outbox set tries = -1").await;
    app.publish().await;
    assert_eq!(app.on_broker().len(), 5);
    let (mut worker, _relay) = (app.worker().await, app.relay());
    for left in (0..5).rev() {
        let run = worker.next().await;
        app.until_held(left).await;
        assert!(worker.is_quiet());
        worker.end(run, Ok(())).await;
    }
}

#[tokio::test]
async fn a_faulty_key_holds_up_no_other() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.store.set_concurrency::<Sync>("a", Some(1)).await.unwrap();
    let (id, mut lock) = (app.sql("select id from queuey_limits").await.remove(0), None);
    if DB::KIND == "sqlite" {
        let refusal = "begin select raise(abort, 'faulty'); end";
        app.sql(&format!(
            "create trigger fault before update on queuey_limits when old.id = '{id}' {refusal}"
        ))
        .await;
    } else {
        let tx = lock.insert(app.pool.begin().await.unwrap());
        DB::run(tx, &format!("select name from queuey_limits where id = '{id}' for update")).await.unwrap();
    }
    app.commit((0..600).map(|number| sync("a", number)).chain([sync("b", 600), sync("b", 601)])).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    assert_eq!(run_all(&mut worker, 2).await, [600, 601]);
    eventually("the survey has the error", async || app.survey().await.queues[0].error.is_some()).await;
    if lock.take().is_none() {
        app.sql("drop trigger fault").await;
    }
    assert!(worker.next().await.number < 600);
}

#[tokio::test]
async fn an_admitted_job_that_cannot_be_published_is_set_aside() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit([sync("a", 0)]).await;
    let relay =
        Relay::new(app.pool.clone(), Arc::new(MemoryBackend::new())).retry_pause(std::time::Duration::ZERO);
    eventually("the row is set aside", async || {
        relay.run_once().await.is_ok() && app.count("queuey_outbox where due_at is null").await == 1
    })
    .await;
}

#[tokio::test]
async fn health_names_the_fullest_key_and_a_missing_relay() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..4).map(|number| sync("a", number))).await;
    app.publish().await;
    let mut first = app.worker().await;
    run_all(&mut first, 1).await;
    // The next worker receives no job.
    first.running.stop().await;
    let worker = app.worker().await;
    app.sql(&format!("update queuey_outbox set due_at = due_at - {} where tries < 0", HOUR.as_millis()))
        .await;
    let reported = async {
        while worker.problem().is_none_or(|it| !it.contains("no relay")) {
            tokio::time::sleep(crate::jobs::MOMENT).await;
        }
    };
    tokio::time::timeout(PATIENCE, reported).await.unwrap();
    app.sql(r#"update queuey_outbox set envelope = replace(envelope, '","attempt"', '.parked","attempt"')"#)
        .await;
    until("parked rows need no relay", || worker.problem().is_none()).await;
    app.sql("update queuey_outbox set envelope = replace(envelope, '.parked', '')").await;
    until("the problem returns", || worker.problem().is_some()).await;

    let relay = app.relay();
    let watcher = App::worker_of(app.store.worker().health_check(relay.health_check())).await;
    let details =
        || String::from_iter(watcher.running.handle.health().checks.into_iter().map(|check| check.detail));
    until("health has the held jobs", || details().contains("2 held")).await;
    assert!(!details().contains("key \""), "{}", details());
    until("the problem ends", || worker.problem().is_none()).await;
}

#[tokio::test]
async fn a_new_key_passes_a_backlog_after_a_publish_has_failed() {
    let (app, backend) = (App::new(Store::<DB>::shared().await).await, Arc::new(MemoryBackend::new()));
    app.commit((0..2_000).map(|number| sync("a", number))).await;
    let relay = Relay::new(app.pool.clone(), backend.clone()).batch_size(2).spawn();
    eventually("a publish fails", async || app.count("queuey_outbox where error is not null").await > 0)
        .await;
    backend.declare(&[Tenants::Work.config()]).await.unwrap();
    let id = app.commit([sync("b", 2_000)]).await[0];
    until("the new key is published", || backend.pending(Tenants::Work).iter().any(|job| job.job_id == id))
        .await;
    relay.stop().await;
    assert!(app.held().await < 1_900);
}
