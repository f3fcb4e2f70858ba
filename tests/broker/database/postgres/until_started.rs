//! Keys that last until the start of their job.

use queuey::prelude::*;
use queuey_broker_tests::until;
use sqlx::Postgres;

use crate::{
    all::until_started::{key, worker},
    jobs::HOUR,
    servers::until_started::{outbox, share},
    test_database::Store,
    tracked_application::{Plain, Site},
};

/// PostgreSQL grants shared locks past a waiting writer, which could therefore wait forever.
#[tokio::test]
async fn other_modes_wait_for_no_sharer_but_the_run_does() {
    for mode in ["replace", "debounce", "release"] {
        let site = Site::new(Store::<Postgres>::shared().await).await;
        let mut holder = site.enqueue_keyed(&Plain(0), key(), EnqueueOptions::now()).await;
        let sharer = share(&site).await;
        let outbox = outbox(&site).await;
        let mut tx = site.pool.begin_with("begin; set local lock_timeout = '2s'").await.unwrap();
        if mode == "release" {
            assert!(outbox.release_unique::<Plain, _>(&mut tx, key()).await.unwrap());
            assert!(!outbox.release_unique::<Plain, _>(&mut tx, key()).await.unwrap());
        } else {
            let key = if mode == "replace" { key().replace() } else { key().debounce(HOUR, HOUR) };
            holder = outbox.enqueue_unique(&mut tx, &Plain(1), key).await.unwrap();
        }
        tx.commit().await.unwrap();
        site.publish().await;
        let mut worker = worker(&site).await;
        until("the job waits", || worker.running.stats().requeued > 0).await;
        assert!(worker.is_quiet(), "{mode}");
        sharer.commit().await.unwrap();
        assert_eq!(worker.next().await.ctx.job_id, holder.id(), "{mode}");
    }
}
