//! Migrations beside writers, and users who may not migrate.

use sqlx::MySql;

use crate::{
    servers::extra::{
        migration::{check_limited_store, check_refused_store, check_writers_pass},
        schemas::USE_ROWS,
    },
    test_database::{Store, connect, is_mariadb, mariadb_grant_tables},
};

#[tokio::test]
async fn writers_pass_a_migration_that_waits() {
    let store = Store::<MySql>::without_tables().await;
    let waiting =
        "information_schema.processlist where db = database() and state like '%metadata lock' and info";
    check_writers_pass(&store, waiting).await;
}

#[tokio::test]
async fn a_store_needs_grants_on_all_tables_and_no_others() {
    let store = Store::<MySql>::dedicated().await;
    let set_up =
        if is_mariadb(&store.pool).await { mariadb_grant_tables(&store.pool).await } else { String::new() };
    let database = &store.sql("select database()").await[0];
    let grants = |tables: &[&str]| {
        String::from_iter(
            tables.iter().map(|table| format!("; {USE_ROWS} on {database}.queuey_{table} to app@localhost")),
        )
    };
    let earlier =
        grants(&["outbox", "once", "schema", "jobs", "groups", "cursors", "tags", "limits", "leaders"]);
    store.sql(&format!("{set_up} create user app@localhost{earlier}")).await;
    let url = store.url.replace("root@", "app@");
    check_refused_store(connect(&url)).await;
    store.sql(&format!("do 0{}", grants(&["signals"]))).await;
    check_limited_store(&url).await;
}
