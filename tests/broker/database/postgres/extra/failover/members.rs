//! A handler that adds members to its group while the database stops replying.

use std::time::Instant;

use queuey_broker_tests::{DatabaseProxy, eventually};
use queuey_sqlx::{Group, Tracker};
use sqlx::{PgPool, Postgres};
use tokio::time::timeout;

use crate::{
    servers::extra::failover::application::{DEADLINE, print_time},
    test_database::{Db, Store},
    tracked_application::{Export, Plain, Site},
};

#[tokio::test]
async fn adding_members_fails_if_the_database_falls_silent() {
    let site = Site::new(Store::<Postgres>::shared().await).await;
    let proxy = DatabaseProxy::start(site.server.as_ref().unwrap()).await;
    let tracker = Tracker::new(PgPool::connect(&proxy.url(&site.url)).await.unwrap());
    let group = site.start_group(Group::of(&[Export(0)])).await;
    let mut worker = site.worker().await;
    let run = worker.next().await;

    // The lock lets the silence begin inside the transaction. Before that, the pool's own time limit applies.
    let mut lock = site.pool.begin().await.unwrap();
    Postgres::run(&mut lock, "lock table queuey_outbox").await.unwrap();
    let silencing = async {
        let waiting = "pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
        eventually("the call waits for the lock", async || site.count(waiting).await > 0).await;
        proxy.silence_all();
        lock.rollback().await.unwrap();
    };
    let start = Instant::now();
    let adding = tracker.add_members(&site.jobs.outbox, &run.ctx, "page", Group::of(&[Plain(1)]));
    let (added, ()) = tokio::join!(timeout(DEADLINE, adding), silencing);
    let error = added.expect("the call returns").unwrap_err();
    print_time("the call fails", start);
    assert!(error.to_string().contains("has not replied"), "{error}");
    assert_eq!(site.counts(group).await, "running of 1: 1 running");
}
