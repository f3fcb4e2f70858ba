//! Unique jobs beside a transaction that stays open, and many of them in one call.

use queuey::{BoxFuture, prelude::*};
use queuey_sqlx::{
    Store as Jobs,
    connection::{Connection, Rows, Statement},
};
use sqlx::{Postgres, Transaction};

use crate::{
    all::extra::bad_days::{Rebuild, Refresh, TrackedRebuild, TrackedRefresh, jobs, site_with_store},
    servers::merges::assert_one_digest_beside_an_import,
    test_database::Store,
    tracked_application::Shop,
};

#[tokio::test]
async fn each_user_gets_one_digest_beside_an_import_through_a_pooler() {
    let (site, _) = site_with_store(Store::<Postgres>::shared().await).await;
    assert_one_digest_beside_an_import(&site, &site.pooler_url()).await;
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
    store.cancel_tag("another import").await.unwrap();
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
