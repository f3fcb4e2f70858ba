//! Delayed jobs whose keys last until their start, beside open transactions.

use std::{ops::Range, time::Duration};

use queuey::prelude::*;
use queuey_broker_tests::eventually;
use queuey_sqlx::{Store as Jobs, Unique};
use sqlx::{Postgres, Transaction};
use uuid::Uuid;

use crate::{
    all::extra::bad_days::{Refresh, TrackedRefresh, site_with_store},
    jobs::HOUR,
    test_database::{Store, connect},
    tracked_application::Shop,
};

#[derive(Serialize, Deserialize, Job)]
#[job(queue = Shop::Mails, name = "digest", unique = "until_started")]
struct Digest(u64);

const WAITING: &str = "pg_stat_activity where wait_event_type = 'Lock' and datname = current_database()";

async fn enqueue<J: Job<Queue = Shop>>(
    store: &Jobs<Shop, Postgres>,
    tx: &mut Transaction<'_, Postgres>,
    jobs: impl IntoIterator<Item = J>,
    delay: Duration,
) -> Vec<Uuid> {
    let jobs = Vec::from_iter(jobs);
    store.on(tx).enqueue_many_with(&jobs, EnqueueOptions::after(delay)).await.unwrap()
}

/// Gives each user a digest and a tracked job, in one call for each type.
async fn comment(store: &Jobs<Shop, Postgres>, users: Range<u64>) -> Vec<Uuid> {
    let mut tx = store.begin().await.unwrap();
    let mut ids = enqueue(store, &mut tx, users.clone().map(Digest), HOUR).await;
    ids.extend(enqueue(store, &mut tx, users.map(TrackedRefresh), HOUR).await);
    tx.commit().await.unwrap();
    ids
}

#[tokio::test]
async fn an_import_of_other_keys_adds_no_delayed_job() {
    let (site, store) = site_with_store(Store::<Postgres>::shared().await).await;
    let calls = Vec::from_iter((0..10).map(|user| user..user + 1).chain([10..20, 20..30]));
    // A released key leaves an expired row.
    let mut tx = store.begin().await.unwrap();
    for user in (0..5).chain(10..15) {
        store.on(&mut tx).release_unique::<Digest>(Unique::of_job(&Digest(user)).unwrap()).await.unwrap();
    }
    tx.commit().await.unwrap();

    let mut import = store.begin().await.unwrap();
    enqueue(&store, &mut import, (0..3_000).map(Refresh), Duration::ZERO).await;
    let mut first = Vec::new();
    for users in &calls {
        first.push(comment(&store, users.clone()).await);
    }
    import.rollback().await.unwrap();

    for (users, ids) in calls.into_iter().zip(first) {
        assert_eq!(comment(&store, users.clone()).await, ids, "{users:?}");
    }
    assert_eq!(site.count("queuey_outbox").await, 2 * 30);
}

#[tokio::test]
async fn a_delayed_enqueue_waits_for_the_writer_of_its_key_and_an_immediate_one_goes_on() {
    let (site, store) = site_with_store(Store::<Postgres>::shared().await).await;
    for users in [0..1, 1..4] {
        let digests = || users.clone().map(Digest);
        let mut first = store.begin().await.unwrap();
        let ids = enqueue(&store, &mut first, digests(), HOUR).await;

        let mut immediate = site.pool.begin_with("begin; set local lock_timeout = '1s'").await.unwrap();
        assert_ne!(enqueue(&store, &mut immediate, digests(), Duration::ZERO).await, ids);
        immediate.rollback().await.unwrap();

        let mut second = store.begin().await.unwrap();
        let commit = async {
            eventually("the second enqueue waits", async || site.count(WAITING).await == 1).await;
            first.commit().await.unwrap();
        };
        let enqueue_again = async { assert_eq!(enqueue(&store, &mut second, digests(), HOUR).await, ids) };
        tokio::join!(enqueue_again, commit);
        second.commit().await.unwrap();
    }
}

#[tokio::test]
async fn tables_in_different_schemas_share_no_lock() {
    let (site, in_public) = site_with_store(Store::<Postgres>::shared().await).await;
    let mut stores = vec![in_public];
    for schema in ["one", "other"] {
        site.sql(&format!("create schema {schema}")).await;
        let pool = connect::<Postgres>(&format!("{}&options[search_path]={schema}", site.url));
        stores.push(Jobs::without_relay(pool, site.backend.clone()).await.unwrap());
    }
    let mut open = Vec::new();
    for store in &stores {
        let mut tx = store.begin().await.unwrap();
        let mut ids = enqueue(store, &mut tx, [Refresh(0)], Duration::ZERO).await;
        ids.extend(enqueue(store, &mut tx, [Refresh(1), Refresh(2)], Duration::ZERO).await);
        open.push((tx, ids));
    }
    // Commit ee69f2d7 has this number in every schema.
    let common = "pg_locks where classid = 1903519093 \
        and database = (select oid from pg_database where datname = current_database())";
    assert_eq!(site.count(common).await, 3);
    let mut holders = Vec::new();
    for (tx, ids) in open {
        tx.commit().await.unwrap();
        holders.push(ids);
    }
    for (store, ids) in stores.iter().zip(holders) {
        assert_eq!(store.enqueue_many(&[Refresh(0), Refresh(1), Refresh(2)]).await.unwrap(), ids);
    }
}
