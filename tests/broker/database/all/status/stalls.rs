//! Cases in which a job or a group could stay open for ever.

use queuey::outbox::OutboxTables;
use queuey_broker_tests::eventually;
use queuey_core::outbox::RowFilter;
use queuey_sqlx::{Group, Tables};

use crate::{
    DB,
    test_database::Store,
    tracked_application::{Export, Site},
};

#[tokio::test]
async fn a_relay_completes_the_interrupted_cancellation_of_a_group() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let id = site.start_group(Group::of(&[Export(1), Export(2)])).await;
    site.sql("update queuey_groups set state = 'cancelled', check_at = 0").await;
    let relay = site.relay();
    eventually("the members are cancelled", async || site.counts(id).await == "cancelled of 2: 2 cancelled")
        .await;
    relay.stop().await;
    assert_eq!(site.mails().await, ["finally", "on_failure"]);
}

#[tokio::test]
async fn a_member_whose_outbox_row_is_deleted_counts_as_cancelled() {
    let site = Site::new(Store::<DB>::shared().await).await;
    let (id, tables) = (site.commit(Group::of(&[Export(1)])).await, Tables::new(site.pool.clone()));
    let row = tables.rows(&RowFilter::default()).await.unwrap()[0].row;
    assert!(tables.delete(row).await.unwrap());
    assert_eq!(site.counts(id).await, "failed of 1: 1 cancelled");
}
