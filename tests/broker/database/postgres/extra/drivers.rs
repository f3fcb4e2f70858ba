//! Enqueuing with a driver of the user's choice.

use queuey::outbox::OutboxRow;
use sqlx::Postgres;
use tokio_postgres::{Client, NoTls};

use crate::{
    all::extra::drivers::{check, rows},
    test_database::Store,
};

async fn connect(store: &Store<Postgres>) -> Client {
    let url = store.url.replace("@localhost/", "@/");
    let (client, connection) = tokio_postgres::connect(&url, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

#[tokio::test]
async fn tokio_postgres_enqueues_the_jobs_of_committed_transactions() {
    let store = Store::<Postgres>::shared().await;
    let mut client = connect(&store).await;
    for commits in [false, true] {
        let tx = client.transaction().await.unwrap();
        for row in rows() {
            tx.execute(OutboxRow::INSERT_POSTGRES, &[&row.delay_ms, &row.envelope]).await.unwrap();
        }
        if commits { tx.commit().await } else { tx.rollback().await }.unwrap();
    }
    check(&store, "").await;
}

#[tokio::test]
async fn tokio_postgres_enqueues_into_a_scope() {
    const INSERT: &str = "insert into queuey_outbox (due_at, envelope, scope) \
        values ((extract(epoch from statement_timestamp()) * 1000)::bigint + $1, $2, $3)";
    let store = Store::<Postgres>::shared().await;
    let client = connect(&store).await;
    for scope in ["us", "eu"] {
        for row in rows() {
            client.execute(INSERT, &[&row.delay_ms, &row.envelope, &scope]).await.unwrap();
        }
    }
    check(&store, "eu").await;
    assert_eq!(store.count("queuey_outbox where scope = 'us'").await, rows().len());
}
