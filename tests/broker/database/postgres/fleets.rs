//! Several processes on one server.

use sqlx::Postgres;
use uuid::Uuid;

use crate::{servers::connections::check_work_at_the_limit, test_database::Store};

#[tokio::test]
async fn a_process_at_the_limit_of_the_server_continues_on_its_connections() {
    let database = Store::<Postgres>::shared().await;
    let user = format!("user_{}", Uuid::now_v7().simple());
    database
        .sql(&format!(
            "create role {user} login connection limit 3; grant all on all tables in schema public to {user}"
        ))
        .await;
    let url = database.url.replace("postgres@", &format!("{user}@"));
    check_work_at_the_limit(&url, "too many connections for role").await;
}
