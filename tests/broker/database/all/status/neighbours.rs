//! One faulty row leaves the other rows alone.

use std::time::Duration;

use queuey::prelude::*;
use queuey_broker_tests::{eventually, until};
use queuey_sqlx::{Group, GroupState, JobFilter};

use crate::{
    DB,
    jobs::MOMENT,
    test_database::Store,
    tracked_application::{Plain, Remote, Site},
};

#[tokio::test]
async fn a_faulty_row_leaves_deadlines_deletions_and_lists_alone() {
    let store = Store::<DB>::shared().await;
    let (site, members) = (Site::new(store).await, [Plain(0)]);
    let never = Group::of(&members).then_with(&Plain(1), EnqueueOptions::after(Duration::MAX));
    let refused = site.on(&mut site.pool.begin().await.unwrap()).enqueue_group(never).await;
    assert!(refused.unwrap_err().to_string().contains("100 years"));

    let faulty = site.commit(Group::of(&members)).await;
    site.sql(
        "update queuey_groups set state = 'faulty', check_at = 0; update queuey_jobs set state = 'faulty'",
    )
    .await;
    let (healthy, old) =
        (site.commit(Group::of(&members).deadline(MOMENT)).await, site.export(0).await.job_id);
    assert_eq!(site.tracker.raw_list(JobFilter::new()).await.unwrap().jobs.len(), 2);
    site.sql(&format!("update queuey_jobs set expires_at = 0 where id = '{old}'")).await;
    let relay = site.relay();
    eventually("the deadline applies", async || site.group(healthy).await.state == GroupState::Failed).await;
    eventually("the old status is deleted", async || site.state(old).await.is_none()).await;
    let worker =
        Remote::start(&site.backend, |it| it.layer(site.tracker.clone()).health_check(relay.health_check()))
            .await;
    let names_group =
        || worker.running.handle.health().checks.iter().any(|it| it.detail.contains(&faulty.to_string()));
    until("health names the group", names_group).await;
}
