//! The operator's access to rows and keys.

use queuey::outbox::OutboxTables;
use queuey_sqlx::{Tables, Unique};
use sqlx::Postgres;

use crate::{
    jobs::{Order, Work},
    test_database::Store,
};

#[tokio::test]
async fn a_survey_adds_up_the_rows_of_all_its_statements() {
    let store = Store::<Postgres>::shared().await;
    let rows = r#"select 0, '"queue":"' || number % 2 || '"' from generate_series(1, 50000) number"#;
    store.sql(&format!("insert into queuey_outbox (due_at, envelope) {rows}")).await;
    let survey = Tables::new(store.pool.clone()).survey().await.unwrap();
    assert!(survey.queues.iter().map(|rows| rows.late).eq([25_000; 2]));
}

#[tokio::test]
async fn a_row_whose_key_is_locked_stays() {
    let store = Store::<Postgres>::shared().await;
    let (tables, mut open) = (Tables::new(store.pool.clone()), store.pool.begin().await.unwrap());
    store.enqueue_unique(&Order(1), Unique::key(1)).await;
    store.enqueuer::<Work>().await.on(&mut open).enqueue_unique(&Order(1), Unique::key(1)).await.unwrap();
    assert!(tables.delete(1).await.unwrap_err().to_string().contains("an open transaction"));
    assert_eq!(store.count("queuey_outbox").await, 1);
}
