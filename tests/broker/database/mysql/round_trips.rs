//! The number of round trips of a unique enqueue.

use queuey_broker_tests::DatabaseProxy;
use queuey_sqlx::Unique;
use sqlx::{MySql, mysql::MySqlPoolOptions};

use crate::{jobs::HOUR, servers::round_trips::of_free_key, test_database::Store, tracked_application::Site};

#[tokio::test]
async fn no_mode_of_a_key_costs_a_further_round_trip() {
    let site = Site::new(Store::<MySql>::shared().await).await;
    let proxy = DatabaseProxy::start(site.server.as_ref().unwrap()).await;
    let pool = MySqlPoolOptions::new().max_connections(1).connect(&proxy.url(&site.url)).await.unwrap();
    let modes: [fn(Unique) -> Unique; 4] =
        [|key| key, Unique::until_started, |key| key.debounce(HOUR, HOUR), Unique::replace];
    for (number, mode) in modes.into_iter().enumerate() {
        assert!(of_free_key(&proxy, &pool, mode).await <= 6, "mode {number}");
    }
}
