//! The prepared statements of batches leave room for those of the application.

use sqlx::{Connection, MySql, pool::PoolOptions};

use crate::{
    test_database::Store,
    tracked_application::{Export, Shop},
};

#[tokio::test]
async fn batches_of_many_sizes_leave_room_for_the_statements_of_the_application() {
    let store = Store::<MySql>::shared().await;
    let pool = PoolOptions::<MySql>::new().max_connections(1).connect_lazy(&store.url).unwrap();
    let mut tx = pool.begin().await.unwrap();
    for size in 1..=40 {
        store
            .enqueuer::<Shop>()
            .await
            .on(&mut tx)
            .enqueue_many(&Vec::from_iter((0..size).map(Export)))
            .await
            .unwrap();
    }
    assert!(tx.cached_statements_size() <= 20, "{} statements", tx.cached_statements_size());
}
