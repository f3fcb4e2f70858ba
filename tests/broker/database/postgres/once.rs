//! The layer `Once`, and the mark inside a handler's transaction.

use std::time::Duration;

use queuey::prelude::*;
use queuey_sqlx::Once;

use crate::{
    all::once::{CLAIMS, gated},
    jobs::{MOMENT, envelope},
    test_database::Store,
};

#[tokio::test]
async fn a_claim_outlasts_its_lease_while_the_application_uses_the_whole_pool() {
    const LEASE: Duration = Duration::from_secs(6);
    let store = Store::<sqlx::Postgres>::shared().await;
    let pool = sqlx::postgres::PgPoolOptions::new().max_connections(1).connect_lazy(&store.url).unwrap();
    let (backend, running, gate) = gated(Once::new(pool.clone()).lease(LEASE), || Ok(())).await;
    backend.publish(&envelope(0), None).await.unwrap();
    gate.reached().await;
    let connection = pool.acquire().await.unwrap();
    tokio::time::sleep(LEASE + MOMENT).await;
    assert_eq!(store.count(&format!("{CLAIMS} and expires_at > extract(epoch from now()) * 1000")).await, 1);
    drop(connection);
    gate.open();
    running.until_ended(1).await;
}
