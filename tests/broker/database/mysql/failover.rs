//! A store whose database fails over, becomes read-only or stops replying. `--nocapture` shows the recovery times.

use queuey_broker_tests::DatabaseServer;
use queuey_sqlx::migrate;
use sqlx::MySql;

use crate::{
    servers::extra::failover::{
        read_only::check_return_to_primary,
        silence::{check_silent_batch, check_stop},
    },
    test_database::{Db, Store, connect, is_mariadb, mariadb_grant_tables},
};

#[tokio::test]
async fn a_pool_on_a_read_only_server_returns_to_the_primary() {
    let database = Store::<MySql>::shared().await;
    let standby = start_read_only_server(&database).await;
    check_return_to_primary(database, &standby).await;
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
        format!("{} {user}; set global read_only = on", mariadb_grant_tables(&primary.pool).await)
    } else {
        "set global super_read_only = on".to_owned()
    };
    MySql::run(&mut admin, &sql).await.unwrap();
    server
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn jobs_continue_after_silence_in_the_middle_of_a_batch() {
    check_silent_batch().await;
}

#[tokio::test]
#[ignore = "long: scripts/test --all"]
async fn a_store_stops_while_its_database_is_silent() {
    check_stop().await;
}
