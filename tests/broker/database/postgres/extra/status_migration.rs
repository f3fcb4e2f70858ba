//! Tables of versions 2 and 3, and their migration.

use queuey::prelude::*;
use queuey_broker_tests::captured;
use queuey_sqlx::migrate;
use uuid::Uuid;

use crate::{
    all::extra::status_migration::with_version_3,
    test_database::{Store, connect},
    tracked_application::{Export, Shop},
};

#[tokio::test]
async fn the_grants_of_version_3_suffice_before_and_after_the_migration() {
    let (site, user) =
        (with_version_3(Store::<sqlx::Postgres>::without_tables().await).await, Uuid::now_v7().simple());
    let grant = "grant select, insert, update, delete on all tables in schema public";
    site.sql(&format!("create role user_{user} login; {grant} to user_{user}")).await;
    let pool = connect::<sqlx::Postgres>(&site.url.replace("postgres@", &format!("user_{user}@")));
    for _ in 0..2 {
        let (log, _guard) = captured();
        let store =
            queuey_sqlx::Store::<Shop, _>::without_relay(pool.clone(), site.backend.clone()).await.unwrap();
        assert!(log.text().contains("grant access to `queuey_tags`"), "{}", log.text());
        let id = store.producer.enqueue_with(&Export(0), EnqueueOptions::now().tag("a")).await.unwrap();
        assert!(store.tracker.status::<Export>(id).await.unwrap().is_some());
        migrate(&site.pool).await.unwrap();
    }
}
