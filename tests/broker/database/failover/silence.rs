//! Connections that stop replying without a reset, while the server keeps their sessions.

use sqlx::{MySql, Postgres};

use super::application::Application;
use crate::test_database::{Db, Store};

const NO_REPLY: &[&str] = &["has not replied"];

#[tokio::test]
async fn jobs_continue_after_silence_in_the_middle_of_a_batch_on_postgres() {
    check_silent_batch::<Postgres>().await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn jobs_continue_after_silence_in_the_middle_of_a_batch_on_mysql() {
    check_silent_batch::<MySql>().await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn jobs_continue_after_an_idle_pool_falls_silent_on_postgres() {
    check_silent_idle_pool::<Postgres>().await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn jobs_continue_after_an_idle_pool_falls_silent_on_mysql() {
    check_silent_idle_pool::<MySql>().await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn health_names_a_silent_database_and_jobs_continue_after_it_on_postgres() {
    check_silent_database::<Postgres>().await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn health_names_a_silent_database_and_jobs_continue_after_it_on_mysql() {
    check_silent_database::<MySql>().await;
}

#[tokio::test]
async fn a_store_stops_while_its_database_is_silent_on_postgres() {
    check_stop::<Postgres>().await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn a_store_stops_while_its_database_is_silent_on_mysql() {
    check_stop::<MySql>().await;
}

async fn check_silent_batch<DB: Db>() {
    let app = Application::start(Store::<DB>::shared().await).await;
    app.under_load(async {
        app.until_enqueues_work().await;
        app.batch.close();
        app.batch.reached().await;
        app.proxy.silence_open();
        assert!(has_locked_rows(&app.database).await);
        app.batch.open();
        app.until_recovered().await;
    })
    .await;
    app.stop().await;
}

async fn check_silent_idle_pool<DB: Db>() {
    let mut app = Application::start(Store::<DB>::shared().await).await;
    // Each enqueue that times out would remove a silent connection for the store.
    app.enqueue_pool = app.database.pool.clone();
    app.proxy.silence_open();
    app.under_load(app.until_recovered()).await;
    app.stop().await;
}

async fn check_silent_database<DB: Db>() {
    let app = Application::start(Store::<DB>::shared().await).await;
    app.under_load(async {
        app.until_enqueues_work().await;
        app.proxy.silence_all();
        app.until_health_names(NO_REPLY).await;
        app.proxy.redirect(app.primary());
        app.until_recovered().await;
    })
    .await;
    app.stop().await;
}

/// Stops a store whose relay has yet to delete the rows of a batch.
async fn check_stop<DB: Db>() {
    let app = Application::start(Store::<DB>::shared().await).await;
    app.batch.close();
    app.enqueue(1).await.unwrap();
    app.batch.reached().await;
    app.proxy.silence_all();
    app.stop().await;
}

async fn has_locked_rows<DB: Db>(database: &Store<DB>) -> bool {
    let rows = "select concat(id, '') from queuey_outbox";
    let all = database.sql(rows).await;
    let unlocked = database.sql(&format!("{rows} for update skip locked")).await;
    all.iter().any(|row| !unlocked.contains(row))
}
