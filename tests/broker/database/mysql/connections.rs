//! The limit of a server's connections.

use futures_util::future::try_join_all;
use sqlx::MySql;

use crate::{servers::connections::check_work_at_the_limit, test_database::Store};

#[tokio::test]
async fn a_process_at_the_limit_of_the_server_continues_on_its_connections() {
    let database = Store::<MySql>::dedicated().await;
    // This is the lowest limit, and the server allows an administrator one more connection.
    database.sql("set global max_connections = 10").await;
    let _taken = try_join_all((0..8).map(|_| database.pool.acquire())).await.unwrap();
    check_work_at_the_limit(&database.url, "Too many connections").await;
}
