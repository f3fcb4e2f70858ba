//! The address of the database leads to a server that refuses writes.

use queuey_broker_tests::DatabaseServer;

use super::application::Application;
use crate::{DB, test_database::Store};

pub(crate) const READ_ONLY: &[&str] = &["read-only", "read only"];

pub(crate) async fn check_return_to_primary(database: Store<DB>, standby: &DatabaseServer) {
    let app = Application::start(database).await;
    app.under_load(async {
        app.until_enqueues_work().await;
        app.proxy.redirect(standby);
        app.proxy.cut();
        app.until_health_names(READ_ONLY).await;
        app.fill_pool().await;
        app.proxy.redirect(app.primary());
        app.until_recovered().await;
    })
    .await;
    app.stop().await;
}
