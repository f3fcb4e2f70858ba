//! Long transactions and backups slow only what they touch.

mod imports;
mod delayed_keys;
mod backups;

use queuey::prelude::*;

use crate::{
    test_database::{Db, Store},
    tracked_application::{Shop, Site},
};

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "refresh", unique = "until_started")]
struct Refresh(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "rebuild", unique)]
struct Rebuild(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "tracked_refresh", unique = "until_started", tracked)]
struct TrackedRefresh(u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "tracked_rebuild", unique, tracked)]
struct TrackedRebuild(u64);

/// Returns a site, and a store without a relay on its pool and its backend.
async fn site_with_store<DB: Db>(database: Store<DB>) -> (Site<DB>, queuey_sqlx::Store<Shop, DB>) {
    let site = Site::new(database).await;
    let store = queuey_sqlx::Store::without_relay(site.pool.clone(), site.backend.clone()).await.unwrap();
    (site, store)
}
