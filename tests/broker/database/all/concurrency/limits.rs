//! The limit holds, however a job reaches its worker.

use std::time::Duration;

use queuey::{
    Envelope, FnBatchHandler, JobBatch, error_details::BuildError, prelude::*, queue_settings::Concurrency,
};
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::{Error, JobState, Tracker};
use tokio::time::sleep;

use super::{App, Bill, Render, Sync, Tenants, run_all, sync};
use crate::{
    DB,
    jobs::MOMENT,
    test_database::Store,
    tracked_application::{AWKWARD, PATIENCE, late_retry},
};

#[tokio::test]
async fn workers_hold_the_surplus_of_a_producer_without_using_an_attempt() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    for number in 0..6 {
        app.store.producer.enqueue(&Render(number)).await.unwrap();
    }
    let [first, second] = worker.take().await;
    app.until_held(4).await;
    until("the held jobs are acknowledged", || worker.running.stats().requeued == 4).await;
    assert!(worker.is_quiet());
    worker.end(first, Ok(())).await;
    let third = worker.next().await;
    app.until_held(3).await;
    assert_eq!(
        (third.ctx.attempt, third.ctx.deferrals, third.ctx.redeliveries, worker.is_quiet()),
        (1, 0, 0, true)
    );
    worker.end(third, Ok(())).await;
    run_all(&mut worker, 3).await;
    worker.end(second, Ok(())).await;
    assert_eq!((worker.running.stats().succeeded, worker.running.stats().discarded), (6, 0));
}

#[tokio::test]
async fn the_types_of_a_group_share_a_key_whatever_its_text() {
    let store = Store::<DB>::shared().await;
    let (app, long) = (App::new(store).await, "🦀".repeat(5_000));
    let keys = ["*", "", "a", "A", "a ", AWKWARD, &long, &format!("{long}!")];
    let (mut worker, _relay) = (app.worker().await, app.relay());
    app.commit(keys.map(|key| sync(key, 1))).await;
    let first = worker.take::<8>().await;
    app.commit(keys.map(|key| Bill(key.to_owned(), 2))).await;
    app.until_held(8).await;
    assert_eq!((app.survey().await.keys.len(), worker.is_quiet()), (8, true));
    first.into_iter().for_each(|run| run.end(Ok(())));
    assert_eq!(run_all(&mut worker, 8).await, [2; 8]);
}

#[tokio::test]
async fn a_retry_frees_its_place_and_then_waits_for_one() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    app.commit((0..4).map(|number| sync("a", number))).await;
    let run = worker.next().await;
    worker.end(run, late_retry()).await;
    let run = worker.next().await;
    worker.end(run, Err(JobError::retry_after(Duration::from_secs(1), "busy"))).await;
    let next = worker.next().await;
    app.until_held(2).await;
    let mut order = vec![next.number];
    worker.end(next, Ok(())).await;
    order.extend(run_all(&mut worker, 2).await);
    // On a slow machine, the retry may arrive before the job behind it.
    assert!(order == [2, 1, 3] || order == [1, 2, 3], "{order:?}");
}

#[tokio::test]
async fn a_long_job_keeps_its_place_beyond_many_leases() {
    let store = Store::<DB>::shared().await;
    let app = App::with_lease(store, Duration::from_secs(3)).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    app.commit([sync("a", 0), sync("a", 1)]).await;
    let long = worker.next().await;
    sleep(Duration::from_secs(7)).await;
    assert_eq!((app.held().await, worker.is_quiet()), (1, true));
    worker.end(long, Ok(())).await;
    assert_eq!(run_all(&mut worker, 1).await, [1]);
}

#[tokio::test]
async fn a_duplicate_frees_no_place() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..3).map(|number| sync("a", number))).await;
    app.publish().await;
    let copy = app.backend.pending(Tenants::Work).pop().unwrap();
    let (mut worker, _relay) = (app.worker().await, app.relay());
    run_all(&mut worker, 1).await;
    let _second = worker.next().await;
    for _ in 0..10 {
        app.backend.publish(&copy, None).await.unwrap();
    }
    until("the copies are discarded", || worker.running.stats().discarded == 10).await;
    assert_eq!((app.held().await, worker.is_quiet()), (1, true));
}

#[tokio::test]
async fn a_key_can_be_paused_raised_and_restored() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay, tracker) = (app.worker().await, app.relay(), &app.store.tracker);
    tracker.set_concurrency::<Bill>(7, Some(0)).await.unwrap();
    app.commit((0..4).map(|number| sync("7", number))).await;
    app.until_held(4).await;
    app.store.producer.enqueue(&sync("7", 4)).await.unwrap();
    app.until_held(5).await;
    tracker.set_concurrency::<Sync>("7", Some(3)).await.unwrap();
    let [first, second, third] = worker.take().await;
    tracker.set_concurrency::<Sync>(7, None).await.unwrap();
    worker.end(first, Ok(())).await;
    worker.end(second, Ok(())).await;
    assert_eq!((app.held().await, third.number), (2, 2));
    worker.end(third, Ok(())).await;
    assert_eq!(run_all(&mut worker, 2).await, [3, 4]);
    assert!(matches!(
        tracker.set_concurrency::<Sync>(7, Some(10_001)).await,
        Err(Error::ConcurrencyTooLarge)
    ));
    eventually("the idle key is deleted", async || {
        app.sql("update queuey_limits set check_at = 1").await;
        app.count("queuey_limits").await == 0
    })
    .await;
}

