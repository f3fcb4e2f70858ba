//! Tables of version 1: the work on them, and their migration.

use sqlx::MySql;

use crate::{
    servers::extra::migration::{check_limited_store, check_writers_pass},
    test_database::{Store, is_mariadb, mariadb_grant_tables},
};

#[tokio::test]
async fn writers_pass_a_migration_that_waits() {
    let store = Store::<MySql>::without_tables().await;
    let waiting =
        "information_schema.processlist where db = database() and state like '%metadata lock' and info";
    check_writers_pass(&store, waiting).await;
}

#[tokio::test]
async fn grants_on_the_tables_suffice_for_a_store() {
    let store = Store::<MySql>::dedicated().await;
    let set_up =
        if is_mariadb(&store.pool).await { mariadb_grant_tables(&store.pool).await } else { String::new() };
    let database = &store.sql("select database()").await[0];
    let grants = String::from_iter(["outbox", "once", "schema", "jobs", "groups", "cursors"].map(|table| {
        format!("; grant select, insert, update, delete on {database}.queuey_{table} to app@localhost")
    }));
    store.sql(&format!("{set_up} create user app@localhost{grants}")).await;
    check_limited_store(&store.url.replace("root@", "app@")).await;
}
