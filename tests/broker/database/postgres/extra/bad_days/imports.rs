//! Unique jobs beside a transaction that stays open, and many of them in one call.

use queuey::{BoxFuture, prelude::*};
use queuey_sqlx::{
    Store as Jobs, Unique,
    connection::{Connection, Rows, Statement},
};
use sqlx::{Postgres, Transaction};

use crate::{
    all::extra::bad_days::{Rebuild, Refresh, TrackedRebuild, TrackedRefresh, jobs, site_with_store},
    test_database::Store,
    tracked_application::Shop,
};

#[tokio::test]
async fn enqueues_of_free_keys_in_opposite_orders_wait_for_no_lock() {
    let (site, store) = site_with_store(Store::<Postgres>::shared().await).await;
    let enqueue = async |tx: &mut Transaction<'_, Postgres>, numbers| {
        store.outbox.enqueue_many(tx, &jobs(numbers, Refresh)).await.unwrap();
    };
    let mut first = 0;
    for level in ["read committed", "repeatable read"] {
        for (count, was_released) in [(1, false), (1, true), (3, false), (3, true)] {
            let [one, other] = [first..first + count, first + count..first + 2 * count];
            first = other.end;
            if was_released {
                let mut tx = site.pool.begin().await.unwrap();
                for job in jobs(one.start..other.end, Refresh) {
                    let key = Unique::of_job(&job).unwrap();
                    store.outbox.release_unique::<Refresh, _>(&mut tx, key).await.unwrap();
                }
                tx.commit().await.unwrap();
            }
            let begin = format!("begin isolation level {level}; set local lock_timeout = '1s'");
            let mut left = site.pool.begin_with(sqlx::AssertSqlSafe(begin.clone())).await.unwrap();
            let mut right = site.pool.begin_with(sqlx::AssertSqlSafe(begin)).await.unwrap();
            enqueue(&mut left, one.clone()).await;
            enqueue(&mut right, other.clone()).await;
            enqueue(&mut left, other).await;
            enqueue(&mut right, one).await;
            left.rollback().await.unwrap();
            right.commit().await.unwrap();
            assert_eq!(site.count("queuey_outbox").await as u64, first, "{level} {count} {was_released}");
        }
    }
}

#[tokio::test]
async fn a_large_import_takes_a_bounded_number_of_locks_and_a_connection_beside_it_adds_one_job() {
    let (site, store) = site_with_store(Store::<Postgres>::shared().await).await;
    let mut import = site.pool.begin().await.unwrap();
    store.outbox.enqueue_many(&mut import, &jobs(0..3_000, Refresh)).await.unwrap();
    let locks = "pg_locks where locktype = 'advisory' \
        and database = (select oid from pg_database where datname = current_database())";
    assert!((1..=1_024).contains(&site.count(locks).await));

    let mut request = site.pool.begin().await.unwrap();
    let ids = store.outbox.enqueue_many(&mut request, &jobs(0..2, Refresh)).await.unwrap();
    assert_eq!(store.outbox.enqueue_many(&mut request, &jobs(0..2, Refresh)).await.unwrap(), ids);
    assert_eq!(store.outbox.enqueue(&mut request, &Refresh(0)).await.unwrap(), ids[0]);
}

/// A transaction with the number of its statements.
struct Counted(Transaction<'static, Postgres>, usize);

impl Connection for Counted {
    fn has_transaction(&mut self) -> bool {
        true
    }

    fn script(&mut self, sql: String) -> BoxFuture<'_, queuey_sqlx::Result<()>> {
        self.1 += sql.split_terminator(';').count();
        self.0.script(sql)
    }

    fn execute<'a>(&'a mut self, statement: Statement<'a>) -> BoxFuture<'a, queuey_sqlx::Result<u64>> {
        self.1 += 1;
        self.0.execute(statement)
    }

    fn query<'a>(
        &'a mut self,
        statement: Statement<'a>,
    ) -> BoxFuture<'a, queuey_sqlx::Result<Box<dyn Rows>>> {
        self.1 += 1;
        self.0.query(statement)
    }
}

#[tokio::test]
async fn a_thousand_unique_jobs_take_at_most_ten_statements() {
    /// Returns the statements for free keys, and for held keys.
    async fn count<J: Job<Queue = Shop>>(store: &Jobs<Shop, Postgres>, job: fn(u64) -> J) -> [usize; 2] {
        let mut counts = [0; 2];
        for count in &mut counts {
            let mut tx = Counted(store.pool.begin().await.unwrap(), 0);
            let options = EnqueueOptions::now().tag("import");
            store.on(&mut tx).enqueue_many_with(&jobs(0..1_000, job), options).await.unwrap();
            *count = tx.1;
            tx.0.commit().await.unwrap();
        }
        counts
    }

    let (site, store) = site_with_store(Store::<Postgres>::shared().await).await;
    site.allow_cancelling().await;
    store.producer.cancel_tag("another import").await.unwrap();
    let statements = [
        count(&store, Rebuild).await,
        count(&store, Refresh).await,
        count(&store, TrackedRebuild).await,
        count(&store, TrackedRefresh).await,
    ];
    println!("free and held keys: {statements:?}");
    assert!(statements.as_flattened().iter().all(|count| *count <= 10), "{statements:?}");
    assert_eq!(site.count("queuey_outbox").await, 4_000);
}
