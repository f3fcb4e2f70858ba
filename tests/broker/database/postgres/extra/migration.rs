//! Tables of version 1, and their migration.

use futures_util::future::{join_all, try_join_all};
use queuey_sqlx::{Error, Schema, migrate};
use sqlx::Postgres;
use uuid::Uuid;

use crate::{
    all::extra::migration::{check_migrated, check_restored, restore},
    servers::extra::migration::{check_limited_store, check_writers_pass, write_during},
    test_database::{Db, Store, connect},
};

#[tokio::test]
async fn a_user_who_may_only_create_tables_is_told_what_to_run() {
    let store = Store::<Postgres>::without_tables().await;
    restore(&store).await;
    let user = format!("user_{}", Uuid::now_v7().simple());
    let grants = format!("grant create on schema public to {user}; grant insert on queuey_schema to {user}");
    store.sql(&format!("create role {user} login; {grants}")).await;
    let limited = connect::<Postgres>(&store.url.replace("postgres@", &format!("{user}@")));
    assert!(matches!(migrate(&limited).await, Err(Error::MigrationDenied(_))));
    migrate(&store.pool).await.unwrap();
    migrate(&limited).await.unwrap_err();
    store.sql(&format!("grant select on all tables in schema public to {user}")).await;
    migrate(&limited).await.unwrap();
}

#[tokio::test]
async fn a_migration_passes_through_a_pooler_in_transaction_mode() {
    let mut store = Store::<Postgres>::without_tables().await;
    store.pool = connect(&store.pooler_url());
    restore(&store).await;
    try_join_all([(); 6].map(|()| migrate(&store.pool))).await.unwrap();
    check_migrated(&store).await;
    check_restored(&store).await;
    assert_eq!(join_all([(); 8].map(|()| store.sql("show lock_timeout"))).await.concat(), ["0"; 8]);
}

#[tokio::test]
async fn writers_pass_a_migration_that_waits() {
    let store = Store::<Postgres>::without_tables().await;
    let waiting = "pg_stat_activity where datname = current_database() and wait_event = 'relation' and query";
    check_writers_pass(&store, waiting).await;
}

#[tokio::test]
async fn a_migration_finishes_beside_transactions_that_use_the_tables_in_both_orders() {
    let store = Store::<Postgres>::without_tables().await;
    restore(&store).await;
    write_during(&store, &[true, false].repeat(4), async { migrate(&store.pool).await.unwrap() }).await;
    check_migrated(&store).await;
}

#[tokio::test]
async fn the_script_finishes_beside_transactions_that_use_the_outbox_first() {
    let store = Store::<Postgres>::without_tables().await;
    restore(&store).await;
    write_during(&store, &[true; 8], async { drop(store.sql(Schema::postgres_v2()).await) }).await;
    write_during(&store, &[true; 8], async { drop(store.sql(Schema::postgres_v3()).await) }).await;
    write_during(&store, &[true; 8], async { drop(store.sql(Schema::postgres_v4()).await) }).await;
    store.sql(Schema::postgres_v5()).await;
    store.sql(Schema::postgres_v6()).await;
    write_during(&store, &[true; 8], async { drop(store.sql(Schema::postgres_v7()).await) }).await;
    check_migrated(&store).await;
}

#[tokio::test]
async fn grants_on_the_tables_suffice_for_a_store() {
    let store = Store::<Postgres>::shared().await;
    let user = format!("user_{}", Uuid::now_v7().simple());
    let grant = "grant select, insert, update, delete on all tables in schema public";
    store.sql(&format!("create role {user} login; {grant} to {user}")).await;
    store.sql("revoke create on schema public from public").await;
    check_limited_store(&store.url.replace("postgres@", &format!("{user}@"))).await;
}

#[tokio::test]
async fn the_state_index_outlasts_a_statement_timeout_and_leaves_no_invalid_index() {
    let store = Store::<Postgres>::shared().await;
    store
        .sql(
            "create index queuey_jobs_state on queuey_jobs (state); \
             create index queuey_jobs_state_ccnew on queuey_jobs (state); \
             update pg_index set indisvalid = false where indexrelid::regclass::text like 'queuey_jobs_state%'",
        )
        .await;
    let hasty =
        crate::test_database::connect::<Postgres>(&format!("{}&options[statement_timeout]=500", store.url));
    let writer = store.pool.begin_with("begin; delete from queuey_jobs").await.unwrap();
    let (added, ()) = tokio::join!(queuey_sqlx::add_state_index(&hasty), async {
        tokio::time::sleep(crate::jobs::MOMENT * 150).await;
        writer.commit().await.unwrap();
    });
    added.unwrap();
    let indexes = "select concat(indexrelid::regclass, ' ', indisvalid) from pg_index \
        where indexrelid::regclass::text like 'queuey_jobs_state%'";
    assert_eq!(store.sql(indexes).await, ["queuey_jobs_state t"]);
    assert_eq!(
        Postgres::run(&mut hasty.acquire().await.unwrap(), "show statement_timeout").await.unwrap(),
        ["500ms"]
    );
}
