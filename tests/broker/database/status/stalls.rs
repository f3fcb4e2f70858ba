//! Cases in which a job or a group could stay open for ever.

use queuey::outbox::{OutboxTables, RowFilter};
use queuey_broker_tests::eventually;
use queuey_sqlx::{Group, JobState, Tables};
use sqlx::Sqlite;

use crate::{
    test_database::{Db, Store, add_fact},
    tracked_application::{Export, Site},
};

on_each_database!(shared:
    a_relay_completes_the_interrupted_cancellation_of_a_group,
    a_member_whose_outbox_row_is_deleted_counts_as_cancelled,
);

async fn a_relay_completes_the_interrupted_cancellation_of_a_group<DB: Db>(store: Store<DB>) {
    let site = Site::new(store).await;
    let id = site.start_group(Group::of(&[Export(1), Export(2)])).await;
    site.sql("update queuey_groups set state = 'cancelled', check_at = 0").await;
    let relay = site.relay();
    eventually("the members are cancelled", async || site.counts(id).await == "cancelled of 2: 2 cancelled")
        .await;
    relay.stop().await;
    assert_eq!(site.mails().await, ["finally", "on_failure"]);
}

async fn a_member_whose_outbox_row_is_deleted_counts_as_cancelled<DB: Db>(store: Store<DB>) {
    let site = Site::new(store).await;
    let (id, tables) = (site.commit(Group::of(&[Export(1)])).await, Tables::new(site.pool.clone()));
    let row = tables.rows(&RowFilter::default()).await.unwrap()[0].row;
    assert!(tables.delete(row).await.unwrap());
    assert_eq!(site.counts(id).await, "failed of 1: 1 cancelled");
}

#[tokio::test]
async fn a_handler_that_blocks_its_own_save_uses_an_attempt() {
    let site = Site::new(Store::<Sqlite>::shared().await).await;
    let (id, mut worker) = (site.export(1).await.job_id, site.worker().await);
    let (run, mut tx) = (worker.next().await, site.pool.begin().await.unwrap());
    add_fact::<Sqlite>(&mut tx, "row", "1").await.unwrap();
    let error = run.progress.save(&1).await.unwrap_err();
    tx.rollback().await.unwrap();
    run.end(Err(error.into()));
    let run = worker.next().await;
    assert_eq!(run.ctx.attempt, 2);
    worker.end(run, Ok(())).await;
    assert_eq!(site.state(id).await, Some(JobState::Succeeded));
}
