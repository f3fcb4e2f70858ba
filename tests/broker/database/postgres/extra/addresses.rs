//! Addresses that demand TLS, which the test server lacks.

use crate::servers::extra::addresses::check;

#[tokio::test]
async fn postgres_is_never_reached_without_the_tls_that_an_address_demands() {
    let demanding = ["ssl=true", "sslrootcert=system", "channel_binding=require", "sslmode=require"];
    check(&demanding, &["sslcrl=revoked.pem", "ssl=1"], &["sslmode=disable"]).await;
}
