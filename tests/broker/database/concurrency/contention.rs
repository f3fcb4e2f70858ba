//! The row of a key while others want it too, and the polls for the jobs that it releases.

use queuey::prelude::*;
use queuey_broker_tests::{DatabaseProxy, captured, eventually, until};
use queuey_sqlx::{Group, JobState, Relay};
use sqlx::{Postgres, Transaction};
use tokio::time::sleep;

use super::{App, run_all, sync};
use crate::{
    jobs::{HOUR, MOMENT},
    test_database::{Db, Store, connect},
};

/// More jobs than one page has, and than one transaction dismisses.
const BACKLOG: usize = 1_200;

on_each_database!(@ postgres Postgres shared
    a_cancelled_backlog_is_marked_without_the_lock_of_its_key
    a_locked_status_delays_the_cancellation_of_no_other_job);
on_each_database!(@ mysql MySql shared
    a_cancelled_backlog_is_marked_without_the_lock_of_its_key
    a_locked_status_delays_the_cancellation_of_no_other_job);

impl<DB: Db> App<DB> {
    /// Enqueues a group with the tag `import` on a key whose first job runs or is on the broker.
    async fn import(&self, jobs: usize) -> uuid::Uuid {
        self.commit([sync("a", 0)]).await;
        let tagged = EnqueueOptions::now().tag("import");
        let members = (0..jobs).fold(Group::new(), |group, _| group.job_with(&sync("a", 1), tagged.clone()));
        let mut tx = self.pool.begin().await.unwrap();
        let group = members.enqueue(&self.store.outbox, &mut tx).await.unwrap();
        tx.commit().await.unwrap();
        self.publish().await;
        group
    }

    async fn lock(&self, query: &str) -> Transaction<'static, DB> {
        let mut tx = self.pool.begin().await.unwrap();
        DB::run(&mut *tx, &format!("{query} for update")).await.unwrap();
        tx
    }

    async fn until_cancelled(&self, jobs: usize) {
        let has_count = async || self.count("queuey_jobs where state = 'cancelled'").await == jobs;
        eventually(&format!("{jobs} jobs are cancelled"), has_count).await;
    }
}

async fn a_cancelled_backlog_is_marked_without_the_lock_of_its_key<DB: Db>(store: Store<DB>) {
    let app = App::new(store).await;
    let group = app.import(BACKLOG).await;
    let mut worker = app.worker().await;
    let first = worker.next().await;
    let key = app.lock("select id from queuey_limits").await;
    let (cancelled, ()) = tokio::join!(app.store.tracker.cancel_group(group), async {
        app.until_cancelled(BACKLOG).await;
        key.rollback().await.unwrap();
    });
    assert!(cancelled.unwrap());
    app.commit([sync("a", 2)]).await;
    let _relay = app.relay();
    worker.end(first, Ok(())).await;
    assert_eq!(worker.next().await.number, 2);
}

async fn a_locked_status_delays_the_cancellation_of_no_other_job<DB: Db>(store: Store<DB>) {
    let app = App::new(store).await;
    app.import(BACKLOG).await;
    let mut worker = App::<DB>::worker_of(app.store.worker().control(true)).await;
    let _first = worker.next().await;
    let member = app.sql("select min(id) from queuey_jobs where group_id > ''").await.concat();
    let status = app.lock(&format!("select id from queuey_jobs where id = '{member}'")).await;
    app.store.producer.cancel_tag("import").await.unwrap();
    app.until_cancelled(BACKLOG - 1).await;
    status.rollback().await.unwrap();
    app.until_cancelled(BACKLOG).await;
}

#[tokio::test]
async fn eight_workers_cancel_each_job_of_a_tag_once_and_resume_after_a_failure() {
    let app = App::new(Store::<Postgres>::shared().await).await;
    let (log, _guard) = captured();
    app.store.tracker.set_concurrency::<super::Sync>("a", Some(0)).await.unwrap();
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
        workers.push(App::<Postgres>::worker_of(store.await.unwrap().worker().control(true)).await);
    }
    app.store.producer.cancel_tag("import").await.unwrap();
    until("the failure is logged", || log.text().contains("out of order")).await;

    app.sql("delete from facts").await;
    app.until_cancelled(BACKLOG).await;
    assert_eq!(app.sql("select last_value::text from writes").await, [BACKLOG.to_string()]);

    app.store.tracker.set_concurrency::<super::Sync>("a", Some(2)).await.unwrap();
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
