//! Limited jobs whose id or unique key is enqueued again.

use queuey_broker_tests::eventually;
use queuey_sqlx::JobState;

use crate::{
    all::concurrency::{
        App,
        copies::{ID, same_id},
        sync,
    },
    test_database::Store,
};

#[tokio::test]
async fn a_new_copy_gets_its_tags_if_a_worker_reopens_the_status_during_the_enqueue() {
    let app = App::new(Store::<sqlx::Postgres>::shared().await).await;
    app.enqueue(&sync("a", 0), same_id().tag("old")).await;
    app.sql("update queuey_jobs set state = 'cancelled', replays = -1").await;
    let (mut tx, job) = (app.pool.begin().await.unwrap(), sync("a", 1));
    sqlx::query("select 1 from queuey_jobs for update").execute(&mut *tx).await.unwrap();
    let reopening = async {
        let waiting = "pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
        eventually("the enqueue waits", async || app.count(waiting).await == 1).await;
        sqlx::query("update queuey_jobs set state = 'waiting', replays = 0").execute(&mut *tx).await.unwrap();
        tx.commit().await.unwrap();
    };
    tokio::join!(app.enqueue(&job, same_id().tag("new")), reopening);
    let _worker = App::worker_of(app.store.worker().control(true)).await;
    app.store.cancel_tag("new").await.unwrap();
    eventually("the status ends", async || app.state(ID).await == JobState::Cancelled).await;
}
