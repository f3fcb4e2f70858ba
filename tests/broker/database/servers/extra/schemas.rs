//! Sessions with their own settings, and migrations through them.

use std::time::Duration;

use queuey_sqlx::migrate;
use sqlx::{Pool, pool::PoolOptions};
use tokio::time::sleep;

use crate::{
    DB,
    all::extra::{migration::check_migrated, schemas::with_version},
    test_database::{Db, Store},
};

pub(crate) const USE_ROWS: &str = "grant select, insert, update, delete";

/// Returns a pool whose sessions begin with a statement.
pub(crate) fn connect_with(url: &str, setting: &'static str) -> Pool<DB> {
    let options = PoolOptions::<DB>::new().after_connect(move |connection, _| {
        Box::pin(async move { DB::run(connection, setting).await.map(drop) })
    });
    options.connect_lazy(url).unwrap()
}

/// Migrates from version 3 while a transaction reads the statuses. Returns the database with the migration's pool.
pub(crate) async fn migrate_behind_a_reader(setting: &'static str) -> Store<DB> {
    let mut store = with_version(3).await;
    let mut reader = store.pool.begin().await.unwrap();
    DB::run(&mut reader, "select id from queuey_jobs").await.unwrap();
    let reading = async {
        sleep(Duration::from_secs(4)).await;
        reader.commit().await.unwrap();
    };
    let pool = connect_with(&store.url, setting);
    tokio::join!(migrate(&pool), reading).0.unwrap();
    check_migrated(&store).await;
    store.pool = pool;
    store
}
