//! Many unique jobs in one call, and the jobs for the tests with long transactions.

use std::{collections::BTreeSet, ops::Range};

use queuey::prelude::*;
use queuey_sqlx::Store as Jobs;

use crate::{
    DB,
    jobs::HOUR,
    test_database::{Store, is_blind},
    tracked_application::{Shop, Site},
};

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "refresh", unique = "until_started")]
pub(crate) struct Refresh(pub(crate) u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "rebuild", unique)]
pub(crate) struct Rebuild(pub(crate) u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "tracked_refresh", unique = "until_started", tracked)]
pub(crate) struct TrackedRefresh(pub(crate) u64);

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Work, name = "tracked_rebuild", unique, tracked)]
pub(crate) struct TrackedRebuild(pub(crate) u64);

/// Returns a site, and a store without a relay on its pool and its backend.
pub(crate) async fn site_with_store(database: Store<DB>) -> (Site<DB>, queuey_sqlx::Store<Shop, DB>) {
    let site = Site::new(database).await;
    let store = queuey_sqlx::Store::without_relay(site.pool.clone(), site.backend.clone()).await.unwrap();
    (site, store)
}

pub(crate) fn jobs<J>(numbers: Range<u64>, job: fn(u64) -> J) -> Vec<J> {
    numbers.map(job).collect()
}

#[tokio::test]
async fn a_holder_serves_only_an_enqueue_that_is_due_no_earlier() {
    let database = Store::<DB>::never_blind().await;
    let (site, store) = site_with_store(database).await;
    for (numbers, has_due_times) in [(0..1, true), (1..4, true), (4..5, false)] {
        let mut holders = BTreeSet::new();
        let mut added = Vec::new();
        for hours in [2, 3, 2, 1, 0, 0, 1] {
            let mut tx = site.pool.begin().await.unwrap();
            let refreshes = jobs(numbers.clone(), Refresh);
            let ids =
                store.on(&mut tx).enqueue_many_with(&refreshes, EnqueueOptions::after(HOUR * hours)).await;
            if holders.insert(ids.unwrap()) {
                added.push(hours);
            }
            tx.commit().await.unwrap();
            if !has_due_times {
                // As an earlier release writes the key.
                site.sql("update queuey_once set due_at = null").await;
            }
        }
        assert_eq!(added, [2, 1, 0]);
    }
}

#[tokio::test]
async fn one_call_treats_free_held_and_repeated_keys_like_single_calls() {
    let database = Store::<DB>::shared().await;
    async fn check<J: Job<Queue = Shop>>(store: &Jobs<Shop, DB>, job: fn(u64) -> J) {
        let enqueue = async |numbers: &[u64]| {
            let mut tx = store.pool.begin().await.unwrap();
            let jobs = Vec::from_iter(numbers.iter().copied().map(job));
            let options = EnqueueOptions::now().tag(format!("{} {}", J::NAME, numbers[0]));
            let ids = store.on(&mut tx).enqueue_many_with(&jobs, options).await.unwrap();
            tx.commit().await.unwrap();
            ids
        };
        let held = enqueue(&[1]).await[0];
        let cancelled = enqueue(&[4, 5]).await;
        store.cancel_tag(format!("{} 4", J::NAME)).await.unwrap();
        let ids = enqueue(&[3, 1, 2, 3, 1, 4]).await;
        assert_eq!([ids[1], ids[3], ids[4]], [held, ids[0], held], "{}", J::NAME);
        assert_eq!(BTreeSet::from_iter(ids.iter().chain(&cancelled)).len(), 6, "{}", J::NAME);
        assert_eq!(enqueue(&[2]).await, [ids[2]], "{}", J::NAME);
    }

    let (site, store) = site_with_store(database).await;
    site.allow_cancelling().await;
    check(&store, Rebuild).await;
    check(&store, TrackedRebuild).await;
    let mut modes = 1;
    if !is_blind(&site.pool).await {
        check(&store, Refresh).await;
        check(&store, TrackedRefresh).await;
        modes += 1;
    }
    assert_eq!(site.count("queuey_outbox").await, modes * 2 * 6);
    assert_eq!(site.count("queuey_jobs").await, modes * 6);
}
