//! Connections that stop replying without a reset, while the server keeps their sessions.

use queuey_broker_tests::DatabaseProxy;

use super::application::Application;
use crate::{DB, test_database::Store};

const NO_REPLY: &[&str] = &["has not replied"];

pub(crate) async fn check_silent_batch() {
    let app = Application::start(Store::<DB>::shared().await).await;
    app.under_load(async {
        app.until_enqueues_work().await;
        app.batch.close();
        app.batch.reached().await;
        app.between_orders(DatabaseProxy::silence_open).await;
        assert!(has_locked_rows(&app.database).await);
        app.batch.open();
        app.until_recovered().await;
    })
    .await;
    app.stop().await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn jobs_continue_after_an_idle_pool_falls_silent() {
    let mut app = Application::start(Store::<DB>::shared().await).await;
    // Each enqueue that times out would remove a silent connection for the store.
    app.enqueue_pool = app.database.pool.clone();
    app.proxy.silence_open();
    app.under_load(app.until_recovered()).await;
    app.stop().await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn health_names_a_silent_database_and_jobs_continue_after_it() {
    let app = Application::start(Store::<DB>::shared().await).await;
    app.under_load(async {
        app.until_enqueues_work().await;
        app.between_orders(DatabaseProxy::silence_all).await;
        app.until_health_names(NO_REPLY).await;
        app.proxy.redirect(app.primary());
        app.until_recovered().await;
    })
    .await;
    app.stop().await;
}

/// Stops a store whose relay has yet to delete the rows of a batch.
pub(crate) async fn check_stop() {
    let app = Application::start(Store::<DB>::shared().await).await;
    app.batch.close();
    app.enqueue(1).await.unwrap();
    app.batch.reached().await;
    app.proxy.silence_all();
    app.stop().await;
}

async fn has_locked_rows(database: &Store<DB>) -> bool {
    let rows = "select concat(id, '') from queuey_outbox";
    let all = database.sql(rows).await;
    let unlocked = database.sql(&format!("{rows} for update skip locked")).await;
    all.iter().any(|row| !unlocked.contains(row))
}
