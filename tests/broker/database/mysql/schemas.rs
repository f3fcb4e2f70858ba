//! The language and the time limits of the session that migrates the tables.

use sqlx::MySql;

use crate::{
    servers::extra::{
        migration::check_refused_store,
        schemas::{USE_ROWS, connect_with, migrate_behind_a_reader},
    },
    test_database::{Store, is_mariadb, mariadb_grant_tables},
};

#[tokio::test]
async fn a_denial_in_another_language_is_recognized() {
    let mut store = Store::<MySql>::dedicated().await;
    store.sql("delete from queuey_schema").await;
    let database = store.sql("select database()").await.remove(0);
    let mut script =
        if is_mariadb(&store.pool).await { mariadb_grant_tables(&store.pool).await } else { String::new() };
    script += "create user app@localhost";
    for table in ["outbox", "once", "schema", "jobs", "groups", "cursors"] {
        script += &format!("; {USE_ROWS} on {database}.queuey_{table} to app@localhost");
    }
    store.sql(&script).await;
    store.pool = connect_with(&store.url.replace("root@", "app@"), "set lc_messages = 'de_DE'");
    let denial = sqlx::query("select 1 from queuey_tags").execute(&store.pool).await.unwrap_err();
    assert!(!denial.to_string().contains("denied"), "{denial}");
    check_refused_store(store.pool.clone()).await;
}

#[tokio::test]
async fn a_lock_timeout_in_another_language_is_recognized() {
    migrate_behind_a_reader("set lc_messages = 'de_DE'").await;
}

#[tokio::test]
async fn a_migration_outlasts_the_statement_timeout() {
    // The timeout of Oracle MySQL applies only to queries.
    let store = migrate_behind_a_reader("set @unused = 0 /*M! , max_statement_time = 0.9 */").await;
    if is_mariadb(&store.pool).await {
        assert_eq!(store.sql("select concat(@@max_statement_time)").await, ["0.900000"]);
    }
}
