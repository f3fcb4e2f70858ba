//! `JobError::key_limited` pauses a key in the database.

use std::time::Instant;

use queuey_broker_tests::captured;
use queuey_sqlx::Unique;

use super::*;

const REASON: &str = "HTTP 429 for 'a' 🦀";

#[tokio::test]
async fn a_paused_key_keeps_its_jobs_in_order_while_other_keys_run_and_starts_them_at_a_resume() {
    let app = App::new(Store::<DB>::shared().await).await;
    let ids = app.commit((0..4).map(|number| sync("a", number))).await;
    app.commit([Bill("a".to_owned(), 4)]).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    let first = worker.next().await;
    worker.end(first, Err(JobError::key_limited(HOUR, REASON))).await;
    // This job passes no relay.
    app.store.producer.enqueue(&Poll("a".to_owned(), 5)).await.unwrap();
    app.commit((10..13).map(|number| sync("b", number))).await;
    assert_eq!(run_all(&mut worker, 3).await, [10, 11, 12]);
    app.until_held(6).await;
    assert!(app.backend.is_idle(&[Tenants::Work.name()]) && worker.is_quiet());

    let status = app.store.tracker.raw_status(ids[0]).await.unwrap().unwrap();
    assert_eq!((status.state, status.wait_reason.as_deref()), (JobState::Held, Some(REASON)));
    let [key] = &app.survey().await.keys[..] else { panic!("one key") };
    assert_eq!((key.held, key.limit, key.pause.as_ref().map(|pause| &*pause.reason)), (6, 1, Some(REASON)));

    assert!(!app.store.resume_key::<Sync>("b").await.unwrap());
    assert!(app.store.resume_key::<Bill>("a").await.unwrap());
    for number in 0..6 {
        let run = worker.next().await;
        assert_eq!((run.number, run.ctx.deferrals), (number, u32::from(number == 0)));
        worker.end(run, Ok(())).await;
    }
}

#[tokio::test]
async fn each_place_calls_once_in_a_pause_and_the_longest_pause_ends_by_itself() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.store.set_concurrency::<Sync>("a", Some(2)).await.unwrap();
    app.commit((0..6).map(|number| sync("a", number))).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    let [first, second] = worker.take().await;
    let (began, pause) = (Instant::now(), MOMENT * 100);
    worker.end(first, Err(JobError::key_limited(pause, REASON))).await;
    worker.end(second, Err(JobError::key_limited(MOMENT, "shorter"))).await;
    let runs = worker.take::<2>().await;
    assert!(began.elapsed() >= pause);
    assert_eq!(runs.each_ref().map(|run| run.number), [0, 1]);
    assert_eq!(app.survey().await.keys[0].pause, None);
}

#[tokio::test]
async fn a_job_that_is_refused_for_the_third_time_lets_the_others_of_its_key_pass() {
    let app = App::new(Store::<DB>::shared().await).await;
    app.commit((0..3).map(|number| sync("a", number))).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    for deferrals in 0..3 {
        let run = worker.next().await;
        assert_eq!((run.number, run.ctx.deferrals), (0, deferrals));
        worker.end(run, Err(JobError::key_limited(HOUR, REASON))).await;
        app.until_held(3).await;
        assert!(app.store.resume_key::<Sync>("a").await.unwrap());
    }
    assert_eq!(run_all(&mut worker, 3).await, [1, 2, 0]);
}

#[tokio::test]
async fn a_pause_ends_within_31_days_and_the_unique_keys_of_its_jobs_outlast_it() {
    let (log, _guard) = captured();
    let app = App::new(Store::<DB>::shared().await).await;
    let enqueue =
        async |number| app.store.enqueue_unique(&sync("a", number), Unique::key(number)).await.unwrap();
    enqueue(0).await;
    enqueue(1).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    let first = worker.next().await;
    app.until_held(1).await;
    let unix_time = Duration::from_secs(1_800_000_000);
    worker.end(first, Err(JobError::key_limited(unix_time, REASON))).await;
    enqueue(2).await;
    app.until_held(3).await;

    let after_days = |days: u64| queuey_core::store::now_ms() + days * 86_400_000;
    let pause = format!("queuey_limits where paused_until between {} and {}", after_days(30), after_days(31));
    assert_eq!(app.count(&pause).await, 1);
    assert!(log.text().contains("cut to 31 days"), "{}", log.text());
    let keys = format!("queuey_once where name like 'unique:%' and expires_at > {}", after_days(31));
    eventually("the keys outlast the pause", async || app.count(&keys).await == 3).await;
}

#[tokio::test]
async fn a_rate_without_a_key_leaves_the_pause_to_the_concurrency_key() {
    let app = App::new(Store::<DB>::shared().await).await;
    let (mut worker, _relay) = (app.worker().await, app.relay());
    app.commit([Fetch("a".to_owned(), 0)]).await;
    let first = worker.next().await;
    worker.end(first, Err(JobError::key_limited(HOUR, REASON))).await;
    app.until_held(1).await;
    app.commit([Fetch("a".to_owned(), 1), Fetch("b".to_owned(), 2)]).await;
    assert_eq!(run_all(&mut worker, 1).await, [2]);
    app.until_held(2).await;
}
