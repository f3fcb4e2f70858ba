//! A locked claim in the transaction that the jobs of `Once` share.

use queuey::prelude::*;
use queuey_sqlx::Once;

use crate::{
    DB,
    all::once_batches::plain,
    jobs::HOUR,
    test_database::{Db, Store},
    tracked_application::{Remote, Site},
};

#[tokio::test]
async fn a_locked_claim_holds_up_only_its_own_job() {
    let store = Store::<DB>::shared().await;
    let (site, jobs) = (Site::new(store).await, Vec::from_iter((0..12).map(plain)));
    let once = Once::new(site.pool.clone()).lease(HOUR);
    let mut worker = Remote::start(&site.backend, |it| it.layer(once).layer(site.tracker.clone())).await;
    site.backend.publish_many(&jobs).await;
    let runs = worker.take::<12>().await;
    let name = site
        .sql(&format!("select name from queuey_once where job_id = '{}'", jobs[5].job_id))
        .await
        .remove(0);
    let mut open = site.pool.begin().await.unwrap();
    DB::run(&mut open, &format!("select name from queuey_once where name = '{name}' for update"))
        .await
        .unwrap();
    runs.into_iter().for_each(|run| run.end(Ok(())));
    worker.running.until_ended(11).await;
    assert_eq!(site.count("queuey_once where name like 'claim:%'").await, 1);
    open.commit().await.unwrap();
    worker.running.until_ended(12).await;
    assert_eq!((worker.running.stats().succeeded, worker.running.stats().requeued), (12, 0));
}
