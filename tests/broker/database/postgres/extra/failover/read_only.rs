//! The address of the database leads to a server that refuses writes.

use queuey_broker_tests::{DatabaseServer, eventually};
use sqlx::Postgres;

use crate::{
    servers::extra::failover::{
        application::Application,
        read_only::{READ_ONLY, check_return_to_primary},
    },
    test_database::{Store, connect},
};

#[tokio::test]
async fn a_pool_on_a_standby_returns_to_the_primary() {
    let database = Store::<Postgres>::dedicated().await;
    let standby = start_standby(&database).await;
    check_return_to_primary(database, &standby).await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn jobs_continue_on_a_promoted_standby() {
    let mut database = Store::<Postgres>::dedicated().await;
    let standby = start_standby(&database).await;
    let name = database.sql("select current_database()::text").await.remove(0);
    database.pool = connect(&standby.url(&name));
    let app = Application::start(database).await;
    app.under_load(async {
        app.until_enqueues_work().await;
        app.batch.close();
        app.batch.reached().await;
        app.primary().kill();
        app.batch.open();
        app.proxy.redirect(&standby);
        app.until_health_names(READ_ONLY).await;
        assert_eq!(app.database.sql("select pg_promote()::text").await, ["true"]);
        app.until_recovered().await;
    })
    .await;
    app.stop().await;
}

/// Starts a synchronous standby, which has each transaction whose commit has returned.
async fn start_standby(primary: &Store<Postgres>) -> DatabaseServer {
    let standby = primary.server.as_ref().unwrap().start_standby();
    primary.sql("alter system set synchronous_standby_names = '*'").await;
    primary.sql("select pg_reload_conf()::text").await;
    let standbys = "pg_stat_replication where sync_state = 'sync'";
    eventually("the standby is synchronous", async || primary.count(standbys).await == 1).await;
    standby
}
