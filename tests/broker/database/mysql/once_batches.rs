//! A locked key in the transaction that the jobs of `Once` share.

use queuey::prelude::*;
use queuey_sqlx::{Once, Unique};
use sqlx::{MySql, pool::PoolOptions};

use crate::{
    jobs::HOUR,
    test_database::{Db, Store},
    tracked_application::{Plain, Remote, Site},
};

#[tokio::test]
async fn a_locked_key_beside_a_locked_claim_fails_no_neighbour() {
    let site = Site::new(Store::<MySql>::shared().await).await;
    for number in 0..12 {
        site.enqueue_keyed(&Plain(number), Unique::key(number), EnqueueOptions::now()).await;
    }
    site.publish().await;
    // A small pool has one lane.
    let once = Once::new(PoolOptions::<MySql>::new().max_connections(4).connect_lazy(&site.url).unwrap())
        .lease(HOUR);
    let mut worker = Remote::start(&site.backend, |it| it.layer(once).layer(site.tracker.clone())).await;
    let (runs, mut open) = (worker.take::<12>().await, site.pool.begin().await.unwrap());
    for (run, row) in runs[5..].iter().zip(["claim:%", "unique:%"]) {
        let sql = format!(
            "select name from queuey_once where job_id = '{}' and name like '{row}' and expires_at > 0",
            run.ctx.job_id
        );
        let name = site.sql(&sql).await.remove(0);
        MySql::run(&mut open, &format!("select name from queuey_once where name = '{name}' for update"))
            .await
            .unwrap();
    }
    runs.into_iter().for_each(|run| run.end(Ok(())));
    worker.running.until_ended(10).await;
    open.commit().await.unwrap();
    worker.running.until_ended(12).await;
}
