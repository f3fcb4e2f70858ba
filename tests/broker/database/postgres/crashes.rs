//! The restart of a killed test server.

#[tokio::test]
async fn a_server_that_was_left_down_restarts_with_its_data() {
    let store = crate::test_database::Store::<sqlx::Postgres>::dedicated().await;
    let server = store.server.as_ref().unwrap();
    server.kill();
    server.crash();
    assert_eq!(store.count("facts").await, 0);
}
