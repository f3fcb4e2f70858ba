//! A pooler that answers in place of a database that is down.

use queuey_broker_tests::{captured_at, until};
use queuey_sqlx::Relay;
use sqlx::Postgres;

use crate::{
    jobs::memory,
    test_database::{Store, connect},
};

#[tokio::test]
async fn an_outage_behind_a_pooler_changes_no_role() {
    let database = Store::<Postgres>::dedicated().await;
    let (log, _guard) = captured_at("queuey_sqlx=debug");
    let _relay =
        Relay::new(connect::<Postgres>(&database.pooler_url()), memory().await).listen(false).spawn();
    until("the relay leads", || log.lines_with(&["the relay leads"]) == 1).await;
    database.server.as_ref().unwrap().kill();
    let refused = ["cannot claim the lease", "error returned from database"];
    until("the pooler refuses a claim", || log.lines_with(&refused) > 0).await;
    assert_eq!(log.lines_with(&["shares no work"]), 0, "{}", log.text());
}
