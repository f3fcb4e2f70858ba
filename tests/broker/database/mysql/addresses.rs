//! Addresses that demand TLS. Only the test servers of Oracle MySQL and MariaDB 11.8 have TLS, with a certificate that no authority has signed.

use sqlx::MySql;

use crate::{all::extra::addresses::open, servers::extra::addresses::check, test_database::Store};

#[tokio::test]
async fn mysql_is_never_reached_without_the_tls_that_an_address_demands() {
    let in_json = r#"ssl={"rejectUnauthorized":true}"#;
    let demanding = ["require_ssl=true", "ssl-mode=verify_identity", in_json];
    let unknown = [r#"ssl={"ca":"ca.pem"}"#, "ssl_mode=verify_identity", "sslaccept=strict", "tls=true"];
    check(&demanding, &unknown, &["ssl-mode=preferred"]).await;

    let database = Store::<MySql>::shared().await;
    match open(&format!("{}&ssl=true", database.url)).await {
        Ok(pool) => {
            let status = sqlx::query_as("show session status like 'Ssl_cipher'");
            let (_, cipher): (String, String) = status.fetch_one(&pool).await.unwrap();
            assert_ne!(cipher, "");
        }
        Err(error) => assert!(error.to_string().contains("TLS"), "{error}"),
    }
}
