//! The row of a key while others want it too, and the polls for the jobs that it releases.

use queuey_broker_tests::{DatabaseProxy, captured, eventually, until};
use queuey_sqlx::{JobState, Relay};
use sqlx::Postgres;
use tokio::time::sleep;

use crate::{
    all::concurrency::{App, Sync, run_all, sync},
    jobs::{HOUR, MOMENT},
    servers::extra::key_contention::BACKLOG,
    test_database::{Store, connect},
};

#[tokio::test]
async fn eight_workers_cancel_each_job_of_a_tag_once_and_resume_after_a_failure() {
    let app = App::new(Store::<Postgres>::shared().await).await;
    let (log, _guard) = captured();
    app.store.set_concurrency::<Sync>("a", Some(0)).await.unwrap();
    app.import(BACKLOG).await;
    app.sql(
        "create sequence writes; insert into facts values ('', ''); \
         create function count_write() returns trigger language plpgsql as $$ begin \
           if exists (select from facts) then raise 'out of order' using errcode = '53000'; end if; \
           perform nextval('writes'); return new; end $$; \
         create trigger cancels before update on queuey_jobs for each row \
           when (new.state = 'cancelled' and old.state <> 'cancelled') execute function count_write()",
    )
    .await;
    let mut workers = Vec::new();
    for _ in 0..8 {
        let store = queuey_sqlx::Store::without_relay(connect::<Postgres>(&app.url), app.backend.clone());
        workers.push(App::worker_of(store.await.unwrap().worker().control(true)).await);
    }
    app.store.cancel_tag("import").await.unwrap();
    until("the failure is logged", || log.text().contains("out of order")).await;

    app.sql("delete from facts").await;
    app.until_cancelled(BACKLOG).await;
    assert_eq!(app.sql("select last_value::text from writes").await, [BACKLOG.to_string()]);

    app.store.set_concurrency::<Sync>("a", Some(2)).await.unwrap();
    let next = app.commit([sync("a", 2)]).await[0];
    let _relay = app.relay();
    eventually("the next job starts", async || app.state(next).await == JobState::Running).await;
}

#[tokio::test]
async fn a_repeated_batch_keeps_its_turn_among_the_rivals_for_its_key() {
    let app = App::new(Store::<Postgres>::shared().await).await;
    app.commit([sync("a", 0)]).await;
    app.publish().await;
    // One of the rivals always waits, so only a transaction that waits too gets the row.
    let rival = async || {
        app.sql(
            "do $$ begin while not exists (select from facts) loop \
               perform from queuey_limits for update; perform pg_sleep(0.05); commit; end loop; end $$",
        )
        .await
    };
    let first = app.lock("select id from queuey_limits").await;
    let mut worker = app.worker().await;
    let starting = async {
        sleep(MOMENT * 100).await;
        first.rollback().await.unwrap();
        let run = worker.next().await;
        app.sql("insert into facts values ('', '')").await;
        run
    };
    tokio::join!(rival(), rival(), starting);
    assert_eq!(worker.running.stats().requeued, 0);
}

#[tokio::test]
async fn a_relay_polls_for_released_jobs_only_if_it_hears_no_notifications() {
    let app = App::new(Store::<Postgres>::shared().await).await;
    let proxy = DatabaseProxy::start(app.server.as_ref().unwrap()).await;
    let relay =
        Relay::new(connect::<Postgres>(&proxy.url(&app.url)), app.backend.clone()).poll_interval(HOUR);
    let mut worker = app.worker().await;
    let listening = relay.spawn();
    until("the relay listens", || proxy.listeners() == 1).await;
    let mut fewest = usize::MAX;
    for number in 0..3 {
        app.commit([sync("a", number)]).await;
        run_all(&mut worker, 1).await;
        let before = proxy.round_trips();
        sleep(MOMENT * 50).await;
        fewest = fewest.min(proxy.round_trips() - before);
    }
    assert!(fewest < 15, "{fewest} round trips");
    listening.stop().await;

    app.commit((0..3).map(|number| sync("a", number))).await;
    let _deaf = relay.listen(false).spawn();
    assert_eq!(run_all(&mut worker, 3).await, [0, 1, 2]);
}
