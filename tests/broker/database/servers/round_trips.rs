//! Counts the round trips of a call.

use queuey::prelude::*;
use queuey_broker_tests::DatabaseProxy;
use queuey_sqlx::Unique;
use sqlx::Pool;
use uuid::Uuid;

use crate::{DB, test_database::enqueuer, tracked_application::Shop};

pub(crate) const TRIES: usize = 6;

/// A job that has no worker in this process, so that any outbox accepts its keys.
#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "unhandled")]
struct Unhandled;

/// Returns the round trips for a free key.
pub(crate) async fn of_free_key(proxy: &DatabaseProxy, pool: &Pool<DB>, mode: fn(Unique) -> Unique) -> usize {
    let store = enqueuer::<Shop, DB>(pool).await;
    let mut fewest = usize::MAX;
    for _ in 0..TRIES {
        let mut tx = pool.begin().await.unwrap();
        let before = proxy.round_trips();
        let key = mode(Unique::key(Uuid::now_v7()));
        store.on(&mut tx).enqueue_unique(&Unhandled, key).await.unwrap();
        fewest = fewest.min(proxy.round_trips() - before);
        tx.commit().await.unwrap();
    }
    fewest
}