#[tokio::test]
async fn a_message_without_the_limit_gets_that_of_its_type() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    let raw = |number| {
        Envelope::raw(
            "sync",
            Tenants::Work.name(),
            serde_json::value::to_raw_value(&sync("a", number)).unwrap(),
        )
    };
    app.backend.publish(&raw(0), None).await.unwrap();
    let (first, second) = (worker.next().await, raw(1));
    app.backend.publish(&second, None).await.unwrap();
    app.until_held(1).await;
    assert_eq!(app.state(second.job_id).await, JobState::Held);
    worker.end(first, Ok(())).await;
    assert_eq!(run_all(&mut worker, 1).await, [1]);
}

#[tokio::test]
async fn scopes_have_their_own_keys() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    let builder =
        queuey_sqlx::Store::<Tenants, DB>::builder(app.pool.clone(), Arc::new(MemoryBackend::new()));
    let other = builder.scope("eu").relay(|it| it.poll_interval(MOMENT)).start().await.unwrap();
    let mut worker = App::worker_of(other.worker()).await;
    other.producer.enqueue(&sync("a", 0)).await.unwrap();
    let first = worker.next().await;
    other.producer.enqueue(&sync("a", 1)).await.unwrap();
    app.until_held(1).await;
    worker.end(first, Ok(())).await;
    assert_eq!(run_all(&mut worker, 1).await, [1]);
}

#[tokio::test]
async fn a_held_question_gets_its_answer() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    app.commit([sync("a", 0)]).await;
    let (first, asking) =
        (worker.next().await, tokio::spawn(app.store.producer.ask(&sync("a", 1), PATIENCE)));
    app.until_held(1).await;
    worker.end(first, Ok(())).await;
    let question = worker.next().await;
    question.ctx.set_answer::<Sync>(&7).unwrap();
    question.end(Ok(()));
    assert_eq!(asking.await.unwrap().unwrap(), 7);
}

#[tokio::test]
async fn a_build_refuses_a_missing_tracker_a_batch_and_a_group_with_two_limits_or_a_rate() {
    #[derive(Serialize, Deserialize)]
    struct Audit;

    impl Job for Audit {
        type Queue = Tenants;
        const NAME: &'static str = "audit";
        const QUEUE: Tenants = Tenants::Work;
        const JOB_CONCURRENCY: Option<Concurrency> = Some(Concurrency::of(3).by_key().group("account"));
    }

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Tenants::Work, name = "ping", rate = "1/m")]
    #[job(concurrency = 3, concurrency_by = 0, concurrency_group = "account")]
    struct Ping(u64);

    let store = Store::<DB>::shared().await;
    let builder = || Worker::<Tenants>::builder(Arc::new(MemoryBackend::new()) as Arc<dyn Backend>);
    let tracked = || builder().layer(Tracker::new(store.pool.clone()));
    let audit = || FnHandler::<Audit, _>::new(async |_, _| Ok(()));
    let batch = FnBatchHandler::<Render, _>::new(2, async |_: JobBatch<Render>| Ok(()));
    for (builder, expected) in [
        (builder().handler(audit()), "queuey_sqlx::Tracker"),
        (tracked().batch_handler(batch), "use a handler of single jobs"),
        (
            tracked().handler(FnHandler::<Bill, _>::new(async |_, _| Ok(()))).handler(audit()),
            "job `bill` is in the same group",
        ),
        (tracked().handler(FnHandler::<Ping, _>::new(async |_, _| Ok(()))), "a queue with that rate"),
    ] {
        let Err(queuey::Error::Build(errors)) = builder.allow_missing_handlers().build().await else {
            panic!("{expected}")
        };
        let errors = Vec::from_iter(errors.iter().map(BuildError::to_string));
        assert!(errors.len() == 1 && errors[0].contains(expected), "{errors:?}");
    }
}

#[test]
fn a_key_outlasts_the_names_of_the_queues() {
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
    #[queues(prefix = "tenants")]
    enum Renamed {
        #[queue(name = "work.v2", drains = "work")]
        Work,
    }

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = Renamed::Work, name = "render", concurrency = 2)]
    struct Later;

    assert_eq!(Envelope::new(&Later).unwrap().key_limit(), Envelope::new(&Render(0)).unwrap().key_limit());
}
