//! The addresses from which a store and the command line open their pools. Of the tests' servers, only Oracle MySQL has TLS,
//! with a certificate that no authority has signed.

use queuey::prelude::*;
use queuey_broker_tests::captured;
use sqlx::{MySql, Postgres, Sqlite};

use crate::{
    operators::Cli,
    test_database::{Db, Store},
    tracked_application::{Plain, Shop, broker},
};

async fn open<DB: Db>(url: &str) -> queuey_sqlx::Result<sqlx::Pool<DB>> {
    queuey_sqlx::Store::<Shop, DB>::open_pool(url).await
}

/// Checks parameters that demand TLS, that are unknown, and that demand nothing.
async fn check<DB: Db>(demanding: &[&str], unknown: &[&str], harmless: &[&str]) {
    let database = Store::<DB>::shared().await;
    for (parameters, code, cause) in
        [(demanding, 6, "TLS"), (unknown, 2, "the TLS parameter `"), (harmless, 0, "")]
    {
        for parameter in parameters {
            let url = format!("{}&{parameter}", database.url);
            let refusal = open::<DB>(&url).await.err().map(|error| error.to_string());
            assert_eq!(refusal.is_none(), code == 0, "{parameter}: {refusal:?}");
            assert!(refusal.iter().all(|text| text.contains(cause)), "{parameter}: {refusal:?}");
            let printed = Cli::new(&url).run("outbox", code).await.err;
            assert!(printed.contains(cause), "{parameter}: {printed}");
        }
    }
}

#[tokio::test]
async fn postgres_is_never_reached_without_the_tls_that_an_address_demands() {
    let demanding = ["ssl=true", "sslrootcert=system", "channel_binding=require", "sslmode=require"];
    check::<Postgres>(&demanding, &["sslcrl=revoked.pem"], &["ssl=false", "sslmode=disable", "sslcrl="])
        .await;
}

#[tokio::test]
async fn mysql_is_never_reached_without_the_tls_that_an_address_demands() {
    let in_json = r#"ssl={"rejectUnauthorized":true}"#;
    let demanding = ["require_ssl=true", "ssl_mode=verify_identity", "sslaccept=strict", "tls=true", in_json];
    check::<MySql>(&demanding, &[r#"ssl={"ca":"ca.pem"}"#], &["require_ssl=false"]).await;

    let database = Store::<MySql>::shared().await;
    match open::<MySql>(&format!("{}&ssl=true", database.url)).await {
        Ok(pool) => {
            let status = sqlx::query_as("show session status like 'Ssl_cipher'");
            let (_, cipher): (String, String) = status.fetch_one(&pool).await.unwrap();
            assert_ne!(cipher, "");
        }
        Err(error) => assert!(error.to_string().contains("TLS"), "{error}"),
    }
}

#[tokio::test]
async fn the_address_of_a_file_can_create_it_with_a_write_ahead_log() {
    let database = Store::<Sqlite>::without_tables().await;
    let url = database.url.replace("/data?mode=rwc", "/new");
    let error = open::<Sqlite>(&url).await.unwrap_err().to_string();
    assert!(error.contains("`?mode=rwc`"), "{error}");
    let pool = open::<Sqlite>(&format!("{url}?mode=rwc")).await.unwrap();
    let mode: String = sqlx::query_scalar("pragma journal_mode").fetch_one(&pool).await.unwrap();
    assert_eq!(mode, "wal");
}

#[tokio::test]
async fn a_connection_to_a_file_without_a_busy_timeout_is_reported_once() {
    let database = Store::<Sqlite>::shared().await;
    let store = queuey_sqlx::Store::<Shop, _>::without_relay(database.pool.clone(), broker().await);
    let store = store.await.unwrap();
    let (log, _guard) = captured();
    for (timeout, warnings) in [(5_000, 0), (0, 1), (0, 1)] {
        let mut tx = database.pool.begin().await.unwrap();
        let pragma = sqlx::AssertSqlSafe(format!("pragma busy_timeout = {timeout}"));
        sqlx::query(pragma).execute(&mut *tx).await.unwrap();
        store.on(&mut tx).enqueue_with(&Plain(0), EnqueueOptions::now()).await.unwrap();
        tx.commit().await.unwrap();
        assert_eq!(log.text().matches("busy_timeout").count(), warnings);
    }
}
