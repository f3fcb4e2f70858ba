//! The address of the database leads to a server that refuses writes.

use queuey_broker_tests::{DatabaseServer, eventually};
use queuey_sqlx::migrate;
use sqlx::{MySql, Postgres};

use super::application::Application;
use crate::test_database::{Db, Store, connect, is_mariadb, mariadb_grant_tables};

const READ_ONLY: &[&str] = &["read-only", "read only"];

#[tokio::test]
async fn a_pool_on_a_standby_returns_to_the_primary_on_postgres() {
    let database = Store::<Postgres>::dedicated().await;
    let standby = start_standby(&database).await;
    check_return_to_primary(database, &standby).await;
}

#[tokio::test]
async fn a_pool_on_a_read_only_server_returns_to_the_primary_on_mysql() {
    let database = Store::<MySql>::shared().await;
    let standby = start_read_only_server(&database).await;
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

async fn check_return_to_primary<DB: Db>(database: Store<DB>, standby: &DatabaseServer) {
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

/// Starts a synchronous standby, which has each transaction whose commit has returned.
async fn start_standby(primary: &Store<Postgres>) -> DatabaseServer {
    let standby = primary.server.as_ref().unwrap().start_standby();
    primary.sql("alter system set synchronous_standby_names = '*'").await;
    primary.sql("select pg_reload_conf()::text").await;
    let standbys = "pg_stat_replication where sync_state = 'sync'";
    eventually("the standby is synchronous", async || primary.count(standbys).await == 1).await;
    standby
}

/// Starts a server with empty tables, like a replica that lags behind.
async fn start_read_only_server(primary: &Store<MySql>) -> DatabaseServer {
    let name = primary.sql("select database()").await.remove(0);
    let server = DatabaseServer::start(MySql::KIND);
    let mut admin = connect::<MySql>(&server.url("")).acquire().await.unwrap();
    MySql::run(&mut admin, &format!("create database {name}")).await.unwrap();
    migrate(&connect::<MySql>(&server.url(&name))).await.unwrap();
    let sql = if is_mariadb(&primary.pool).await {
        // MariaDB has no setting that binds a user with global privileges.
        let user = format!("create user root@localhost; grant all on {name}.* to root@localhost");
        format!("{} {user}; set global read_only = on", mariadb_grant_tables())
    } else {
        "set global super_read_only = on".to_owned()
    };
    MySql::run(&mut admin, &sql).await.unwrap();
    server
}
